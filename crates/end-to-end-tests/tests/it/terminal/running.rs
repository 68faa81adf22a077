//! A shell script under `run`, for tests that watch it over time.

use std::fs::{self, File};
use std::process::{Child, Command};

use hyperion_vault_fixtures::wait;
use tempfile::NamedTempFile;

use super::command;
use super::program::signal;
use crate::vault::Vault;

pub(super) struct Running {
    run: Child,
    output: NamedTempFile,
}

impl Running {
    /// The script reports the shell word `state` when it starts and on SIGHUP. `options` are separated by spaces.
    pub(super) async fn start(vault: &Vault, token: &str, options: &str, state: &str) -> Running {
        Running::spawn(command(vault, &["run"]).env("VAULT_TOKEN", token), options, state).await
    }

    /// Like [`Running::start`], with a command that was prepared while the server was running.
    pub(super) async fn spawn(run: &mut Command, options: &str, state: &str) -> Running {
        let script = format!(
            "report() {{ echo \"state {state}\"; }}; trap report HUP; trap 'exit 0' TERM; report
            while :; do sleep 0.05; done 2> /dev/null"
        );
        let output = NamedTempFile::new().unwrap();
        let file = || File::options().append(true).open(output.path()).unwrap();
        run.args(options.split(' ')).args(["--", "sh", "-c", &script]);
        let running = Running { run: run.stdout(file()).stderr(file()).spawn().unwrap(), output };
        running.states(1).await;
        running
    }

    pub(super) fn output(&self) -> String {
        fs::read_to_string(self.output.path()).unwrap()
    }

    /// Waits for at least `count` reports, and returns all of them.
    pub(super) async fn states(&self, count: usize) -> Vec<String> {
        wait::until("the program has reported", async || {
            let output = self.output();
            let states: Vec<_> =
                output.lines().filter_map(|line| Some(line.split_once("state ")?.1.to_owned())).collect();
            (states.len() >= count).then_some(states)
        })
        .await
    }

    pub(super) async fn wait_for(&self, text: &str) {
        wait::until(text, async || self.output().contains(text).then_some(())).await;
    }
}

impl Drop for Running {
    #[allow(clippy::print_stderr, reason = "the test runner shows this after a failure")]
    fn drop(&mut self) {
        eprintln!("{}", self.output());
        if self.run.try_wait().unwrap().is_none() {
            signal(&self.run, "TERM");
            self.run.wait().unwrap();
        }
    }
}
