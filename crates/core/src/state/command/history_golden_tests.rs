//! Golden encodings for version history.

#![allow(clippy::unwrap_used, clippy::panic)]

use std::collections::BTreeMap;

use super::golden_tests::{STAMP, lines};
use super::tests::{sealed, secret_name};
use super::*;
use crate::history::{CustomMetadata, History, HistorySettings, VersionMetadata, VersionsMax};
use crate::limits::{
    AUTHOR_BYTES_MAX, COMMAND_BYTES_MAX, CUSTOM_METADATA_KEY_BYTES_MAX, CUSTOM_METADATA_KEYS_MAX,
    CUSTOM_METADATA_VALUE_BYTES_MAX, DESCRIPTION_CHARS_MAX, PAST_VERSIONS_MAX, SECRET_NAME_BYTES_MAX,
    STORED_VERSIONS_MAX, VALUE_BYTES_MAX,
};
use crate::name::{Author, SecretName};
use crate::secret::{
    Description, Hidden, SealedVersion, Secret, SecretFormat, SecretId, SecretKind, VersionNumber,
};
use crate::state::content::{ContentRecord, StoredVersion};
use crate::state::table::purge_due::PurgeDue;
use crate::state::{HISTORY_SINCE, apply};
use crate::time::Seconds;

const ID: SecretId = SecretId::from_bytes([7; 16]);
const AT: Timestamp = Timestamp::from_unix_ms(7);

fn author() -> Option<Author> {
    Some(Author::parse("ada").unwrap())
}

fn settings() -> HistorySettings {
    HistorySettings {
        versions_max: Some(VersionsMax::parse(20).unwrap()),
        requires_check_and_set: true,
        delete_after: Some(Seconds::new(60)),
        custom_metadata: CustomMetadata::parse([("owner", "shop")]).unwrap(),
        keep_for: None,
    }
}

fn create() -> CreateSecret {
    CreateSecret {
        name: secret_name("db/pw"),
        id: ID,
        kind: SecretKind::Manual,
        format: SecretFormat::Map,
        description: None,
        rotation_interval: None,
        grace_period: Seconds::new(9),
        sealed: sealed(1),
        target: None,
        generator: None,
        author: author(),
        history: Some(settings()),
        is_supplied: None,
    }
}

fn update() -> UpdateSecret {
    UpdateSecret {
        name: secret_name("db/pw"),
        id: ID,
        expected: VersionNumber::FIRST,
        description: None,
        rotation_interval: None,
        grace_period: None,
        sealed: None,
        target: None,
        generator: None,
        is_applied: None,
        author: author(),
        versions_max: Some(Setting::Set(VersionsMax::parse(3).unwrap())),
        kind: None,
    }
}

fn hide() -> HideSecret {
    let expected = Some(VersionNumber::FIRST);
    let keep_for = Seconds::new(86_400);
    HideSecret {
        name: secret_name("db/pw"),
        id: Some(ID),
        expected,
        keep_for,
        author: author(),
        is_protected: None,
    }
}

fn history(name: SecretName) -> History {
    let first = VersionMetadata {
        change: None,
        number: VersionNumber::FIRST,
        created_at: AT,
        author: author(),
        expires_at: Some(AT),
        deleted_at: Some(AT),
        ciphertext_bytes: 300,
        has_expired: true,
        is_destroyed: false,
        deleted_by: author(),
        is_supplied: None,
    };
    History { name, settings: settings(), versions: vec![first] }
}

fn records() -> Vec<ContentRecord> {
    let name = secret_name("db/pw").hidden(ID.as_bytes());
    let hidden = Secret {
        id: ID,
        name: name.clone(),
        kind: SecretKind::Manual,
        format: SecretFormat::Map,
        description: None,
        current: VersionNumber::FIRST,
        stored_versions: 1,
        rotation_interval: None,
        grace_period: Seconds::ZERO,
        next_rotation_at: None,
        created_at: AT,
        updated_at: AT,
        target: None,
        generator: None,
        rotation: None,
        unreadable_from: Some(AT),
        hidden: Some(Hidden { since: AT, by: author(), until: AT, is_copy: false, was_protected: None }),
    };
    vec![ContentRecord::Secret(Box::new(hidden)), ContentRecord::History(Box::new(history(name)))]
}

