//! Leased accounts, static accounts and rotation targets in MariaDB.

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_fixtures::mariadb_server::Server;
use hyperion_vault_sql::Verification;
use hyperion_vault_sql::accounts::Dialect;

use crate::accounts::{ADMIN_PASSWORD, AWKWARD_NAME, Admin, PASSWORD};
use crate::fixture::TestTarget;

pub(crate) const CREATE: &str = "CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}';
    CREATE USER `{{name}}`@'10.%' IDENTIFIED BY '{{password}}'; GRANT ALL ON app.* TO '{{name}}'@'%';";

pub(crate) fn create_admin(server: &Server) {
    server.sql(&format!(
        "CREATE USER vault IDENTIFIED BY '{ADMIN_PASSWORD}'; GRANT ALL ON app.* TO vault WITH GRANT OPTION;
         GRANT CREATE USER, PROCESS, CONNECTION ADMIN ON *.* TO vault; GRANT SELECT ON mysql.user TO vault"
    ));
}

pub(crate) fn admin_at(host: &str) -> Admin {
    Admin::new(Dialect::MySql, &format!("{{{{username}}}}:{{{{password}}}}@tcp({host})/"))
}

pub(crate) fn start() -> (Server, Admin) {
    let server = Server::start();
    create_admin(&server);
    let admin = admin_at(&server.host());
    (server, admin)
}

pub(crate) fn leased_accounts(server: &Server) -> String {
    server.sql("SELECT COUNT(*) FROM mysql.user WHERE User LIKE 'v-%'")
}

fn leased_connections(server: &Server) -> String {
    server.sql("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE USER LIKE 'v-%'")
}

#[tokio::test]
async fn revocation_covers_every_host_and_keeps_objects_usable() {
    let (server, admin) = start();
    server.sql("SET GLOBAL sql_mode = 'ANSI_QUOTES,NO_BACKSLASH_ESCAPES'");
    admin.create(CREATE, AWKWARD_NAME).await.unwrap();
    assert_eq!(leased_accounts(&server), "2");
    let objects = r"USE app; CREATE TABLE kept SELECT 7 AS n; CREATE VIEW shown AS SELECT n, 'a'';\' AS t FROM kept;
        CREATE FUNCTION seven() RETURNS INT RETURN (SELECT n FROM kept);
        CREATE TABLE gone (n INT); CREATE VIEW broken AS SELECT n FROM gone; DROP TABLE gone;
        CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY DO DELETE FROM kept";
    server.sql_as(AWKWARD_NAME, PASSWORD, objects);
    let _session = server.hold_as(AWKWARD_NAME, PASSWORD);

    server.sql("REVOKE SHOW VIEW ON app.* FROM vault");
    let error = admin.revoke("", AWKWARD_NAME).await.unwrap_err();
    assert!(error.detail.contains("needs SHOW VIEW"), "{error}");
    server.sql("GRANT SHOW VIEW ON app.* TO vault");
    for _ in 0..2 {
        admin.revoke("DROP USER '{{name}}'@'%'", AWKWARD_NAME).await.unwrap();
    }
    assert_eq!((leased_accounts(&server), leased_connections(&server)), ("0".to_owned(), "0".to_owned()));
    assert_eq!(server.sql("SELECT n, t, app.seven() FROM app.shown"), "7\ta';\\\t7");
    let state =
        "SELECT v.SECURITY_TYPE, e.STATUS FROM information_schema.VIEWS v, information_schema.EVENTS e
        WHERE v.TABLE_NAME = 'shown'";
    assert_eq!(server.sql(state), "INVOKER\tDISABLED");
    assert!(server.log().contains("PASSWORD '*") && !server.log().contains("leased"));
}

