//! Tests that no version is ever left without its branch key, and that a rewrap touches only branch keys.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::secret::{SecretFormat, SecretId, SecretKind};
use crate::state::apply;
use crate::state::command::{
    BeginRestore, BeginRewrap, CreateSecret, DeleteSecret, EndRewrap, InitializeCluster, KeyCommand,
    Proposal, RaiseFeatureLevel,
};
use crate::state::table::branch_keys::Conversion;
use crate::state::table::wraps;
use crate::time::{Seconds, Timestamp};
use crate::wrap::{WrapEpoch, wrapped_fingerprint};

struct Vault {
    rows: BTreeMap<Vec<u8>, Vec<u8>>,
}

fn id(number: u8) -> BranchKeyId {
    BranchKeyId([number; 16])
}

fn key(number: u8) -> BranchKey {
    BranchKey {
        id: id(number),
        kms_key_id: "k1".to_owned(),
        wrapped: vec![number; 4],
        wrapped_rotation_at: None,
        created_at: Timestamp::from_unix_ms(number.into()),
        is_retired: false,
    }
}

fn name(number: u8) -> SecretName {
    SecretName::parse(&format!("s{number}")).unwrap()
}

/// `branch_key` 0 stands for the master key.
fn sealed(branch_key: u8, nonce: u8) -> SealedVersion {
    SealedVersion {
        envelope_format: 1,
        kms_key_id: if branch_key == 0 { "k1".to_owned() } else { id(branch_key).to_string() },
        wrapped_data_key: vec![2; 4],
        nonce: [nonce; 24],
        ciphertext: vec![4; 4],
        wrapped_rotation_at: None,
        recovery: None,
    }
}

fn command(command: BranchKeyCommand) -> Command {
    Command::Keys(KeyCommand::Branch(Box::new(command)))
}

fn conversion(secret: u8, replaces: u8, sealed: SealedVersion) -> BranchKeyCommand {
    let converted = ConvertedVersion {
        name: name(secret),
        version: VersionNumber::FIRST,
        replaces: [replaces; 24],
        sealed,
    };
    BranchKeyCommand::Convert(vec![converted])
}

impl Vault {
    fn new() -> Vault {
        let mut vault = Vault { rows: BTreeMap::new() };
        vault.run(Command::InitializeCluster(InitializeCluster { cluster_id: [1; 16] })).unwrap();
        vault.run(Command::RaiseFeatureLevel(RaiseFeatureLevel { level: 15 })).unwrap();
        vault
    }

    fn run(&mut self, command: Command) -> Result<Effect, Refusal> {
        match apply(&Proposal { stamp: Timestamp::EPOCH, command, origin: None }, &mut self.rows).unwrap() {
            Outcome::Applied(effect) => Ok(effect),
            Outcome::Refused(refusal) => Err(refusal),
        }
    }

    fn activate(&mut self, key: Option<BranchKey>, retires_all: bool) -> Result<Effect, Refusal> {
        let replaces = branch_keys::active_id(&self.rows).unwrap();
        self.run(command(BranchKeyCommand::Activate { replaces, key, retires_all }))
    }

    fn create(&mut self, secret: u8, branch_key: u8) -> Result<Effect, Refusal> {
        self.run(Command::CreateSecret(CreateSecret {
            name: name(secret),
            id: SecretId::from_bytes([secret; 16]),
            kind: SecretKind::Manual,
            format: SecretFormat::Opaque,
            description: None,
            rotation_interval: None,
            grace_period: Seconds::ZERO,
            sealed: sealed(branch_key, 0),
            target: None,
            generator: None,
            author: None,
            history: None,
            is_supplied: None,
        }))
    }

    fn stored(&self, secret: u8) -> SealedVersion {
        versions::get(&self.rows, &name(secret), VersionNumber::FIRST).unwrap().unwrap().sealed
    }

    fn retired(&self) -> Vec<u8> {
        branch_keys::all(&self.rows)
            .unwrap()
            .iter()
            .filter(|key| key.is_retired)
            .map(|key| key.id.0[0])
            .collect()
    }

