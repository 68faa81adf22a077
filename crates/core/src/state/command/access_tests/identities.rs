//! The rules that the state machine enforces for entities and groups, and their golden encodings.

use super::*;
use crate::identity::{
    AccountId, Alias, AliasName, DirectoryAccount, DirectoryId, Identity, IdentityConflict, IdentityId,
    IdentityKind, IdentityName, StoredIdentity,
};
use crate::limits::{ENTITY_IDLE_MAX, IDLE_ENTITIES_MAX};
use crate::state::table::{entity_uses, identities, identity_counts};

fn id(number: u64) -> IdentityId {
    IdentityId::from_bytes(u128::from(number).to_be_bytes())
}

fn identity(kind: IdentityKind, number: u64, groups: &[u64]) -> Identity {
    let name = IdentityName::parse(&format!("n{number}")).unwrap();
    let groups = groups.iter().copied().map(id).collect();
    Identity { groups, ..Identity::new(kind, id(number), name, Timestamp::from_unix_ms(1_000)) }
}

/// Returns an entity as a machine's first login creates it.
fn machine(number: u64, alias: &str) -> Identity {
    let alias =
        Alias::new(id(number), text("auth_jwt_1"), AliasName::parse(alias).unwrap(), Timestamp::EPOCH);
    Identity { aliases: vec![alias], expires: true, ..identity(IdentityKind::Entity, number, &[]) }
}

fn change(old: &[&Identity], new: &[&Identity]) -> ChangeIdentities {
    let stored = |identity: &&Identity| StoredIdentity { identity: (*identity).clone(), mac: MAC };
    ChangeIdentities {
        old: old.iter().map(|identity| (&stored(identity)).into()).collect(),
        new: new.iter().map(stored).collect(),
    }
}

fn login(token: u8, entity: u64, entity_change: Option<ChangeIdentities>) -> Command {
    let grant = TokenGrant { is_login: true, entity: Some(id(entity)), ..grant(accessor(token)) };
    Command::IssueServiceToken(IssueServiceToken { grant, mac: MAC, entity_change, charge: None })
}

fn exists(vault: &Vault, number: u64) -> bool {
    identities::contains(&vault.visible_rows(), IdentityKind::Entity, id(number)).unwrap()
}

#[test]
fn refused_change_leaves_no_trace() {
    use IdentityConflict::{AliasTaken, Changed, Cycle, IdTaken, NameTaken};
    use IdentityKind::{Entity, Group};
    let mut vault = Vault::new();
    let (entity, top, middle) = (machine(1, "ci"), identity(Group, 2, &[]), identity(Group, 3, &[2]));
    vault.run(Command::ChangeIdentities(change(&[], &[&entity, &top, &middle]))).unwrap();
    let (before, other) = (vault.access_rows(), machine(4, "other"));
    let renamed = Identity { name: IdentityName::parse("N1").unwrap(), ..other.clone() };
    let mut stale = change(&[&entity], &[]);
    stale.old[0].mac = GrantMac::from_bytes([0; 32]);
    for (change, conflict) in [
        (change(&[], &[&other, &entity]), IdTaken),
        (change(&[], &[&renamed]), NameTaken(Entity)),
        (change(&[], &[&machine(4, "CI")]), AliasTaken(Entity)),
        (change(&[], &[&identity(Entity, 4, &[9])]), Changed),
        (change(&[&top], &[&identity(Group, 2, &[3])]), Cycle),
        (stale, Changed),
    ] {
        for command in [login(1, 4, Some(change.clone())), Command::ChangeIdentities(change)] {
            assert_eq!(vault.run(command), Err(Refusal::Identity(conflict)));
            assert_eq!(vault.access_rows(), before);
        }
    }
    vault.run(Command::ChangeIdentities(change(&[&entity, &top, &middle], &[]))).unwrap();
    assert_eq!(vault.access_rows(), Table::new());
}

#[test]
fn entity_expires_only_after_its_last_token() {
    let mut vault = Vault::new();
    let person = Identity { expires: false, ..machine(2, "ada") };
    vault.run(login(1, 1, Some(change(&[], &[&machine(1, "ci"), &person])))).unwrap();
    vault.run(login(2, 1, None)).unwrap();
    for token in [1, 2] {
        vault.revoke(accessor(token)).unwrap();
        vault.sweep();
        assert!(exists(&vault, 1));
        vault.now_ms += ENTITY_IDLE_MAX.get() * 1_000;
        vault.settle();
    }
    vault.sweep();
    assert!(!exists(&vault, 1) && exists(&vault, 2));
    assert_eq!(vault.run(login(3, 1, None)), Err(Refusal::Identity(IdentityConflict::Changed)));
}

#[test]
fn index_names_only_the_tokens_of_a_deleted_entity() {
    let mut vault = Vault::new();
    let deleted = machine(1, "ci");
    vault.run(login(1, 1, Some(change(&[], &[&deleted, &machine(2, "cd")])))).unwrap();
    vault.run(login(2, 2, None)).unwrap();
    assert!(vault.tokens_that_may_lack_a_source().is_empty());
    vault.run(Command::ChangeIdentities(change(&[&deleted], &[]))).unwrap();
    assert_eq!(vault.tokens_that_may_lack_a_source(), [1]);
}

