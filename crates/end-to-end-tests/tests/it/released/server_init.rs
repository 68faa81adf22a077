//! A node that a release's `server init` set up still starts, its join file adds a node, and its kit rebuilds the vault.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use hyperion_vault_fixtures::faketime;
use serde_json::Value;

use super::fixed_address;
use super::stored::{Manifest, recordings, unpack};
use crate::engines::wait_until;
use crate::terminal::expect_code;
use crate::vault::Vault;

/// A release's directory has each of these three files as `RECORDING-FILE`.
pub(super) const JOIN_FILE: &str = "join.txt";
pub(super) const KIT: &str = "kit.txt";
pub(super) const BACKUP: &str = "backup.jsonl";
pub(super) const FIRST_HOST: &str = "127.19.2.1";
pub(super) const SECOND_HOST: &str = "127.19.2.2";
/// Only the test that listens here may use the two hosts.
pub(super) const LOCK_ADDRESS: &str = "127.19.2.1:8299";
/// The value of the secret `greeting`.
pub(super) const VALUE: &str = "stored by the release";

/// A home directory in which `server init --dir data` runs. Requests go through the CLI, because the certificates are
/// valid only by the machine's clock.
pub(super) struct Machine {
    pub(super) server: Vault,
    token: String,
    host: &'static str,
    clock: Vec<(&'static str, String)>,
    /// The lines of the settings file that lead to the stand-in of a cloud.
    endpoints: String,
}

impl Machine {
    /// `offset` is the difference between its clock and the real one, in libfaketime's format.
    pub(super) fn new(manifest: &Manifest, host: &'static str, offset: &str) -> Machine {
        let mut server = manifest.vault(&[]);
        for name in [
            "VAULT_KMS_MODE",
            "VAULT_LOCAL_MASTER_KEY",
            "VAULT_BOOTSTRAP_TOKEN",
            "VAULT_ALLOWED_IPS",
            "VAULT_AUTH_MAX_FAILURES",
            "VAULT_SHUTDOWN_DELAY_SECS",
        ] {
            server.unset(name);
        }
        let clock = Vec::from(faketime::environment(offset).unwrap());
        for (name, value) in &clock {
            server.set(name, value);
        }
        let settings = server.data_dir().join("vault.env");
        let launcher = ["sh", "-c", r#"set -a; . "$0"; exec "$@""#, settings.to_str().unwrap()];
        let server = server.launched_by(launcher.map(str::to_owned).to_vec());
        let endpoints = manifest.settings.iter().map(|(name, value)| format!("{name}='{value}'\n")).collect();
        Machine { server, token: manifest.tokens["admin"].clone(), host, clock, endpoints }
    }

    fn cli(&self, line: &str) -> Command {
        let mut command = Command::new(&self.server.program);
        command.args(line.split(' ')).current_dir(self.server.home()).stdin(Stdio::null());
        command.env_clear().envs(self.clock.clone()).env("HOME", self.server.home());
        command.env("PATH", "/usr/bin:/bin").env("AWS_EC2_METADATA_DISABLED", "true");
        command.env("VAULT_ADDR", format!("https://{}:8200", self.host));
        command.env("VAULT_CACERT", "data/ca.crt").env("VAULT_TOKEN", &self.token);
        command
    }

    /// Runs a command that must succeed, and returns its output.
    #[track_caller]
    pub(super) fn run(&self, line: &str) -> String {
        let output = self.cli(line).output().unwrap();
        expect_code(&output, 0, "");
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    #[track_caller]
    pub(super) fn init(&self, options: &str) {
        if !self.endpoints.is_empty() {
            fs::create_dir_all(self.server.data_dir()).unwrap();
            fs::write(self.server.data_dir().join("vault.env"), &self.endpoints).unwrap();
        }
        self.run(&format!("server init --yes --dir data --listen {}:8200 {options}", self.host));
    }

    pub(super) async fn start(&mut self) {
        self.start_until("role list").await;
    }

    async fn start_until(&mut self, line: &str) {
        self.server.resume();
        let is_ready = async || self.cli(line).output().unwrap().status.success();
        wait_until("the node accepts the token", is_ready).await;
    }

    fn copy_from(&self, release: &Path, recording: &str, file: &str) {
        fs::copy(release.join(format!("{recording}-{file}")), self.server.home().join(file)).unwrap();
    }

    fn ca(&self) -> String {
        fs::read_to_string(self.server.data_dir().join("ca.crt")).unwrap()
    }
}

/// Can take over 5 s, because it runs `server init` twice and starts three servers.
#[tokio::test]
async fn join_file_adds_a_node_and_kit_rebuilds_the_vault() {
    for (release, manifest) in recordings("init") {
        assert_joins_and_rebuilds(&release, "init", &manifest).await;
    }
}

pub(super) async fn assert_joins_and_rebuilds(release: &Path, recording: &str, manifest: &Manifest) {
    let _addresses = fixed_address::claim(LOCK_ADDRESS);
    // With one offset, processes agree on the time however late they start.
    let offset = format!("{:+}", unix_secs(manifest.clock.as_ref().unwrap()) - unix_secs("now"));
    let mut first = Machine::new(manifest, FIRST_HOST, &offset);
    unpack(release, recording, &first.server);
    move_home(&first.server, manifest.home.as_ref().unwrap());
    // Below the floor of feature levels, it serves little else until the expected second node has joined.
    first.start_until("cluster status").await;
    let has_record = first.server.data_dir().join("data/vault.kit").exists();
    let has_moved = first.server.data_dir().join("tls.crt").exists();
    let status = || {
        let report = String::from_utf8(first.cli("status --json").output().unwrap().stdout).unwrap();
        assert!(report.contains("has not joined yet"), "{report}");
        report
    };
    assert_eq!(status().contains("kit_unknown"), !has_record);
    assert_eq!(status().contains("kit_outdated"), has_moved);
    if has_moved {
        // Every other command trusts only the former CA.
        expect_code(
            &first.cli("cluster status").env("VAULT_CACERT", "data/tls.crt").output().unwrap(),
            0,
            "",
        );
    }
    // Writing a new kit reads the release's `init.json`.
    first.copy_from(release, recording, KIT);
    first.run(&format!("server init --dir data --identity {KIT} --save-kit new-kit.txt"));
    // A cluster below the floor cannot store the record of the new kit.
    let report = status();
    assert!(report.contains(r#""ready":false"#) || !report.contains("kit_"), "{report}");
    let mut second = Machine::new(manifest, SECOND_HOST, &offset);
    second.copy_from(release, recording, JOIN_FILE);
    assert_joins(&first, &mut second).await;
    first.server.kill();
    if has_moved {
        // The trial start needs the second node's vote.
        first.run("server init --yes --dir data --change --tls private-ca");
        assert_eq!(first.ca(), second.ca());
    }
    second.server.kill();

    let mut rebuilt = Machine::new(manifest, FIRST_HOST, &offset);
    rebuilt.copy_from(release, recording, KIT);
    rebuilt.copy_from(release, recording, BACKUP);
    rebuilt.init(&format!("--kit {KIT} --backup {BACKUP}"));
    rebuilt.start().await;
    assert_eq!(rebuilt.run("secret get greeting"), VALUE);
    assert!(!rebuilt.run("status --json").contains("kit_"));
    assert_eq!(rebuilt.ca(), first.ca());
}

async fn assert_joins(first: &Machine, second: &mut Machine) {
    second.init(&format!("--join {JOIN_FILE}"));
    second.start().await;
    wait_until("the second node votes", async || {
        let status: Value = serde_json::from_str(&first.run("cluster status --json")).unwrap();
        status["nodes"][1]["voter"] == true
    })
    .await;
    assert_eq!(second.run("secret get greeting"), VALUE);
    assert_eq!(second.ca(), first.ca());
}

/// Updates the absolute paths in the settings file.
fn move_home(server: &Vault, recorded_home: &str) {
    let path = server.data_dir().join("vault.env");
    let settings = fs::read_to_string(&path).unwrap();
    fs::write(path, settings.replace(recorded_home, server.home().to_str().unwrap())).unwrap();
}

fn unix_secs(time: &str) -> i64 {
    let date = Command::new("date").args(["--utc", "--date", time, "+%s"]).output().unwrap();
    String::from_utf8(date.stdout).unwrap().trim().parse().unwrap()
}
