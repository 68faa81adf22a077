//! The scenarios for MariaDB and MySQL.

use hyperion_vault_engine::Verb::{Read, Write};
use hyperion_vault_fixtures::mariadb_server::{OpenSession, Server};
use hyperion_vault_fixtures::wait::until;
use serde_json::{Value, json};

use super::site::{Account, Judge, connect, scenarios};
use super::{Admin, any_server};
use crate::fixture::{ADMIN_PASSWORD, Fault, static_role, with};

const CREATE: &str = "CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}'";
/// What both providers grant. Neither grants SUPER or FILE.
const MANAGED: &str =
    "SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, RELOAD, PROCESS, REFERENCES, INDEX, ALTER,
    SHOW DATABASES, CREATE TEMPORARY TABLES, LOCK TABLES, EXECUTE, REPLICATION CLIENT, REPLICATION SLAVE,
    CREATE VIEW, SHOW VIEW, CREATE ROUTINE, ALTER ROUTINE, CREATE USER, EVENT, TRIGGER";

impl Judge for Server {
    const PLUGIN: &str = "mysql-database-plugin";
    const READER: &str =
        "CREATE USER {{name}} IDENTIFIED BY '{{password}}'; GRANT SELECT ON app.orders TO {{name}}";
    const MIGRATOR: &str = "CREATE USER {{name}} IDENTIFIED BY '{{password}}';
        GRANT SELECT, INSERT, CREATE, CREATE VIEW, TRIGGER ON app.* TO {{name}} WITH GRANT OPTION";
    const DISABLE: &str = "ALTER USER '{{name}}'@'%' ACCOUNT LOCK";

    fn url(hosts: &str) -> String {
        format!("{{{{username}}}}:{{{{password}}}}@tcp({hosts})/")
    }

    fn address(&self) -> String {
        self.host()
    }

    fn admits(&self, name: &str, password: &str) -> bool {
        self.can_log_in(name, password)
    }

    fn query(&self, name: &str, password: &str, sql: &str) -> String {
        self.sql_as(name, password, sql)
    }

    fn session(&self, account: &Account) -> OpenSession {
        self.hold_as(&account.name, &account.password)
    }

    fn has(&self, name: &str) -> bool {
        !self.sql(&format!("SELECT 1 FROM mysql.user WHERE User = '{name}'")).is_empty()
    }

    fn add(&self, name: &str) {
        self.sql(&format!("CREATE USER {name} IDENTIFIED BY '{ADMIN_PASSWORD}'"));
    }
}

fn connection_admin(server: &Server) -> &'static str {
    if server.is_mariadb() { "CONNECTION ADMIN" } else { "CONNECTION_ADMIN" }
}

pub(super) async fn run(start: fn(&[&str]) -> Server, admin: Admin) {
    let server = start(&["--server-id=1", "--log-bin=binlog", "--log-bin-trust-function-creators"]);
    server.add("vault");
    let (privileges, more) = match admin {
        Admin::Superuser => ("ALL".to_owned(), ""),
        Admin::Rds => (MANAGED.to_owned(), "CREATE PROCEDURE mysql.rds_kill(id BIGINT) KILL CONNECTION id"),
        Admin::CloudSql => (format!("{MANAGED}, {}", connection_admin(&server)), ""),
    };
    server.sql(&format!(
        "GRANT {privileges} ON *.* TO vault WITH GRANT OPTION; CREATE TABLE app.orders SELECT 7 AS id; {more}"
    ));
    sessions_on_replicas_end(&server, &start(&["--server-id=2", "--read-only"])).await;
    any_server::run(&server).await;
    scenarios!(&server;
        serves_a_password_that_it_cannot_log_in_with,
        rotates_every_host_or_a_chosen_one,
        objects_outlive_their_definer,
        only_the_server_limits_usernames,
    );
    if !server.is_mariadb() {
        scenarios!(&server; supplies_the_current_password);
    }
    // These bring their own administrators.
    if admin == Admin::Superuser {
        scenarios!(&server; works_without_connection_admin, works_through_procedures, works_through_set_role);
    }
}

async fn sessions_on_replicas_end(server: &Server, replica: &Server) {
    server.sql("CREATE USER copier; GRANT REPLICATION SLAVE ON *.* TO copier");
    let (command, prefix) =
        if server.is_mariadb() { ("MASTER", "MASTER") } else { ("REPLICATION SOURCE", "SOURCE") };
    replica.sql(&format!("CHANGE {command} TO {prefix}_HOST = '127.0.0.1', {prefix}_PORT = {}, {prefix}_USER = 'copier'; START REPLICA", server.port()));
    let vault = connect(&[replica, server], "vault").await;
    let account = vault.issue(CREATE, "").await;
    until("the account is replicated", async || account.works(replica).then_some(())).await;
    replica.sql("STOP REPLICA");
    vault.expect_unfinished(&account, "can still log in there").await;
    let mut session = replica.session(&account);
    replica.sql("START REPLICA");
    until("the removal is replicated", async || (!replica.has(&account.name)).then_some(())).await;
    assert!(session.is_open());
    vault.expect_dropped(replica, &account).await;
    assert!(!session.is_open());
}

