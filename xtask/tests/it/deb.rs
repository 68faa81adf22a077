//! Installs the Debian package into an empty root directory.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use hyperion_vault_fixtures::prerequisite;
use tempfile::TempDir;

use crate::fixture::{Packages, run};

const SETTINGS: &str = "etc/hyperion-vault/vault.env";
const DEFAULTS: &str = "etc/hyperion-vault/defaults.env";

fn dpkg(root: &Path, arguments: &[&str], package: &Path) -> String {
    let mut dpkg = prerequisite::command("dpkg");
    dpkg.arg(format!("--root={}", root.display())).args(["--force-depends", "--force-script-chrootless"]);
    // An unprivileged user can neither write the system log nor find ldconfig.
    dpkg.args(["--force-not-root", "--force-bad-path", "--log=/dev/null"]);
    run(dpkg.args(arguments).arg(package))
}

fn empty_root() -> TempDir {
    let root = TempDir::new().unwrap();
    for folder in ["info", "updates"] {
        fs::create_dir_all(root.path().join("var/lib/dpkg").join(folder)).unwrap();
    }
    fs::write(root.path().join("var/lib/dpkg/status"), "").unwrap();
    root
}

/// Builds an earlier version of the package that has only this settings file.
fn earlier_package(folder: &Path, settings: &str) -> PathBuf {
    let control =
        "Package: hyperion-vault\nVersion: 0.0.1\nArchitecture: all\nMaintainer: test\nDescription: test\n";
    let conffiles = format!("/{SETTINGS}\n");
    let (tree, package) = (folder.join("tree"), folder.join("earlier.deb"));
    for (path, text) in [("DEBIAN/control", control), ("DEBIAN/conffiles", &conffiles), (SETTINGS, settings)]
    {
        fs::create_dir_all(tree.join(path).parent().unwrap()).unwrap();
        fs::write(tree.join(path), text).unwrap();
    }
    run(prerequisite::command("dpkg-deb").args(["--nocheck", "--build"]).arg(tree).arg(&package));
    package
}

fn active_settings(root: &Path) -> Vec<String> {
    let files = [DEFAULTS, SETTINGS].map(|file| root.join(file));
    let text: String =
        files.iter().filter(|file| file.exists()).map(|file| fs::read_to_string(file).unwrap()).collect();
    text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(str::to_owned).collect()
}

#[test]
fn only_a_first_installation_requires_tokens_for_reads() {
    prerequisite::require_program("dpkg-deb");
    let packages = Packages::make_with_stand_in(&["deb"]);
    let install = |root: &TempDir| {
        dpkg(root.path(), &["--force-confold", "--install"], &packages.file(".deb"));
        active_settings(root.path())
    };
    let fresh = empty_root();
    assert_eq!(install(&fresh), ["VAULT_READ_AUTH=token"]);
    for file in [DEFAULTS, SETTINGS] {
        assert_eq!(fs::metadata(fresh.path().join(file)).unwrap().permissions().mode() & 0o777, 0o600);
    }
    // A version with a different conffile would prompt, and fail here, if the installation had edited the file.
    dpkg(fresh.path(), &["--install"], &earlier_package(fresh.path(), "# Another version.\n"));
    assert_eq!(install(&fresh), ["VAULT_READ_AUTH=token"], "an upgrade keeps the default");
    fs::remove_file(fresh.path().join(DEFAULTS)).unwrap();
    assert_eq!(install(&fresh), [""; 0], "an upgrade does not restore a removed default");

    // dpkg replaces an unedited file without a prompt.
    let upgraded = empty_root();
    dpkg(upgraded.path(), &["--install"], &earlier_package(upgraded.path(), "#VAULT_READ_AUTH=token\n"));
    assert_eq!(install(&upgraded), [""; 0]);

    let put_back = empty_root();
    fs::create_dir_all(put_back.path().join("etc/hyperion-vault")).unwrap();
    fs::write(put_back.path().join(SETTINGS), "# Added by `hyperion-vault server init`.\nNODE_ID=1\n")
        .unwrap();
    assert_eq!(install(&put_back), ["VAULT_READ_AUTH=token", "NODE_ID=1"]);

    let from_tarball = empty_root();
    fs::create_dir_all(from_tarball.path().join("etc/hyperion-vault")).unwrap();
    fs::write(from_tarball.path().join(SETTINGS), "NODE_ID=2\n#VAULT_READ_AUTH=token\n").unwrap();
    assert_eq!(install(&from_tarball), ["NODE_ID=2"]);
}

#[test]
fn installs_and_purges_without_removing_user_data() {
    prerequisite::require_program("dpkg-deb");
    let packages = Packages::make(&["deb"]);
    let (package, root) = (packages.file(".deb"), empty_root());
    let root = root.path();
    dpkg(root, &["--install"], &package);

    let version = run(Command::new(root.join("usr/bin/hyperion-vault")).arg("--version"));
    assert_eq!(version, concat!("hyperion-vault ", env!("CARGO_PKG_VERSION"), "\n"));
    for file in [
        "usr/share/man/man1/hyperion-vault.1.gz",
        "usr/share/man/man1/hyperion-vault-secret-put.1.gz",
        "usr/share/bash-completion/completions/hyperion-vault",
        "usr/share/zsh/vendor-completions/_hyperion-vault",
        "usr/share/fish/vendor_completions.d/hyperion-vault.fish",
        "usr/share/doc/hyperion-vault/copyright",
        // Referenced by the systemd unit.
        "usr/share/doc/hyperion-vault/docs/operations/operating-a-node.md",
        // Linked from the documentation.
        "usr/share/doc/hyperion-vault/README.md",
        "usr/share/doc/hyperion-vault/docs/openapi.json",
        "usr/share/doc/hyperion-vault/docs/images/web-ui.png",
        "usr/share/doc/hyperion-vault/deploy/prometheus/alerts.yml",
    ] {
        assert!(fs::metadata(root.join(file)).unwrap().len() > 100, "{file}");
    }
    let service = fs::read_to_string(root.join("usr/lib/systemd/system/hyperion-vault.service")).unwrap();
    assert!(service.contains("\nExecStart=/usr/bin/hyperion-vault server\n"), "{service}");
    let files = format!("\nEnvironmentFile=-/{DEFAULTS}\nEnvironmentFile=/{SETTINGS}\n");
    assert!(service.contains(&files), "{service}");

    // Reinstalling with `--force-confold` keeps the administrator's settings.
    let (settings, key) =
        (root.join("etc/hyperion-vault/vault.env"), root.join("etc/hyperion-vault/cluster.secret"));
    fs::write(&settings, "VAULT_KMS_MODE=local\n").unwrap();
    fs::write(&key, "secret").unwrap();
    dpkg(root, &["--force-confold", "--install"], &package);
    assert_eq!(fs::read_to_string(&settings).unwrap(), "VAULT_KMS_MODE=local\n");

    fs::create_dir_all(root.join("var/lib/hyperion-vault")).unwrap();
    dpkg(root, &["--purge"], Path::new("hyperion-vault"));
    assert!(!root.join("usr").exists() && !settings.exists() && !root.join(DEFAULTS).exists());
    assert!(key.exists() && root.join("var/lib/hyperion-vault").exists());
}
