//! Runs the commands of "Set up a team" on a terminal of each computer, and checks what the page promises.
//!
//! Only addresses and the backups' directory are replaced. Pebble stands in for Let's Encrypt, and a loopback server for GitHub.

use std::collections::VecDeque;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use hyperion_vault_fixtures::executable;
use hyperion_vault_fixtures::pebble::Pebble;
use parking_lot::Mutex;
use serde_json::json;
use tempfile::TempDir;

use super::growth::kit_of;
use super::issuers::root_of;
use super::machine::{Machine, PASSWORD, Server, line_with, outcome};
use crate::authenticator;
use crate::docs::document;
use crate::jwt_issuer::JwtIssuer;
use crate::terminal::admin::ci_jobs::{Runner, yaml};
use crate::terminal::in_pty;

const PAGE: &str = "docs/getting-started/set-up-a-team.md";
pub(super) const INSTALL_PAGE: &str = "docs/tasks/install.md";
const COMMANDS_MAX: usize = 15;
/// The page has the reader move the kit, commit the project file and move the token.
const STEPS_IN_PROSE: usize = 3;
const PROJECT_FILE: &str = "shop/.hyperion-vault.toml";
const DENIED: i32 = 4;
/// What CI and production must not do, each with the permission that it lacks.
const REFUSED_TO_READERS: [(&str, &str); 3] = [
    ("run --in shop -e dev -- true", "read on shop/dev"),
    ("env set --in shop -e prod API_KEY --value-file \"$HOME/value\"", "update on shop/prod"),
    ("backup -", "an admin role"),
];

/// Every line of every code block.
fn commands() -> VecDeque<String> {
    let page = document(PAGE);
    let blocks = page.split("```").skip(1).step_by(2);
    blocks.flat_map(|block| block.lines().skip(1)).map(str::to_owned).collect()
}

pub(super) fn path() -> String {
    format!("{}:/usr/bin:/bin", Path::new(executable::path()).parent().unwrap().display())
}

/// A computer with the program, which prints its variable.
fn computer() -> Machine {
    let machine = Machine::new();
    let program = machine.home.path().join("shop/shop");
    fs::create_dir(program.parent().unwrap()).unwrap();
    fs::write(&program, "#!/bin/sh\necho \"started with $API_KEY\"\n").unwrap();
    fs::set_permissions(program, fs::Permissions::from_mode(0o755)).unwrap();
    machine
}

/// Enters the `server init` in `line`, and gives the answers in the table of "Install a vault". Returns the screen.
///
/// `--dir` keeps the command away from this machine's systemd.
pub(super) fn set_up_node(node: &Machine, line: &str, backups: &Path, tls: &str) -> String {
    let page = document(INSTALL_PAGE);
    let mut replies = Vec::new();
    for row in page.lines().filter(|line| line.starts_with("| `--")) {
        let cells = Vec::from_iter(row.split('`'));
        let answer = match cells[1] {
            "--name" => "localhost".to_owned(),
            "--node-address" => format!("127.0.0.1:{}", node.node_port),
            "--backup-to" => backups.display().to_string(),
            // The options that name Pebble answer this question.
            "--tls" if tls == cells[3] => continue,
            "--tls" => tls.to_owned(),
            _ => cells[3].to_owned(),
        };
        replies.push((format!("{}: ", cells[1]), answer));
    }
    replies.push(("to continue: ".to_owned(), "yes".to_owned()));
    let replies = Vec::from_iter(replies.iter().map(|(prompt, answer)| (prompt.as_str(), answer.as_str())));
    let line = format!("{line} --dir \"$DIR\" --listen 127.0.0.1:{}", node.port);
    let mut terminal = node.command("sh");
    terminal.env("PATH", path()).env("DIR", node.file(""));
    let (code, screen) = in_pty(&terminal, &line, &replies);
    assert_eq!(code, Some(0), "{screen}");
    screen.replace('\r', "")
}

struct Team {
    /// Those that have not run yet.
    commands: VecDeque<String>,
    node: Machine,
    backups: TempDir,
    /// The variable with which a computer trusts the certificate.
    trust: Option<(&'static str, String)>,
}

impl Team {
    fn new() -> Team {
        Team { commands: commands(), node: computer(), backups: TempDir::new().unwrap(), trust: None }
    }

