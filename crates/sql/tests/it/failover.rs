//! Primary selection among several hosts.

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_fixtures::postgres_server::Server;
use hyperion_vault_sql::Verification;

use crate::fixture::{APP, FIRST_PASSWORD, TestTarget, create_roles, server};

#[tokio::test]
async fn finds_primary_after_failover() {
    let mut primary = server();
    let standby = primary.standby();
    primary.wait_for(&standby);
    let database = TestTarget::of(&[&standby, &primary]);
    database.apply(APP, "second").await.unwrap();
    assert_eq!(database.verify_password(APP, "second").await, Ok(Verification::Accepted));
    primary.wait_for(&standby);

    primary.kill();
    let fault = database.apply(APP, "third").await.unwrap_err();
    assert_eq!(fault.fault, RotationFault::NoPrimary);
    let unknown = database.verify_password(APP, "second").await.unwrap_err();
    assert_eq!(unknown.fault, RotationFault::NoPrimary, "a standby is not authoritative");

    standby.promote();
    assert_eq!(database.verify_password(APP, "second").await, Ok(Verification::Accepted));
    database.apply(APP, "third").await.unwrap();
    assert_eq!(database.verify_password(APP, "third").await, Ok(Verification::Accepted));
    assert!(standby.can_log_in(APP, "third"));
    assert!(!standby.can_log_in(APP, "second"));
}

#[tokio::test]
async fn ignores_lagging_standby() {
    let primary = server();
    let standby = primary.standby();
    primary.wait_for(&standby);
    standby.sql("SELECT pg_wal_replay_pause()");
    let database = TestTarget::of(&[&standby, &primary]);
    database.apply(APP, "second").await.unwrap();
    assert!(standby.can_log_in(APP, FIRST_PASSWORD), "the standby should still have the old password");
    assert_eq!(database.verify_password(APP, "second").await, Ok(Verification::Accepted));
    let stale = database.verify_password(APP, FIRST_PASSWORD).await.unwrap_err();
    assert_eq!(stale.fault, RotationFault::NoPrimary);
    assert_eq!(
        database.verify_password(APP, "never").await,
        Ok(Verification::Refused),
        "all hosts reject it"
    );
}

#[tokio::test]
async fn rejection_without_primary_is_inconclusive() {
    let mut primary = server();
    let standby = primary.standby();
    primary.wait_for(&standby);
    primary.kill();
    let database = TestTarget::of(&[&standby, &primary]);
    assert!(database.verify_password(APP, "never").await.is_err());
}

#[tokio::test]
async fn rejects_multiple_primaries() {
    let primary = server();
    let standby = primary.standby();
    primary.wait_for(&standby);
    standby.promote();
    let database = TestTarget::of(&[&primary, &standby]);
    let fault = database.apply(APP, "second").await.unwrap_err();
    assert_eq!(fault.fault, RotationFault::SeveralPrimaries);
    let expected = format!("{} and {} both claim to be the primary", primary.host(), standby.host());
    assert_eq!(fault.detail, expected);
    assert_eq!(
        database.verify_password(APP, FIRST_PASSWORD).await.unwrap_err().fault,
        RotationFault::SeveralPrimaries
    );
    assert!(primary.can_log_in(APP, FIRST_PASSWORD) && standby.can_log_in(APP, FIRST_PASSWORD));
}

#[tokio::test]
async fn treats_host_aliases_as_one_primary() {
    let server = Server::start();
    create_roles(&server);
    let database = TestTarget::at(vec![format!("localhost:{}", server.port()), server.host()]);
    database.apply(APP, "second").await.unwrap();
    assert_eq!(database.verify_password(APP, "second").await, Ok(Verification::Accepted));
}
