//! Assembles a release, and installs the client from it. Small programs stand in for the builds.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use hyperion_vault_fixtures::prerequisite::{self, require};
use tempfile::TempDir;

use crate::fixture::{root, run};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const TAG: &str = concat!("v", env!("CARGO_PKG_VERSION"));
const STALE_BUILD: &str = r"printf '#!/bin/sh\necho hyperion-vault 0.1.0\n' >stale; chmod +x stale";

fn xtask(folder: &Path, arguments: &[&str]) -> Command {
    let mut xtask = Command::new(env!("CARGO_BIN_EXE_xtask"));
    xtask.args(arguments).current_dir(folder).env("SOURCE_DATE_EPOCH", "1700000000");
    xtask
}

fn install(folder: &Path, arguments: &[&str]) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["out/install.sh", "--from", "out", "--to", "my bin"]).args(arguments).current_dir(folder);
    shell
}

#[track_caller]
pub(crate) fn refusal(mut command: Command, words: &str) -> String {
    let output = command.output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(!output.status.success() && text.contains(words), "{text}");
    text
}

fn write_script(path: &Path, body: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, format!("#!/bin/sh\n{body}\n")).unwrap();
}

pub(crate) fn write_required_packages(folder: &Path) {
    let missing = refusal(
        xtask(folder, &["release", "--tag", TAG, "--built", "built", "--out", "out"]),
        "built lacks ",
    );
    for name in missing.split_once("lacks ").unwrap().1.lines().next().unwrap().split(", ") {
        write_script(&folder.join("built").join(name), &format!("echo {name}"));
    }
    write_script(&folder.join(format!("built/hyperion-vault-manual-{VERSION}.tar.gz")), "");
}

pub(crate) fn release(folder: &Path, arguments: &[&str]) -> Command {
    let mut release = xtask(folder, &["release", "--built", "built", "--out", "out"]);
    release.args(arguments);
    release
}

/// Writes `NAME.key` and the public `NAME.pem`.
fn generate_key(folder: &Path, name: &str) {
    for arguments in [
        format!("genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out {name}.key"),
        format!("pkey -in {name}.key -pubout -out {name}.pem"),
    ] {
        run(prerequisite::command("openssl").args(arguments.split(' ')).current_dir(folder));
    }
}

#[test]
fn script_with_a_key_installs_only_what_that_key_signed() {
    let folder = TempDir::new().unwrap();
    let folder = folder.path();
    generate_key(folder, "a");
    generate_key(folder, "b");
    write_required_packages(folder);
    run(&mut xtask(folder, &["package", "--binary", "/bin/true", "--out", "built", "client"]));
    run(&mut release(folder, &["--key", "a.key"]));
    refusal(release(folder, &["--key", "absent.key"]), "can't sign");
    run(&mut install(folder, &["--key", "a.pem"]));
    run(&mut release(folder, &["--key", "b.key"]));
    run(&mut install(folder, &["--key", "b.pem"]));

    let installed = folder.join("my bin/hyperion-vault");
    fs::write(&installed, "the previous version").unwrap();
    refusal(install(folder, &["--key", "a.pem"]), "not signed with this key");
    refusal(install(folder, &["--key", ""]), "--key needs a value");
    refusal(install(folder, &["--key", "absent.pem"]), "a file with a public key");
    refusal(install(folder, &["--key", "b.pem", "--sha256", "00"]), "SHA256SUMS has the checksum");
    run(Command::new("sh").args(["-c", "echo >>out/SHA256SUMS"]).current_dir(folder));
    refusal(install(folder, &["--key", "b.pem"]), "SHA256SUMS was changed");
    assert!(run(&mut release(folder, &[])).contains("the release is unsigned"));
    refusal(install(folder, &["--key", "b.pem"]), "needs a signed release");
    assert_eq!(fs::read_to_string(&installed).unwrap(), "the previous version");
}

