//! Tests that a restore replaces the data atomically.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use std::cell::Cell;
use std::collections::BTreeMap;

use proptest::prelude::*;

use super::tests::{fingerprint, sealed, secret_name};
use super::*;
use crate::limits::{PREFIX_RESTORE_SECRETS_MAX, SWEPT_ROWS_MAX};
use crate::name::{RoleName, TokenName};
use crate::policy::{Action, PathPattern, Rule};
use crate::secret::{SecretFormat, SecretId, SecretKind};
use crate::state::content::{self, ContentRecord};
use crate::state::slot::{InSlot, OTHER_SLOT};
use crate::state::table::restore::RestoreId;
use crate::state::table::{self, expiry_due, meta, restore, secrets, tokens};
use crate::state::{
    Effect, FEATURE_LEVEL, Outcome, Overlay, RawRow, Refusal, Rows, RowsMut, Slot, StateFault, StorageFault,
    apply,
};
use crate::time::Seconds;

const ID: RestoreId = [5; 16];

type Stored = BTreeMap<Vec<u8>, Vec<u8>>;

/// A vault with the admin token `me`.
#[derive(Clone)]
struct Vault {
    rows: Stored,
    now_ms: u64,
}

impl Vault {
    fn new() -> Vault {
        let mut vault = Vault { rows: BTreeMap::new(), now_ms: 1_000_000 };
        vault.run(Command::InitializeCluster(InitializeCluster { cluster_id: [1; 16] })).unwrap();
        vault.run(Command::RaiseFeatureLevel(RaiseFeatureLevel { level: FEATURE_LEVEL })).unwrap();
        vault.run(Command::Bootstrap(Bootstrap { fingerprint: fingerprint(0), mac: None })).unwrap();
        vault.token("me", "admin", 1).unwrap();
        vault
    }

    fn run(&mut self, command: Command) -> Result<Effect, Refusal> {
        let proposal = Proposal { stamp: Timestamp::from_unix_ms(self.now_ms), command, origin: None };
        let decoded = Proposal::decode(&proposal.encode().unwrap()).unwrap();
        match apply(&decoded, &mut self.rows).unwrap() {
            Outcome::Applied(effect) => Ok(effect),
            Outcome::Refused(refusal) => Err(refusal),
        }
    }

    fn create(&mut self, name: &str) -> Result<Effect, Refusal> {
        self.run(Command::CreateSecret(CreateSecret {
            name: secret_name(name),
            id: SecretId::from_bytes([7; 16]),
            kind: SecretKind::Automatic,
            format: SecretFormat::Opaque,
            description: None,
            rotation_interval: Some(Seconds::new(60)),
            grace_period: Seconds::new(30),
            sealed: sealed(1),
            target: None,
            generator: None,
            author: None,
            history: None,
            is_supplied: None,
        }))
    }

    fn rotate(&mut self, name: &str, byte: u8) -> Result<Effect, Refusal> {
        let found =
            secrets::get(&self.visible_rows(), &secret_name(name)).unwrap().ok_or(Refusal::SecretNotFound)?;
        self.run(Command::RotateSecret(RotateSecret {
            name: found.name,
            id: found.id,
            expected: found.current,
            sealed: sealed(byte),
            author: None,
        }))
    }

    fn delete(&mut self, name: &str) -> Result<Effect, Refusal> {
        self.run(Command::DeleteSecret(DeleteSecret { name: secret_name(name) }))
    }

    fn role(&mut self, name: &str, path: &str) -> Result<Effect, Refusal> {
        let rules = vec![Rule { action: Action::Read, path: PathPattern::parse(path).unwrap() }];
        let name = RoleName::parse(name).unwrap();
        let role = CreateRole { name, description: None, is_admin: path == "*", rules, mac: None };
        self.run(Command::CreateRole(role))
    }

    fn token(&mut self, name: &str, role: &str, byte: u8) -> Result<Effect, Refusal> {
        self.run(Command::IssueToken(IssueToken {
            name: token_name(name),
            permissions: RoleName::parse(role).unwrap().into(),
            fingerprint: fingerprint(byte),
            allowed_ips: None,
            expires_at: None,
            mac: None,
        }))
    }

    fn revoke(&mut self, name: &str) -> Result<Effect, Refusal> {
        self.run(Command::RevokeToken(RevokeToken { name: token_name(name) }))
    }

    /// Returns the logical rows.
    fn visible_rows(&self) -> Stored {
        let active_slot = Slot::in_use(&self.rows).unwrap();
        active_slot.visible_rows(self.rows.clone().into_iter().collect()).into_iter().collect()
    }

