//! Engine mounts, rows and leases, and the other commands of feature level 13.

use super::*;
use crate::auth::{ClusterSetting, GuardedBytes, KvMount, SecretsMount};
use crate::engine_row::{
    EngineKind, EngineRow, LEASE_TABLE, LeaseTerms, PublicPart, RestoreRule, associated_data,
};
use crate::mount::{KvVersion, MountId, MountPath};
use crate::name::SecretName;
use crate::secret::{SecretFormat, SecretId, SecretKind};
use crate::state::discard_damaged_secrets;
use crate::state::table::{engine_due, engine_rows, engine_state, kv_mounts, leases};
use crate::time::Seconds;

const FAR: Timestamp = Timestamp::from_unix_ms(9_000_000);
const RULES: [RestoreRule; 2] = [RestoreRule::Replace, RestoreRule::Keep];

fn put_mount(
    id: u8,
    path: &str,
    purge_at: Option<Timestamp>,
    replaces: Option<GrantMac>,
) -> PutClusterSetting {
    let record = KvMount {
        id: [id; 16],
        path: MountPath::parse(path).unwrap(),
        version: KvVersion::V1,
        is_generic: false,
        settings: SecretsMount::default(),
        purge_at,
        moved_from: None,
        engine: EngineKind::parse("database").ok(),
    };
    let (mount, name) = kv_mounts::setting_key(&[id; 16]);
    PutClusterSetting { mount, name, setting: ClusterSetting::KvMount(record), mac: MAC, replaces }
}

fn create(name: SecretName) -> CreateSecret {
    CreateSecret {
        name,
        id: SecretId::from_bytes([7; 16]),
        kind: SecretKind::Manual,
        format: SecretFormat::Opaque,
        description: None,
        rotation_interval: None,
        grace_period: Seconds::ZERO,
        sealed: tests::sealed(1),
        target: None,
        generator: None,
        author: None,
        history: None,
        is_supplied: None,
    }
}

pub(super) fn enable(id: u8, path: &str) -> Command {
    let (mount, key) = (put_mount(id, path, None, None), create(SecretName::engine_key(&[id; 16])));
    Command::Engine(EngineCommand::Enable(Box::new(EnableEngine { mount, key })))
}

/// The number of the table is that of its rule.
pub(super) fn put(on_restore: RestoreRule, key: &str, value: u8) -> RowStep {
    let public = PublicPart { on_restore, is_external: false, deadline: None, lease: None };
    let change = RowChange::Put(public, GuardedBytes::new(vec![value]));
    RowStep { table: on_restore as u8, key: key.to_owned(), expected: None, change }
}

pub(super) fn lease(id: &str, owner: Option<TokenFingerprint>) -> RowStep {
    let lease = Some(LeaseTerms { owner, resource: "db".to_owned() });
    let public = PublicPart { on_restore: RestoreRule::Keep, is_external: true, deadline: Some(FAR), lease };
    let change = RowChange::Put(public, GuardedBytes::new(vec![1]));
    RowStep { table: LEASE_TABLE, key: id.to_owned(), expected: None, change }
}

pub(super) fn change(mount: u8, steps: Vec<RowStep>) -> ChangeEngineRows {
    ChangeEngineRows { mount: [mount; 16], path: None, steps, unleased: vec![], charge: None }
}

impl Vault {
    pub(super) fn with_engine() -> Vault {
        let mut vault = Vault::new();
        vault.run(enable(1, "db")).unwrap();
        vault
    }

    pub(super) fn commit(&mut self, change: ChangeEngineRows) -> Result<u64, Refusal> {
        match self.run(Command::Engine(EngineCommand::ChangeRows(change)))? {
            Effect::Revision(revision) => Ok(revision),
            other => panic!("{other:?}"),
        }
    }

    /// Applies the steps to whatever revision their rows have.
    pub(super) fn overwrite(&mut self, mount: u8, mut steps: Vec<RowStep>) {
        for step in &mut steps {
            step.expected = self.row(mount, step.table, &step.key).map(|row| row.revision);
        }
        self.commit(change(mount, steps)).unwrap();
    }

    fn row(&self, mount: u8, table: u8, key: &str) -> Option<EngineRow> {
        engine_rows::get(&self.visible_rows(), &[mount; 16], table, key).unwrap()
    }