/// Logs in as an account that does not admit this machine, by lifting its restriction for a moment.
fn has_password(server: &Server, account: &str, requirement: &str, password: &str) -> bool {
    server.sql(&format!("RENAME USER {account} TO lifted; ALTER USER lifted REQUIRE NONE"));
    let is_admitted = server.admits("lifted", password);
    server.sql(&format!("ALTER USER lifted REQUIRE {requirement}; RENAME USER lifted TO {account}"));
    is_admitted
}

async fn serves_a_password_that_it_cannot_log_in_with(server: &Server) {
    let vault = connect(&[server], "vault").await;
    for (name, account, requirement) in [("remote", "remote@'10.%'", "NONE"), ("secure", "secure", "SSL")] {
        server.sql(&format!("CREATE USER {account} IDENTIFIED BY 'old' REQUIRE {requirement}"));
        let (creds, rotate) = (format!("static-creds/{name}"), format!("rotate-role/{name}"));
        let served = async || {
            let (_, password) = vault.credentials(&creds).await;
            assert!(has_password(server, account, requirement, &password), "{name}");
            password
        };
        vault.write(&format!("static-roles/{name}"), static_role(name)).await;
        let first = served().await;
        vault.interrupt(Fault::CrashAfter, Write, &rotate, Value::Null).await;
        assert_ne!(served().await, first);
        vault.advance(60).await;

        // Statements that change nothing do not count.
        vault
            .write(&format!("static-roles/{name}"), json!({"rotation_statements": "DO '{{password}}'"}))
            .await;
        vault.expect_error(Write, &rotate, Value::Null, "failed to rotate").await;
        served().await;
        server.sql(&format!("ALTER USER {account} IDENTIFIED BY 'by hand'"));
        vault.expect_error(Read, &creds, Value::Null, "rejects the stored password").await;
        vault.delete(&format!("static-roles/{name}")).await;
    }
    vault.set_role(&CREATE.replace('%', "10.%"), "").await;
    // MySQL refuses each unknown username in one of three ways.
    for _ in 0..10 {
        vault.expect_role_check(true, "does not admit this node").await;
    }

    // This administrator cannot compare hashes either.
    server.add("blind");
    server.sql("GRANT CREATE USER ON *.* TO blind");
    let blind = connect(&[server], "blind").await;
    for statements in ["", "ALTER USER {{name}} IDENTIFIED BY '{{password}}'"] {
        let role = with(static_role("misspelled"), &json!({"rotation_statements": statements}));
        blind.expect_error(Write, "static-roles/wrong", role, "the password is unchanged").await;
        blind.expect_error(Read, "static-creds/wrong", Value::Null, "unknown role").await;
    }
    blind.write("static-roles/secure", static_role("secure")).await;
    blind.interrupt(Fault::LostResponse, Write, "rotate-role/secure", Value::Null).await;
    blind.advance(1).await;
    assert!(has_password(server, "secure", "SSL", &blind.credentials("static-creds/secure").await.1));
}

async fn rotates_every_host_or_a_chosen_one(server: &Server) {
    let vault = connect(&[server], "vault").await;
    server.sql("CREATE USER shop@'%' IDENTIFIED BY 'old', shop@'10.%' IDENTIFIED BY 'old'");
    vault.expect_check("config/db", json!({"username": "shop"}), true, "%, 10.%").await;
    vault.write("static-roles/one", static_role("'shop'@'10.%'")).await;
    let (name, password) = vault.credentials("static-creds/one").await;
    assert!(
        name == "shop"
            && has_password(server, "shop@'10.%'", "NONE", &password)
            && server.admits("shop", "old")
    );
    vault.expect_error(Write, "static-roles/all", static_role("shop"), "\"one\" already manages").await;
    let custom = json!({"rotation_statements": "ALTER USER '{{name}}'@'%' IDENTIFIED BY '{{password}}'"});
    vault.write("static-roles/other", with(static_role("'shop'@'%'"), &custom)).await;
    assert!(server.admits("shop", &vault.credentials("static-creds/other").await.1));

    vault.delete("static-roles/one").await;
    vault.delete("static-roles/other").await;
    let warnings = vault.expect(Write, "static-roles/all", static_role("shop")).await.warnings;
    assert!(warnings.concat().contains("%, 10.%"), "{warnings:?}");
    let (_, password) = vault.credentials("static-creds/all").await;
    assert!(has_password(server, "shop@'10.%'", "NONE", &password) && server.admits("shop", &password));
}