    /// Returns the rows that a restore replaces, including indexes and counts.
    fn content(&self) -> Stored {
        let mut content = Stored::new();
        content.extend(
            self.visible_rows().into_iter().filter(|(key, _)| table::is_slotted(key) && key[0] < OTHER_SLOT),
        );
        content
    }

    fn left_over(&self) -> usize {
        self.visible_rows().keys().filter(|key| key[0] >= OTHER_SLOT).count()
    }

    fn backup(&self) -> Vec<ContentRecord> {
        let mut records = Vec::new();
        content::walk(&self.visible_rows(), &mut |record| {
            records.push(record);
            Ok::<(), StateFault>(())
        })
        .unwrap();
        records
    }

    fn begin(&mut self, begin: BeginRestore) -> Result<Effect, Refusal> {
        self.run(Command::BeginRestore(begin))
    }

    /// Stages two records per chunk and returns the number of chunks.
    fn stage(&mut self, records: &[ContentRecord]) -> u64 {
        let mut chunks = 0;
        for records in records.chunks(2) {
            let stage = StageRecords { id: ID, chunk: chunks, records: records.to_vec() };
            self.run(Command::StageRecords(stage)).unwrap();
            chunks += 1;
        }
        chunks
    }

    fn switch(&mut self, chunks: u64) -> Result<Effect, Refusal> {
        let caller = tokens::get(&self.visible_rows(), &token_name("me")).unwrap().unwrap().fingerprint;
        self.run(Command::SwitchRestore(SwitchRestore { id: ID, chunks, caller, merges_with: None }))
    }

    fn restore(&mut self, begin: BeginRestore, records: &[ContentRecord]) -> Result<Effect, Refusal> {
        self.begin(begin)?;
        let chunks = self.stage(records);
        self.switch(chunks)
    }

    fn sweep(&mut self) {
        while restore::get(&self.rows).unwrap().sweeping {
            self.run(Command::SweepRestore(SweepRestore {})).unwrap();
        }
    }

    fn is_live(&self, token: &str) -> bool {
        let found = tokens::get(&self.visible_rows(), &token_name(token)).unwrap();
        found.is_some_and(|token| token.is_live(Timestamp::from_unix_ms(self.now_ms)))
    }
}

fn token_name(name: &str) -> TokenName {
    TokenName::parse(name).unwrap()
}

fn whole() -> BeginRestore {
    BeginRestore { id: ID, prefix: None, revive_tokens: false, is_exact: None }
}

fn confined_to(prefix: &str) -> BeginRestore {
    BeginRestore { prefix: Some(prefix.to_owned()), ..whole() }
}

/// Applies the change selected by `step`.
fn change(vault: &mut Vault, step: u8) {
    let name = ["a", "a-b", "a/b", "c"][usize::from(step % 4)];
    let _refused_or_not = match step / 4 % 6 {
        0 => vault.create(name),
        1 | 2 => vault.rotate(name, step),
        3 => vault.delete(name),
        4 => vault.role(&name.replace('/', "."), "db/*"),
        _ => vault.token(&name.replace('/', "."), "admin", step),
    };
    vault.now_ms += u64::from(step) * 500;
    let due = expiry_due::first(&vault.visible_rows(), 1).unwrap();
    vault.run(Command::RemoveExpired(RemoveExpired { due })).unwrap();
}

proptest! {
    /// Also compares index rows, which the restore must rebuild.
    #[test]
    fn restores_exact_backup_content(
        before in prop::collection::vec(any::<u8>(), 0..40),
        after in prop::collection::vec(any::<u8>(), 0..20),
    ) {
        let mut vault = Vault::new();
        before.iter().for_each(|step| change(&mut vault, *step));
        let (content, backup) = (vault.content(), vault.backup());
        after.iter().for_each(|step| change(&mut vault, *step));
        for round in 0..3 {
            let id = [round; 16];
            vault.run(Command::BeginRestore(BeginRestore { id, ..whole() })).unwrap();
            let untouched = vault.content();
            for (chunk, records) in (0..).zip(backup.chunks(3)) {
                let stage = StageRecords { id, chunk, records: records.to_vec() };
                vault.run(Command::StageRecords(stage)).unwrap();
                prop_assert_eq!(vault.content(), untouched.clone());
            }
            let chunks = backup.chunks(3).count() as u64;
            let switch = SwitchRestore { id, chunks, caller: fingerprint(1), merges_with: None };
            vault.run(Command::SwitchRestore(switch)).unwrap();
            prop_assert_eq!(vault.content(), content.clone());
            vault.sweep();
            prop_assert_eq!(vault.content(), content.clone());
            prop_assert_eq!(vault.left_over(), 0);
        }
    }
}

