//! The `hyperion-vault kms check` command.

use std::process::{Command, Output};

use hyperion_vault_fixtures::executable;

use super::kms_settings;
use crate::emulator::{ACCESS_KEY_ID, Emulator, REGION, SECRET_ACCESS_KEY};

fn check(settings: &[(&str, String)]) -> Output {
    Command::new(executable::path())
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
        "kms:GetKeyRotationStatus",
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
        assert_eq!(text.contains("misconfigured"), index < 2, "{missing}: {text}");
        assert!(line.contains(missing), "{missing}: {text}");
        assert_eq!(text.contains("can run and rewrap"), index == all.len() - 1, "{missing}: {text}");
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

/// Regression: the SDK took the empty variables of a compose file for a profile, a region and an endpoint.
#[test]
fn empty_aws_variables_count_as_unset() {
    let emulator = Emulator::start();
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("credentials");
    let keys = format!(
        "[default]\naws_access_key_id = {ACCESS_KEY_ID}\naws_secret_access_key = {SECRET_ACCESS_KEY}\n"
    );
    std::fs::write(&file, keys).unwrap();
    emulator.create_alias("alias/vault", &emulator.create_key());
    let mut settings = kms_settings(&emulator, "alias/vault");
    let empty =
        ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_PROFILE", "AWS_REGION", "AWS_ENDPOINT_URL_KMS"];
    settings.extend(empty.map(|name| (name, String::new())));
    settings.extend([
        ("AWS_SHARED_CREDENTIALS_FILE", file.display().to_string()),
        ("AWS_DEFAULT_REGION", REGION.to_owned()),
        ("AWS_ENDPOINT_URL", emulator.endpoint()),
    ]);
    let output = check(&settings);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
}
