//! Tests for the quotas of stored certificates, leases and secret IDs.

use super::cluster_settings::{name, secret_id};
use super::engines::{change, enable, lease, put};
use super::*;
use crate::auth::SecretIdGrant;
use crate::engine_row::RestoreRule;
use crate::limits::CHARGED_BYTES_MIN;
use crate::state::held::{self};
use crate::state::table::{holdings, meta};
use crate::usage::{Owner, Quotas, RecordQuotas, Resource};

const CERTIFICATES: RestoreRule = RestoreRule::Keep;

fn owner(name: &str) -> Owner {
    Owner::parse(&format!("token:{name}")).unwrap()
}

/// Allows an owner `count` of each resource.
fn set_quotas(count: u64) -> Command {
    let records =
        RecordQuotas { certificate_bytes: count * CHARGED_BYTES_MIN, leases: count, secret_ids: count };
    Command::Usage(UsageCommand::SetQuotas(Quotas { records: Some(records), ..Quotas::default() }))
}

fn charged(name: &str, steps: Vec<RowStep>) -> ChangeEngineRows {
    let charge = Some(RowCharge { owner: owner(name), certificates: Some(CERTIFICATES as u8) });
    ChangeEngineRows { charge, ..change(1, steps) }
}

fn add_secret_id(by: &str, grant: SecretIdGrant) -> Command {
    let owner = Some(owner(by));
    Command::AddSecretId(AddSecretId { mount: name("approle"), role: name("app"), grant, mac: MAC, owner })
}

fn exceeded<T>(result: Result<T, Refusal>) -> Option<Resource> {
    match result {
        Ok(_) => None,
        Err(Refusal::QuotaExceeded { resource, .. }) => Some(resource),
        Err(other) => panic!("{other}"),
    }
}

impl Vault {
    fn held(&self, resource: Resource, name: &str) -> u64 {
        holdings::get(&self.visible_rows(), resource, &owner(name)).unwrap()
    }

    fn free(&mut self, resource: Resource, name: &str) -> Effect {
        let page = held::page(&self.visible_rows(), resource, None).unwrap();
        let items = page.into_iter().filter(|(_, its)| *its == Some(owner(name))).map(|(item, _)| item);
        self.run(Command::Usage(UsageCommand::Free(items.collect()))).unwrap()
    }
}

#[test]
fn only_new_certificates_and_leases_are_refused() {
    let mut vault = Vault::with_engine();
    for key in ["a", "b"] {
        vault.commit(charged("ci", vec![put(CERTIFICATES, key, 0), lease(key, None)])).unwrap();
    }
    vault.run(set_quotas(1)).unwrap();
    for (step, refused) in [
        (put(CERTIFICATES, "c", 0), Some(Resource::Certificates)),
        (lease("c", None), Some(Resource::Leases)),
        (put(RestoreRule::Replace, "a role", 0), None),
    ] {
        assert_eq!(exceeded(vault.commit(charged("ci", vec![step]))), refused);
    }
    let two = vec![put(CERTIFICATES, "c", 0), put(CERTIFICATES, "d", 0)];
    assert_eq!(exceeded(vault.commit(charged("other", two))), Some(Resource::Certificates));
    vault.commit(charged("other", vec![put(CERTIFICATES, "c", 0), lease("c", None)])).unwrap();

    vault.overwrite(
        1,
        vec![lease("a", None), RowStep { change: RowChange::Delete, ..put(CERTIFICATES, "a", 0) }],
    );
    assert_eq!(vault.held(Resource::Leases, "ci"), 2);
    assert_eq!(vault.held(Resource::Certificates, "ci"), CHARGED_BYTES_MIN);
    assert_eq!(vault.free(Resource::Leases, "ci"), Effect::Swept(2));
    assert_eq!(vault.due_keys(), ["a", "b"]);
}

#[test]
fn a_restore_counts_each_certificate_once() {
    let mut vault = Vault::with_engine();
    vault.commit(charged("ci", vec![put(CERTIFICATES, "older", 0)])).unwrap();
    let backup = vault.backup();
    vault.commit(charged("ci", vec![put(CERTIFICATES, "newer", 0)])).unwrap();
    vault.run(set_quotas(1)).unwrap();
    vault.restore(backup, false, fingerprint(0)).unwrap();
    assert_eq!(vault.held(Resource::Certificates, "ci"), 2 * CHARGED_BYTES_MIN);
}

#[test]
fn secret_ids_count_until_they_are_spent_or_freed() {
    let mut vault = Vault::with_app_role();
    vault.run(add_secret_id("ci", SecretIdGrant { uses_max: Some(2), ..secret_id(1) })).unwrap();
    vault.run(add_secret_id("ci", secret_id(2))).unwrap();
    vault.run(set_quotas(1)).unwrap();
    assert_eq!(exceeded(vault.run(add_secret_id("ci", secret_id(3)))), Some(Resource::SecretIds));
    vault.run(add_secret_id("other", secret_id(3))).unwrap();
    for (token, held) in [(1, 2), (2, 1)] {
        vault.log_in(1, token).unwrap();
        assert_eq!(vault.held(Resource::SecretIds, "ci"), held);
    }
    let backup = vault.backup();
    assert_eq!(vault.free(Resource::SecretIds, "ci"), Effect::Swept(1));
    vault.restore(backup, false, fingerprint(0)).unwrap();
    assert_eq!(["ci", "other"].map(|name| vault.held(Resource::SecretIds, name)), [0, 1]);
}

/// An older member ignores the fields that it doesn't know, so a newer one must end up with the same rows.
#[test]
fn owners_and_quotas_have_no_effect_below_level_15() {
    let mut older = Vault::with_app_role();
    older.run(enable(1, "db")).unwrap();
    let mut cluster = meta::cluster(&older.rows).unwrap().unwrap();
    cluster.feature_level = 14;
    meta::put_cluster(&mut older.rows, &cluster).unwrap();
    let mut newer = older.clone();
    let steps = || vec![put(CERTIFICATES, "a", 0), lease("a", None)];
    newer.run(set_quotas(0)).unwrap();
    newer.commit(charged("ci", steps())).unwrap();
    newer.run(add_secret_id("ci", secret_id(1))).unwrap();
    older.run(Command::Usage(UsageCommand::SetQuotas(Quotas::default()))).unwrap();
    older.commit(change(1, steps())).unwrap();
    let Command::AddSecretId(add) = add_secret_id("ci", secret_id(1)) else { panic!() };
    older.run(Command::AddSecretId(AddSecretId { owner: None, ..add })).unwrap();
    assert_eq!(newer.rows, older.rows);
}