#[test]
fn rejects_incomplete_staging() {
    let mut vault = Vault::new();
    vault.create("a").unwrap();
    let (content, backup) = (vault.content(), vault.backup());
    vault.begin(whole()).unwrap();
    let chunks = vault.stage(&backup);
    assert_eq!(vault.switch(chunks + 1), Err(Refusal::RestoreIncomplete));
    let skipped = StageRecords { id: ID, chunk: chunks + 1, records: vec![] };
    assert_eq!(vault.run(Command::StageRecords(skipped)), Err(Refusal::RestoreIncomplete));
    assert_eq!(vault.content(), content);
}

/// A proposal is retried if its response is lost.
#[test]
fn restore_steps_are_idempotent() {
    let mut vault = Vault::new();
    vault.create("a").unwrap();
    let (content, backup) = (vault.content(), vault.backup());
    vault.begin(whole()).unwrap();
    vault.begin(whole()).unwrap();
    let chunks = vault.stage(&backup);
    assert_eq!(vault.stage(&backup), chunks);
    vault.switch(chunks).unwrap();
    vault.switch(chunks).unwrap();
    assert_eq!(vault.content(), content);
}

#[test]
fn restore_is_exclusive_and_abortable() {
    let mut vault = Vault::new();
    vault.create("a").unwrap();
    let (content, backup) = (vault.content(), vault.backup());
    vault.begin(whole()).unwrap();
    vault.stage(&backup);
    let other = BeginRestore { id: [6; 16], ..whole() };
    assert_eq!(vault.begin(other.clone()), Err(Refusal::RestoreRunning));
    vault.run(Command::AbandonRestore(AbandonRestore { id: ID })).unwrap();
    assert_eq!(vault.switch(1), Err(Refusal::RestoreGone));
    let late = StageRecords { id: ID, chunk: 0, records: backup };
    assert_eq!(vault.run(Command::StageRecords(late)), Err(Refusal::RestoreGone));
    assert_eq!(vault.begin(other.clone()), Err(Refusal::RestoreSweeping));
    vault.sweep();
    assert_eq!((vault.content(), vault.left_over()), (content, 0));
    vault.begin(other).unwrap();
}

#[test]
fn bounds_sweep_size() {
    let mut vault = Vault::new();
    vault.begin(whole()).unwrap();
    let mut staged = vault.rows.clone();
    let mut seen = InSlot::in_use(&mut staged).unwrap();
    let mut other = InSlot::other(&mut seen);
    for number in 0..SWEPT_ROWS_MAX + 10 {
        other.put(format!("\u{2}{number:08}").as_bytes(), b"row").unwrap();
    }
    vault.rows = staged;
    vault.run(Command::AbandonRestore(AbandonRestore { id: ID })).unwrap();
    let before = vault.left_over();
    vault.run(Command::SweepRestore(SweepRestore {})).unwrap();
    assert_eq!(before - vault.left_over(), SWEPT_ROWS_MAX);
    assert!(restore::get(&vault.rows).unwrap().sweeping);
    vault.sweep();
    assert_eq!(vault.left_over(), 0);
}

#[test]
fn preserves_revocations_unless_revived() {
    for (revive_tokens, live) in [(false, false), (true, true)] {
        let mut vault = Vault::new();
        vault.token("old", "admin", 8).unwrap();
        vault.token("replaced", "admin", 9).unwrap();
        let backup = vault.backup();
        vault.revoke("old").unwrap();
        vault.revoke("replaced").unwrap();
        // Reusing the name overwrites the first token's row.
        vault.token("replaced", "admin", 10).unwrap();
        vault.restore(BeginRestore { revive_tokens, ..whole() }, &backup).unwrap();
        assert_eq!(vault.is_live("old"), live, "revived: {revive_tokens}");
        assert_eq!(vault.is_live("replaced"), live, "revived: {revive_tokens}");
        let replaced = tokens::get(&vault.visible_rows(), &token_name("replaced")).unwrap().unwrap();
        assert_eq!(replaced.fingerprint, fingerprint(9), "tokens issued after the backup are removed");
    }
}

/// After a total loss, the backup is the only record of the tokens.
#[test]
fn accepts_unrevoked_foreign_tokens() {
    let mut lost = Vault::new();
    lost.token("theirs", "admin", 8).unwrap();
    lost.token("known", "admin", 9).unwrap();
    let backup = lost.backup();
    let mut vault = Vault::new();
    vault.token("moved", "admin", 9).unwrap();
    vault.revoke("moved").unwrap();
    vault.restore(whole(), &backup).unwrap();
    assert!(vault.is_live("theirs"));
    assert!(!vault.is_live("known"));
}

