//! The settings revision and idempotency keys.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;

use super::*;
use crate::state::command::{DeleteSecret, InitializeCluster, RaiseFeatureLevel, SetHistory};
use crate::state::table::Tag;
use crate::state::{CONDITIONS_SINCE, Proposal, apply};

type Table = BTreeMap<Vec<u8>, Vec<u8>>;

fn run(rows: &mut Table, secs: u64, command: Command) -> Result<(), Refusal> {
    let proposal = Proposal { stamp: Timestamp::from_unix_ms(secs * 1_000), command, origin: None };
    match apply(&proposal, rows).unwrap() {
        Outcome::Applied(_) => Ok(()),
        Outcome::Refused(refusal) => Err(refusal),
    }
}

fn at_level(level: u32) -> Table {
    let mut rows = Table::new();
    run(&mut rows, 0, Command::InitializeCluster(InitializeCluster { cluster_id: [1; 16] })).unwrap();
    run(&mut rows, 0, Command::RaiseFeatureLevel(RaiseFeatureLevel { level })).unwrap();
    rows
}

fn create_metadata(name: &str) -> Command {
    Command::SetHistory(SetHistory {
        name: SecretName::parse(name).unwrap(),
        id: SecretId::from_bytes([2; 16]),
        creates: true,
        versions_max: None,
        requires_check_and_set: Some(true),
        delete_after: None,
        custom_metadata: None,
    })
}

fn delete(name: &str) -> Command {
    Command::DeleteSecret(DeleteSecret { name: SecretName::parse(name).unwrap() })
}

fn conditional(command: Command, settings_revision: Option<u64>, id: Option<u8>) -> Command {
    let key = id.map(|id| IdempotencyKey { id: [id; 32], request: [9; 32] });
    Command::Conditional(Conditional {
        keys: None,
        not_before: None,
        author: None,
        is_exclusive: None,
        command: Box::new(command),
        settings_revision,
        key,
        expected: None,
    })
}

#[test]
fn rejects_stale_settings_revision() {
    let mut rows = at_level(CONDITIONS_SINCE);
    run(&mut rows, 0, create_metadata("a")).unwrap();
    assert_eq!(run(&mut rows, 0, conditional(delete("a"), Some(0), None)), Err(Refusal::SettingsChanged));
    assert_eq!(run(&mut rows, 0, conditional(delete("a"), Some(1), None)), Ok(()));
}

#[test]
fn exclusive_write_advances_the_revision() {
    let mut rows = at_level(CONDITIONS_SINCE);
    for (name, is_exclusive, steps) in [("a", None, 0), ("b", Some(true), 1)] {
        run(&mut rows, 0, create_metadata(name)).unwrap();
        let before = meta::settings_revision(&rows).unwrap();
        run(&mut rows, 0, Command::Conditional(Conditional { is_exclusive, ..delete(name).into() })).unwrap();
        assert_eq!(meta::settings_revision(&rows), Ok(before + steps));
    }
}

#[test]
fn omits_revision_at_older_levels() {
    let mut rows = at_level(CONDITIONS_SINCE - 1);
    run(&mut rows, 0, create_metadata("a")).unwrap();
    assert_eq!(meta::settings_revision(&rows), Ok(0));
}

#[test]
fn deduplicates_until_receipt_expires() {
    let mut rows = at_level(CONDITIONS_SINCE);
    let keyed = |name, id| conditional(delete(name), None, Some(id));
    assert_eq!(run(&mut rows, 0, keyed("a", 1)), Err(Refusal::SecretNotFound), "leaves no receipt");
    for (name, id) in [("a", 1), ("b", 2)] {
        run(&mut rows, 0, create_metadata(name)).unwrap();
        run(&mut rows, 0, keyed(name, id)).unwrap();
    }
    run(&mut rows, 0, create_metadata("a")).unwrap();
    assert_eq!(run(&mut rows, 599, keyed("a", 1)), Err(Refusal::IdempotencyKeyUsed));
    assert_eq!(run(&mut rows, 600, keyed("a", 1)), Ok(()));
    let count = |tag: Tag| rows.keys().filter(|key| key.starts_with(&[tag as u8])).count();
    assert_eq!((count(Tag::Receipts), count(Tag::ReceiptQueue)), (1, 2), "expired rows are removed");
}

#[test]
fn encoding_is_stable_and_rejects_nesting() {
    let command = conditional(delete("a"), Some(7), Some(1));
    let bytes = minicbor::to_vec(&command).unwrap();
    let golden = format!("821850818382058181616107825820{}5820{}", "01".repeat(32), "09".repeat(32));
    assert_eq!(hex::encode(&bytes), golden);
    assert_eq!(minicbor::decode::<Command>(&bytes).unwrap(), command);
    let nested = minicbor::to_vec(conditional(command, None, None)).unwrap();
    assert!(minicbor::decode::<Command>(&nested).is_err());
}

#[test]
fn rejects_delete_of_changed_secret() {
    let mut rows = at_level(CONDITIONS_SINCE);
    run(&mut rows, 0, create_metadata("a")).unwrap();
    let actual =
        ExpectedSecret::from(&secrets::get(&rows, &SecretName::parse("a").unwrap()).unwrap().unwrap());
    let current = actual.current;
    for (expected, result) in [
        (
            ExpectedSecret { current: current.next(), ..actual.clone() },
            Err(Refusal::VersionConflict { current }),
        ),
        (
            ExpectedSecret { id: SecretId::from_bytes([3; 16]), ..actual.clone() },
            Err(Refusal::SecretNotFound),
        ),
        (actual, Ok(())),
    ] {
        let command = Command::Conditional(Conditional { expected: Some(expected), ..delete("a").into() });
        assert_eq!(run(&mut rows, 0, command), result);
    }
}