    fn to_convert(&self) -> Vec<SecretName> {
        let conversion = Conversion::read(&self.rows).unwrap();
        let mut names: Vec<_> =
            conversion.page(&self.rows, None, 100).unwrap().into_iter().map(|wrap| wrap.name).collect();
        assert_eq!(conversion.count(&self.rows).unwrap(), names.len() as u64);
        names.sort();
        names
    }
}

#[test]
fn key_id_has_one_text_form() {
    assert_eq!(id(0xab).to_string(), format!("branch:{}", "ab".repeat(16)));
    assert_eq!(BranchKeyId::parse(&id(0xab).to_string()), Some(id(0xab)));
    for digits in ["AB".repeat(16), "ab".repeat(15), format!("+{}", "a".repeat(31))] {
        assert_eq!(BranchKeyId::parse(&format!("branch:{digits}")), None, "{digits}");
    }
}

#[test]
fn encoding_is_stable() {
    let rewrapped = RewrappedKey { replaces: [3; 32], kms_key_id: "k2".to_owned(), wrapped: vec![5; 4] };
    let commands = [
        BranchKeyCommand::Activate { replaces: Some(id(1)), key: Some(key(2)), retires_all: true },
        BranchKeyCommand::Import { key: key(2), repairs: false },
        BranchKeyCommand::Rewrap { pass: 7, id: id(2), key: rewrapped },
        conversion(1, 9, sealed(0, 8)),
        BranchKeyCommand::Remove(id(2)),
    ];
    let golden = include_str!("../../../tests/vectors/branch_key_commands.hex");
    let mut lines = String::new();
    for command in commands.map(command) {
        lines.extend(minicbor::to_vec(&command).unwrap().iter().map(|byte| format!("{byte:02x}")));
        lines.push('\n');
    }
    assert_eq!(lines, golden);
}

#[test]
fn scheduled_replacements_keep_four_keys_and_a_requested_one_keeps_one() {
    let mut vault = Vault::new();
    vault.create(0, 0).unwrap();
    assert_eq!(vault.to_convert(), []);
    for number in 1..=5 {
        vault.activate(Some(key(number)), false).unwrap();
        vault.create(number, number).unwrap();
    }
    assert_eq!((vault.retired(), vault.to_convert()), (vec![1], vec![name(0), name(1)]));
    vault.activate(Some(key(6)), true).unwrap();
    assert_eq!((vault.retired(), vault.to_convert().len()), (vec![1, 2, 3, 4, 5], 6));
    vault.activate(None, false).unwrap();
    assert_eq!((vault.retired().len(), vault.to_convert()), (6, (1..=5).map(name).collect()));

    let outdated =
        BranchKeyCommand::Activate { replaces: Some(id(6)), key: Some(key(7)), retires_all: false };
    assert_eq!(vault.run(command(outdated)), Err(Refusal::KeysChanged));
}

#[test]
fn key_is_removed_only_when_nothing_can_need_it() {
    let mut vault = Vault::new();
    let remove = || command(BranchKeyCommand::Remove(id(1)));
    vault.activate(Some(key(1)), false).unwrap();
    assert_eq!(vault.run(remove()), Err(Refusal::KeysChanged), "it is active");
    vault.create(1, 1).unwrap();
    vault.activate(Some(key(2)), true).unwrap();
    assert_eq!(vault.run(remove()), Err(Refusal::KeysChanged), "a version uses it");

    vault.run(command(conversion(1, 9, sealed(2, 1)))).unwrap();
    assert_eq!(vault.stored(1), sealed(1, 0), "the conversion is of another ciphertext");
    vault.run(command(conversion(1, 0, sealed(2, 1)))).unwrap();
    assert_eq!(vault.stored(1), sealed(2, 1));

    let mut restoring = Vault { rows: vault.rows.clone() };
    restoring
        .run(Command::BeginRestore(BeginRestore {
            id: [1; 16],
            prefix: None,
            revive_tokens: false,
            is_exact: None,
        }))
        .unwrap();
    assert_eq!(restoring.run(remove()), Err(Refusal::RestoreRunning));

    vault.run(remove()).unwrap();
    assert_eq!(compaction::get(&vault.rows).unwrap().requested, 1);
    assert_eq!(vault.create(2, 1), Err(Refusal::KeysChanged), "a write that was delayed");
}