#[test]
fn oldest_idle_entities_make_room() {
    let mut vault = Vault::new();
    for number in [3, 1, 2] {
        vault.now_ms += 1;
        vault.run(Command::ChangeIdentities(change(&[], &[&machine(number, &number.to_string())]))).unwrap();
    }
    let others = i64::try_from(IDLE_ENTITIES_MAX).unwrap() - 1;
    identity_counts::add(&mut vault.rows, |counts| &mut counts.idle_entities, others).unwrap();
    assert_eq!(entity_uses::due(&vault.rows, vault.now(), 9).unwrap(), [id(3), id(1)]);
    assert_eq!(vault.sweep(), 2);
    assert!(exists(&vault, 2));
}

#[test]
fn identity_encoding_is_stable() {
    let group = Identity { is_external: true, ..identity(IdentityKind::Group, 2, &[]) };
    let mut entity =
        Identity { groups: [id(2)].into(), merged: [id(3)].into(), revision: 4, ..machine(1, "ci") };
    (entity.policies, entity.metadata) =
        (grant(accessor(1)).policies, TokenMetadata::parse([("a", "b")]).unwrap());
    let commands = [
        Command::ChangeIdentities(change(&[], &[&group, &machine(1, "ci"), &machine(5, "idle")])),
        login(1, 1, Some(change(&[&entity], &[&entity]))),
    ];
    let (mut vault, mut lines) = (Vault::new(), vec![hex::encode(entity.mac_input().unwrap())]);
    for command in commands {
        assert_eq!(command.level(), 12);
        lines.push(hex::encode(
            Proposal { stamp: vault.now(), command: command.clone(), origin: None }.encode().unwrap(),
        ));
        vault.run(command).unwrap();
    }
    let tables = Tag::Identities as u8..=Tag::IdentityCounts as u8;
    let rows = vault.access_rows().into_iter().filter(|(key, _)| tables.contains(&key[0]));
    lines.extend(rows.map(|(key, value)| format!("{} {}", hex::encode(key), hex::encode(value))));
    let mut records = vault.backup().into_iter().filter(|record| matches!(record, ContentRecord::Access(_)));
    let record = records.next().unwrap();
    lines.push(hex::encode(record.encode().unwrap()));
    let expected = include_str!("../../../../tests/vectors/identity_level_12.txt");
    assert!(lines.iter().eq(expected.lines()), "\n{}\n", lines.join("\n"));
}

fn with_account(mut entity: Identity) -> Identity {
    let id = |text| AccountId::parse(text).unwrap();
    let directory = DirectoryId { base_dn: 1, base: Some(id("b")), domain: None };
    entity.aliases[0].account = Some(DirectoryAccount::new(id("a"), Some(directory)));
    entity
}

#[test]
fn an_account_belongs_to_one_entity() {
    let mut vault = Vault::new();
    let ada = with_account(machine(1, "ada"));
    let renamed = with_account(machine(1, "king"));
    vault.run(Command::ChangeIdentities(change(&[], &[&ada]))).unwrap();
    let second = Command::ChangeIdentities(change(&[], &[&with_account(machine(2, "bob"))]));
    assert_eq!(vault.run(second), Err(Refusal::Identity(IdentityConflict::AliasTaken(IdentityKind::Entity))));
    vault.run(Command::ChangeIdentities(change(&[&ada], &[&renamed]))).unwrap();
    let key = identities::UniqueKey::Account { mount_accessor: "auth_jwt_1", id: "a" };
    assert_eq!(key.to_key(IdentityKind::Entity), b"\x33\0\x04auth_jwt_1\0a");
    let found = identities::find(&vault.visible_rows(), IdentityKind::Entity, key).unwrap();
    assert_eq!(found.unwrap().identity, renamed);
}

#[test]
fn accounts_need_level_15_and_their_encoding_is_stable() {
    let mut entity = with_account(machine(1, "ci"));
    entity.aliases[0].reported_groups = Some(vec![AliasName::parse("c").unwrap()]);
    entity.aliases[0].user_mapping = Some(crate::auth::AuthName::parse("d").unwrap());
    let encoded = hex::encode(minicbor::to_vec(&entity.aliases[0]).unwrap());
    assert!(encoded.starts_with("8d") && encoded.ends_with("f6f6826161820161628161636164"), "{encoded}");
    let created = change(&[], &[&entity]);
    let record =
        ContentRecord::Access(Box::new(crate::state::AccessRecord::Identity(created.new[0].clone())));
    let staged = Command::StageRecords(StageRecords { id: [1; 16], chunk: 0, records: vec![record] });
    for command in [staged, login(1, 1, Some(created.clone())), Command::ChangeIdentities(created)] {
        assert_eq!(command.level(), 15);
    }
}
