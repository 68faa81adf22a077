//! Unpacks the tarball into an empty directory and runs it.

use std::process::Command;

use tempfile::TempDir;

use crate::fixture::{Packages, is_ready, run};

/// Builds the tarball twice to check that it is reproducible.
#[test]
fn tarball_is_reproducible_and_runs_in_place() {
    let (packages, folder) = (Packages::make(&["tarball"]), TempDir::new().unwrap());
    assert_eq!(packages.checksums(), Packages::make(&["tarball"]).checksums());
    let mut tar = Command::new("tar");
    tar.args(["--extract", "--strip-components=1", "--directory"]).arg(folder.path());
    run(tar.arg("--file").arg(packages.file(".tar.gz")));
    for file in ["share/man/man1/hyperion-vault.1", "lib/systemd/system/hyperion-vault.service"] {
        assert!(folder.path().join(file).exists(), "{file}");
    }
    let data = folder.path().join("data");
    assert!(is_ready(&mut Command::new(folder.path().join("bin/hyperion-vault")), data.to_str().unwrap()));
}