#[test]
fn import_adds_a_retired_key_and_replaces_one_only_to_repair_it() {
    let mut vault = Vault::new();
    vault.activate(Some(key(1)), false).unwrap();
    let from_backup = BranchKey { wrapped: vec![9; 4], ..key(1) };
    for (repairs, expected) in [(false, key(1)), (true, from_backup.clone())] {
        vault.run(command(BranchKeyCommand::Import { key: from_backup.clone(), repairs })).unwrap();
        assert_eq!(branch_keys::active(&vault.rows).unwrap(), Some(expected));
    }
    for number in 2..=64 {
        vault.run(command(BranchKeyCommand::Import { key: key(number), repairs: false })).unwrap();
    }
    assert_eq!(vault.retired(), (2..=64).collect::<Vec<_>>());
    let import = BranchKeyCommand::Import { key: key(65), repairs: false };
    assert_eq!(vault.run(command(import)), Err(Refusal::TooManyBranchKeys));
    assert_eq!(vault.activate(Some(key(65)), false), Err(Refusal::TooManyBranchKeys));
}

#[test]
fn rewrap_is_complete_once_the_branch_keys_are() {
    let mut vault = Vault::new();
    vault.activate(Some(key(1)), false).unwrap();
    (1..=3).for_each(|secret| drop(vault.create(secret, 1).unwrap()));
    let target = WrapEpoch { kms_key_id: "k2".to_owned(), rotation_at: Some(Timestamp::from_unix_ms(5)) };
    vault.run(Command::BeginRewrap(BeginRewrap { target: target.clone() })).unwrap();
    let pending = rewrap::pending(&vault.rows).unwrap();
    assert_eq!((pending.total_versions, pending.versions, pending.branch_keys), (3, 0, 1));
    assert_eq!(wraps::pending(&vault.rows, &target, None, 10).unwrap(), []);
    assert_eq!(compaction::get(&vault.rows).unwrap().known_keys, ["k1"]);

    let key = RewrappedKey {
        replaces: wrapped_fingerprint(&[1; 4]),
        kms_key_id: "k2".to_owned(),
        wrapped: vec![6; 4],
    };
    let rewrap = |pass| command(BranchKeyCommand::Rewrap { pass, id: id(1), key: key.clone() });
    assert_eq!(vault.run(rewrap(2)), Err(Refusal::RewrapEnded));
    assert_eq!(
        [vault.run(rewrap(1)), vault.run(rewrap(1))],
        [1, 0].map(|count| Ok(Effect::Rewrapped(count)))
    );
    let Ok(Effect::RewrapEnded(ended)) = vault.run(Command::EndRewrap(EndRewrap { pass: 1 })) else {
        panic!()
    };
    assert!(ended.complete && ended.pass.rewrapped == 1);
    assert_eq!(vault.stored(1), sealed(1, 0));
}

proptest! {
    #[test]
    fn every_version_keeps_its_branch_key(steps in prop::collection::vec((0..7_u8, 0..4_u8, 0..4_u8), 1..60)) {
        let mut vault = Vault::new();
        for (kind, secret, number) in steps {
            let _refused_or_not = match kind {
                0 => vault.activate((number > 0).then(|| key(number)), secret == 0),
                1 => vault.run(command(BranchKeyCommand::Import { key: key(number), repairs: secret == 0 })),
                2 => vault.run(command(BranchKeyCommand::Remove(id(number)))),
                3 => vault.run(command(conversion(secret, 0, sealed(number, 0)))),
                4 => vault.run(Command::DeleteSecret(DeleteSecret { name: name(secret) })),
                _ => vault.create(secret, number),
            };
            for wrap in wraps::all(&vault.rows, None, 100).unwrap() {
                let stored = versions::get(&vault.rows, &wrap.name, wrap.version).unwrap().unwrap().sealed;
                prop_assert_eq!(stored.group().id(), wrap.epoch);
                let branch_key = BranchKeyId::parse(&stored.kms_key_id);
                prop_assert!(branch_key.is_none_or(|id| branch_keys::get(&vault.rows, id).unwrap().is_some()));
            }
            let active = branch_keys::active(&vault.rows).unwrap();
            prop_assert_eq!(active.as_ref().map(|key| key.id), branch_keys::active_id(&vault.rows).unwrap());
            prop_assert!(active.is_none_or(|key| !key.is_retired));
        }
    }
}
