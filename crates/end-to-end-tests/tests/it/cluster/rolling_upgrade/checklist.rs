//! An operator of 0.8.0 follows the changelog's checklist, with the commands and outputs that it prints.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use hyperion_vault_fixtures::wait::until;
use hyperion_vault_fixtures::{executable, prerequisite, tools};
use tempfile::TempDir;

use super::{downgrade, start_released, upgrade};
use crate::cluster::{Cluster, copy_directory};
use crate::docs::{block, document};
use crate::jwt_issuer::JwtIssuer;
use crate::test_env;
use crate::vault::ADMIN;

const TEAM: &str = "crates/end-to-end-tests/tests/it/cluster/rolling_upgrade/checklist/team.sh";
const TERRAFORM: &str = "crates/end-to-end-tests/tests/it/cluster/rolling_upgrade/checklist/main.tf";

/// The clients in `team.sh`. Those that the checklist finds have the words with which they fail if it is ignored.
const CLIENTS: [(&str, Option<&str>); 10] = [
    ("banner", None),
    ("web", Some("error: 401")),
    ("billing", Some("error: 401")),
    ("reports", Some("error: 403")),
    ("rotator", Some("malformed")),
    ("agent", Some("error: 403")),
    ("ci", None),
    ("infrastructure", Some("postgres://db.internal/shop")),
    ("nightly", Some("feature level 19")),
    ("snapshot", None),
];

/// The directory with the clients that the operator changes, and that with copies which stay as they were.
const FOLLOWED: &str = "followed";
const IGNORED: &str = "ignored";

/// Returns the text of the step whose heading starts with `start`.
fn step(start: &str) -> String {
    let changelog = document("CHANGELOG.md");
    let (_, checklist) = changelog.split_once("\n### Upgrade checklist\n").unwrap();
    let (checklist, _) = checklist.split_once("\n### ").unwrap();
    checklist.split("\n#### ").find(|step| step.starts_with(start)).unwrap().to_owned()
}

/// Returns the commands of each `sh` block of a step.
fn commands<const N: usize>(start: &str) -> [String; N] {
    let step = step(start);
    let blocks = step.match_indices("```sh\n").map(|(at, _)| block(&step[at..], "sh"));
    Vec::from_iter(blocks).try_into().expect("the test must run every block")
}

struct Team {
    cluster: Cluster,
    home: TempDir,
    programs: PathBuf,
    issuer: String,
    jwt: String,
}

