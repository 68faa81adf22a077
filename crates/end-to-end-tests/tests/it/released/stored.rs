//! Access to the release fixtures in `crates/cli/tests/released`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

pub(super) use hyperion_vault_fixtures::release::folder;
use hyperion_vault_fixtures::wait::until;
use hyperion_vault_fixtures::{faketime, prerequisite};
use reqwest::{Method, StatusCode};
use serde::{Deserialize, Serialize};

use super::database::Accounts;
use super::exchange::{Exchange, ReplayClient};
use super::issued::Issued;
use super::team::Team;
use crate::vault::Vault;

/// The age identity file that opens a release's backup.
pub(super) const RECOVERY_KEY: &str = "recovery.key";

/// Returns the directory of each recorded release.
pub(super) fn releases() -> Vec<PathBuf> {
    let entries = fs::read_dir(folder()).unwrap().map(|entry| entry.unwrap().path());
    let mut releases: Vec<_> = entries.filter(|path| path.is_dir()).collect();
    releases.sort();
    assert!(!releases.is_empty());
    releases
}

/// Returns each release with its fixture `name`. Without faketime, it leaves out those that need it and reports a skip.
///
/// The oldest come first, because a missing PostgreSQL ends the test at the first release that needs it.
pub(super) fn recordings(name: &str) -> Vec<(PathBuf, Manifest)> {
    let read = |release: &PathBuf| (release.clone(), Manifest::read(release, name));
    let mut recordings: Vec<_> =
        releases().iter().filter(|release| is_recorded(release, name)).map(read).collect();
    assert!(!recordings.is_empty(), "no release has the recording {name}");
    recordings.sort_by_key(|(_, manifest)| manifest.clock.clone());
    if faketime::environment("+0").is_none() {
        prerequisite::skip("faketime");
        recordings.retain(|(_, manifest)| manifest.clock.is_none());
    }
    recordings
}

/// Earlier releases lack some of the recordings.
fn is_recorded(release: &Path, name: &str) -> bool {
    ["stopped", "killed", "restored", "cluster"].contains(&name)
        || release.join(format!("{name}.tar.gz")).exists()
}

/// Describes a fixture. Stored as the first line of `<name>.jsonl`, followed by one exchange per line.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Manifest {
    /// Server settings, excluding addresses and the data directory.
    pub(super) settings: BTreeMap<String, String>,
    /// Token values by name.
    pub(super) tokens: BTreeMap<String, String>,
    /// The time (`YYYY-MM-DD hh:mm:ss`, UTC) at which the server's clock starts in a replay. Shares and service tokens
    /// live for days at most, so the real clock would expire them.
    pub(super) clock: Option<String>,
    /// Absent for releases without the database engine.
    pub(super) accounts: Option<Accounts>,
    /// Absent for releases without PKI, SSH, TOTP and MFA.
    pub(super) issued: Option<Issued>,
    /// The serial numbers of leased certificates, and whether the revocation of each is queued.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) leased: BTreeMap<String, bool>,
    /// Only in the recording `team`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) team: Option<Team>,
    /// Only for a node of `server init`: the directory that the absolute paths in its settings file begin with.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) home: Option<String>,
    /// While recording, the release's binary, unless that is the current one.
    #[serde(skip)]
    pub(super) binary: Option<String>,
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

    /// Prepares a server with these settings, without starting it.
    pub(super) fn vault(&self, extra: &[(&str, &str)]) -> Vault {
        let settings = self.settings.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let mut vault = Vault::prepare(&settings.chain(extra.iter().copied()).collect::<Vec<_>>());
        if let Some(binary) = &self.binary {
            vault.program.clone_from(binary);
        }
        if let Some(clock) = &self.clock {
            set_clock(&mut vault, clock);
        }
        vault
    }

    /// Returns a client for the running server.
    pub(super) fn client(&self, vault: &Vault) -> ReplayClient {
        let url = format!("http://{}", vault.address());
        ReplayClient { http: vault.http.clone(), url, tokens: self.tokens.clone() }
    }
}

/// Sets the time at which the server's clock next starts.
pub(super) fn set_clock(vault: &mut Vault, clock: &str) {
    for (name, value) in faketime::environment(&format!("@{clock}")).unwrap() {
        vault.set(name, &value);
    }
}

/// Extracts `archive` into the server's data directory.
pub(super) fn unpack(release: &Path, archive: &str, vault: &Vault) {
    let mut tar = Command::new("tar");
    tar.arg("-xzf").arg(release.join(format!("{archive}.tar.gz"))).arg("-C").arg(vault.home());
    assert!(tar.status().unwrap().success());
    assert!(vault.data_dir().is_dir());
}

/// Archives the files of a stopped server. The database file is mostly unused space.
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

/// Waits until `/readyz` succeeds.
pub(super) async fn ready(vault: &Vault) {
    until("the server is ready", async || {
        let response = vault.request(Method::GET, "/readyz").send().await.ok()?;
        (response.status() == StatusCode::OK).then_some(())
    })
    .await;
}
