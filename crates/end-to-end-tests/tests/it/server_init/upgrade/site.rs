//! A server that the latest release has set up, and the computer from which its CLI calls that server.

use std::fs::{self, File};
use std::process::{Command, Output};

use hyperion_vault_core::state::FEATURE_LEVEL;
use hyperion_vault_fixtures::faketime;
use hyperion_vault_fixtures::wait::until;
use serde_json::{Value, json};

use super::super::growth::{INHERITED, kit_of};
use super::super::machine::{Machine, Server, outcome};
use super::work::Step;
use crate::jwt_issuer::JwtIssuer;
use crate::test_env::released_binary;

/// The policy that the manual gives the job that runs `status --check`.
const MONITOR_POLICY: &str = r#"path "sys/problems" { capabilities = ["read"] }"#;
/// The files on the laptop that hold tokens.
const ADMIN: &str = "admin.token";
const MONITOR: &str = "monitor.token";

pub(super) struct Site {
    server: Option<Server>,
    machine: Machine,
    /// The output of `server init`, which has the command that starts the server.
    printed: String,
    laptop: Machine,
    issuer: JwtIssuer,
    issuer_url: String,
}

impl Site {
    pub(super) async fn set_up() -> Site {
        let mut machine = Machine::new();
        machine.program = machine.home.path().join("hyperion-vault").display().to_string();
        fs::copy(released_binary(), &machine.program).unwrap();
        let printed = outcome(&mut machine.init(""), 0, "");
        let server = machine.start(&printed, "ca.crt").await;
        let laptop = Machine { program: released_binary(), ..Machine::new() };
        fs::write(laptop.home.path().join("login.token"), server.accept("ada", &printed).await).unwrap();
        fs::write(laptop.home.path().join("monitor.hcl"), MONITOR_POLICY).unwrap();
        let issuer = JwtIssuer::generate();
        let site =
            Site { server: Some(server), machine, printed, laptop, issuer_url: issuer.serve(), issuer };
        for line in [
            "write sys/policies/acl/monitor policy=@monitor.hcl".to_owned(),
            format!("token create monitor --policy monitor --out {MONITOR}"),
            format!("token create operator --role admin --out {ADMIN}"),
        ] {
            outcome(&mut site.cli("login.token", &line), 0, "");
        }
        site
    }

    fn cli(&self, token_file: &str, line: &str) -> Command {
        let mut command = self.laptop.cli(line);
        command.env("VAULT_ADDR", format!("https://localhost:{}", self.machine.port));
        command.env("VAULT_CACERT", self.machine.file("ca.crt")).env("VAULT_TOKEN_FILE", token_file);
        command
    }

    pub(super) fn run(&self, step: &Step) -> Output {
        let claims = json!({"iss": self.issuer_url, "aud": "vault", "sub": "sam", "groups": ["helpdesk"]});
        self.laptop.write("input", &step.input.replace("{jwt}", &self.issuer.sign(claims)));
        let line = step.line.replace("{issuer}", &self.issuer_url);
        self.cli(ADMIN, &line).stdin(File::open(self.laptop.file("input")).unwrap()).output().unwrap()
    }

    /// Cron sends mail if `status --check` prints anything. `backup` keeps a file that is too new for it with only a warning,
    /// which `backup verify` then refuses.
    pub(super) fn run_cron_jobs(&self, after: &str) {
        let check = self.cli(MONITOR, "status --check").output().unwrap();
        let is_silent = check.stdout.is_empty() && check.stderr.is_empty();
        assert!(check.status.success() && is_silent, "`status --check` after `{after}`: {check:?}");
        for line in ["backup new.jsonl", "backup verify new.jsonl"] {
            let output = self.cli(ADMIN, line).output().unwrap();
            assert!(output.status.success(), "`{line}` after `{after}`: {output:?}");
        }
        let directory = self.laptop.home.path();
        fs::rename(directory.join("new.jsonl"), directory.join("nightly.jsonl")).unwrap();
    }

    /// Replaces the server's binary as a package does, while the server runs.
    pub(super) fn install(&self, binary: &str) {
        fs::remove_file(&self.machine.program).unwrap();
        fs::copy(binary, &self.machine.program).unwrap();
    }

    /// Starts again with both clocks at an offset, such as `+4d`.
    pub(super) async fn restart(&mut self, clock: &str) {
        self.server = None;
        self.machine.environment = faketime::environment(clock).expect("install faketime").into();
        self.laptop.environment.clone_from(&self.machine.environment);
        self.start().await;
    }

    /// Asks through the CLI, because the server's certificate is valid only by the shifted clock.
    async fn start(&mut self) {
        self.server = Some(self.machine.spawn(&self.printed, "ca.crt"));
        // A server that was down for days first has to take its scheduled backup.
        until("the server is ready and no backup is overdue", async || {
            let output = self.cli(ADMIN, "status --json").output().unwrap();
            let status = String::from_utf8_lossy(&output.stdout);
            let is_behind = status.contains("backup_overdue") || status.contains("no_backup");
            (output.status.success() && !is_behind).then_some(())
        })
        .await;
    }

    pub(super) async fn wait_for_current_level(&self) {
        until("the feature level is raised", async || {
            let status = outcome(&mut self.cli(ADMIN, "cluster status --json"), 0, "");
            (serde_json::from_str::<Value>(&status).unwrap()["feature_level"] == FEATURE_LEVEL).then_some(())
        })
        .await;
    }

    pub(super) async fn rebuild_with_release(self) -> Site {
        drop(self.server);
        let port = self.machine.port;
        let environment = self.machine.environment.clone();
        let machine = Machine { port, environment, program: released_binary(), ..Machine::new() };
        let backup = self.laptop.home.path().join("nightly.jsonl");
        let kit = kit_of(&self.machine);
        let options = format!("{INHERITED} --kit={} --backup={}", kit.display(), backup.display());
        let printed = outcome(&mut machine.init(&options), 0, "");
        let mut site = Site { server: None, machine, printed, ..self };
        site.start().await;
        site
    }
}
