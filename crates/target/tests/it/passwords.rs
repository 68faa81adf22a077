//! Passwords that the vault sets and tries at a PostgreSQL, and what it makes of a server that says no.

use std::net::{Ipv4Addr, TcpListener};
use std::time::Duration;

use futures::future::join_all;
use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_fixtures::postgres_server::{SUPERUSER, SUPERUSER_PASSWORD, Server, quoted};
use hyperion_vault_target::postgres::TARGET_SECONDS_MAX;
use hyperion_vault_target::{DatabaseError, Proof};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::Instant;

use crate::fixture::{
    APP, Described, FIRST_PASSWORD, ROTATOR, ROTATOR_PASSWORD, create_role, create_roles, server,
};

#[tokio::test]
async fn the_new_password_logs_in_and_the_old_one_does_not() {
    let server = server();
    let database = Described::of(&[&server]);
    assert_eq!(database.prove(APP, FIRST_PASSWORD).await, Ok(Proof::Accepted));
    assert_eq!(database.prove(APP, "the second password").await, Ok(Proof::Refused));

    database.apply(APP, "the second password").await.unwrap();
    assert_eq!(database.prove(APP, "the second password").await, Ok(Proof::Accepted));
    assert_eq!(database.prove(APP, FIRST_PASSWORD).await, Ok(Proof::Refused));
    assert!(server.lets_in(APP, "the second password"));
    assert!(!server.lets_in(APP, FIRST_PASSWORD));
}

#[tokio::test]
async fn applying_a_password_again_changes_nothing_but_the_salt() {
    let server = server();
    let database = Described::of(&[&server]);
    let verifier = || server.sql("SELECT rolpassword FROM pg_authid WHERE rolname = 'app'");
    database.apply(APP, "new").await.unwrap();
    let first = verifier();
    assert!(first.starts_with("SCRAM-SHA-256$4096:"), "{first}");
    database.apply(APP, "new").await.unwrap();
    assert_ne!(verifier(), first);
    assert_eq!(database.prove(APP, "new").await, Ok(Proof::Accepted));
}

#[tokio::test]
async fn a_role_may_change_its_own_password() {
    let server = server();
    let database = Described::of(&[&server]);
    database.apply_as((APP, FIRST_PASSWORD), APP, "second").await.unwrap();
    database.apply_as((APP, "second"), APP, "third").await.unwrap();
    assert_eq!(database.prove(APP, "third").await, Ok(Proof::Accepted));
}

#[tokio::test]
async fn whatever_a_role_is_called_only_its_own_password_changes() {
    let server = server();
    let database = Described::of(&[&server]);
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
        assert_eq!(database.prove(role, "new").await, Ok(Proof::Accepted), "{role}");
        assert!(server.lets_in(role, "new"), "{role}");
    }
    assert_eq!(database.prove(APP, FIRST_PASSWORD).await, Ok(Proof::Accepted));
}

#[tokio::test]
async fn a_password_of_any_characters_is_the_one_that_other_clients_log_in_with() {
    let server = server();
    let database = Described::of(&[&server]);
    for password in [
        "quote ' and \" and ''",
        "back\\slash \\' $1 %s",
        "line\nbreak\ttab",
        "naïve – 日本語 🔑",
        // SASLprep: a space for a non-breaking one, nothing for a soft hyphen, compatibility forms.
        "a\u{a0}b",
        "soft\u{ad}hyphen",
        "\u{2168}\u{ff21}\u{fb01}",
        // Not allowed by SASLprep, and so taken as they are.
        "bell\u{7}",
        "\u{627}1",
        "\u{e000}private",
        "long ".repeat(2_000).as_str(),
    ] {
        database.apply(APP, password).await.unwrap();
        assert!(server.lets_in(APP, password), "{password:?}");
        assert_eq!(database.prove(APP, password).await, Ok(Proof::Accepted), "{password:?}");
    }
}

#[tokio::test]
async fn a_password_that_postgresql_cannot_have_is_not_sent() {
    let database = Described::at(vec!["127.0.0.1:1".to_owned()]);
    for password in ["", "nul\0inside"] {
        let fault = database.apply(APP, password).await.unwrap_err();
        assert_eq!(fault.detail, "the password can't be one of PostgreSQL's");
    }
}

#[tokio::test]
async fn a_login_that_the_server_refuses_is_told_apart_from_one_that_may_not() {
    let server = server();
    let database = Described::of(&[&server]);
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
    assert_eq!(database.prove(APP, FIRST_PASSWORD).await, Ok(Proof::Accepted), "nothing was changed");
    assert!(server.lets_in(SUPERUSER, SUPERUSER_PASSWORD));
}

#[tokio::test]
async fn a_role_that_could_not_log_in_with_a_new_password_gets_none() {
    let server = server();
    let database = Described::of(&[&server]);
    for (change, back) in [("NOLOGIN", "LOGIN"), ("VALID UNTIL '2001-01-01'", "VALID UNTIL 'infinity'")] {
        server.sql(&format!("ALTER ROLE {APP} {change}"));
        let fault = database.apply(APP, "new").await.unwrap_err();
        assert_eq!(fault.fault, RotationFault::Refused, "{change}");
        assert!(fault.detail.starts_with("the role may not log in at 127.0.0.1:"), "{}", fault.detail);
        server.sql(&format!("ALTER ROLE {APP} {back}"));
    }
    assert!(server.lets_in(APP, FIRST_PASSWORD));
}

