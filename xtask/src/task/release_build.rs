//! Builds the latest release from git, for the upgrade tests.

use std::path::Path;

use crate::step::Step;

/// The commit of the newest recording in `crates/cli/tests/released`.
pub(super) const LATEST_RELEASE: &str = "a866e8d";

/// Builds commit `$0` and keeps only its executable, as `$1`. An interrupted build resumes.
const BUILD: &str = r#"set -e
mkdir -p "$1.source" && git archive --output "$1.source/tree.tar" "$0" && cd "$1.source" && tar -xf tree.tar
CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false cargo build --locked --target-dir target
mv target/debug/hyperion-vault "$1" && cd .. && rm -r "$1.source""#;

/// Returns the path of the release's executable, which is built on first use.
pub(super) fn executable(root: &Path) -> anyhow::Result<String> {
    let path = format!("{}/target/released/{LATEST_RELEASE}/hyperion-vault", root.display());
    anyhow::ensure!(
        Path::new(&path).exists()
            || Step::new("sh", &["-c", BUILD, LATEST_RELEASE]).run_with(&[&path], &[], root)?,
        "can't build release {LATEST_RELEASE}; in a shallow clone, run `git fetch --unshallow` first"
    );
    Ok(path)
}