    fn shell(&self, machine: &Machine, line: &str) -> Command {
        let mut shell = machine.command("sh");
        shell.args(["-c", line]).env("PATH", path()).envs(self.trust.clone());
        shell.current_dir(machine.home.path().join("shop"));
        shell
    }

    fn next_command(&mut self) -> String {
        let command = self.commands.pop_front().unwrap();
        command.replace("vault.example.com:8200", &format!("localhost:{}", self.node.port))
    }

    /// Enters the page's next command, with `more` after it, and returns the screen.
    #[track_caller]
    fn enter(&mut self, machine: &Machine, more: &str, replies: &[(&str, &str)]) -> String {
        let line = format!("{} {more}", self.next_command());
        let (code, screen) = in_pty(&self.shell(machine, ""), &line, replies);
        assert!(code == Some(0) && !screen.to_lowercase().contains("warning:"), "{line}: {screen}");
        screen.replace('\r', "")
    }

    fn start_server(&mut self, tls: &str, more: &str) -> String {
        let line = format!("{} {more}", self.next_command());
        set_up_node(&self.node, &line, self.backups.path(), tls)
    }

    /// Uses the invitation in `printed`, and enters the page's login.
    async fn log_in(&mut self, server: &Server, machine: &Machine, name: &str, printed: &str) {
        let (_, factor) = server.enroll(name, printed).await;
        let code = authenticator::code(&factor, 1);
        let replies = [("[y/N] ", "y"), ("Username: ", name), ("Password: ", PASSWORD), ("MFA code", &code)];
        // The admin's command names the address, so it needs no confirmation.
        self.enter(machine, "", &replies[usize::from(name == "admin")..]);
    }

    async fn follow_page(mut self, server: &Server, printed: &str) {
        let admin = computer();
        fs::write(admin.home.path().join("shop/.env"), "API_KEY=for-dev\n").unwrap();
        fs::write(admin.home.path().join("shop/.env.prod"), "API_KEY=for-prod\n").unwrap();
        self.log_in(server, &admin, "admin", printed).await;
        self.enter(&admin, "", &[("to continue: ", "yes")]);
        assert!(!fs::read_to_string(admin.home.path().join(PROJECT_FILE)).unwrap().contains("for-"));
        assert_eq!(server.status_of("/v1/secrets/shop/prod").await, Some(401));

        self.invite_colleague(server, &admin).await;
        self.connect_ci(&admin);
        self.run_production(&admin);
        self.check_result(&admin);
        assert!(self.commands.is_empty(), "not run: {:?}", self.commands);
    }

    async fn invite_colleague(&mut self, server: &Server, admin: &Machine) {
        let invitation = self.enter(admin, "", &[]);
        let ada = computer();
        let file = fs::read_to_string(admin.home.path().join(PROJECT_FILE)).unwrap();
        assert!(!file.contains("localhost"), "{file}");
        let file = format!("#:address https://localhost:{}\n{file}", self.node.port);
        fs::write(ada.home.path().join(PROJECT_FILE), file).unwrap();
        self.log_in(server, &ada, "ada", &invitation).await;
        self.enter(&ada, "", &[("API_KEY: ", "from-ada"), ("(again): ", "from-ada")]);
        assert!(self.enter(&ada, "", &[]).contains("started with from-ada"));
        outcome(&mut self.shell(admin, "hyperion-vault env get API_KEY"), 0, "from-ada");
        for line in
            ["run -e prod -- ./shop", "env diff dev prod", "env set -e prod API_KEY --value-file shop"]
        {
            outcome(&mut self.shell(&ada, &format!("hyperion-vault {line}")), DENIED, "shop/prod");
        }
        let copy = "hyperion-vault env create demo --from prod --yes";
        outcome(&mut self.shell(&ada, copy), DENIED, "only an admin or an owner of shop");
    }

