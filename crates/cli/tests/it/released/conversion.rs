//! The rows of each release are encrypted after an upgrade, and no file keeps their old form.

use hyperion_vault_app::backup::format::BackupReader;
use hyperion_vault_core::auth::AuthSetting;
use hyperion_vault_core::state::AccessRecord;
use hyperion_vault_core::state::content::ContentRecord;

use super::*;
use crate::at_rest::settled;
use crate::leak::files_under;

const PAUSE: &str = "HYPERION_VAULT_PAUSE_REENCRYPT_AT";

/// Returns the sensitive fields as the release stored them.
fn sensitive_fields(backup: &[u8]) -> Vec<Vec<u8>> {
    let (mut reader, mut fields) = (BackupReader::begin(backup).unwrap(), Vec::new());
    while let Some(record) = reader.next_record().unwrap() {
        match record {
            ContentRecord::Secret(secret) => {
                fields.extend(secret.target.map(|target| minicbor::to_vec(target).unwrap()))
            }
            ContentRecord::Access(record) => match *record {
                AccessRecord::Policy(policy) => fields.push(policy.text.into_bytes()),
                AccessRecord::SecretId(id) => fields.push(id.grant.fingerprint.as_bytes().to_vec()),
                AccessRecord::Identity(stored) => fields
                    .extend(stored.identity.aliases.iter().map(|alias| minicbor::to_vec(alias).unwrap())),
                AccessRecord::AuthSetting(stored) => match stored.setting {
                    AuthSetting::User(user) => fields.push(user.password_hash.as_bytes().to_vec()),
                    AuthSetting::AppRole(role) => fields.push(role.role_id.as_str().into()),
                    _ => {}
                },
                AccessRecord::ServiceToken(_) => {}
            },
            _ => {}
        }
    }
    fields
}

fn found_on_disk(vault: &Vault, fields: &[Vec<u8>]) -> Vec<String> {
    let search = aho_corasick::AhoCorasick::new(fields).unwrap();
    let found = |file: &std::path::PathBuf| {
        let field = &fields[search.find(&fs::read(file).unwrap())?.pattern().as_usize()];
        Some(format!("{}: {}", file.display(), field.escape_ascii()))
    };
    files_under(&vault.data_dir()).iter().filter_map(found).collect()
}

/// Takes over 5 s, because it starts the data of every release several times.
#[tokio::test]
async fn conversion_survives_a_crash_and_leaves_no_old_copy() {
    for (release, manifest) in recordings("stopped") {
        let backup = fs::read(release.join("backup.jsonl")).unwrap();
        let (fields, mut vault) = (sensitive_fields(&backup), manifest.vault(&[(PAUSE, "batch")]));
        unpack(&release, "stopped", &vault);
        assert!(!found_on_disk(&vault, &fields).is_empty());
        vault.resume();
        assert!(vault.wait_for_log("reencrypt paused").await.contains("adopted a rotation target"));
        assert_eq!(
            vault.expect(Method::GET, "/v1/admin/kms/keys", Value::Null, 200).await["converted"],
            false
        );
        vault.kill();

        vault.unset(PAUSE);
        vault.resume();
        ready(&vault).await;
        settled(&vault).await;
        assert_reads_replay(&release, &manifest, &vault).await;
        assert_changes_replay(&release, &manifest, &vault).await;
        vault.kill();
        assert_eq!(found_on_disk(&vault, &fields), [""; 0]);

        let mut restored = manifest.vault(&[]);
        restored.set("VAULT_BOOTSTRAP_TOKEN", ADMIN);
        restored.resume();
        assert_eq!(restore(&restored, "", backup).await.status(), StatusCode::NO_CONTENT);
        restored.terminate();
        assert_eq!(found_on_disk(&restored, &fields), [""; 0]);
    }
}
