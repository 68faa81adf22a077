//! Tests for KMS settings.

use super::*;

const OTHER_KEY: &str = "BAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQ=";
const ARN: &str = "arn:aws:kms:eu-central-1:111122223333:key/1234abcd-12ab-34cd-56ef-1234567890ab";
const AWS: [(&str, &str); 2] = [("VAULT_KMS_MODE", "aws"), ("VAULT_KMS_KEY_ID", ARN)];

fn aws_key_id(settings: Settings) -> String {
    let KmsMode::Aws { key_id } = settings.keys.mode else { panic!("expected AWS mode") };
    key_id
}

/// Returns whether a master key is set, and the number of previous keys.
fn local_keys(vars: &[(&str, &str)]) -> (bool, usize) {
    let KmsMode::Local { master_key, previous } = settings(vars).keys.mode else {
        panic!("expected local mode")
    };
    (master_key.is_some(), previous.len())
}

#[test]
fn defaults_to_aws_mode() {
    let explicit = settings(&AWS);
    assert!(explicit.keys.is_persistent());
    assert_eq!(aws_key_id(explicit), ARN);
    let implicit = [("VAULT_KMS_KEY_ID".into(), "alias/vault".into())];
    let (implicit, _) =
        Settings::from_env(implicit.into_iter(), NO_FILES).unwrap_or_else(|e| panic!("{e:?}"));
    assert_eq!(aws_key_id(implicit), "alias/vault");
}

#[test]
fn aws_mode_requires_key_id() {
    let expected = "VAULT_KMS_KEY_ID: not set, but VAULT_KMS_MODE=aws, the default, requires the ID, ARN or alias of the \
                   AWS KMS key that wraps the data keys; without AWS, set VAULT_KMS_MODE=local and VAULT_LOCAL_MASTER_KEY";
    assert_eq!(error_messages(&[("VAULT_KMS_MODE", "aws")]), [expected]);
    let unset = Settings::from_env(std::iter::empty(), NO_FILES).err().unwrap();
    assert_eq!(unset.iter().map(ToString::to_string).collect::<Vec<_>>(), [expected]);
}

#[test]
fn validates_key_id_in_both_modes() {
    for mode in ["aws", "local"] {
        let error_messages =
            |key_id: &str| error_messages(&[("VAULT_KMS_MODE", mode), ("VAULT_KMS_KEY_ID", key_id)]);
        let reason = "VAULT_KMS_KEY_ID: must contain only printable ASCII characters without spaces";
        for key_id in [" ", "alias/my vault", "alias/vault\n", "alias/schlüssel"] {
            assert_eq!(error_messages(key_id), [reason], "{key_id:?}");
        }
        assert_eq!(error_messages(&"k".repeat(2_049)), ["VAULT_KMS_KEY_ID: is longer than 2048 bytes"]);
    }
    assert_eq!(aws_key_id(settings(&[AWS[0], ("VAULT_KMS_KEY_ID", &"k".repeat(2_048))])).len(), 2_048);
}

#[test]
fn unknown_mode_causes_one_error() {
    assert_eq!(
        error_messages(&[("VAULT_KMS_MODE", "gcp")]),
        ["VAULT_KMS_MODE: \"gcp\" is not one of: aws, local"]
    );
}

#[test]
fn warns_about_settings_of_other_mode() {
    let unused = |name, mode| Warning::UnusedInKmsMode { name, mode };
    let local = ("VAULT_LOCAL_MASTER_KEY", MASTER_KEY);
    let previous = ("VAULT_LOCAL_PREVIOUS_KEYS", OTHER_KEY);
    let (settings, warnings) = read(&[AWS[0], AWS[1], local, previous]);
    assert_eq!(aws_key_id(settings), ARN);
    assert!(warnings.contains(&unused("VAULT_LOCAL_MASTER_KEY", "aws")));
    assert!(warnings.contains(&unused("VAULT_LOCAL_PREVIOUS_KEYS", "aws")));
    assert!(!warnings.contains(&Warning::EphemeralMasterKey));

    let (_, warnings) = read(&[local, AWS[1]]);
    let warning = unused("VAULT_KMS_KEY_ID", "local");
    assert!(warnings.contains(&warning));
    assert_eq!(warning.to_string(), "VAULT_KMS_KEY_ID: ignored because VAULT_KMS_MODE is local");
}

