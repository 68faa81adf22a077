//! The settings that must be the same on every node, in the form in which the nodes compare them.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_kms::{AzureKey, GcpKey};

use super::environment::Environment;
use super::settings_table::{self as table, Setting, Values};
use crate::certificate::Managed;

/// A difference in these makes the vault behave differently from one request, or one leader, to the next. Addresses of
/// proxies and of the KMS are left out, because they often differ by region. A wrong local key shows as `kms_unusable`.
pub(super) const SHARED: &[Setting] = &[
    table::ALLOWED_IPS,
    table::TRUST_PROXY,
    table::READ_AUTH,
    table::API_COMPAT,
    table::SERVE_CLIENT,
    table::TLS_CERT,
    table::TLS_CA_CERT,
    table::ACME_DIRECTORY,
    table::TLS_MIN_VERSION,
    table::TLS_CLIENT_CA,
    table::TLS_CLIENT_AUTH,
    table::AUTH_MAX_FAILURES,
    table::AUTH_WINDOW_SECS,
    table::AUTH_LOCKOUT_SECS,
    table::AUDIT_RETENTION_DAYS,
    table::AUDIT_ARCHIVE,
    table::AUDIT_DEVICE_DIR,
    table::BACKUP_DIR,
    table::BACKUP_S3_URL,
    table::BACKUP_GCS_URL,
    table::BACKUP_AZURE_URL,
    table::BACKUP_INTERVAL_SECS,
    table::BACKUP_KEEP,
    table::BACKUP_READ_ONLY,
    table::ROTATION_ENABLED,
    table::TARGET_CA_FILE,
    table::DELETED_KEEP_SECS,
    table::CLOCK_JUMP_HOLD_SECS,
    table::WATCH_KEEP,
    table::OWNER_MAX_TOKENS,
    table::OWNER_MAX_ONE_TIME_BYTES,
    table::OWNER_MAX_CUBBYHOLE_BYTES,
    table::OWNER_MAX_CERTIFICATE_BYTES,
    table::OWNER_MAX_LEASES,
    table::OWNER_MAX_SECRET_IDS,
    table::READ_CONSISTENCY,
    table::KMS_MODE,
    table::KMS_KEY_ID,
    table::GCP_KMS_KEY,
    table::AZURE_KEY,
    table::KMS_BRANCH_KEYS,
    table::KMS_REWRAP_ENABLED,
    table::PKCS11_KEY_LABEL,
    table::TRANSIT_KEY,
    table::RECOVERY_RECIPIENTS,
];

pub(super) fn read_shared(env: &Environment) -> BTreeMap<String, String> {
    let values = SHARED.iter().map(|setting| {
        let text =
            env.bytes(setting).map(String::from_utf8_lossy).or(setting.default.value().map(Into::into));
        let text = text.map(|text| table::shown(setting.name, &normalized(setting, &text)));
        (setting.name.to_owned(), text.unwrap_or_default())
    });
    values.collect()
}

/// The ACME account and the private CA are compared by their public fingerprints.
pub(super) fn issuer(managed: Option<&Managed>) -> Option<(String, String)> {
    let managed = managed?;
    Some(match &managed.challenges {
        Some(challenges) => {
            (table::ACME_ACCOUNT_KEY.name.to_owned(), format!("thumbprint {}", challenges.thumbprint))
        }
        None => (table::TLS_CA_CERT.name.to_owned(), format!("fingerprint {}", managed.issuer.id())),
    })
}

/// Gives the spellings of one value the same text.
pub(super) fn normalized(setting: &Setting, text: &str) -> String {
    match (setting.values, text) {
        // The replicas of a multi-Region key differ only in the region of their ARNs.
        _ if *setting == table::KMS_KEY_ID => {
            text.rsplit(':').next().unwrap_or(text).trim_start_matches("key/").to_owned()
        }
        _ if *setting == table::GCP_KMS_KEY => {
            GcpKey::parse(text).map(|key| key.to_string()).unwrap_or_default()
        }
        _ if *setting == table::AZURE_KEY => {
            AzureKey::parse(text).map(|key| key.url().to_string()).unwrap_or_default()
        }
        (Values::Path | Values::Secret, _) => "(set)".to_owned(),
        (Values::Words(_), "1") => "true".to_owned(),
        (Values::Words(_), "0") => "false".to_owned(),
        (Values::Words(_) | Values::Text(_), _) => text.trim_end_matches('/').to_owned(),
        (Values::Number { .. }, _) => {
            setting.parse_number(text).map(|number| number.to_string()).unwrap_or_default()
        }
        (Values::List(_), _) => {
            let items: BTreeSet<_> = text.split(',').map(str::trim).filter(|item| !item.is_empty()).collect();
            Vec::from_iter(items).join(",")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shared(vars: &[(&str, &str)]) -> BTreeMap<String, String> {
        let vars = vars.iter().map(|(name, value)| (name.into(), value.into()));
        read_shared(&Environment::collect(vars, crate::config::read_secret_file))
    }

    #[test]
    fn no_secret_is_shared() {
        assert!(!SHARED.iter().any(Setting::is_secret));
    }

    #[test]
    fn master_keys_are_compared_without_their_region() {
        let key = |id| shared(&[("VAULT_KMS_KEY_ID", id)]);
        assert_eq!(key("arn:aws:kms:eu-west-1:1:key/mrk-a"), key("mrk-a"));
        assert_ne!(key("mrk-a"), key("mrk-b"));
    }

    #[test]
    fn cloud_keys_are_compared_without_their_version() {
        let google = "projects/p/locations/global/keyRings/r/cryptoKeys/k";
        let azure = "https://a.vault.azure.net/keys/k";
        for (name, key, version) in [
            ("VAULT_GCP_KMS_KEY", google, "cryptoKeyVersions/1"),
            ("VAULT_AZURE_KEY", azure, &"0".repeat(32)),
        ] {
            assert_eq!(shared(&[(name, key)]), shared(&[(name, &format!("{key}/{version}"))]));
            assert_ne!(shared(&[(name, key)]), shared(&[(name, &format!("{key}2"))]));
        }
    }

    #[test]
    fn spelling_is_no_difference() {
        let one = shared(&[
            ("VAULT_ALLOWED_IPS", "::1, 10.0.0.1"),
            ("VAULT_BACKUP_DIR", "/a"),
            ("VAULT_ROTATION_ENABLED", "1"),
        ]);
        assert_eq!(one, shared(&[("VAULT_ALLOWED_IPS", "10.0.0.1,::1"), ("VAULT_BACKUP_DIR", "/b")]));
        assert_ne!(one, shared(&[("VAULT_ALLOWED_IPS", "10.0.0.1,::1")]));
    }
}