#[tokio::test]
async fn the_right_password_is_accepted_whatever_else_keeps_the_role_out() {
    let server = server();
    server.sql("CREATE DATABASE closed");
    server.sql("REVOKE CONNECT ON DATABASE closed FROM PUBLIC");
    let open = Described::of(&[&server]);
    let closed = Described { database: "closed", ..Described::of(&[&server]) };
    let missing = Described { database: "missing", ..Described::of(&[&server]) };
    for (change, database) in [
        ("NOLOGIN", &open),
        ("LOGIN CONNECTION LIMIT 0", &open),
        ("CONNECTION LIMIT -1", &closed),
        ("CONNECTION LIMIT -1", &missing),
    ] {
        server.sql(&format!("ALTER ROLE {APP} {change}"));
        assert_eq!(database.prove(APP, FIRST_PASSWORD).await, Ok(Proof::Accepted), "{change}");
        assert_eq!(database.prove(APP, "wrong").await, Ok(Proof::Refused), "{change}");
    }
    let fault = missing.apply(APP, "new").await.unwrap_err();
    assert!(fault.detail.starts_with("there is no such database at "), "{}", fault.detail);
    // It was said that the login may not change the password.
    let fault = closed.apply(APP, "new").await.unwrap_err();
    assert_eq!(fault.fault, RotationFault::Refused);
    assert!(fault.detail.starts_with("the login may not connect to "), "{}", fault.detail);
    server.sql(&format!("ALTER ROLE {ROTATOR} NOLOGIN"));
    let fault = open.apply(APP, "new").await.unwrap_err();
    assert!(fault.detail.starts_with("the role may not log in at "), "{}", fault.detail);
}

/// Nobody can log in as them, and more the server doesn't say.
#[tokio::test]
async fn a_role_that_is_gone_or_has_expired_is_refused_with_whatever_password() {
    let server = server();
    let database = Described::of(&[&server]);
    assert_eq!(database.prove("missing", "any").await, Ok(Proof::Refused));
    server.sql(&format!("ALTER ROLE {APP} VALID UNTIL '2001-01-01'"));
    assert_eq!(database.prove(APP, FIRST_PASSWORD).await, Ok(Proof::Refused));
}

#[tokio::test]
async fn that_the_server_has_no_place_for_a_role_says_nothing_of_its_password() {
    let server = Server::with_hba("host all app 127.0.0.1/32 reject");
    create_roles(&server);
    let database = Described::of(&[&server]);
    let fault = database.prove(APP, FIRST_PASSWORD).await.unwrap_err();
    assert_eq!(fault.fault, RotationFault::LoginRefused);
    assert!(fault.detail.starts_with("pg_hba.conf at "), "{}", fault.detail);
}

#[tokio::test]
async fn a_server_that_does_not_ask_or_asks_in_the_clear_gets_no_password_and_gives_no_proof() {
    for (method, said) in [
        ("trust", " asks for no password"),
        ("password", " asks for the password itself, and its certificate is not verified"),
    ] {
        let server = Server::with_hba(&format!("host all all 127.0.0.1/32 {method}"));
        create_roles(&server);
        let database = Described::of(&[&server]);
        let said = format!("{}{said}", server.host());
        assert_eq!(database.prove(APP, "any").await.unwrap_err().detail, said);
        assert_eq!(database.apply(APP, "new").await.unwrap_err().detail, said);
    }
}

#[tokio::test]
async fn a_server_that_has_no_room_or_works_too_long_can_be_tried_again() {
    let server = server();
    server.sql(&format!("ALTER ROLE {ROTATOR} CONNECTION LIMIT 0"));
    let database = Described::of(&[&server]);
    let fault = database.apply(APP, "new").await.unwrap_err();
    assert_eq!(fault.fault, RotationFault::Unreachable);
    assert_eq!(fault.detail, format!("{} has no room for another connection", server.host()));
    server.sql(&format!("ALTER ROLE {ROTATOR} CONNECTION LIMIT -1"));

    let held = server.hold("BEGIN; ALTER ROLE app CONNECTION LIMIT 5");
    let since = Instant::now();
    let fault = database.apply(APP, "new").await.unwrap_err();
    assert!(since.elapsed() < Duration::from_secs(TARGET_SECONDS_MAX));
    assert_eq!(fault.fault, RotationFault::TimedOut);
    drop(held);
    database.apply(APP, "new").await.unwrap();
    assert!(server.lets_in(APP, "new"));
}

