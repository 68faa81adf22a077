//! What a release left on its disks, as it lies in `tests/released`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use hyperion_vault_fixtures::faketime;
use reqwest::{Method, StatusCode};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::exchange::{Door, Exchange};
use crate::vault::Vault;

/// How long a start may take on a busy machine.
const READY_WITHIN: Duration = Duration::from_secs(40);

/// Where the releases are, a folder each.
pub(super) fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released")
}

/// Every release that is kept.
pub(super) fn releases() -> Vec<PathBuf> {
    let entries = fs::read_dir(folder()).unwrap().map(|entry| entry.unwrap().path());
    let mut releases: Vec<_> = entries.filter(|path| path.is_dir()).collect();
    releases.sort();
    assert!(!releases.is_empty());
    releases
}

/// What there is to know of one set of files: `<name>.jsonl`, this on its first line and an exchange on each after it.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Manifest {
    /// What the vault was started with, but for its addresses and its directory.
    pub(super) settings: BTreeMap<String, String>,
    /// By their names in the vault.
    pub(super) tokens: BTreeMap<String, String>,
    /// The time (`YYYY-MM-DD hh:mm:ss`, UTC) at which the server's clock starts in a replay. Shares and service tokens
    /// live for days at most, so the real clock would expire them.
    pub(super) clock: Option<String>,
    #[serde(skip)]
    pub(super) exchanges: Vec<Exchange>,
}

impl Manifest {
    pub(super) fn read(release: &Path, name: &str) -> Manifest {
        let text = fs::read_to_string(release.join(format!("{name}.jsonl"))).unwrap();
        let (head, exchanges) = text.split_once('\n').unwrap();
        let exchanges = exchanges.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        Manifest { exchanges, ..serde_json::from_str(head).unwrap() }
    }

    pub(super) fn write(&self, release: &Path, name: &str) {
        let head = serde_json::to_string(self).unwrap();
        let exchanges = self.exchanges.iter().map(|exchange| serde_json::to_string(exchange).unwrap());
        let lines: Vec<_> = std::iter::once(head).chain(exchanges).collect();
        fs::write(release.join(format!("{name}.jsonl")), lines.join("\n") + "\n").unwrap();
    }

    /// A vault with these settings, not started.
    pub(super) fn vault(&self, more: &[(&str, &str)]) -> Vault {
        let settings = self.settings.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let mut vault = Vault::prepare(&settings.chain(more.iter().copied()).collect::<Vec<_>>());
        if let Some(clock) = &self.clock {
            let environment = faketime::environment(&format!("@{clock}"));
            for (name, value) in environment.expect("faketime is not installed: run `cargo xtask setup`") {
                vault.set(name, &value);
            }
        }
        vault
    }

    /// The way to a vault that runs.
    pub(super) fn door(&self, vault: &Vault) -> Door {
        let url = format!("http://{}", vault.address());
        Door { http: vault.http.clone(), url, tokens: self.tokens.clone() }
    }
}

/// Puts the files of `archive` where the vault looks for its own.
pub(super) fn unpack(release: &Path, archive: &str, vault: &Vault) {
    let mut tar = Command::new("tar");
    tar.arg("-xzf").arg(release.join(format!("{archive}.tar.gz"))).arg("-C").arg(vault.home());
    assert!(tar.status().unwrap().success());
    assert!(vault.data_dir().is_dir());
}

/// Packs the files of a vault that doesn't run. Most of a database's file is room.
pub(super) fn pack(release: &Path, archive: &str, vault: &Vault) {
    let mut tar = Command::new("tar");
    tar.args([
        "--sparse",
        "--hole-detection=raw",
        "--sort=name",
        "--owner=0",
        "--group=0",
        "--numeric-owner",
    ])
    .args(["--mtime=@0", "--use-compress-program=gzip -9n", "-cf"])
    .arg(release.join(format!("{archive}.tar.gz")))
    .arg("-C")
    .arg(vault.home())
    .arg(vault.data_dir().file_name().unwrap());
    assert!(tar.status().unwrap().success());
}

/// Waits until the vault can answer for its cluster.
pub(super) async fn ready(vault: &Vault) {
    let begun = Instant::now();
    let is_ready = async || vault.request(Method::GET, "/readyz").send().await.map(|answer| answer.status());
    while !is_ready().await.is_ok_and(|status| status == StatusCode::OK) {
        assert!(begun.elapsed() < READY_WITHIN, "not ready: {}", vault.log());
        sleep(Duration::from_millis(10)).await;
    }
}
