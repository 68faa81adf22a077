//! Runs `hyperion-vault server --dev` and captures its output.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use hyperion_vault_fixtures::signal;
use tokio::time::Instant;

const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The key and label of each output line, in order. Lines without a label are shell commands.
const PRINTED: [(&str, &str); 7] = [
    ("address", "address  "),
    ("token", "token    "),
    ("create", ""),
    ("read", ""),
    ("web UI", "web UI   "),
    ("sign in", "sign in  "),
    ("data", "data     "),
];

pub(crate) struct DevVault {
    child: Child,
    out: PathBuf,
    err: PathBuf,
    printed: BTreeMap<&'static str, String>,
}

impl DevVault {
    /// Starts a server in `<home>/vault-dev` on a free port, and waits for its startup output.
    pub(crate) fn start(home: &Path) -> DevVault {
        let (out, err) = (home.join("stdout"), home.join("stderr"));
        let child = Command::new(crate::test_env::binary())
            .args(["server", "--dev", "--port", "0"])
            .current_dir(home)
            .env_remove("VAULT_LOG")
            .stdin(Stdio::null())
            .stdout(File::create(&out).unwrap())
            .stderr(File::create(&err).unwrap())
            .spawn()
            .unwrap();
        let mut vault = DevVault { child, out, err, printed: BTreeMap::new() };
        vault.wait_for_lines();
        vault
    }

    fn wait_for_lines(&mut self) {
        let started = Instant::now();
        let mut lines = Vec::new();
        while lines.len() < PRINTED.len() {
            if let Some(status) = self.child.try_wait().unwrap() {
                panic!("the server exited with {status}: {}", self.errors());
            }
            assert!(started.elapsed() < START_TIMEOUT, "the server did not start in time: {}", self.errors());
            #[expect(clippy::disallowed_methods, reason = "polls a child process")]
            std::thread::sleep(Duration::from_millis(20));
            let printed = std::fs::read_to_string(&self.out).unwrap();
            lines = printed
                .split_inclusive('\n')
                .filter(|line| line.ends_with('\n'))
                .map(str::to_owned)
                .collect();
        }
        for ((key, label), line) in PRINTED.into_iter().zip(&lines) {
            let rest = line.strip_prefix(label).unwrap_or_else(|| panic!("{key}: {line}"));
            self.printed.insert(key, rest.trim().to_owned());
        }
    }

    /// Returns the output line for a key of [`PRINTED`], without its label.
    pub(crate) fn printed(&self, key: &str) -> &str {
        &self.printed[key]
    }

    pub(crate) fn output(&self) -> String {
        std::fs::read_to_string(&self.out).unwrap()
    }

    pub(crate) fn errors(&self) -> String {
        std::fs::read_to_string(&self.err).unwrap()
    }

    /// Sends SIGINT and waits for the process to exit.
    pub(crate) fn interrupt(&mut self) -> ExitStatus {
        signal::send(self.child.id(), "INT");
        self.child.wait().unwrap()
    }
}

impl Drop for DevVault {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