    fn connect_ci(&mut self, admin: &Machine) {
        let github = JwtIssuer::generate();
        let issuer = github.serve();
        let screen = self.enter(admin, &format!("--issuer {issuer}"), &[]);
        let step = &yaml(&screen[screen.find("jobs:").unwrap()..])["jobs"]["deploy"]["steps"][1];
        let branch = Arc::new(Mutex::new("refs/heads/main"));
        let current = Arc::clone(&branch);
        let runner = Runner::issuing(move |audience| {
            github.sign(json!({"iss": issuer, "aud": audience, "sub": "job", "repository": "org/shop",
                "ref": *current.lock(), "event_name": "push"}))
        });
        let job = |script: &str| {
            let mut job = runner.step(&json!(script), &step["env"]);
            // The job must bring a private CA's fingerprint itself.
            job.env("PATH", path()).envs(self.trust.clone().filter(|(name, _)| !name.starts_with("VAULT_")));
            job
        };
        let script = step["run"].as_str().unwrap();
        outcome(&mut job("sed -i s/KEY/API_KEY/ deploy; echo new > value"), 0, "");
        outcome(&mut job(script), 0, "deployed with for-prod");
        for (command, name) in REFUSED_TO_READERS {
            outcome(&mut job(&format!("{script}hyperion-vault {command}")), DENIED, name);
        }
        *branch.lock() = "refs/heads/other";
        outcome(&mut job(script), 1, "claim \"ref\" does not match");
    }

    fn run_production(&mut self, admin: &Machine) {
        self.enter(admin, "", &[]);
        let production = computer();
        let token = "shop.token";
        fs::rename(admin.home.path().join(token), production.home.path().join(token)).unwrap();
        fs::write(production.home.path().join("value"), "new").unwrap();
        let line = self.next_command();
        outcome(&mut self.shell(&production, &line), 0, "started with for-prod");
        let (client, _) = line.split_once(" run ").unwrap();
        for (command, name) in REFUSED_TO_READERS {
            outcome(&mut self.shell(&production, &format!("{client} {command}")), DENIED, name);
        }
    }

    fn check_result(&mut self, admin: &Machine) {
        self.enter(admin, "", &[]);
        assert_eq!(self.enter(admin, "", &[]), "");
        let manual = admin.home.path().join("vault.jsonl");
        assert!(fs::read_to_string(&manual).unwrap().contains("shop/prod"));
        let files = fs::read_dir(&self.backups).unwrap().map(|entry| entry.unwrap().path());
        let scheduled = files.filter(|file| file.extension().is_some_and(|it| it == "jsonl")).min().unwrap();
        for backup in [manual, scheduled] {
            outcome(admin.cli("backup verify --identity").arg(kit_of(&self.node)).arg(backup), 0, "OK");
        }
    }
}

#[test]
fn takes_at_most_15_commands() {
    let commands = commands();
    assert!(commands.len() + STEPS_IN_PROSE <= COMMANDS_MAX, "{commands:#?}");
    assert!(commands.iter().all(|line| !line.contains([';', '|', '&'])), "each line must be one command");
    assert!(document("README.md").contains(&format!("in {} commands", commands.len())));
}

/// Slow because it hashes two people's passwords, and orders a certificate.
#[tokio::test]
async fn works_with_a_public_certificate() {
    let pebble = Pebble::start(json!({})).await;
    let Pebble { directory, ca_file, challenge_address, .. } = &pebble;
    let mut team = Team::new();
    let acme = format!(
        "--acme-directory {directory} --acme-ca-file {ca_file} --acme-listen {challenge_address} --acme-accept-terms"
    );
    let printed = team.start_server("acme", &acme);
    team.node.write("public.crt", &root_of(&pebble).await);
    team.trust = Some(("SSL_CERT_FILE", team.node.file("public.crt").display().to_string()));
    let server = team.node.start(&printed, "public.crt").await;
    team.follow_page(&server, &printed).await;
}

/// Slow because it hashes two people's passwords.
#[tokio::test]
async fn works_with_the_private_ca() {
    let mut team = Team::new();
    let printed = team.start_server("private-ca", "");
    let mut login =
        line_with(&printed, "--ca-fingerprint").split(' ').skip_while(|word| *word != "--ca-fingerprint");
    team.trust = Some(("VAULT_CA_FINGERPRINT", login.nth(1).unwrap().to_owned()));
    let server = team.node.start(&printed, "ca.crt").await;
    team.follow_page(&server, &printed).await;
}
