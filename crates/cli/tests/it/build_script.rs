//! The commit that an optimized build records.

#[path = "../../build.rs"]
mod script;

use std::fs;
use std::path::Path;

use hyperion_vault_fixtures::prerequisite;
use tempfile::TempDir;

use self::script::{inputs, unmodified_commit};

fn git(root: &Path, arguments: &str) -> String {
    let mut git = prerequisite::command("git");
    git.env("GIT_CONFIG_GLOBAL", "/dev/null").args(["-c", "user.name=a", "-c", "user.email=a@example.com"]);
    let output = git.args(arguments.split(' ')).current_dir(root).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

fn watched_contents(root: &Path) -> Vec<Vec<u8>> {
    inputs(root).unwrap().lines().map(|file| fs::read(root.join(file)).unwrap()).collect()
}

#[test]
fn names_a_commit_only_for_its_own_sources() {
    let home = TempDir::new().unwrap();
    let root = home.path();
    fs::write(root.join("Cargo.toml"), "first").unwrap();
    git(root, "init");
    git(root, "add .");
    git(root, "commit -m first");
    let first = watched_contents(root);

    fs::write(root.join("Cargo.toml"), "the second").unwrap();
    let modified = watched_contents(root);
    assert_ne!(modified, first);
    assert_eq!(unmodified_commit(root), None);

    git(root, "commit -am second");
    assert_ne!(watched_contents(root), modified);
    assert_eq!(unmodified_commit(root), Some(git(root, "rev-parse HEAD")));

    let unpacked = root.join("unpacked");
    fs::create_dir(&unpacked).unwrap();
    assert_eq!(unmodified_commit(&unpacked), None);
}
