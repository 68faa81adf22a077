//! The `hyperion-vault kms check` command.

use std::process::{Command, Output};

use super::kms_settings;
use crate::emulator::Emulator;

fn check(settings: &[(&str, String)]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_hyperion-vault"))
        .args(["kms", "check"])
        .env_clear()
        .envs(settings.iter().map(|(name, value)| (name, value)))
        .output()
        .unwrap()
}

fn output_text(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).unwrap()
}

#[test]
fn passes_with_all_permissions() {
    let emulator = Emulator::start();
    let key = emulator.create_key();
    let output = check(&kms_settings(&emulator, &key));
    let text = output_text(&output);
    assert_eq!(output.status.code(), Some(0), "{text}");
    assert!(text.contains(&key) && text.contains("can run and rewrap"), "{text}");
    assert!(!text.contains("FAILED") && !text.contains("missing"), "{text}");
}

#[test]
fn reports_each_missing_permission() {
    let emulator = Emulator::start();
    let settings = kms_settings(&emulator, &emulator.create_key());
    let all = [
        "kms:GenerateDataKey",
        "kms:Decrypt",
        "kms:ListKeyRotations",
        "kms:ReEncryptFrom",
        "kms:ReEncryptTo",
    ];
    for (index, missing) in all.iter().enumerate() {
        let rest: Vec<_> = all.iter().copied().filter(|action| action != missing).collect();
        emulator.allow_only(&rest);
        let output = check(&settings);
        let text = output_text(&output);
        assert_eq!(output.status.code(), Some(if index < 2 { 1 } else { 0 }), "{missing}: {text}");
        let mark = if index < 2 { "FAILED" } else { "missing" };
        let line =
            text.lines().find(|line| line.starts_with(mark)).unwrap_or_else(|| panic!("{missing}: {text}"));
        assert!(line.contains(missing), "{missing}: {text}");
    }
}

#[test]
fn distinguishes_outage_from_missing_key() {
    let emulator = Emulator::start();
    let key = emulator.create_key();
    let gone = check(&kms_settings(&emulator, "alias/no-such"));
    assert!(output_text(&gone).contains("NotFoundException"), "{}", output_text(&gone));
    emulator.close_port();
    let unreachable = check(&kms_settings(&emulator, &key));
    assert!(output_text(&unreachable).contains("unreachable"), "{}", output_text(&unreachable));
    assert_eq!((gone.status.code(), unreachable.status.code()), (Some(1), Some(1)));
}

#[test]
fn reports_missing_settings() {
    let output = check(&[]);
    assert_eq!(output.status.code(), Some(1));
    let errors = String::from_utf8(output.stderr).unwrap();
    assert!(errors.contains("VAULT_KMS_KEY_ID"), "{errors}");
}
