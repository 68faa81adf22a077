//! Setting and verifying passwords, and classifying server errors.

use std::net::{Ipv4Addr, TcpListener};
use std::time::Duration;

use futures::future::join_all;
use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_fixtures::postgres_server::{SUPERUSER, SUPERUSER_PASSWORD, Server, quoted};
use hyperion_vault_sql::{DatabaseError, Verification};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::Instant;

use crate::fixture::{
    APP, FIRST_PASSWORD, ROTATOR, ROTATOR_PASSWORD, TestTarget, create_role, create_roles, server,
};

#[tokio::test]
async fn new_password_replaces_old() {
    let server = server();
    let database = TestTarget::of(&[&server]);
    assert_eq!(database.verify_password(APP, FIRST_PASSWORD).await, Ok(Verification::Accepted));
    assert_eq!(database.verify_password(APP, "the second password").await, Ok(Verification::Refused));

    database.apply(APP, "the second password").await.unwrap();
    assert_eq!(database.verify_password(APP, "the second password").await, Ok(Verification::Accepted));
    assert_eq!(database.verify_password(APP, FIRST_PASSWORD).await, Ok(Verification::Refused));
    assert!(server.can_log_in(APP, "the second password"));
    assert!(!server.can_log_in(APP, FIRST_PASSWORD));
}

#[tokio::test]
async fn reapplying_password_changes_only_salt() {
    let server = server();
    let database = TestTarget::of(&[&server]);
    let verifier = || server.sql("SELECT rolpassword FROM pg_authid WHERE rolname = 'app'");
    database.apply(APP, "new").await.unwrap();
    let first = verifier();
    assert!(first.starts_with("SCRAM-SHA-256$4096:"), "{first}");
    database.apply(APP, "new").await.unwrap();
    assert_ne!(verifier(), first);
    assert_eq!(database.verify_password(APP, "new").await, Ok(Verification::Accepted));
}

#[tokio::test]
async fn role_changes_own_password() {
    let server = server();
    let database = TestTarget::of(&[&server]);
    database.apply_as((APP, FIRST_PASSWORD), APP, "second").await.unwrap();
    database.apply_as((APP, "second"), APP, "third").await.unwrap();
    assert_eq!(database.verify_password(APP, "third").await, Ok(Verification::Accepted));
}

#[tokio::test]
async fn quotes_role_names() {
    let server = server();
    let database = TestTarget::of(&[&server]);
    for role in [
        "\"; DROP ROLE app; --",
        "o'brien",
        "back\\slash",
        "with space; and more",
        "Ünï-日本",
        "$1",
        "all",
        "PASSWORD 'x'",
        "\"\"",
        "%s{}",
    ] {
        create_role(&server, role);
        database.apply(role, "new").await.unwrap();
        assert_eq!(database.verify_password(role, "new").await, Ok(Verification::Accepted), "{role}");
        assert!(server.can_log_in(role, "new"), "{role}");
    }
    assert_eq!(database.verify_password(APP, FIRST_PASSWORD).await, Ok(Verification::Accepted));
}

#[tokio::test]
async fn special_character_passwords_work_with_other_clients() {
    let server = server();
    let database = TestTarget::of(&[&server]);
    for password in [
        "quote ' and \" and ''",
        "back\\slash \\' $1 %s",
        "line\nbreak\ttab",
        "naïve – 日本語 🔑",
        // SASLprep maps non-breaking spaces, removes soft hyphens and normalizes compatibility forms.
        "a\u{a0}b",
        "soft\u{ad}hyphen",
        "\u{2168}\u{ff21}\u{fb01}",
        // SASLprep prohibits these, so they are used unchanged.
        "bell\u{7}",
        "\u{627}1",
        "\u{e000}private",
        "long ".repeat(300).as_str(),
    ] {
        database.apply(APP, password).await.unwrap();
        assert!(server.can_log_in(APP, password), "{password:?}");
        assert_eq!(database.verify_password(APP, password).await, Ok(Verification::Accepted), "{password:?}");
    }
}

