//! Settings shared by all packages of a release.

use std::cell::OnceCell;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;

use super::parts::{Part, parts};
use super::{program, tool};

pub(super) struct Release<'a> {
    /// Workspace root.
    pub(super) root: &'a Path,
    /// Output directory.
    pub(super) folder: PathBuf,
    /// Whether to use fast compression.
    pub(super) is_quick: bool,
    /// Modification time of every packaged file, in Unix seconds.
    pub(super) time_secs: String,
    /// The modification time in RFC 3339 format.
    pub(super) time: String,
    parts: OnceCell<Vec<Part>>,
}

impl Release<'_> {
    /// All crates of the workspace have one version.
    pub(super) const VERSION: &'static str = env!("CARGO_PKG_VERSION");

    pub(super) fn new(root: &Path, folder: PathBuf, is_quick: bool) -> anyhow::Result<Release<'_>> {
        let time_secs = match source_date_epoch() {
            Some(epoch) => epoch,
            None => tool::output(Command::new("git").args(["log", "-1", "--format=%ct"]).current_dir(root))
                .context("can't date the files; outside a Git clone, set SOURCE_DATE_EPOCH")?,
        };
        let time_secs = time_secs.trim().to_owned();
        let mut date = Command::new("date");
        date.args(["--utc", "+%Y-%m-%dT%H:%M:%SZ", "--date"]).arg(format!("@{time_secs}"));
        let time = tool::output(&mut date)?.trim().to_owned();
        Ok(Release { root, folder, is_quick, time_secs, time, parts: OnceCell::new() })
    }

    /// Returns the linked crates, running Cargo only on the first call.
    pub(super) fn parts(&self) -> anyhow::Result<&[Part]> {
        if self.parts.get().is_none() {
            let _ = self.parts.set(parts(self.root, &program::target(), &[])?);
        }
        self.parts.get().map(Vec::as_slice).context("component list is not initialized")
    }

    /// Returns the path of `name` in the output directory.
    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }
}

/// See <https://reproducible-builds.org/specs/source-date-epoch/>.
#[expect(clippy::disallowed_methods, reason = "a standard packaging variable, not a vault setting")]
fn source_date_epoch() -> Option<String> {
    std::env::var("SOURCE_DATE_EPOCH").ok()
}

/// Returns the Debian and OCI name of the host architecture.
///
/// # Errors
/// If the architecture is not supported.
pub(super) fn architecture() -> anyhow::Result<&'static str> {
    match std::env::consts::ARCH {
        "x86_64" => Ok("amd64"),
        "aarch64" => Ok("arm64"),
        other => anyhow::bail!("packaging is not supported on {other}"),
    }
}