    pub(super) fn due_keys(&self) -> Vec<String> {
        let all = engine_due::page(&self.visible_rows(), None, usize::MAX).unwrap();
        let mut keys: Vec<_> =
            all.into_iter().filter(|due| due.at <= self.now()).map(|due| due.key).collect();
        keys.sort();
        keys
    }

    fn engine_tables(&self) -> Table {
        let mut rows = self.visible_rows();
        rows.retain(|key, _| (Tag::EngineRows as u8..=Tag::EnginePause as u8).contains(&key[0]));
        rows
    }
}

#[test]
fn transaction_applies_only_if_every_precondition_holds() {
    let mut vault = Vault::with_engine();
    let first = vault.commit(change(1, vec![put(RULES[0], "a", 1), lease("l", None)])).unwrap();
    let before = vault.engine_tables();
    let other = || put(RULES[0], "b", 1);
    let leased =
        |resource: &str| ChangeEngineRows { unleased: vec![resource.into()], ..change(1, vec![other()]) };
    let at = |path| ChangeEngineRows { path: MountPath::parse(path).ok(), ..change(1, vec![]) };
    for (refused, refusal) in [
        (change(1, vec![other(), put(RULES[0], "a", 2)]), Refusal::EngineRowChanged),
        (change(1, vec![RowStep { expected: Some(first), ..other() }]), Refusal::EngineRowChanged),
        (leased("db"), Refusal::EngineRowChanged),
        (change(1, vec![other(), lease("m", Some(fingerprint(9)))]), Refusal::LeaseOwnerEnded),
        (change(2, vec![other()]), Refusal::MountNotFound),
        (at("moved"), Refusal::MountNotFound),
    ] {
        assert_eq!(vault.commit(refused), Err(refusal));
        assert_eq!(vault.engine_tables(), before);
    }
    assert!(vault.commit(leased("d")).is_ok() && vault.commit(at("db")).is_ok());
    vault.overwrite(1, vec![RowStep { change: RowChange::Delete, ..put(RULES[0], "a", 0) }]);
    assert!(vault.commit(change(1, vec![put(RULES[0], "a", 1)])).unwrap() > first);
}

#[test]
fn engine_mount_holds_no_secrets() {
    let mut vault = Vault::with_engine();
    let name = SecretName::parse("a").unwrap().in_mount(Some(MountId::Kv([1; 16])));
    assert_eq!(vault.run(Command::CreateSecret(create(name))), Err(Refusal::MountNotFound));
    assert_eq!(vault.run(enable(2, "db/x")), Err(Refusal::MountPathTaken("db".to_owned())));
    assert!(SecretName::parse(SecretName::engine_key(&[1; 16]).as_str()).is_err());
    assert!(vault.visible_rows().keys().all(|key| key[0] != Tag::Changes as u8), "the key is not watched");
}

#[test]
fn every_end_of_a_token_releases_its_leases() {
    let mut vault = Vault::with_engine();
    let (parent, soon) = (Some(vault.named("ci", 7)), Some(vault.now().plus_ms(5)));
    let tokens = [
        ("revoked", grant(accessor(1))),
        ("child", TokenGrant { parent: Some(TokenParent::Service(accessor(1))), ..grant(accessor(2)) }),
        ("child of named", TokenGrant { parent, ..grant(accessor(3)) }),
        ("expired", TokenGrant { expires_at: soon, ..grant(accessor(4)) }),
        ("used up", TokenGrant { uses_max: Some(1), ..grant(accessor(5)) }),
        ("valid", grant(accessor(6))),
    ];
    for (id, grant) in tokens {
        let owner = vault.issue(grant).unwrap().grant.fingerprint;
        vault.commit(change(1, vec![lease(id, Some(owner))])).unwrap();
    }
    vault.commit(change(1, vec![lease("named", Some(fingerprint(7)))])).unwrap();
    vault.revoke(accessor(1)).unwrap();
    vault.revoke_named("ci");
    vault.use_once(accessor(5)).unwrap();
    vault.now_ms += 5;
    let owners = vec![fingerprint_for(accessor(6))];
    vault
        .run(Command::Engine(EngineCommand::ReleaseLeases(ReleaseLeases { owners: owners.clone() })))
        .unwrap();
    vault.sweep();
    assert_eq!(vault.due_keys(), ["child", "child of named", "expired", "named", "revoked", "used up"]);
    assert_eq!(leases::owners(&vault.visible_rows(), None, 9).unwrap(), owners);

    // The token is newer than the backup, so no command ends it.
    vault.restore(Vault::new().backup(), false, fingerprint(0)).unwrap();
    vault.run(Command::Engine(EngineCommand::ReleaseLeases(ReleaseLeases { owners }))).unwrap();
    vault.sweep();
    assert_eq!(vault.due_keys().len(), 7);
}