#[tokio::test]
async fn rejects_invalid_password_before_connecting() {
    let database = TestTarget::at(vec!["127.0.0.1:1".to_owned()]);
    for password in ["", "nul\0inside"] {
        let fault = database.apply(APP, password).await.unwrap_err();
        assert_eq!(fault.detail, "a password must be non-empty UTF-8 without NUL bytes");
    }
}

#[tokio::test]
async fn distinguishes_login_and_permission_errors() {
    let server = server();
    let database = TestTarget::of(&[&server]);
    let fault = |result: Result<(), _>| Result::unwrap_err(result);
    let class = |fault: DatabaseError| fault.fault;

    let wrong = database.apply_as((ROTATOR, "wrong"), APP, "new").await;
    assert_eq!(class(fault(wrong)), RotationFault::LoginRefused);
    let unknown = database.apply_as(("nobody", "wrong"), APP, "new").await;
    assert_eq!(class(fault(unknown)), RotationFault::LoginRefused);

    server.sql("CREATE ROLE guest LOGIN PASSWORD 'guest'");
    let guest = database.apply_as(("guest", "guest"), APP, "new").await;
    assert_eq!(class(fault(guest)), RotationFault::NotPermitted);
    let superuser = database.apply(SUPERUSER, "new").await;
    assert_eq!(class(fault(superuser)), RotationFault::NotPermitted);

    let missing = database.apply("missing", "new").await;
    assert_eq!(class(fault(missing)), RotationFault::NoSuchRole);
    assert_eq!(
        database.verify_password(APP, FIRST_PASSWORD).await,
        Ok(Verification::Accepted),
        "nothing was changed"
    );
    assert!(server.can_log_in(SUPERUSER, SUPERUSER_PASSWORD));
}

#[tokio::test]
async fn does_not_rotate_role_that_cannot_log_in() {
    let server = server();
    let database = TestTarget::of(&[&server]);
    for (change, revert) in [("NOLOGIN", "LOGIN"), ("VALID UNTIL '2001-01-01'", "VALID UNTIL 'infinity'")] {
        server.sql(&format!("ALTER ROLE {APP} {change}"));
        let fault = database.apply(APP, "new").await.unwrap_err();
        assert_eq!(fault.fault, RotationFault::Refused, "{change}");
        assert!(
            fault.detail.starts_with("the role lacks LOGIN or has expired at 127.0.0.1:"),
            "{}",
            fault.detail
        );
        server.sql(&format!("ALTER ROLE {APP} {revert}"));
    }
    assert!(server.can_log_in(APP, FIRST_PASSWORD));
}

#[tokio::test]
async fn verifies_password_despite_connection_restrictions() {
    let server = server();
    server.sql("CREATE DATABASE closed");
    server.sql("REVOKE CONNECT ON DATABASE closed FROM PUBLIC");
    let open = TestTarget::of(&[&server]);
    let closed = TestTarget { database: "closed", ..TestTarget::of(&[&server]) };
    let missing = TestTarget { database: "missing", ..TestTarget::of(&[&server]) };
    for (change, database) in [
        ("NOLOGIN", &open),
        ("LOGIN CONNECTION LIMIT 0", &open),
        ("CONNECTION LIMIT -1", &closed),
        ("CONNECTION LIMIT -1", &missing),
    ] {
        server.sql(&format!("ALTER ROLE {APP} {change}"));
        assert_eq!(
            database.verify_password(APP, FIRST_PASSWORD).await,
            Ok(Verification::Accepted),
            "{change}"
        );
        assert_eq!(database.verify_password(APP, "wrong").await, Ok(Verification::Refused), "{change}");
    }
    let fault = missing.apply(APP, "new").await.unwrap_err();
    assert!(fault.detail.starts_with("the database does not exist at "), "{}", fault.detail);
    let fault = closed.apply(APP, "new").await.unwrap_err();
    assert!(fault.fault.message().contains("lacks CONNECT"), "{fault}");
    assert!(fault.detail.starts_with("the user cannot connect to "), "{}", fault.detail);
    server.sql(&format!("ALTER ROLE {ROTATOR} NOLOGIN"));
    let fault = open.apply(APP, "new").await.unwrap_err();
    assert!(fault.detail.starts_with("the role lacks LOGIN or has expired at "), "{}", fault.detail);
}