fn additions() -> Vec<Command> {
    let (name, to, numbers) = (secret_name("db/pw"), secret_name("ü b"), vec![VersionNumber::FIRST]);
    let hidden = name.hidden(ID.as_bytes());
    let (copy, one) = (SecretId::from_bytes([8; 16]), VersionNumber::FIRST);
    let metadata = CustomMetadata::parse([("a", "1")]).unwrap();
    let set = SetHistory {
        name: name.clone(),
        id: ID,
        creates: true,
        versions_max: Some(Setting::Clear),
        requires_check_and_set: Some(false),
        delete_after: Some(Setting::Set(Seconds::new(60))),
        custom_metadata: Some(MetadataChange::Replace(metadata.clone())),
    };
    let merge = Some(MetadataChange::Merge(metadata, vec!["b".to_owned()]));
    let versions = vec![CopiedVersion { number: one, sealed: sealed(1) }];
    let keep_for = Seconds::new(60);
    vec![
        Command::CreateSecret(create()),
        Command::UpdateSecret(update()),
        Command::RotateSecret(RotateSecret {
            name: name.clone(),
            id: ID,
            expected: one,
            sealed: sealed(2),
            author: author(),
        }),
        Command::PrepareRotation(PrepareRotation {
            name: name.clone(),
            id: ID,
            expected: one,
            sealed: sealed(2),
            author: author(),
        }),
        Command::StageRecords(StageRecords { id: [6; 16], chunk: 0, records: records() }),
        Command::HideSecret(hide()),
        Command::UndeleteSecret(UndeleteSecret { hidden: hidden.clone() }),
        Command::PurgeSecrets(PurgeSecrets { due: vec![PurgeDue { at: AT, name: hidden }] }),
        Command::ChangeVersions(ChangeVersions {
            name: name.clone(),
            id: ID,
            delete: numbers.clone(),
            undelete: vec![],
            destroy: numbers,
            author: author(),
        }),
        Command::SetHistory(SetHistory { creates: false, custom_metadata: merge, ..set.clone() }),
        Command::SetHistory(set),
        Command::StageCopy(StageCopy {
            source: name.clone(),
            source_id: ID,
            to: to.clone(),
            id: copy,
            keep_for,
            versions,
            is_import: None,
        }),
        Command::FinishCopy(FinishCopy {
            source: name,
            source_id: ID,
            to,
            id: copy,
            moves: true,
            import: None,
            target: None,
        }),
    ]
}

#[test]
fn level_9_encoding_is_stable() {
    let expected = lines(include_str!("../../../tests/vectors/commands_level_9.txt"));
    let written = additions().into_iter().map(|command| Proposal { stamp: STAMP, command, origin: None });
    let written: Vec<_> = written.collect();
    let encoded: Vec<_> = written.iter().map(|proposal| hex::encode(proposal.encode().unwrap())).collect();
    assert_eq!(encoded, expected, "\n{}\n", encoded.join("\n"));
    let read = expected.into_iter().map(|line| Proposal::decode(&hex::decode(line).unwrap()).unwrap());
    assert_eq!(read.collect::<Vec<_>>(), written);
}

/// Covers the history, hidden secret and purge tables.
#[test]
fn history_row_encoding_is_stable() {
    let mut rows: BTreeMap<Vec<u8>, Vec<u8>> = BTreeMap::new();
    for command in [
        Command::InitializeCluster(InitializeCluster { cluster_id: [1; 16] }),
        Command::RaiseFeatureLevel(RaiseFeatureLevel { level: HISTORY_SINCE }),
        Command::CreateSecret(create()),
        Command::HideSecret(hide()),
    ] {
        apply(&Proposal { stamp: STAMP, command, origin: None }, &mut rows).unwrap();
    }
    let new = rows.iter().filter(|(key, _)| key.first().is_some_and(|tag| (16..19).contains(tag)));
    let new: Vec<_> = new.flat_map(|(key, row)| [hex::encode(key), hex::encode(row)]).collect();
    let expected = lines(include_str!("../../../tests/vectors/rows_level_9.txt"));
    assert_eq!(new, expected, "\n{}\n", new.join("\n"));
}

/// A record that does not fit in a log entry could not be restored.
#[test]
fn largest_commands_fit_in_log() {
    let text = |bytes| "x".repeat(bytes);
    let sealed = SealedVersion {
        kms_key_id: text(2_048),
        wrapped_data_key: vec![1; 6_144],
        ciphertext: vec![1; VALUE_BYTES_MAX + 18],
        ..sealed(1)
    };
    let long_author = Some(Author::parse(&text(AUTHOR_BYTES_MAX)).unwrap());
    let name = secret_name(&text(SECRET_NAME_BYTES_MAX));
    let keys = (0..CUSTOM_METADATA_KEYS_MAX).map(|key| format!("{key:0>CUSTOM_METADATA_KEY_BYTES_MAX$}"));
    let (keys, value) = (keys.collect::<Vec<_>>(), text(CUSTOM_METADATA_VALUE_BYTES_MAX));
    let custom_metadata =
        CustomMetadata::parse(keys.iter().map(|key| (key.as_str(), value.as_str()))).unwrap();
    let settings = HistorySettings { custom_metadata, ..settings() };
    let create = CreateSecret {
        name: name.clone(),
        description: Description::parse(&"🔑".repeat(DESCRIPTION_CHARS_MAX)).ok(),
        sealed: sealed.clone(),
        author: long_author.clone(),
        history: Some(settings.clone()),
        ..create()
    };
    let version = history(name.clone()).versions.remove(0);
    let version = VersionMetadata { author: long_author, created_at: STAMP, ..version };
    let versions = usize::try_from(STORED_VERSIONS_MAX + u64::from(PAST_VERSIONS_MAX)).unwrap();
    let history = History { name: name.clone(), settings, versions: vec![version; versions] };
    let version = crate::secret::Version { sealed, created_at: STAMP, expires_at: None };
    let stored =
        StoredVersion { name: name.hidden(ID.as_bytes()), number: VersionNumber::new(u64::MAX), version };
    let staged =
        |record| Command::StageRecords(StageRecords { id: [0; 16], chunk: 0, records: vec![record] });
    for command in [
        Command::CreateSecret(create),
        staged(ContentRecord::History(Box::new(history))),
        staged(ContentRecord::Version(Box::new(stored))),
    ] {
        let bytes = Proposal { stamp: STAMP, command, origin: None }.encode().unwrap().len();
        assert!(bytes <= COMMAND_BYTES_MAX, "{bytes}");
    }
}