async fn objects_outlive_their_definer(server: &Server) {
    let vault = connect(&[server], "vault").await;
    server.sql("CREATE PROCEDURE app.note(name TEXT) DO name");
    let account = vault.issue(Server::MIGRATOR, "CALL app.note('{{name}}')").await;
    account.query(
        server,
        "USE app; CREATE TABLE log (n INT); CREATE VIEW shown AS SELECT n FROM log;
         CREATE TRIGGER noted BEFORE INSERT ON log FOR EACH ROW SET @noted = 1",
    );
    // A retry must not take the vault's own lock for the procedure's.
    for _ in 0..2 {
        vault.expect_unfinished(&account, "DEFINER of trigger").await;
    }
    assert!(!account.works(server));
    server.sql("INSERT INTO app.log VALUES (1); DROP TRIGGER app.noted");
    vault.expect_dropped(server, &account).await;
    assert_eq!(server.sql("SELECT n FROM app.shown"), "1");
}

async fn only_the_server_limits_usernames(server: &Server) {
    let vault = connect(&[server], "vault").await;
    vault
        .write("config/db", json!({"username_template": "myorg-{{.RoleName}}-{{unix_time}}-{{random 8}}"}))
        .await;
    vault.set_role(CREATE, "").await;
    vault
        .expect_role_check(server.is_mariadb(), if server.is_mariadb() { "" } else { "32 characters" })
        .await;
    vault.revoke_all().await;
}

async fn works_without_connection_admin(server: &Server) {
    server.add("mild");
    server.sql("GRANT CREATE USER, PROCESS ON *.* TO mild; GRANT SELECT ON mysql.user TO mild");
    let vault = connect(&[server], "mild").await;
    let account = vault.issue(CREATE, "DROP USER {{name}}").await;
    let mut session = server.session(&account);
    vault.expect_unfinished(&account, "still connected").await;
    assert!(!server.has(&account.name) && session.is_open());
    drop(session);
    until("the session has ended", async || vault.revoke(&account).await.ok()).await;
    vault.expect_role_check(false, connection_admin(server)).await;
}

async fn works_through_procedures(server: &Server) {
    server.add("caller");
    server.sql(
        "GRANT PROCESS ON *.* TO caller; GRANT SELECT ON mysql.* TO caller; GRANT EXECUTE ON app.* TO caller",
    );
    server.sql("DELIMITER //\nCREATE PROCEDURE app.manage(command TEXT, name TEXT, rest TEXT) BEGIN
         SET @text = CONCAT_WS(' ', command, QUOTE(name), rest); PREPARE managed FROM @text; EXECUTE managed; END//");
    let vault = connect(&[server], "caller").await;
    let create =
        "CALL app.manage('CREATE USER', '{{name}}', CONCAT('IDENTIFIED BY ', QUOTE('{{password}}')))";
    for (command, rest, stays) in [("ALTER", "CONCAT('ACCOUNT', ' LOCK')", true), ("DROP", "''", false)] {
        let account =
            vault.issue(create, &format!("CALL app.manage('{command} USER', '{{{{name}}}}', {rest})")).await;
        vault.revoke(&account).await.unwrap();
        assert_eq!((account.works(server), server.has(&account.name)), (false, stays));
    }
    let account = vault.issue(create, "CALL app.manage('DO', '{{name}}', '')").await;
    vault.expect_unfinished(&account, "may still log in").await;
    assert!(account.works(server));
}

async fn works_through_set_role(server: &Server) {
    server.add("switcher");
    server.sql(&format!("CREATE ROLE manager; GRANT SELECT, CREATE USER, PROCESS, {} ON *.* TO manager; GRANT manager TO switcher", connection_admin(server)));
    let vault = connect(&[server], "switcher").await;
    for revocation in ["SET ROLE manager; DROP USER {{name}}; SET ROLE NONE", ""] {
        let account = vault.issue(&format!("SET ROLE manager; {CREATE}"), revocation).await;
        let mut session = server.session(&account);
        vault.expect_dropped(server, &account).await;
        assert!(!session.is_open());
        vault.expect_role_check(true, "").await;
    }
}

async fn supplies_the_current_password(server: &Server) {
    server.add("careful");
    server.sql("ALTER USER careful PASSWORD REQUIRE CURRENT");
    let vault = connect(&[server], "careful").await;
    vault.write("rotate-root/db", Value::Null).await;
    assert!(!server.admits("careful", ADMIN_PASSWORD));
    vault.expect_check("config/db", Value::Null, true, "").await;
}