#[test]
fn release_replaces_only_a_release() {
    let folder = TempDir::new().unwrap();
    let folder = folder.path();
    write_required_packages(folder);
    write_script(&folder.join(".out.partial/interrupted"), "");
    run(&mut release(folder, &[]));
    assert!(!folder.join("out/interrupted").exists() && !folder.join(".out.partial").exists());
    fs::write(folder.join("out/mine"), "").unwrap();
    refusal(release(folder, &[]), "holds mine");
    assert!(folder.join("out/mine").exists());
}

#[test]
fn damaged_package_gets_no_new_checksum() {
    let folder = TempDir::new().unwrap();
    let folder = folder.path();
    write_required_packages(folder);
    run(&mut release(folder, &[]));
    let again = ["release", "--built", "out", "--out", "out"];
    run(&mut xtask(folder, &again));
    let package = format!("hyperion-vault_{VERSION}_amd64.deb");
    fs::write(folder.join("out").join(&package), "").unwrap();
    let printed = refusal(xtask(folder, &again), "does not match its SHA256SUMS");
    assert!(printed.contains(&package), "{printed}");
}

#[test]
fn release_follows_a_symbolic_link() {
    let folder = TempDir::new().unwrap();
    let folder = folder.path();
    write_required_packages(folder);
    fs::create_dir(folder.join("served")).unwrap();
    std::os::unix::fs::symlink("served", folder.join("out")).unwrap();
    run(&mut release(folder, &[]));
    assert!(folder.join("out").is_symlink() && folder.join("served/SHA256SUMS").exists());
}

#[test]
fn package_refuses_the_directory_of_a_release() {
    let folder = TempDir::new().unwrap();
    let folder = folder.path();
    write_required_packages(folder);
    run(&mut release(folder, &[]));
    refusal(xtask(folder, &["package", "--out", "out", "script"]), "holds a release");
    assert!(fs::read_to_string(folder.join("out/SHA256SUMS")).unwrap().contains("RELEASE-NOTES.md"));
}

#[test]
fn release_refuses_another_version() {
    let folder = TempDir::new().unwrap();
    let folder = folder.path();
    refusal(
        xtask(folder, &["release", "--tag", "v0.0.0", "--built", "built", "--out", "out"]),
        "Cargo.toml has the version",
    );
    refusal(xtask(folder, &["release", "--binary", "/bin/true", "--out", "out"]), "/bin/true is `");
    run(Command::new("sh").args(["-ec", STALE_BUILD]).current_dir(folder));
    refusal(xtask(folder, &["package", "--binary", "stale", "--out", "out", "client"]), "version 0.1.0");
}

#[test]
fn script_follows_a_redirect_of_an_http_mirror() {
    let folder = TempDir::new().unwrap();
    let folder = folder.path();
    run(&mut xtask(folder, &["package", "--out", "out", "script"]));
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let mirror = std::thread::Builder::new().name("mirror".to_owned()).spawn(move || {
        for head in ["302 Found\r\nLocation: /moved", "200 OK"] {
            let (mut stream, _) = listener.accept().unwrap();
            assert!(BufReader::new(&stream).lines().any(|line| line.unwrap().is_empty()));
            let response = format!("HTTP/1.0 {head}\r\nContent-Length: 1\r\n\r\nx");
            stream.write_all(response.as_bytes()).unwrap();
        }
    });
    let mut script = install(folder, &["--from", &url, "--sha256", "00"]);
    script.env("no_proxy", "*");
    refusal(script, "SHA256SUMS has the checksum");
    mirror.unwrap().join().unwrap();
}

