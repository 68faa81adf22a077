//! The groups of logins that an earlier release linked count from the upgrade.

use hyperion_vault_app::access::identity::IdentityReader;
use hyperion_vault_core::identity::{
    Alias, AliasName, CONFIRMED_GROUPS_SINCE, Identity, IdentityId, IdentityKind, IdentityName,
    StoredIdentity, UNCONFIRMED_MAX,
};
use hyperion_vault_core::service_token::TokenText;
use hyperion_vault_core::state::command::{ChangeIdentities, RaiseFeatureLevel};
use hyperion_vault_core::state::table::meta;
use hyperion_vault_core::state::{Command, FEATURE_LEVEL};
use hyperion_vault_core::time::Timestamp;

use crate::fixtures::disk::put;
use crate::fixtures::grants::TestEnv;

/// Returns a record that is decades old, with an alias at each of these auth methods.
fn identity(kind: IdentityKind, number: u8, accessors: &[&str]) -> Identity {
    let alias = |(accessor, offset): (&&str, u8)| {
        let id = IdentityId::from_bytes([number + offset; 16]);
        Alias::new(
            id,
            TokenText::parse(accessor).unwrap(),
            AliasName::parse("ops").unwrap(),
            Timestamp::EPOCH,
        )
    };
    let name = IdentityName::parse("ops").unwrap();
    let blank = Identity::new(kind, IdentityId::from_bytes([number; 16]), name, Timestamp::EPOCH);
    Identity { aliases: accessors.iter().zip(1..).map(alias).collect(), ..blank }
}

#[tokio::test]
async fn an_existing_membership_ends_the_stated_time_after_the_upgrade() {
    let env = TestEnv::new();
    let node = env.started().await;
    let mut rows = env.disk.rows();
    let mut cluster = meta::cluster(&rows).unwrap().unwrap();
    cluster.feature_level = CONFIRMED_GROUPS_SINCE - 1;
    put(&mut rows, b"\x01cluster", &cluster);
    rows.remove(b"\x01confirmations start".as_slice()).unwrap();
    env.disk.overwrite(rows);

    let group = Identity { is_external: true, ..identity(IdentityKind::Group, 10, &["oidc"]) };
    let bob =
        Identity { groups: [group.id].into(), ..identity(IdentityKind::Entity, 20, &["oidc", "userpass"]) };
    let new = [group, bob.clone()].map(|identity| StoredIdentity {
        mac: node.grants.mac(&identity.mac_input().unwrap()).unwrap(),
        identity,
    });
    let command = Command::ChangeIdentities(ChangeIdentities { old: Vec::new(), new: new.into() });
    assert!(node.replica.change(command, &mut node.audit_context()).await.is_ok());
    let ends_at = || {
        let view = node.replica.view();
        IdentityReader::new(&view, &node.grants).reported_memberships(&bob).unwrap().remove(0).ends_at
    };
    assert_eq!(ends_at(), None, "nothing ends until all nodes are upgraded");

    let raise = || env.disk.apply(Command::RaiseFeatureLevel(RaiseFeatureLevel { level: FEATURE_LEVEL }));
    raise();
    let end = meta::clock(&env.disk.rows()).unwrap().plus(UNCONFIRMED_MAX);
    assert_eq!(ends_at(), Some(end));
    raise();
    assert_eq!(ends_at(), Some(end), "a repeated command does not move the end");
}
