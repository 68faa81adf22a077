//! A copy of a vault leaves outside systems alone, both on request and when its work is overdue.

use std::time::Duration;

use hyperion_vault_fixtures::faketime;
use reqwest::Method;
use serde_json::{Value, json};

use super::sample::Sample;
use crate::backup::{backup, restore};
use crate::engines::{send, wait_until};
use crate::rotation;
use crate::vault::{ADMIN, Vault};

const ACCOUNTS: &str = "SELECT rolname, rolpassword, rolcanlogin FROM pg_authid ORDER BY 1";
/// Several rounds of the workers.
pub(super) const OBSERVATION: Duration = Duration::from_secs(1);

/// Restarts the vault two hours later, when every deadline of the samples has passed.
pub(super) fn restart(vault: &mut Vault, is_copy: bool) {
    vault.kill();
    for (name, value) in
        faketime::environment("+2h").expect("faketime is not installed: run `cargo xtask setup`")
    {
        vault.set(name, &value);
    }
    vault.set("VAULT_ROTATION_ENABLED", if is_copy { "false" } else { "true" });
    vault.resume();
}

pub(super) async fn rotation_target() {
    let (postgres, mut vault) = (rotation::server(), Vault::start(&[]));
    vault.expect(Method::POST, "/v1/secrets", rotation::secret(&postgres, 3_600), 201).await;
    let before = postgres.sql(ACCOUNTS);
    restart(&mut vault, true);
    vault.expect(Method::POST, "/v1/secrets/db/app/rotate", Value::Null, 409).await;
    tokio::time::sleep(OBSERVATION).await;
    assert_eq!(postgres.sql(ACCOUNTS), before);
    restart(&mut vault, false);
    wait_until("the password is rotated", async || postgres.sql(ACCOUNTS) != before).await;
}

pub(super) async fn key_rotation() {
    let mut sample = Sample::start("transit", &["due"]).await;
    let before = sample.secret(ADMIN, "due").await;
    restart(&mut sample.vault, true);
    tokio::time::sleep(OBSERVATION).await;
    assert_eq!(sample.secret(ADMIN, "due").await, before);
    restart(&mut sample.vault, false);
    wait_until("the key is rotated", async || sample.secret(ADMIN, "due").await != before).await;
}

pub(super) async fn accounts() {
    let mut sample = Sample::start("database", &["due"]).await;
    let statement = r#"CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}'"#;
    let role = json!({"db_name": "pg", "creation_statements": statement, "default_ttl": "1h"});
    assert!(sample.post(ADMIN, "roles/app", role).await.is_success());
    let issued = send(&sample.vault, ADMIN, "GET team/creds/app", Value::Null, 200).await;
    let (postgres, restored) = (sample.postgres.take().unwrap(), Vault::start(&[]));
    let before = postgres.sql(ACCOUNTS);
    assert_eq!(restore(&restored, "", backup(&sample.vault).await).await.status(), 204);
    restart(&mut sample.vault, true);
    let revoke = format!("POST sys/leases/revoke/{}", issued["lease_id"].as_str().unwrap());
    for (copy, cause) in [(&sample.vault, "VAULT_ROTATION_ENABLED"), (&restored, "after a restore")] {
        for line in ["GET team/creds/app", "POST team/rotate-role/due", "POST team/rotate-root/pg", &revoke] {
            let refusal = send(copy, ADMIN, line, Value::Null, 400).await;
            assert!(refusal.to_string().contains(cause), "{line}: {refusal}");
        }
    }
    send(&sample.vault, ADMIN, "POST sys/leases/resume", Value::Null, 400).await;
    tokio::time::sleep(OBSERVATION).await;
    assert_eq!(postgres.sql(ACCOUNTS), before);
    restart(&mut sample.vault, false);
    wait_until("the overdue work is done", async || postgres.sql(ACCOUNTS) != before).await;
}