#[test]
fn script_installs_only_a_verified_client() {
    let folder = TempDir::new().unwrap();
    let folder = folder.path();
    run(&mut xtask(folder, &["package", "--binary", "/bin/true", "--out", "out", "client", "script"]));
    let pin = run(Command::new("sha256sum").arg(folder.join("out/SHA256SUMS")));
    run(&mut install(folder, &["--sha256", &pin[..64]]));
    let installed = folder.join("my bin/hyperion-vault");
    assert!(fs::read(&installed).unwrap() == fs::read("/bin/true").unwrap());

    fs::write(&installed, "the previous version").unwrap();
    refusal(install(folder, &["--sha256", &"0".repeat(64)]), "SHA256SUMS has the checksum");
    refusal(install(folder, &["--sha256", ""]), "--sha256 needs a value");
    refusal(install(folder, &["--from", "absent"]), "cannot get SHA256SUMS");
    let unused_port = hyperion_vault_fixtures::port::free_port();
    refusal(install(folder, &["--from", &format!("http://127.0.0.1:{unused_port}")]), "pass --sha256");
    run(Command::new("sh").args(["-c", "truncate --size=+512 out/*.tar.gz"]).current_dir(folder));
    refusal(install(folder, &[]), ".tar.gz has the checksum");
    fs::write(folder.join("out/SHA256SUMS"), "<html>Sign in</html>").unwrap();
    refusal(install(folder, &[]), "has no client for");
    assert_eq!(fs::read_to_string(&installed).unwrap(), "the previous version");
    assert_eq!(fs::read_dir(folder.join("my bin")).unwrap().count(), 1);
}

/// Slow, because Cargo lists the crates of each platform.
#[test]
fn release_has_a_client_for_each_platform() {
    let fetch = Command::new("cargo").args(["fetch", "--locked"]).current_dir(root()).output();
    require("the crates of other platforms, from `cargo fetch`", fetch.unwrap().status.success());
    let folder = TempDir::new().unwrap();
    let folder = folder.path();
    write_required_packages(folder);
    let arm_package = format!("hyperion-vault_{VERSION}_arm64.deb");
    let printed = run(&mut xtask(folder, &["release", "--tag", TAG, "--built", "built", "--out", "out"]));
    assert!(printed.contains(&format!("left out: {arm_package}")), "{printed}");

    let clients = [
        ("Darwin", "arm64", "aarch64-apple-darwin/bin/hyperion-vault"),
        ("Darwin", "x86_64", "x86_64-apple-darwin/bin/hyperion-vault"),
        ("MINGW64_NT-10.0", "x86_64", "x86_64-pc-windows-msvc/bin/hyperion-vault.exe"),
    ];
    for name in clients.iter().map(|client| client.2).chain([arm_package.as_str()]) {
        write_script(&folder.join("built").join(name), &format!("echo {name}"));
    }
    run(&mut xtask(folder, &["release", "--tag", TAG, "--built", "built", "--out", "out"]));
    let checked =
        run(Command::new("sha256sum").args(["--check", "SHA256SUMS"]).current_dir(folder.join("out")));
    assert!(checked.contains(&arm_package) && checked.contains("RELEASE-NOTES.md"), "{checked}");
    assert_eq!(checked.lines().count() + 1, fs::read_dir(folder.join("out")).unwrap().count());
    for (system, machine, binary) in clients {
        write_script(&folder.join("uname"), &format!("[ $1 = -s ] && echo {system} || echo {machine}"));
        fs::set_permissions(folder.join("uname"), fs::Permissions::from_mode(0o755)).unwrap();
        let printed = run(install(folder, &[]).env("PATH", format!("{}:/usr/bin:/bin", folder.display())));
        assert!(printed.starts_with(&format!("installed {binary} ")), "{printed}");
    }
}

#[test]
fn client_links_no_server_crates() {
    let mut tree = Command::new("cargo");
    tree.args(["tree", "--locked", "--package=hyperion-vault", "--no-default-features", "--edges=normal"]);
    let tree = run(tree.current_dir(root()));
    assert!(tree.contains("hyperion-vault-api"), "{tree}");
    for name in [
        "hyperion-vault-app",
        "hyperion-vault-sql",
        "raft",
        "aws-sdk-kms",
        "object_store",
        "axum",
        "hickory",
        "ldap3",
    ] {
        assert!(!tree.contains(&format!("{name} v")) && !tree.contains(&format!(" {name}-")), "{name}");
    }
}