#[tokio::test]
async fn a_database_that_is_down_or_swallows_everything_is_unreachable_in_time() {
    let mut server = server();
    let database = Described::of(&[&server]);
    server.kill();
    let since = Instant::now();
    assert_eq!(database.apply(APP, "new").await.unwrap_err().fault, RotationFault::Unreachable);
    assert_eq!(database.prove(APP, "new").await.unwrap_err().fault, RotationFault::Unreachable);
    assert!(since.elapsed() < Duration::from_secs(3), "a refused connection is known at once");

    // Connections are taken into its queue, and nothing is ever said.
    let silent = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let since = Instant::now();
    join_all(["disable", "require"].map(async |sslmode| {
        let database = Described { sslmode, ..Described::at(vec![silent.local_addr().unwrap().to_string()]) };
        assert_eq!(database.apply(APP, "new").await.unwrap_err().fault, RotationFault::Unreachable);
    }))
    .await;
    assert!(since.elapsed() < Duration::from_secs(TARGET_SECONDS_MAX));
    server.restart();
    let database = Described::of(&[&server]);
    database.apply(APP, "new").await.unwrap();
    assert!(server.lets_in(APP, "new"));
}

#[tokio::test]
async fn the_superuser_can_be_rotated_by_itself_under_any_name() {
    let server = server();
    server.sql(&format!("CREATE ROLE {} SUPERUSER LOGIN PASSWORD 'x'", quoted("Über \"root\"")));
    let database = Described::of(&[&server]);
    database.apply_as(("Über \"root\"", "x"), "Über \"root\"", "y").await.unwrap();
    database.apply_as(("Über \"root\"", "y"), SUPERUSER, ROTATOR_PASSWORD).await.unwrap();
    assert!(server.lets_in(SUPERUSER, ROTATOR_PASSWORD));
}

/// The database's owner made an operator and a search path that puts it before the server's. It was run with the rights of
/// the account that logged in to rotate.
#[tokio::test]
async fn nothing_that_the_owner_of_the_database_defined_is_run_for_the_login() {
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
    Described::of(&[&server]).apply(APP, "new").await.unwrap();
    assert_eq!(server.sql("SELECT count(*) FROM owned.ran"), "0");
    assert!(server.lets_in(APP, "new"));
}

/// As libpq does it: the vault refused to log in, and the role stayed as it was until somebody changed its password.
#[tokio::test]
async fn a_role_with_an_md5_password_gets_one_of_scram() {
    let server = Server::with_hba("host all all 127.0.0.1/32 md5");
    create_roles(&server);
    server.sql(&format!("SET password_encryption = md5; ALTER ROLE {APP} PASSWORD '{FIRST_PASSWORD}'"));
    let database = Described::of(&[&server]);
    assert_eq!(database.prove(APP, FIRST_PASSWORD).await, Ok(Proof::Refused), "the vault didn't set it");
    database.apply_as((APP, FIRST_PASSWORD), APP, "second").await.unwrap();
    assert_eq!(database.prove(APP, "second").await, Ok(Proof::Accepted));

    // The database's function may store it as it likes.
    server.sql(&format!("SET password_encryption = md5; ALTER ROLE {APP} PASSWORD 'third'"));
    let replica = Described { kind: "pg_replica", ..database };
    assert_eq!(replica.prove(APP, "third").await, Ok(Proof::Accepted));
    assert_eq!(replica.prove(APP, "second").await, Ok(Proof::Refused));
}

/// Somebody on the way answered any login with the message that lets an account in. The client library refused it, and the
/// vault took the password for proved: it promoted one that the database never had.
#[tokio::test]
async fn nobody_who_does_not_know_the_password_can_prove_it() {
    const SASL: &[u8] = b"R\0\0\0\x17\0\0\0\x0aSCRAM-SHA-256\0\0";
    const CONTINUE: &[u8] = b"R\0\0\0\x1d\0\0\0\x0br=x,s=c2FsdA==,i=4096";
    const FINAL: &[u8] = b"R\0\0\0\x0e\0\0\0\x0cv=AAAA";
    const OK: &[u8] = b"R\0\0\0\x08\0\0\0\0";
    const MD5: &[u8] = b"R\0\0\0\x0c\0\0\0\x05salt";
    const ERROR: &[u8] = b"E\0\0\0\x2eSFATAL\0VFATAL\0C42501\0Mno privilege here.\0\0";
    let answers: [&[&[u8]]; 6] = [
        &[SASL, OK],
        &[SASL, OK, ERROR],
        &[SASL, ERROR, OK],
        &[SASL, ERROR, OK, ERROR],
        &[SASL, CONTINUE, FINAL, OK, ERROR],
        &[MD5, OK],
    ];
    for answer in answers {
        let forger = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let database = Described::at(vec![forger.local_addr().unwrap().to_string()]);
        let answer = answer.concat();
        let forging = tokio::spawn(async move {
            let (mut stream, _) = forger.accept().await.unwrap();
            let mut startup = [0; 8];
            stream.read_exact(&mut startup).await.unwrap();
            stream.write_all(&answer).await.unwrap();
            // Until the vault has had enough of it.
            let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
        });
        let proved = database.prove(APP, "never applied").await;
        assert_ne!(proved, Ok(Proof::Accepted));
        forging.abort();
    }
}
