//! Tests the release packages on the oldest supported Debian: `cargo xtask soak packages`.

use std::fs;
use std::process::Command;

use hyperion_vault_fixtures::prerequisite;
use tempfile::TempDir;

use crate::fixture::{Packages, is_ready, run};

#[test]
#[ignore = "builds the release packages and a Debian chroot"]
fn packages_run_on_debian_11() {
    let system = TempDir::new().unwrap();
    let system = system.path();
    run(prerequisite::command("debootstrap").args(["--variant=minbase", "bullseye"]).arg(system));
    // Build after debootstrap has succeeded, because the build takes many minutes.
    let packages = Packages::make_release(&["deb", "tarball"]);
    fs::copy(packages.file(".deb"), system.join("vault.deb")).unwrap();
    run(Command::new("chroot").arg(system).args(["dpkg", "--install", "/vault.deb"]));
    assert!(is_ready(Command::new("chroot").arg(system).arg("hyperion-vault"), "/tmp/installed"));

    let mut tar = Command::new("tar");
    tar.args(["--extract", "--strip-components=1", "--directory"]).arg(system.join("usr/local"));
    run(tar.arg("--file").arg(packages.file(".tar.gz")));
    assert!(is_ready(
        Command::new("chroot").arg(system).arg("/usr/local/bin/hyperion-vault"),
        "/tmp/unpacked"
    ));
}