#[tokio::test]
async fn failures_leave_no_usable_account() {
    let (server, admin) = start();
    let error = admin.create(&format!("{CREATE} not SQL '{{{{password}}}}'"), "v-1").await.unwrap_err();
    assert_eq!(error.detail, format!("statement 4: {}: syntax error (error 1064)", server.host()));
    admin.revoke("not SQL", "v-1").await.unwrap();
    assert_eq!(leased_accounts(&server), "0");

    admin.create(CREATE, "v-2").await.unwrap();
    let trigger =
        "USE app; CREATE TABLE t (n INT); CREATE TRIGGER twice BEFORE INSERT ON t FOR EACH ROW SET NEW.n = 2";
    server.sql_as("v-2", PASSWORD, trigger);
    let _session = server.hold_as("v-2", PASSWORD);
    let error = admin.revoke("", "v-2").await.unwrap_err();
    assert!(error.detail.contains("DEFINER of trigger `app`.`twice`"), "{error}");
    assert!(!server.can_log_in("v-2", PASSWORD) && leased_connections(&server) == "0");
    server.sql("INSERT INTO app.t VALUES (1); DROP TRIGGER app.twice");
    admin.revoke("", "v-2").await.unwrap();

    for privilege in ["PROCESS ON *.*", "SELECT ON mysql.user"] {
        server.sql(&format!("REVOKE {privilege} FROM vault"));
        let error = admin.create(CREATE, "v-3").await.unwrap_err();
        assert!(error.detail.contains(privilege.split(' ').next().unwrap()), "{error}");
    }
    assert_eq!(leased_accounts(&server), "0");
}

#[tokio::test]
async fn rotates_static_and_own_passwords() {
    let (server, admin) = start();
    server.sql("CREATE USER app@'%' IDENTIFIED BY 'old', app@'127.0.0.1' IDENTIFIED BY 'old'");
    let custom = "ALTER USER '{{username}}'@'127.0.0.1' IDENTIFIED BY '{{password}}'";
    for (statements, password, hashes) in [("", "rotated 1", "1"), (custom, "rotated 2", "2")] {
        admin.rotate(statements, "app", password, false).await.unwrap();
        assert!(server.can_log_in("app", password));
        assert_eq!(server.sql("SELECT COUNT(DISTINCT Password) FROM mysql.user WHERE User = 'app'"), hashes);
    }
    assert_eq!(
        admin.rotate("", "absent", "rotated 3", false).await.unwrap_err().fault,
        RotationFault::NoSuchRole
    );
    // The retry follows a crash after the change, so the connection still has the old password.
    for is_retry in [false, true] {
        admin.rotate("", "vault", "rotated 4", is_retry).await.unwrap();
    }
    assert!(server.can_log_in("vault", "rotated 4") && !server.log().contains("rotated"));

    server.sql(&format!(
        "SET PASSWORD FOR vault = PASSWORD('{ADMIN_PASSWORD}'); INSTALL SONAME 'simple_password_check'"
    ));
    admin.rotate("", "app", "Validated-5", false).await.unwrap();
    let refused = admin.rotate("", "app", "weak", false).await.unwrap_err();
    assert!(
        refused.fault == RotationFault::PasswordRefused && refused.detail.contains("policy"),
        "{refused}"
    );
    // The account has this password, so the caller must not replace it.
    let partly = "ALTER USER app IDENTIFIED BY '{{password}}'; ALTER USER app IDENTIFIED BY 'weak'";
    assert_eq!(
        admin.rotate(partly, "app", "Validated-6", false).await.unwrap_err().fault,
        RotationFault::Refused
    );
    // A retry would set this password, so it must not be in a statement that is bound to fail.
    server.sql("REVOKE CREATE USER ON *.* FROM vault");
    let denied = admin.rotate("", "app", "Unpermitted-7", false).await.unwrap_err();
    assert_eq!(denied.fault, RotationFault::NotPermitted);
    assert!(server.log().contains("Validated-5") && !server.log().contains("Unpermitted-7"));
}