#[test]
fn preserves_caller_token_and_role() {
    let mut before = Vault::new();
    let mut vault = before.clone();
    before.revoke("me").unwrap();
    before.token("me", "admin", 77).unwrap();
    before.token("twin", "admin", 5).unwrap();
    // The backup lacks the caller's role, and has its fingerprint under another name.
    vault.role("ops", "*").unwrap();
    vault.revoke("me").unwrap();
    vault.token("me", "ops", 5).unwrap();
    vault.restore(whole(), &before.backup()).unwrap();
    let me = tokens::get(&vault.visible_rows(), &token_name("me")).unwrap().unwrap();
    assert_eq!(
        (me.fingerprint, me.permissions.single_role().unwrap().as_str(), me.revoked_at),
        (fingerprint(5), "ops", None)
    );
    assert!(!vault.is_live("twin"));
    let named = table::token_fingerprints::get(&vault.visible_rows(), &fingerprint(5)).unwrap();
    assert_eq!(named, Some(token_name("me")));
    assert_eq!(meta::counts(&vault.visible_rows()).unwrap().roles, 2);
}

/// Otherwise restored tokens could gain admin rights through the caller's role.
#[test]
fn rejects_conflicting_caller_role() {
    let mut before = Vault::new();
    before.role("ops", "db/*").unwrap();
    before.token("service", "ops", 8).unwrap();
    let mut vault = Vault::new();
    vault.role("ops", "*").unwrap();
    vault.revoke("me").unwrap();
    vault.token("me", "ops", 3).unwrap();
    let content = vault.content();
    assert_eq!(vault.restore(whole(), &before.backup()), Err(Refusal::RestoreRoleDiffers));
    assert_eq!(vault.content(), content);
}

#[test]
fn rejects_revoked_caller() {
    let mut vault = Vault::new();
    vault.token("other", "admin", 8).unwrap();
    let backup = vault.backup();
    vault.begin(whole()).unwrap();
    let chunks = vault.stage(&backup);
    vault.revoke("me").unwrap();
    assert_eq!(vault.switch(chunks), Err(Refusal::TokenNotFound));
}

/// Regression test: a prefix restore completed although its caller was revoked during staging.
#[test]
fn prefix_restore_rejects_revoked_caller() {
    let mut vault = Vault::new();
    vault.token("other", "admin", 8).unwrap();
    let backup = vault.backup();
    vault.begin(confined_to("app/")).unwrap();
    let chunks = vault.stage(&backup);
    vault.revoke("me").unwrap();
    let content = vault.content();
    assert_eq!(vault.switch(chunks), Err(Refusal::TokenNotFound));
    assert_eq!(vault.content(), content);
}

/// Regression test: the caller was looked up by name, which may be reused for a less privileged token.
#[test]
fn rejects_caller_whose_name_was_reused() {
    let mut vault = Vault::new();
    vault.token("other", "admin", 8).unwrap();
    let backup = vault.backup();
    vault.begin(whole()).unwrap();
    let chunks = vault.stage(&backup);
    vault.revoke("me").unwrap();
    vault.token("me", "admin", 9).unwrap();
    let switch = SwitchRestore { id: ID, chunks, caller: fingerprint(1), merges_with: None };
    assert_eq!(vault.run(Command::SwitchRestore(switch)), Err(Refusal::TokenNotFound));
    vault.revoke("me").unwrap();
    vault.role("reader", "db/*").unwrap();
    vault.token("me", "reader", 10).unwrap();
    assert_eq!(vault.switch(chunks), Err(Refusal::TokenNotFound), "the caller is not an admin");
}

/// Regression test: revocations were lost when names were reused, so restores revived or revoked the wrong tokens.
#[test]
fn revocations_survive_restore_and_name_reuse() {
    let mut lost = Vault::new();
    lost.token("leaked", "admin", 8).unwrap();
    let monday = lost.backup();
    lost.token("service", "admin", 9).unwrap();
    let tuesday = lost.backup();

    let mut vault = Vault::new();
    vault.restore(whole(), &monday).unwrap();
    vault.sweep();
    vault.revoke("leaked").unwrap();
    vault.token("leaked", "admin", 10).unwrap();
    for id in [[1; 16], [2; 16]] {
        vault.run(Command::BeginRestore(BeginRestore { id, ..whole() })).unwrap();
        for (chunk, records) in (0..).zip(tuesday.chunks(2)) {
            vault.run(Command::StageRecords(StageRecords { id, chunk, records: records.to_vec() })).unwrap();
        }
        let chunks = tuesday.chunks(2).count() as u64;
        vault
            .run(Command::SwitchRestore(SwitchRestore {
                id,
                chunks,
                caller: fingerprint(1),
                merges_with: None,
            }))
            .unwrap();
        vault.sweep();
        assert!(vault.is_live("service") && !vault.is_live("leaked"));
    }
}

