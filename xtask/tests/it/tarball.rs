//! Unpacks the tarball as the manual says, and runs it.

use std::process::Command;

use tempfile::TempDir;

use crate::fixture::{Packages, is_ready, root, run};

/// Builds the tarball twice to check that it is reproducible.
#[test]
fn tarball_is_reproducible_and_runs_in_place() {
    let (packages, folder) = (Packages::make(&["tarball"]), TempDir::new().unwrap());
    assert_eq!(packages.checksums(), Packages::make(&["tarball"]).checksums());
    let shell = |script: &str| run(Command::new("sh").args(["-ec", script]).current_dir(folder.path()));
    shell("mkdir -m 775 man share; ln -s ../man share/man");
    let manual = std::fs::read_to_string(root().join("docs/getting-started/install-the-server.md")).unwrap();
    let printed = manual.lines().find(|line| line.ends_with("-C /usr/local")).unwrap();
    let mut tar = Command::new("tar");
    tar.args(printed.split(' ').filter(|word| word.starts_with("--"))).current_dir(folder.path());
    run(tar.arg("-xpf").arg(packages.file(".tar.gz")));
    assert_eq!(shell("readlink share/man; stat --format=%a share"), "../man\n775\n");
    for file in ["share/man/man1/hyperion-vault.1", "lib/systemd/system/hyperion-vault.service"] {
        assert!(folder.path().join(file).exists(), "{file}");
    }
    let data = folder.path().join("data");
    assert!(is_ready(&mut Command::new(folder.path().join("bin/hyperion-vault")), data.to_str().unwrap()));
}