#[test]
fn disabled_mount_releases_its_leases_and_is_purged_after_them() {
    let mut vault = Vault::with_engine();
    let ids: Vec<_> = (0..SWEPT_ACCESS_MAX + 5).map(|n| format!("{n:04}")).collect();
    let steps = ids.iter().map(|id| lease(id, Some(fingerprint(0)))).chain([put(RULES[0], "a", 1)]);
    vault.commit(change(1, steps.collect())).unwrap();
    vault.run(Command::PutClusterSetting(put_mount(1, "db", Some(vault.now()), Some(MAC)))).unwrap();
    assert_eq!(vault.commit(change(1, vec![lease("new", None)])), Err(Refusal::MountNotFound));
    vault.run(Command::SweepAccess(SweepAccess {})).unwrap();
    assert_eq!(vault.due_keys().len(), SWEPT_ACCESS_MAX, "one batch");
    vault.sweep();
    assert_eq!(vault.due_keys(), ids);
    let rows = vault.visible_rows();
    assert_eq!(
        (leases::count(&rows), leases::mount_of(&rows, "0007")),
        (Ok(ids.len() as u64), Ok(Some([1; 16])))
    );
    assert_eq!(
        leases::page(&rows, "102", Some("1026"), 9).unwrap(),
        ["1027", "1028"].map(|id| (id.into(), [1; 16]))
    );

    let purge = Command::PurgeMount(PurgeMount { id: MountId::Kv([1; 16]), kept_tables: None });
    assert_eq!(vault.run(purge.clone()), Err(Refusal::MountLeased));
    let delete = |id: &String| {
        let expected = engine_rows::get(&rows, &[1; 16], LEASE_TABLE, id).unwrap().map(|row| row.revision);
        RowStep { expected, change: RowChange::Delete, ..lease(id, None) }
    };
    vault.commit(change(1, ids.iter().map(delete).collect())).unwrap();
    while vault.run(purge.clone()).is_ok() {}
    assert_eq!(vault.engine_tables(), Table::new());
    assert_eq!(vault.backup(), Vault::new().backup());
}

#[test]
fn kept_tables_outlast_a_purge_and_a_restore() {
    let mut vault = Vault::with_engine();
    let in_table = |table| RowStep { table, ..put(RestoreRule::Keep, "a", 1) };
    vault.overwrite(1, (0..5).map(in_table).collect());
    vault.run(Command::PutClusterSetting(put_mount(1, "db", Some(Timestamp::EPOCH), Some(MAC)))).unwrap();
    let purge = PurgeMount { id: MountId::Kv([1; 16]), kept_tables: Some(vec![0, 3]) };
    for count in [3, 0] {
        assert_eq!(purge.is_finished(&vault.visible_rows()), Ok(count == 0));
        assert_eq!(vault.run(Command::PurgeMount(purge.clone())), Ok(Effect::Swept(count)));
    }
    vault.restore(Vault::new().backup(), false, fingerprint(0)).unwrap();
    assert!((0..5).filter(|table| vault.row(1, *table, "a").is_some()).eq([0, 3]));
    while vault.run(Command::PurgeMount(PurgeMount { kept_tables: None, ..purge })).is_ok() {}
    assert_eq!(vault.engine_tables(), Table::new());
}

#[test]
fn restore_follows_the_rule_of_each_table() {
    let mut vault = Vault::with_engine();
    let all = |key: &str, value| Vec::from(RULES.map(|rule| put(rule, key, value)));
    vault.overwrite(1, [all("changed", 1), all("deleted", 1)].concat());
    let backup = vault.backup();
    let deleted = all("deleted", 0).into_iter().map(|step| RowStep { change: RowChange::Delete, ..step });
    vault
        .overwrite(1, [all("changed", 2), all("new", 2), deleted.collect(), vec![lease("l", None)]].concat());
    let latest = vault.row(1, 0, "changed").unwrap().revision;
    vault.restore(backup, false, fingerprint(0)).unwrap();
    let values = |key| [0, 1].map(|table| vault.row(1, table, key).map(|row| row.sealed.as_bytes()[0]));
    assert_eq!(values("changed"), [Some(1), Some(2)]);
    assert_eq!(values("deleted"), [Some(1); 2]);
    assert_eq!(values("new"), [None, Some(2)]);
    assert!(vault.row(1, 0, "changed").unwrap().revision > latest);
    let rows = vault.visible_rows();
    assert_eq!((leases::count(&rows), leases::is_leased(&rows, &[1; 16], "db")), (Ok(1), Ok(true)));
}