#[test]
fn bootstrap_token_stays_used() {
    let empty =
        Vault::new().backup().into_iter().filter(|record| !matches!(record, ContentRecord::Bootstrap(_)));
    let empty: Vec<_> = empty.collect();
    let mut vault = Vault::new();
    vault.restore(whole(), &empty).unwrap();
    let again = Command::Bootstrap(Bootstrap { fingerprint: fingerprint(0), mac: None });
    assert_eq!(vault.run(again), Err(Refusal::BootstrapTokenUsed));
}

/// Otherwise a backup could redefine the built-in role.
#[test]
fn ignores_built_in_role_in_backup() {
    let mut vault = Vault::new();
    let mut backup = vault.backup();
    let ContentRecord::Role(admin) = &mut backup[0] else { panic!("the first is a role") };
    admin.is_admin = false;
    let content = vault.content();
    vault.restore(whole(), &backup).unwrap();
    assert_eq!(vault.content(), content);
}

#[test]
fn replaces_only_secrets_under_prefix() {
    let mut vault = Vault::new();
    for name in ["app/kept", "app/changed", "other"] {
        vault.create(name).unwrap();
    }
    let under = |record: &ContentRecord| match record {
        ContentRecord::Secret(secret) => secret.name.as_str().starts_with("app/"),
        ContentRecord::Version(stored) => stored.name.as_str().starts_with("app/"),
        _ => false,
    };
    let backup: Vec<_> = vault.backup().into_iter().filter(under).collect();
    vault.rotate("app/changed", 4).unwrap();
    vault.create("app/new").unwrap();
    vault.rotate("other", 4).unwrap();
    vault.token("later", "admin", 8).unwrap();
    let mut expected = vault.clone();
    for name in ["app/new", "app/changed"] {
        expected.delete(name).unwrap();
    }
    expected.now_ms = 1_000_000;
    vault.restore(confined_to("app/"), &backup).unwrap();
    vault.sweep();
    assert_eq!(vault.left_over(), 0);
    let current = |name: &str| {
        secrets::get(&vault.visible_rows(), &secret_name(name)).unwrap().map(|found| found.current.get())
    };
    assert_eq!([current("app/kept"), current("app/changed"), current("app/new")], [Some(1), Some(1), None]);
    assert_eq!(current("other"), Some(2));
    assert!(vault.is_live("later"));
    // Nothing of the replaced versions is left in an index.
    let mut again = vault.clone();
    again.delete("app/kept").unwrap();
    again.delete("app/changed").unwrap();
    expected.delete("app/kept").unwrap();
    assert_eq!(again.content(), expected.content());
}

#[test]
fn rejects_oversized_prefix() {
    let mut vault = Vault::new();
    for number in 0..=PREFIX_RESTORE_SECRETS_MAX {
        vault.create(&format!("app/{number}")).unwrap();
    }
    let content = vault.content();
    assert_eq!(vault.restore(confined_to("app/"), &[]), Err(Refusal::RestorePrefixTooLarge));
    assert_eq!(vault.content(), content);
}

/// Regression test: the preview took quadratic time, so a restore at the size limit timed out.
#[test]
fn preview_cost_is_bounded() {
    let mut vault = Vault::new();
    for number in 0..PREFIX_RESTORE_SECRETS_MAX {
        vault.create(&format!("app/{number}")).unwrap();
    }
    let seen = vault.visible_rows();
    let reads = CountedRows { rows: &seen, read: Cell::new(0) };
    let mut overlay = Overlay::over(&reads);
    for number in 0..PREFIX_RESTORE_SECRETS_MAX {
        DeleteSecret { name: secret_name(&format!("app/{number}")) }.apply(&mut overlay).unwrap();
    }
    assert!(reads.read.get() < 20 * PREFIX_RESTORE_SECRETS_MAX, "{} rows", reads.read.get());
}

/// Counts the rows read through it.
struct CountedRows<'a> {
    rows: &'a Stored,
    read: Cell<usize>,
}

impl Rows for CountedRows<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageFault> {
        self.read.set(self.read.get() + 1);
        Rows::get(self.rows, key)
    }

    fn scan(&self, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<RawRow>, StorageFault> {
        let found = self.rows.scan(from, to, limit)?;
        self.read.set(self.read.get() + found.len());
        Ok(found)
    }
}