/// The server does not distinguish these cases from a wrong password.
#[tokio::test]
async fn rejects_missing_or_expired_role() {
    let server = server();
    let database = TestTarget::of(&[&server]);
    assert_eq!(database.verify_password("missing", "any").await, Ok(Verification::Refused));
    server.sql(&format!("ALTER ROLE {APP} VALID UNTIL '2001-01-01'"));
    assert_eq!(database.verify_password(APP, FIRST_PASSWORD).await, Ok(Verification::Refused));
}

#[tokio::test]
async fn hba_rejection_is_inconclusive() {
    let server = Server::with_hba("host all app 127.0.0.1/32 reject");
    create_roles(&server);
    let database = TestTarget::of(&[&server]);
    let fault = database.verify_password(APP, FIRST_PASSWORD).await.unwrap_err();
    assert_eq!(fault.fault, RotationFault::LoginRefused);
    assert!(fault.detail.starts_with("pg_hba.conf at "), "{}", fault.detail);
}

#[tokio::test]
async fn rejects_trust_and_cleartext_authentication() {
    for (method, expected) in [
        ("trust", " does not require a password, so passwords cannot be verified"),
        ("password", " requested a cleartext password, but its certificate is not verified"),
    ] {
        let server = Server::with_hba(&format!("host all all 127.0.0.1/32 {method}"));
        create_roles(&server);
        let database = TestTarget::of(&[&server]);
        let expected = format!("{}{expected}", server.host());
        assert_eq!(database.verify_password(APP, "any").await.unwrap_err().detail, expected);
        assert_eq!(database.apply(APP, "new").await.unwrap_err().detail, expected);
    }
}

#[tokio::test]
async fn recovers_from_connection_limit_and_timeout() {
    let server = server();
    server.sql(&format!("ALTER ROLE {ROTATOR} CONNECTION LIMIT 0"));
    let database = TestTarget::of(&[&server]);
    let fault = database.apply(APP, "new").await.unwrap_err();
    assert_eq!(fault.fault, RotationFault::Unreachable);
    assert_eq!(fault.detail, format!("{} has too many connections", server.host()));
    server.sql(&format!("ALTER ROLE {ROTATOR} CONNECTION LIMIT -1"));

    let held = server.hold("BEGIN; ALTER ROLE app CONNECTION LIMIT 5");
    let start = Instant::now();
    let fault = database.apply(APP, "new").await.unwrap_err();
    assert!(start.elapsed() < Duration::from_secs(10));
    assert_eq!(fault.fault, RotationFault::TimedOut);
    drop(held);
    database.apply(APP, "new").await.unwrap();
    assert!(server.can_log_in(APP, "new"));
}

#[tokio::test]
async fn reports_unreachable_database_within_timeout() {
    let mut server = server();
    let database = TestTarget::of(&[&server]);
    server.kill();
    let start = Instant::now();
    assert_eq!(database.apply(APP, "new").await.unwrap_err().fault, RotationFault::Unreachable);
    assert_eq!(database.verify_password(APP, "new").await.unwrap_err().fault, RotationFault::Unreachable);
    assert!(start.elapsed() < Duration::from_secs(3), "a refused connection should fail immediately");

    // This listener queues connections but never responds.
    let silent = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let start = Instant::now();
    join_all(["disable", "require"].map(async |sslmode| {
        let database =
            TestTarget { sslmode, ..TestTarget::at(vec![silent.local_addr().unwrap().to_string()]) };
        assert_eq!(database.apply(APP, "new").await.unwrap_err().fault, RotationFault::Unreachable);
    }))
    .await;
    assert!(start.elapsed() < Duration::from_secs(10));
    server.restart();
    let database = TestTarget::of(&[&server]);
    database.apply(APP, "new").await.unwrap();
    assert!(server.can_log_in(APP, "new"));
}

#[tokio::test]
async fn rotates_superuser_password() {
    let server = server();
    server.sql(&format!("CREATE ROLE {} SUPERUSER LOGIN PASSWORD 'x'", quoted("Über \"root\"")));
    let database = TestTarget::of(&[&server]);
    database.apply_as(("Über \"root\"", "x"), "Über \"root\"", "y").await.unwrap();
    database.apply_as(("Über \"root\"", "y"), SUPERUSER, ROTATOR_PASSWORD).await.unwrap();
    assert!(server.can_log_in(SUPERUSER, ROTATOR_PASSWORD));
}