#[test]
fn newer_mount_stays_whole_or_goes() {
    let mut vault = Vault::with_engine();
    let backup = vault.backup();
    for (id, path, rule) in [(2, "stays", RULES[1]), (3, "goes", RULES[0])] {
        vault.run(enable(id, path)).unwrap();
        vault.overwrite(id, vec![put(RULES[0], "role", 1), put(rule, "key", 1)]);
    }
    vault.restore(backup.clone(), false, fingerprint(0)).unwrap();
    let has_key = |vault: &Vault, id| {
        table::secrets::get(&vault.visible_rows(), &SecretName::engine_key(&[id; 16])).unwrap().is_some()
    };
    assert!(kv_mounts::containing(&vault.visible_rows(), "stays").unwrap().is_some());
    assert!(vault.row(2, 0, "role").is_some() && has_key(&vault, 2));
    assert!(vault.row(3, 0, "role").is_none() && !has_key(&vault, 3));

    vault.run(Command::PutClusterSetting(put_mount(1, "old", None, Some(MAC)))).unwrap();
    vault.run(Command::PutClusterSetting(put_mount(2, "db", None, Some(MAC)))).unwrap();
    let (id, caller) = ([2; 16], fingerprint(0));
    vault
        .run(Command::BeginRestore(BeginRestore { id, prefix: None, revive_tokens: false, is_exact: None }))
        .unwrap();
    vault.run(Command::StageRecords(StageRecords { id, chunk: 0, records: backup })).unwrap();
    let switched =
        vault.run(Command::SwitchRestore(SwitchRestore { id, chunks: 1, caller, merges_with: None }));
    assert_eq!(switched, Err(Refusal::MountPathTaken("db".to_owned())));
    assert_eq!(displaced_mounts(&vault.visible_rows(), vault.now()).unwrap().len(), 1);
}

#[test]
fn pause_begins_with_its_restore_and_lasts_until_resumed() {
    let mut vault = Vault::new();
    let is_paused = |vault: &Vault| engine_state::paused_since(&vault.visible_rows()).unwrap().is_some();
    let (id, caller) = ([2; 16], fingerprint(0));
    let pause = Command::Engine(EngineCommand::SetPause(SetEnginePause::WithRestore(id)));
    assert_eq!(vault.run(pause.clone()), Err(Refusal::RestoreGone));
    vault
        .run(Command::BeginRestore(BeginRestore { id, prefix: None, revive_tokens: false, is_exact: None }))
        .unwrap();
    vault.run(pause).unwrap();
    assert!(!is_paused(&vault));
    vault.run(Command::SwitchRestore(SwitchRestore { id, chunks: 0, caller, merges_with: None })).unwrap();
    vault.run(Command::SweepRestore(SweepRestore {})).unwrap();
    vault.restore(vault.backup(), false, caller).unwrap();
    assert!(is_paused(&vault));
    vault.run(Command::Engine(EngineCommand::SetPause(SetEnginePause::Resume))).unwrap();
    assert!(!is_paused(&vault));
}

#[test]
fn salvage_discards_a_damaged_lease_with_its_index_entries() {
    let mut vault = Vault::with_engine();
    vault.overwrite(1, vec![lease("a", Some(fingerprint(0)))]);
    let intact = vault.engine_tables();
    vault.overwrite(1, vec![lease("b", Some(fingerprint(0)))]);
    let damaged = vault.rows.keys().rfind(|key| key[0] == Tag::EngineRows as u8).unwrap().clone();
    let lost = discard_damaged_secrets(&mut vault.rows, &[damaged]).unwrap();
    assert!(lost.iter().map(SecretName::as_str).eq(["b"]));
    assert_eq!(vault.engine_tables(), intact);
}

