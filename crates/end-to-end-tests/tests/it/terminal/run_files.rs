//! `run --file`.

use std::fs::{self, File};
use std::path::Path;

use serde_json::json;

use super::layers::{cli, create, stdout};
use super::running::Running;
use super::{expect_code, run, run_piped};
use crate::vault::{ADMIN, Vault};

#[tokio::test]
async fn files_are_private_in_memory_and_removed() {
    let vault = Vault::start(&[]);
    // No variable could hold this.
    let bytes = [0, 0xff].repeat(100_000);
    stdout(run_piped(&vault, &["secret", "put", "a", "--binary"], &bytes));
    let script = "cp $A copy; stat -c %a $A ${A%/*}; stat -f -c %T $A; echo ${A%/*}";
    let printed = stdout(run(&vault, &["run", "--file", "A=a", "--", "sh", "-c", script]));
    let lines: Vec<_> = printed.lines().collect();
    assert_eq!(lines[..3], ["600", "700", "tmpfs"]);
    assert!(!Path::new(lines[3]).exists() && fs::read(vault.home().join("copy")).unwrap() == bytes);
    expect_code(&cli(&vault, "run --file A=a --file B -- true"), 1, "no source defines B");
    expect_code(&cli(&vault, "run --file ../A=a -- true"), 2, "letters, digits");
}

#[tokio::test]
async fn replaces_files_before_the_signal() {
    let vault = Vault::start(&[]);
    create(&vault, "a", json!("one")).await;
    let options = "--file A=a --template B=key:${A} --file B --files-dir files --on-rotate signal:HUP";
    let program = Running::start(&vault, ADMIN, options, "$(cat $A) $(cat files/B)").await;
    let opened = File::open(vault.home().join("files/A")).unwrap();
    stdout(run_piped(&vault, &["secret", "put", "a"], "two"));
    assert_eq!(program.states(2).await, ["one key:one", "two key:two"]);
    assert_eq!(std::io::read_to_string(opened).unwrap(), "one");

    // If one file cannot be written, none is replaced.
    let obstacle = vault.home().join("files/.hyperion-vault.B.new");
    fs::create_dir(&obstacle).unwrap();
    stdout(run_piped(&vault, &["secret", "put", "a"], "three"));
    program.wait_for("will try again").await;
    assert_eq!(fs::read_to_string(vault.home().join("files/A")).unwrap(), "two");
    fs::remove_dir(obstacle).unwrap();
    assert_eq!(program.states(3).await[2..], ["three key:three"]);

    expect_code(&cli(&vault, "run --file C=a --files-dir files -- true"), 1, "another `run`");
    drop(program);
    assert_eq!(fs::read_dir(vault.home().join("files")).unwrap().count(), 0);
}

#[tokio::test]
async fn cleans_up_after_a_crash_and_spares_other_files() {
    let vault = Vault::start(&[]);
    create(&vault, "a", json!("one")).await;
    run(
        &vault,
        &["run", "--file", "A=a", "--file", "B=a", "--files-dir", "files", "--", "sh", "-c", "kill -9 $PPID"],
    );
    let files = vault.home().join("files");
    assert!(files.join("B").exists());
    fs::write(files.join("MINE"), "mine").unwrap();
    assert_eq!(stdout(cli(&vault, "run --file A=a --files-dir files -- ls files")), "A\nMINE\n");
    expect_code(&cli(&vault, "run --file MINE=a --files-dir files -- true"), 1, "MINE already exists");
    expect_code(&cli(&vault, "run --file A=a --files-dir files -- /no/program"), 127, "/no/program");
    assert_eq!(fs::read_dir(&files).unwrap().count(), 1);
    assert_eq!(fs::read_to_string(files.join("MINE")).unwrap(), "mine");
}

#[tokio::test]
async fn project_file_selects_files() {
    let vault = Vault::start(&[]);
    create(&vault, "a", json!("one")).await;
    let project = vault.home().join(".hyperion-vault.toml");
    fs::write(&project, "[files]\nA = 'a'\n[env]\nB = 'a'").unwrap();
    assert_eq!(stdout(run(&vault, &["run", "--", "sh", "-c", "cat $A"])), "one");
    for line in ["secret export", "env export"] {
        expect_code(&cli(&vault, line), 1, "an export would lack A");
    }
    fs::write(&project, "[files]\nLD_PRELOAD = 'a'").unwrap();
    expect_code(&cli(&vault, "run -- true"), 1, "only the command line can set LD_PRELOAD");
}
