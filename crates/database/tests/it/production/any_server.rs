//! The scenarios that are the same on every server.

use hyperion_vault_core::time::Seconds;
use hyperion_vault_engine::Engine;
use hyperion_vault_engine::Verb::{Read, Write};
use serde_json::{Value, json};

use super::site::{Judge, connect, scenarios};
use crate::fixture::{ADMIN_PASSWORD, Fault, static_role};

pub(super) async fn run(server: &impl Judge) {
    scenarios!(server;
        a_copy_changes_nothing,
        revocation_ends_login_and_session,
        a_deliberate_lock_keeps_the_account,
        the_check_uses_a_trial_account,
        public_username_templates_work,
        a_predictable_username_takes_over_no_account,
    );
}

async fn a_copy_changes_nothing<S: Judge>(server: &S) {
    let vault = connect(&[server], "vault").await;
    ["batch", "unmanaged"].iter().for_each(|name| server.add(name));
    vault.write("static-roles/batch", static_role("batch")).await;
    let (account, (_, password)) =
        (vault.issue(S::READER, "").await, vault.credentials("static-creds/batch").await);
    vault.host.set_paused(true);
    for path in
        ["rotate-root/db", "rotate-role/batch", "roles/reporting/check", "config/db/check", "reset/db"]
    {
        vault.expect_error(Write, path, Value::Null, "paused").await;
    }
    vault.expect_error(Write, "static-roles/new", static_role("unmanaged"), "paused").await;
    vault.expect_error(Read, "creds/reporting", Value::Null, "paused").await;
    vault.revoke(&account).await.unwrap_err();
    vault.engine.renew(&vault.host, &account.lease).await.unwrap_err();
    vault.host.advance(&vault.engine, Seconds::new(3_600)).await.unwrap_err();
    assert_eq!(vault.credentials("static-creds/batch").await.1, password);
    assert!(account.works(server) && server.admits("batch", &password) && vault.host.leases().len() == 1);

    // No refused request is carried out later.
    vault.host.set_paused(false);
    vault.advance(0).await;
    assert!(server.admits("vault", ADMIN_PASSWORD) && server.admits("unmanaged", ADMIN_PASSWORD));
    assert!(
        !server.admits("batch", &password)
            && server.admits("batch", &vault.credentials("static-creds/batch").await.1)
    );
    vault.expect_dropped(server, &account).await;
}

async fn revocation_ends_login_and_session<S: Judge>(server: &S) {
    let vault = connect(&[server], "vault").await;
    for revocation in ["", "SELECT 1", "DROP USER {{name}}", &format!("{}; not SQL", S::DISABLE)] {
        let account = vault.issue(S::READER, revocation).await;
        assert_eq!(account.query(server, "SELECT id FROM app.orders"), "7");
        let mut session = server.session(&account);
        assert!(session.is_open());
        vault.expect_dropped(server, &account).await;
        assert!(!session.is_open(), "{revocation}");
    }
}

async fn a_deliberate_lock_keeps_the_account<S: Judge>(server: &S) {
    let vault = connect(&[server], "vault").await;
    let (reader, migrator) = (vault.issue(S::READER, "").await, vault.issue(S::MIGRATOR, S::DISABLE).await);
    let quote = if S::PLUGIN.starts_with("mysql") { '`' } else { '"' };
    migrator.query(
        server,
        &format!(
        "CREATE TABLE app.private AS SELECT 8 AS id; CREATE VIEW app.report AS SELECT id FROM app.private;
         GRANT SELECT ON app.report TO {quote}{}{quote}", reader.name),
    );
    let mut session = server.session(&migrator);
    for _ in 0..2 {
        vault.revoke(&migrator).await.unwrap();
    }
    assert!(!migrator.works(server) && !session.is_open() && server.has(&migrator.name));
    assert_eq!(reader.query(server, "SELECT id FROM app.report"), "8");
}

async fn the_check_uses_a_trial_account<S: Judge>(server: &S) {
    let vault = connect(&[server], "vault").await;
    vault.write("config/db", json!({"username_template": "trial"})).await;
    vault.set_role(S::READER, "").await;
    let report = vault.expect_role_check(true, "End its open session").await;
    assert!(report["steps"].as_array().unwrap().iter().all(|step| step["outcome"] == "passed"), "{report}");
    vault.set_role(S::READER, "not SQL").await;
    vault.expect_role_check(false, "syntax error").await;
    vault.set_role(&S::READER.replace("{{password}}", "another"), "").await;
    vault.expect_role_check(false, "Log in").await;
    assert!(!server.has("trial") && vault.host.leases().is_empty());

    server.add("powerless");
    vault.expect_check("config/db", json!({"username": "powerless"}), true, "").await;
    vault.expect_check("config/db", json!({"username": "absent"}), false, "does not exist").await;
    let powerless = connect(&[server], "powerless").await;
    powerless.expect_check("config/db", json!({"username": "batch"}), false, "needs CREATE").await;
    powerless.set_role(S::READER, "").await;
    powerless.expect_role_check(false, "needs ").await;
    powerless.write("rotate-root/db", Value::Null).await;
    assert!(!server.admits("powerless", ADMIN_PASSWORD));
    powerless.expect_check("config/db", Value::Null, true, "").await;
}

async fn public_username_templates_work<S: Judge>(server: &S) {
    let vault = connect(&[server], "vault").await;
    for (template, start, length) in [
        (
            "{{.DisplayName}}-{{.RoleName | truncate 5}}-{{unix_time}}-{{random 5}}",
            "test-repor-4000000000-",
            27,
        ),
        ("{{.DisplayName}}_{{.RoleName}}", "test_reporting", 14),
        ("v_{{unix_time}}", "v_4000000000", 12),
    ] {
        vault.write("config/db", json!({"username_template": template})).await;
        let account = vault.issue(S::READER, "").await;
        assert!(
            account.name.starts_with(start) && account.name.len() == length && account.works(server),
            "{}",
            account.name
        );
        vault.expect_dropped(server, &account).await;
    }
}

async fn a_predictable_username_takes_over_no_account<S: Judge>(server: &S) {
    let vault = connect(&[server], "vault").await;
    vault.set_role(S::READER, "").await;
    vault.write("config/db", json!({"username_template": "unmanaged"})).await;
    vault.expect_error(Read, "creds/reporting", Value::Null, "is in use").await;
    assert!(server.admits("unmanaged", ADMIN_PASSWORD) && vault.host.leases().is_empty());

    // The lease of an interrupted request would drop the next account of that name.
    vault.write("config/db", json!({"username_template": "contested"})).await;
    vault.interrupt(Fault::CrashBefore, Read, "creds/reporting", Value::Null).await;
    vault.expect_error(Read, "creds/reporting", Value::Null, "is in use").await;
    vault.revoke_all().await;
    vault.advance(120).await;
    assert!(vault.issue(S::READER, "").await.works(server));
}