/// Regression test: test logins with refused passwords made the server lock the application's account.
#[tokio::test]
async fn refused_passwords_cause_no_failed_logins() {
    let (server, admin) = start();
    server.sql(
        "CREATE USER app IDENTIFIED BY 'old'; INSTALL SONAME 'simple_password_check';
         SET GLOBAL max_password_errors = 1",
    );
    let fault = async |is_retry| admin.rotate("", "app", "weak", is_retry).await.unwrap_err().fault;
    assert_eq!(fault(true).await, RotationFault::PasswordRefused);
    server.sql("REVOKE SELECT ON mysql.user FROM vault");
    assert_eq!(fault(false).await, RotationFault::PasswordRefused);
    assert!(server.can_log_in("app", "old") && !server.log().contains("Access denied"));
}

/// Regression test: an Aurora reader was taken for a second primary.
#[tokio::test]
async fn a_host_with_innodb_read_only_is_a_replica() {
    let reader = Server::with(&["--innodb-read-only"], None);
    create_admin(&reader);
    assert_eq!(admin_at(&reader.host()).verify().await.unwrap_err().fault, RotationFault::NoPrimary);
    let (writer, _) = start();
    let admin = admin_at(&format!("{},{}", reader.host(), writer.host()));
    admin.create(CREATE, "v-aurora").await.unwrap();
    assert_eq!([leased_accounts(&reader), leased_accounts(&writer)], ["0", "2"]);
    admin.revoke("", "v-aurora").await.unwrap();
}

#[tokio::test]
async fn ends_connections_with_the_procedure_of_azure() {
    let (server, admin) = start();
    server.sql(
        "REVOKE CONNECTION ADMIN ON *.* FROM vault; GRANT EXECUTE ON *.* TO vault;
         CREATE PROCEDURE mysql.az_kill(id BIGINT) KILL CONNECTION id",
    );
    admin.create(CREATE, "v-azure").await.unwrap();
    let _session = server.hold_as("v-azure", PASSWORD);
    admin.revoke("", "v-azure").await.unwrap();
    assert_eq!(leased_connections(&server), "0");
}

#[tokio::test]
async fn target_changes_only_the_writable_host() {
    let servers = [Server::with(&["--read-only"], None), Server::start()];
    for server in &servers {
        server.sql("CREATE USER app IDENTIFIED BY 'old'");
    }
    let hosts: Vec<String> = servers.iter().map(Server::host).collect();
    let target = TestTarget {
        kind: "mysql",
        sslmode: "prefer",
        database: "information_schema",
        ..TestTarget::at(hosts)
    };
    let apply = async |old, new| target.apply_as(("app", old), "app", new).await;
    let verify = async |password| target.verify_password("app", password).await;

    servers[0].sql("SET GLOBAL read_only = 0");
    assert_eq!(apply("old", "new").await.unwrap_err().fault, RotationFault::SeveralPrimaries);
    servers[0].sql("SET GLOBAL read_only = 1");
    assert_eq!(verify("new").await, Ok(Verification::Refused));
    apply("old", "new").await.unwrap();
    assert_eq!(verify("new").await, Ok(Verification::Accepted));
    assert_eq!(verify("old").await.unwrap_err().fault, RotationFault::NoPrimary);
    assert!(servers[0].can_log_in("app", "old") && servers[1].can_log_in("app", "new"));

    // The client library panics on this plugin.
    servers[1]
        .sql("INSTALL SONAME 'auth_ed25519'; ALTER USER app IDENTIFIED VIA ed25519 USING PASSWORD('new')");
    assert!(verify("new").await.unwrap_err().detail.contains("must authenticate with"));
}

#[tokio::test]
async fn a_password_with_a_backslash_works_in_double_quotes() {
    let (server, admin) = start();
    let create = r#"CREATE USER {{name}} IDENTIFIED BY "{{password}}"; USE app;
        CREATE TABLE sent SELECT "{{password}}" AS password"#;
    admin.create(create, "quoted").await.unwrap();
    assert!(server.can_log_in("quoted", PASSWORD));
    assert_eq!(server.sql("SELECT password FROM app.sent"), PASSWORD);
}
