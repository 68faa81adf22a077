//! On a nearly full disk, everything that removes access or frees space works, and nothing else can prevent it.

use reqwest::Method;
use serde_json::{Value, json};

use crate::agreement::caller::Caller;
use crate::engines::{mount, send, token_with, wait_until};
use crate::postgres_server::Server;
use crate::small_disk::SmallDisk;
use crate::usage::{app_role, log_in, metric};
use crate::vault::{ADMIN, Vault};

const NONE: Value = Value::Null;
const MIB: u64 = 1 << 20;
pub(crate) const DISK_KIB: u32 = 64 * 1_024;

/// The data and the audit log share the disk, as they do by default.
pub(crate) fn start(disk: &SmallDisk) -> Vault {
    let mut vault = Vault::prepare(&[("VAULT_READ_AUTH", "token")]);
    std::os::unix::fs::symlink(disk.path(), vault.data_dir()).unwrap();
    vault.resume();
    vault
}

/// Fills the disk until the server has seen it. Compaction may free some space meanwhile.
pub(crate) async fn leave(vault: &Vault, disk: &SmallDisk, bytes: u64) {
    wait_until("the disk is measured", async || {
        disk.leave(bytes);
        metric(vault, "disk_free_bytes").await <= bytes
    })
    .await;
}

#[tokio::test]
async fn leases_are_revoked() {
    let server = Server::start();
    let Some(disk) = SmallDisk::mount(DISK_KIB) else { return };
    let vault = start(&disk);
    server.sql("CREATE ROLE vault LOGIN CREATEROLE PASSWORD 'initial'");
    mount(&vault, "db", "database").await;
    let url = format!("postgresql://{}/postgres?sslmode=disable", server.host());
    let connection = json!({
        "plugin_name": "postgresql-database-plugin", "connection_url": url,
        "username": "vault", "password": "initial", "allowed_roles": "app",
    });
    send(&vault, ADMIN, "POST db/config/pg", connection, 204).await;
    let statement = r#"CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}'"#;
    send(&vault, ADMIN, "POST db/roles/app", json!({"db_name": "pg", "creation_statements": statement}), 204)
        .await;
    let holder =
        token_with(&vault, "app", &[("db/creds/app", "read"), ("sys/leases/revoke", "update")]).await;
    let mut leases = Vec::new();
    for token in [&holder, &holder, ADMIN] {
        leases.push(send(&vault, token, "GET db/creds/app", NONE, 200).await);
    }
    let first = json!({"lease_id": leases[0]["lease_id"]});

    leave(&vault, &disk, 16 * MIB).await;
    send(&vault, &holder, "GET db/creds/app", NONE, 503).await;
    send(&vault, ADMIN, "POST db/rotate-root/pg", NONE, 503).await;
    send(&vault, &holder, "PUT sys/leases/renew", first.clone(), 200).await;
    let removals = [
        (&*holder, "PUT sys/leases/revoke", first),
        (&holder, "POST auth/token/revoke-self", NONE),
        (ADMIN, "DELETE sys/mounts/db", NONE),
    ];
    for (lease, (token, request, body)) in leases.iter().zip(removals) {
        disk.leave(5 * MIB);
        let [username, password] = ["username", "password"].map(|key| lease["data"][key].as_str().unwrap());
        assert!(server.can_log_in(username, password));
        send(&vault, token, request, body, 204).await;
        let account = format!("SELECT rolname FROM pg_roles WHERE rolname = '{username}'");
        wait_until(request, async || server.sql(&account).is_empty()).await;
    }
}

const SETUP: [&str; 12] = [
    r#"POST /v1/secret/data/a {"data":{"a":"b"}}"#,
    r#"POST /v1/secret/data/b {"data":{"a":"b"}}"#,
    r#"PUT /v1/sys/policies/acl/on-call {"policy":"path \"auth/token/*\" { capabilities = [\"update\"] }"}"#,
    r#"POST /v1/sys/auth/approle {"type":"approle"}"#,
    r#"POST /v1/sys/auth/userpass {"type":"userpass"}"#,
    r#"POST /v1/auth/userpass/users/ada {"password":"correct horse battery"}"#,
    r#"POST /v1/sys/mounts/kv {"type":"kv"}"#,
    r#"POST /v1/sys/mounts/transit {"type":"transit"}"#,
    "POST /v1/transit/keys/old {}",
    r#"POST /v1/identity/group/name/ops {"policies":["app"]}"#,
    r#"PUT /v1/sys/policies/acl/app {"policy":"path \"a\" { capabilities = [\"read\"] }"}"#,
    r#"POST /v1/shares {"value":"a"}"#,
];
const ADDITIONS: [&str; 7] = [
    r#"POST /v1/kv/a {"a":"b"}"#,
    r#"POST /v1/shares {"value":"a"}"#,
    "POST /v1/auth/token/create {}",
    "POST /v1/auth/approle/role/new {}",
    "POST /v1/identity/group/name/new {}",
    "POST /v1/transit/keys/old/rotate {}",
    r#"PUT /v1/sys/policies/acl/new {"policy":"path \"a\" { capabilities = [\"read\"] }"}"#,
];
const REMOVALS: [&str; 10] = [
    r#"POST /v1/admin/people/disable {"name":"ada"}"#,
    r#"POST /v1/admin/people/offboard {"name":"ada"}"#,
    r#"POST /v1/identity/group/name/ops {"policies":[]}"#,
    r#"PUT /v1/sys/policies/acl/app {"policy":"path \"a\" { capabilities = [\"deny\"] }"}"#,
    r#"POST /v1/transit/keys/old/config {"deletion_allowed":true}"#,
    "DELETE /v1/transit/keys/old",
    "DELETE /v1/sys/mounts/kv",
    "DELETE /v1/sys/auth/userpass",
    "DELETE /v1/auth/approle/role/app",
    r#"POST /v1/admin/usage/free {"resource":"one-time","owner":"token:bootstrap-admin"}"#,
];

