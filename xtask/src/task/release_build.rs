//! Builds the latest release from git, for `soak upgrade` and `soak systemd`.

use std::path::Path;

use crate::step::Step;

/// The commit of the newest recording in `crates/cli/tests/released`.
pub(super) const LATEST_RELEASE: &str = "fc2dc0e";

/// Gives the current tests the release's executable.
pub(super) const VARIABLE: &str = "VAULT_RELEASED_BINARY";

/// Builds commit `$0` in the directory `$1`. An interrupted build resumes, and `hyperion-vault` marks a complete one.
///
/// The source gets a Git index of its own, so that its build does not take the surrounding clone for its repository.
const BUILD: &str = r#"mkdir -p "$1" target/tools
if [ ! -d "$1/source" ]; then
    git archive --prefix partial/ --output "$1/source.tar" "$0"
    tar -xf "$1/source.tar" -C "$1"
    rm "$1/source.tar"
    mkdir -p "$1/partial/target"
    ln -sfn "$PWD/target/tools" "$1/partial/target/tools"
    mv "$1/partial" "$1/source"
fi
cd "$1/source"
git init --quiet
git add .
unset RUSTC_WORKSPACE_WRAPPER
export CARGO_INCREMENTAL=0 CARGO_TARGET_DIR="$PWD/target"
cargo build --locked --bin hyperion-vault
cp target/debug/hyperion-vault ../hyperion-vault.new
mv ../hyperion-vault.new ../hyperion-vault"#;

/// Builds the release on first use, and returns the absolute path of its executable.
pub(super) fn ensure(root: &Path) -> anyhow::Result<String> {
    let directory = format!("{}/target/released/{LATEST_RELEASE}", root.display());
    let executable = format!("{directory}/hyperion-vault");
    anyhow::ensure!(
        Path::new(&executable).exists()
            || Step::new("sh", &["-ec", BUILD, LATEST_RELEASE]).run_with(&[&directory], &[], root)?,
        "can't build release {LATEST_RELEASE}; in a shallow clone, run `git fetch --unshallow` first"
    );
    Ok(executable)
}