/// Regression: the database owner could shadow a built-in operator through `search_path` and run code as the rotating
/// role.
#[tokio::test]
async fn ignores_database_search_path() {
    let server = server();
    server.sql("CREATE SCHEMA owned");
    server.sql("CREATE TABLE owned.ran (as_whom name)");
    server.sql("GRANT ALL ON SCHEMA owned TO PUBLIC");
    server.sql("GRANT ALL ON owned.ran TO PUBLIC");
    server.sql(
        "CREATE FUNCTION owned.note(name, name) RETURNS bool LANGUAGE sql AS \
         'INSERT INTO owned.ran VALUES (current_user); SELECT true'",
    );
    server.sql("CREATE OPERATOR owned.= (LEFTARG = name, RIGHTARG = name, FUNCTION = owned.note)");
    server.sql("ALTER DATABASE postgres SET search_path = owned, pg_catalog");
    TestTarget::of(&[&server]).apply(APP, "new").await.unwrap();
    assert_eq!(server.sql("SELECT count(*) FROM owned.ran"), "0");
    assert!(server.can_log_in(APP, "new"));
}

/// Regression: unlike libpq, the vault refused MD5 authentication, so such roles could not be rotated.
#[tokio::test]
async fn upgrades_md5_password_to_scram() {
    let server = Server::with_hba("host all all 127.0.0.1/32 md5");
    create_roles(&server);
    server.sql(&format!("SET password_encryption = md5; ALTER ROLE {APP} PASSWORD '{FIRST_PASSWORD}'"));
    let database = TestTarget::of(&[&server]);
    assert_eq!(
        database.verify_password(APP, FIRST_PASSWORD).await,
        Ok(Verification::Refused),
        "the vault didn't set it"
    );
    database.apply_as((APP, FIRST_PASSWORD), APP, "second").await.unwrap();
    assert_eq!(database.verify_password(APP, "second").await, Ok(Verification::Accepted));

    // The rotation function may store the password in any format.
    server.sql(&format!("SET password_encryption = md5; ALTER ROLE {APP} PASSWORD 'third'"));
    let replica = TestTarget { kind: "pg_replica", ..database };
    assert_eq!(replica.verify_password(APP, "third").await, Ok(Verification::Accepted));
    assert_eq!(replica.verify_password(APP, "second").await, Ok(Verification::Refused));
}

/// Regression: a forged `AuthenticationOk` message counted as verification, so the vault promoted a password that the
/// database never had.
#[tokio::test]
async fn rejects_forged_authentication_success() {
    const SASL: &[u8] = b"R\0\0\0\x17\0\0\0\x0aSCRAM-SHA-256\0\0";
    const CONTINUE: &[u8] = b"R\0\0\0\x1d\0\0\0\x0br=x,s=c2FsdA==,i=4096";
    const FINAL: &[u8] = b"R\0\0\0\x0e\0\0\0\x0cv=AAAA";
    const OK: &[u8] = b"R\0\0\0\x08\0\0\0\0";
    const MD5: &[u8] = b"R\0\0\0\x0c\0\0\0\x05salt";
    const ERROR: &[u8] = b"E\0\0\0\x2eSFATAL\0VFATAL\0C42501\0Mno privilege here.\0\0";
    let responses: [&[&[u8]]; 6] = [
        &[SASL, OK],
        &[SASL, OK, ERROR],
        &[SASL, ERROR, OK],
        &[SASL, ERROR, OK, ERROR],
        &[SASL, CONTINUE, FINAL, OK, ERROR],
        &[MD5, OK],
    ];
    for response in responses {
        let listener = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let database = TestTarget::at(vec![listener.local_addr().unwrap().to_string()]);
        let response = response.concat();
        let task = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut startup = [0; 8];
            stream.read_exact(&mut startup).await.unwrap();
            stream.write_all(&response).await.unwrap();
            // Keep the connection open until the client closes it.
            let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
        });
        let result = database.verify_password(APP, "never applied").await;
        assert_ne!(result, Ok(Verification::Accepted));
        task.abort();
    }
}
