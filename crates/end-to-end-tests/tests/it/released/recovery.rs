//! A release's backup can be restored with its recovery key, without any of its master keys.

use std::fs;
use std::path::Path;
use std::process::Command;

use hyperion_vault_fixtures::executable;
use reqwest::StatusCode;

use super::stored::{RECOVERY_KEY, ready, recordings, releases};
use super::{assert_issued_works, assert_reads_replay};
use crate::backup::restore;
use crate::vault::MASTER_KEY;

/// These describe the master keys, or the admin's token and role, which a restore keeps.
const DESTINATION_PATHS: [&str; 5] =
    ["/v1/admin/kms/status", "/v1/admin/kms/rewrap/status", "/v1/tokens", "/v1/roles", "/v1/roles/admin"];

#[tokio::test]
async fn recovers_backup_without_master_keys() {
    let has_key = |release: &Path| release.join(RECOVERY_KEY).exists();
    assert!(releases().iter().any(|release| has_key(release)));
    for (release, mut manifest) in recordings("restored").into_iter().filter(|(release, _)| has_key(release))
    {
        let mut vault = manifest.vault(&[("VAULT_LOCAL_MASTER_KEY", MASTER_KEY)]);
        vault.unset("VAULT_LOCAL_PREVIOUS_KEYS");
        vault.resume();
        let recovered = recover(&release, &vault.home().join("recovered.jsonl"));
        ready(&vault).await;
        assert_eq!(restore(&vault, "", recovered).await.status(), StatusCode::NO_CONTENT);
        manifest.exchanges.retain(|exchange| !DESTINATION_PATHS.contains(&exchange.path.as_str()));
        assert_reads_replay(&release, &manifest, &vault).await;
        assert_issued_works(&manifest, &vault).await;
    }
}

/// Converts the backup to [`MASTER_KEY`].
fn recover(release: &Path, output: &Path) -> Vec<u8> {
    let result = Command::new(executable::path())
        .current_dir(release)
        .args(["backup", "recover", "backup.jsonl", "--identity", RECOVERY_KEY, "--output"])
        .arg(output)
        .env_clear()
        .envs([("VAULT_KMS_MODE", "local"), ("VAULT_LOCAL_MASTER_KEY", MASTER_KEY)])
        .output()
        .unwrap();
    assert!(result.status.success(), "{}", String::from_utf8_lossy(&result.stderr));
    fs::read(output).unwrap()
}