impl Team {
    async fn start() -> Team {
        let programs = tools::installed("programs");
        ["curl", "jq"].into_iter().for_each(prerequisite::require_program);
        let key = JwtIssuer::generate();
        let issuer = key.serve();
        let jwt = key.github_token(&issuer, "https://vault.example.com");
        let cluster = start_released().await;
        let team = Team { cluster, home: TempDir::new().unwrap(), programs, issuer, jwt };
        for directory in [team.path("bin"), team.path(FOLLOWED).join("jobs")] {
            install_cli(&test_env::released_binary(), &directory);
        }
        fs::write(team.path(FOLLOWED).join("main.tf"), document(TERRAFORM)).unwrap();
        team.run("set_up");
        team
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// Runs a script as an admin, with the CLI of 0.8.0 and the functions of `team.sh`.
    fn shell(&self, directory: &str, node: u64, script: &str) -> Output {
        let path = format!("{}:{}/bin:/usr/bin:/bin", self.path("bin").display(), self.programs.display());
        let mut shell = Command::new("sh");
        let script = document(TEAM) + script;
        shell.args(["-c", &script]).current_dir(self.path(directory)).stdin(Stdio::null()).env_clear();
        shell.env("HOME", self.home.path()).env("PLUGINS", self.programs.join("plugins")).envs([
            ("PATH", path.as_str()),
            ("VAULT_ADDR", &self.cluster.url(node)),
            ("VAULT_TOKEN", ADMIN),
            ("ISSUER", &self.issuer),
            ("JWT", &self.jwt),
            ("CHECKPOINT_DISABLE", "1"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
            ("TF_CLI_ARGS", "-no-color"),
        ]);
        shell.output().unwrap()
    }

    /// Runs commands that must all succeed, and returns what they print.
    fn run(&self, script: &str) -> String {
        let output = self.shell(FOLLOWED, 1, &format!("set -e\n{script}"));
        assert!(output.status.success(), "{script}\n{}", printed(&output));
        String::from_utf8(output.stdout).unwrap()
    }

    /// Runs a search after the commands of the first step, as in an interactive shell.
    fn find(&self, search: &str) -> String {
        let [_, list_uses] = commands("1.");
        let output = self.shell(FOLLOWED, 1, &format!("{list_uses}{search}"));
        println!("{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    fn client(&self, directory: &str, node: u64, name: &str) -> Output {
        self.shell(directory, node, &format!("set -e\n{name}"))
    }

    fn expect_clients_work(&self, node: u64) {
        for (name, _) in CLIENTS {
            let output = self.client(FOLLOWED, node, name);
            assert!(output.status.success(), "{name} at node {node}: {}", printed(&output));
        }
    }

    fn expect_only_found_clients_fail(&self) {
        for (name, failure) in CLIENTS {
            let output = self.client(IGNORED, 1, name);
            assert_eq!(output.status.success(), failure.is_none(), "{name}: {}", printed(&output));
            assert!(printed(&output).contains(failure.unwrap_or_default()), "{name}: {}", printed(&output));
        }
    }

    /// Waits until the first command of the checklist prints `text`.
    async fn expect_status(&self, text: &str) {
        let [check, _] = commands("1.");
        until(&format!("the status is {text}"), async || (self.run(&check).trim_end() == text).then_some(()))
            .await;
    }

    async fn expect_stopped_node_is_reported(&mut self) {
        self.cluster.terminate(3).await;
        self.expect_status("18\n\"node 3 is down\"").await;
        self.cluster.start_node(3).await;
        self.cluster.wait_voter(3).await;
    }

    /// Does what steps 2 to 5 say.
    fn change_clients(&self) {
        let [_, create_token] = commands("2.");
        self.run(&format!("{create_token}cp web.token billing.token\ncp web.token reports.token"));
        let terraform = document(TERRAFORM).replace("# HEADERS", &block(&step("3."), "hcl"));
        fs::write(self.path(FOLLOWED).join("main.tf"), terraform).unwrap();
        self.run("log_agent_in");
        install_cli(executable::path(), &self.path(FOLLOWED).join("jobs"));
    }

    async fn rebuild_with_release(&mut self) {
        for id in 1..=3 {
            self.cluster.terminate(id).await;
            self.cluster.wipe(id);
            self.cluster.node(id).program = test_env::released_binary();
        }
        self.cluster.start_all().await;
        self.cluster.expect_one_cluster().await;
        let [restore] = commands("The way back");
        self.run(&format!("{restore}log_agent_in"));
    }
}

fn install_cli(binary: &str, directory: &Path) {
    fs::create_dir_all(directory).unwrap();
    let link = directory.join("hyperion-vault");
    let _ = fs::remove_file(&link);
    symlink(binary, link).unwrap();
}

fn printed(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr[..]].concat()).into_owned()
}

/// Returns the search of each step, with the output that the page shows.
fn searches() -> [(String, String); 4] {
    let [readers, _] = commands("2.");
    let [environments] = commands("3.");
    let [logins] = commands("4.");
    let [backups] = commands("5.");
    [(readers, "2."), (environments, "3."), (logins, "4."), (backups, "5.")]
        .map(|(search, start)| (search, block(&step(start), "text")))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs VAULT_RELEASED_BINARY: cargo xtask soak"]
async fn finds_the_affected_clients_and_keeps_them_working_both_ways() {
    let mut team = Team::start().await;
    team.expect_stopped_node_is_reported().await;
    // The operator asks node 1, whose own log has none of these requests.
    team.expect_clients_work(3);
    team.expect_status("18").await;
    for (search, shown) in searches() {
        assert_eq!(team.find(&search), shown, "{search}");
    }
    copy_directory(&team.path(FOLLOWED), &team.path(IGNORED));
    team.change_clients();
    team.expect_clients_work(3);
    let [back_up] = commands("7.");
    team.run(&back_up);

    for id in [1, 2] {
        upgrade(&mut team.cluster, id).await;
    }
    team.cluster.make_leader(1).await;
    team.expect_clients_work(1);
    team.run("printf kept | hyperion-vault env set MIXED --in shop -e base");
    for id in [1, 2] {
        downgrade(&mut team.cluster, id).await;
    }
    team.expect_clients_work(1);
    assert_eq!(team.run("hyperion-vault run --in shop -e prod -- printenv MIXED"), "kept\n");

    // In this order, every node has run the new release once before the last one is upgraded.
    for id in [3, 2, 1] {
        team.expect_status("18").await;
        upgrade(&mut team.cluster, id).await;
    }
    team.expect_status("19").await;
    team.expect_clients_work(1);
    team.expect_only_found_clients_fail();
    team.run("terraform apply -auto-approve -var ttl=7200");
    team.run("terraform plan -detailed-exitcode -var ttl=7200");

    team.rebuild_with_release().await;
    team.expect_status("18").await;
    // Terraform's state still has the lifetime that the restore took back.
    team.run("terraform apply -auto-approve");
    team.expect_clients_work(2);
}