#[test]
fn level_13_encoding_is_stable() {
    let check = RowStep { expected: Some(7), change: RowChange::None, ..put(RULES[0], "b", 0) };
    let delete = RowStep { change: RowChange::Delete, ..check.clone() };
    let steps = vec![put(RULES[1], "a", 1), lease("l", Some(fingerprint(0))), check, delete];
    let mut vault = Vault::with_engine();
    vault.overwrite(1, steps[..2].to_vec());
    vault.run(Command::PutClusterSetting(put_mount(1, "db", Some(FAR), Some(MAC)))).unwrap();
    let stored =
        |vault: &Vault, tag: Tag| vault.rows.clone().into_iter().filter(move |(key, _)| key[0] == tag as u8);
    let mut rows: Vec<_> = stored(&vault, Tag::Deadlines).chain(vault.engine_tables()).collect();
    vault.revoke_named("bootstrap-admin");
    rows.extend(stored(&vault, Tag::Deadlines).skip(1));
    vault.sweep();
    let released = vault.row(1, LEASE_TABLE, "l").unwrap();
    let records = vec![ContentRecord::EngineRow(Box::new(released.clone()))];
    let (path, unleased) = (MountPath::parse("db").ok(), vec!["db".to_owned()]);
    let commands = [
        enable(1, "db"),
        Command::PutClusterSetting(put_mount(1, "db", None, None)),
        Command::Engine(EngineCommand::ChangeRows(ChangeEngineRows { path, unleased, ..change(1, steps) })),
        Command::Engine(EngineCommand::ReleaseLeases(ReleaseLeases { owners: vec![fingerprint(1)] })),
        Command::Engine(EngineCommand::SetPause(SetEnginePause::WithRestore([2; 16]))),
        Command::Engine(EngineCommand::SetPause(SetEnginePause::Resume)),
        Command::StageRecords(StageRecords { id: [2; 16], chunk: 0, records }),
    ];
    let mut encoded = Vec::from(commands.map(|command| hex::encode(minicbor::to_vec(command).unwrap())));
    encoded.push(hex::encode(associated_data(&released.id, &released.public).unwrap()));
    encoded.extend(rows.iter().map(|(key, value)| format!("{} {}", hex::encode(key), hex::encode(value))));
    let expected = include_str!("../../../../tests/vectors/engine_encodings.txt");
    assert!(expected.lines().skip(1).eq(&encoded), "\n{}\n", encoded.join("\n"));
}

#[test]
fn queued_revocation_makes_a_lease_due_and_stops_a_renewal_in_progress() {
    let mut vault = Vault::with_engine();
    let revision = vault.commit(change(1, vec![lease("queued", None), lease("kept", None)])).unwrap();
    let leases = vec!["queued".to_owned(), "unknown".to_owned()];
    let queue = Command::Engine(EngineCommand::QueueRevocations(QueueRevocations { mount: [1; 16], leases }));
    let encoded = hex::encode(minicbor::to_vec(&queue).unwrap());
    assert!(
        encoded.ends_with("820481825001010101010101010101010101010101826671756575656467756e6b6e6f776e"),
        "{encoded}"
    );
    vault.run(queue.clone()).unwrap();
    assert_eq!(vault.due_keys(), ["queued"]);

    let renewal = RowStep { expected: Some(revision), ..lease("queued", None) };
    assert_eq!(vault.commit(change(1, vec![renewal])), Err(Refusal::EngineRowChanged));
    let before = vault.engine_tables();
    vault.now_ms += 5;
    vault.run(queue).unwrap();
    assert_eq!(vault.engine_tables(), before, "a retry changes nothing");
}

#[test]
fn a_declared_purpose_decides_the_use_of_the_reserve() {
    use crate::state::ReserveUse;
    use crate::state::command::RowPurpose::{Removal, Upkeep};
    let insert = put(RULES[0], "a", 0);
    let delete = RowStep { change: RowChange::Delete, ..insert.clone() };
    for (purpose, steps, class) in [
        (None, vec![insert.clone(), delete.clone()], ReserveUse::None),
        (Some(Removal), vec![insert.clone(), delete], ReserveUse::Removal),
        (Some(Removal), vec![insert.clone()], ReserveUse::None),
        (Some(Upkeep), vec![insert], ReserveUse::Upkeep),
    ] {
        let command = Command::Engine(EngineCommand::change_rows(purpose, change(1, steps)));
        assert_eq!(command.reserve_use(&Vault::with_engine().visible_rows()).unwrap(), class);
    }
    let encoded = minicbor::to_vec(EngineCommand::ChangeRowsFor(Upkeep, change(1, vec![]))).unwrap();
    assert_eq!(hex::encode(encoded), "82186e8201845001010101010101010101010101010101f68080");
}