#[test]
fn warns_about_missing_master_key() {
    let (settings, warnings) = read(&[]);
    assert!(warnings.contains(&Warning::EphemeralMasterKey) && !settings.keys.is_persistent());
    let (settings, warnings) = read(&[("VAULT_LOCAL_MASTER_KEY", MASTER_KEY)]);
    assert!(!warnings.contains(&Warning::EphemeralMasterKey) && settings.keys.is_persistent());
    assert_eq!(local_keys(&[("VAULT_LOCAL_MASTER_KEY", MASTER_KEY)]), (true, 0));
}

#[test]
fn parses_previous_keys() {
    let current = ("VAULT_LOCAL_MASTER_KEY", MASTER_KEY);
    for (list, keys) in [
        (OTHER_KEY.to_owned(), 1),
        (format!(" {OTHER_KEY} ,{MASTER_KEY}"), 2),
        (format!("{OTHER_KEY},\n{OTHER_KEY},"), 2),
        (",".to_owned(), 0),
        (vec![OTHER_KEY; LOCAL_PREVIOUS_KEYS_MAX].join(","), LOCAL_PREVIOUS_KEYS_MAX),
    ] {
        assert_eq!(local_keys(&[current, ("VAULT_LOCAL_PREVIOUS_KEYS", &list)]), (true, keys), "{list}");
    }
}

#[test]
fn reports_position_of_invalid_previous_key() {
    let error_messages = |list: &str| {
        error_messages(&[("VAULT_LOCAL_MASTER_KEY", MASTER_KEY), ("VAULT_LOCAL_PREVIOUS_KEYS", list)])
    };
    assert_eq!(
        error_messages(&format!("no!,{OTHER_KEY},c2hvcnQ=")),
        [
            "VAULT_LOCAL_PREVIOUS_KEYS: key 1 of the list is not base64",
            "VAULT_LOCAL_PREVIOUS_KEYS: key 3 of the list must decode to 32 bytes, but decodes to 5",
        ]
    );
    let many = vec![OTHER_KEY; LOCAL_PREVIOUS_KEYS_MAX + 1].join(",");
    assert_eq!(error_messages(&many), ["VAULT_LOCAL_PREVIOUS_KEYS: lists more than 16 keys"]);
}

#[test]
fn reads_previous_keys_from_file() {
    let vars =
        env(&[("VAULT_LOCAL_MASTER_KEY", MASTER_KEY), ("VAULT_LOCAL_PREVIOUS_KEYS_FILE", "/run/previous")]);
    let file = |path: &Path| {
        assert_eq!(path, Path::new("/run/previous"));
        Ok(Zeroizing::new(format!("{OTHER_KEY}\n").into_bytes()))
    };
    let (settings, _) =
        Settings::from_env(vars.into_iter(), file).unwrap_or_else(|errors| panic!("{errors:?}"));
    let KmsMode::Local { previous, .. } = settings.keys.mode else { panic!("expected local mode") };
    assert_eq!(previous.len(), 1);
}

#[test]
fn previous_keys_require_master_key() {
    assert_eq!(
        error_messages(&[("VAULT_LOCAL_PREVIOUS_KEYS", OTHER_KEY)]),
        ["VAULT_LOCAL_MASTER_KEY: required when VAULT_LOCAL_PREVIOUS_KEYS is set"]
    );
}

#[test]
fn parses_retry_and_cache_settings() {
    let keys = settings(&[
        ("VAULT_KMS_MAX_RETRIES", "0"),
        ("VAULT_DEK_CACHE_TTL_SECS", "60"),
        ("VAULT_DEK_CACHE_OUTAGE_TTL_SECS", "3600"),
    ])
    .keys;
    assert_eq!(keys.retries_max, 0);
    assert_eq!((keys.data_key_cache_ttl.get(), keys.data_key_cache_outage_ttl.get()), (60, 3_600));
}

#[test]
fn warns_about_outage_ttl_without_cache() {
    let (off, long) = (("VAULT_DEK_CACHE_TTL_SECS", "0"), ("VAULT_DEK_CACHE_OUTAGE_TTL_SECS", "60"));
    assert!(warnings(&[off, long]).contains(&Warning::OutageWithoutCache));
    assert!(!warnings(&[long]).contains(&Warning::OutageWithoutCache));
    assert!(!warnings(&[off]).contains(&Warning::OutageWithoutCache));
}

#[test]
fn parses_rewrap_settings() {
    let rewrap = settings(&[
        ("VAULT_KMS_REWRAP_ENABLED", "true"),
        ("VAULT_KMS_REWRAP_POLL_SECS", "60"),
        ("VAULT_KMS_REWRAP_MAX_PER_SEC", "0"),
    ])
    .workers
    .rewrap;
    assert_eq!((rewrap.enabled, rewrap.poll.get(), rewrap.versions_per_sec_max), (true, 60, None));
}
