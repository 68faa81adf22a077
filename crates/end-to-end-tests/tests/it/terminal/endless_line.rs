//! Files whose last line never ends. `restore` used to upload them until the server's disk was full, and `audit verify` read them
//! to the end.

use std::fs::{self, File};

use hyperion_vault_fixtures::{executable, prerequisite};

use super::{command, expect_code, run};
use crate::vault::{Vault, resident_bytes};

/// The files are sparse, and reading one would take hours.
const FILE_BYTES: u64 = 1 << 42;
const MEMORY_CAP_BYTES: u64 = 512 << 20;

#[tokio::test]
async fn an_endless_line_is_refused_at_the_limit() {
    let vault = Vault::start(&[]);
    expect_code(&run(&vault, &["backup", "whole"]), 0, "");
    let first_line =
        |path| fs::read_to_string(path).unwrap().split_inclusive('\n').next().unwrap().to_owned();
    let export = r#"{"export":"start","format":1,"since":"2026-03-01T00:00:00.000Z","until":"2026-03-02T00:00:00.000Z","nodes":[1]}"#;
    for (name, start) in [
        ("zeros", String::new()),
        ("backup", first_line(vault.home().join("whole"))),
        ("log", first_line(vault.audit_path())),
        ("export", format!("{export}\n")),
    ] {
        let path = vault.home().join(name);
        fs::write(&path, start).unwrap();
        File::options().append(true).open(path).unwrap().set_len(FILE_BYTES).unwrap();
    }
    let before = resident_bytes(vault.pid());
    for (line, message) in [
        ("restore zeros --yes", "line 1: the line is longer than"),
        ("restore backup --dry-run", "line 2: the line is longer than"),
        ("restore backup --prefix shop/ --yes", "line 2: the line is longer than"),
        ("backup verify backup", "line 2: the line is longer than"),
        ("audit verify --path zeros", "the line is longer than 448 KiB"),
        ("audit verify --path log", "the line is longer than 448 KiB"),
        ("audit verify --path export", "the line is longer than 448 KiB"),
    ] {
        let plain = command(&vault, &[]);
        let mut capped = prerequisite::command("prlimit");
        capped.env_clear().envs(plain.get_envs().filter_map(|(name, value)| Some((name, value?))));
        capped.arg(format!("--data={MEMORY_CAP_BYTES}")).arg(executable::path()).args(line.split(' '));
        expect_code(&capped.current_dir(vault.home()).output().unwrap(), 1, message);
    }
    assert!(resident_bytes(vault.pid()) < before + (64 << 20));
}