/// Creates a role that may revoke tokens only through an identity group.
async fn operator_role(vault: &Vault) -> Value {
    let role = app_role(vault, "operator", json!({})).await;
    let token = send(vault, &log_in(vault, &role, 200).await, "GET auth/token/lookup-self", NONE, 200).await;
    let group = json!({"name": "on-call", "policies": ["on-call"], "member_entity_ids": [token["data"]["entity_id"]]});
    send(vault, ADMIN, "POST identity/group", group, 200).await;
    role
}

/// Slow because the server measures each level of free space only after up to a second.
#[tokio::test]
async fn reserve_goes_to_removals_last() {
    let Some(disk) = SmallDisk::mount(DISK_KIB) else { return };
    let mut vault = start(&disk);
    let admin = Caller::sign_in(&vault, ADMIN).await;
    for request in SETUP {
        admin.json(request).await;
    }
    let app = app_role(&vault, "app", json!({})).await;
    let admins = app_role(&vault, "admins", json!({"token_roles": "admin"})).await;
    let client = log_in(&vault, &app, 200).await;
    send(&vault, &client, "POST cubbyhole/a", json!({"a": "b"}), 204).await;
    let last = token_with(&vault, "deleter", &[("secret/data/a", "delete")]).await;
    let operator = operator_role(&vault).await;

    leave(&vault, &disk, 28 * MIB).await;
    for request in ADDITIONS {
        assert!(admin.expect(request, 503).await.contains("disk is nearly full"), "{request}");
    }
    log_in(&vault, &app, 200).await;
    leave(&vault, &disk, 16 * MIB).await;
    log_in(&vault, &app, 503).await;
    send(&vault, &client, "POST auth/token/renew-self", NONE, 200).await;
    send(&vault, &client, "GET cubbyhole/a", NONE, 200).await;

    leave(&vault, &disk, 7 * MIB).await;
    send(&vault, &client, "POST auth/token/renew-self", NONE, 503).await;
    let admin = Caller::sign_in(&vault, &log_in(&vault, &admins, 200).await).await;
    admin.expect("GET /ui/usage", 200).await;
    log_in(&vault, &operator, 200).await;
    for request in REMOVALS {
        admin.json(request).await;
    }
    wait_until("the cubbyhole is erased", async || metric(&vault, "owner_cubbyhole_bytes").await == 0).await;

    wait_until("admins can't read values", async || {
        disk.leave(5 * MIB);
        admin.send("GET /v1/secrets/b").await.0 == 503
    })
    .await;
    admin.json("GET /v1/sys/internal/ui/mounts/secret/b").await;
    let deleted = crate::terminal::run(&vault, &["secret", "delete", "b", "--yes"]);
    assert!(deleted.status.success(), "{deleted:?}");

    wait_until("the audit log refuses reads", async || {
        disk.leave(3 * MIB);
        admin.send("GET /v1/admin/usage").await.0 == 503
    })
    .await;
    send(&vault, &last, "GET auth/token/lookup-self", NONE, 503).await;
    send(&vault, &last, "DELETE sys/mounts/transit", NONE, 503).await;
    // The second request has nothing to remove.
    for status in [204, 503] {
        send(&vault, &last, "DELETE secret/data/a", NONE, status).await;
    }
    assert_eq!(vault.request(Method::GET, "/readyz").send().await.unwrap().status(), 503);
    send(&vault, &last, "POST auth/token/revoke-self", NONE, 204).await;

    assert!(!vault.log().contains("the audit log's disk is nearly full"), "refusals flood the server log");
    vault.kill();
    disk.free();
    vault.resume();
    send(&vault, &last, "GET auth/token/lookup-self", NONE, 403).await;
    assert_eq!(crate::engines::audit_records(&vault, "token.revoke").await.len(), 1);
}
