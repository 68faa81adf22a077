//! Below the floor of feature levels, only admins log in, and they store nothing that an old member cannot read.

use hyperion_vault_core::state::FEATURE_FLOOR;
use hyperion_vault_core::state::table::meta::Cluster;

use super::*;

#[tokio::test]
async fn only_an_admin_logs_in_and_nothing_else_changes() {
    let fixture = Fixture::new().await;
    let mounted = fixture.enable("people", AuthMethod::UserPass);
    let admin =
        json!({"password": "right", "token_roles": "admin", "token_ttl": "10h", "token_type": "batch"});
    fixture.write("people/users/ada", admin.clone()).await;
    fixture.write("people/users/grace", admin).await;
    fixture.write("people/users/bob", json!({"password": "right"})).await;
    let entity = fixture.log_in_as(&mounted, "ada", "right").await.unwrap().row.grant.entity;
    let mut rows = fixture.env.disk.rows();
    edit(&mut rows, b"\x01cluster", |cluster: &mut Cluster| cluster.feature_level = FEATURE_FLOOR - 1);
    fixture.env.disk.overwrite(rows);
    // A running node remembers the highest level that it has seen.
    let restarted = fixture.env.node();
    restarted.bootstrap().run().await.unwrap();
    let fixture = Fixture::on(fixture.env, restarted);
    let identities = || {
        let mut rows = fixture.env.disk.rows();
        rows.retain(|key, _| key[0] == Tag::Identities as u8);
        rows
    };
    let before = identities();

    for (name, entity) in [("ada", entity), ("grace", None)] {
        let login = fixture.log_in_as(&mounted, name, "right").await.unwrap();
        let grant = &login.row.grant;
        assert!(fixture.is_admitted(&login.token));
        assert_eq!((grant.entity, grant.is_renewable, grant.batch.is_some()), (entity, false, false));
        assert_eq!(grant.expires_at, Some(grant.created_at.plus(Seconds::new(3_600))));
    }
    let refused = fixture.log_in_as(&mounted, "bob", "right").await;
    assert!(matches!(refused, Err(LoginError::App(AppError::Unavailable { .. }))));
    assert_eq!(identities(), before);
}
