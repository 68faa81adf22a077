//! The screens of the secrets engines, used by an admin and with a least-privilege token.

use hyperion_vault_fixtures::iam::{IamServer, ROOT_KEY, ROOT_SECRET};
use hyperion_vault_fixtures::postgres_server::{SUPERUSER, SUPERUSER_PASSWORD, Server};
use reqwest::Method;
use serde_json::json;

use super::tab::Tab;
use crate::backup::{backup, restore};
use crate::engines::identity_tokens::log_in;
use crate::engines::{audit_records, send, token_with, wait_until};
use crate::rotation::server;
use crate::vault::{ADMIN, Vault};

const TRANSIT: &str = "/ui/engines/team/transit";
const DATABASE: &str = "/ui/engines/database";

/// Returns the first value that the page offers to copy.
fn output(tab: &Tab) -> String {
    between(tab, "tabindex=\"0\" translate=\"no\">", "<")
}

fn username(tab: &Tab) -> String {
    between(tab, "<dt>Username</dt><dd>", "<")
}

pub(super) fn between(tab: &Tab, start: &str, end: &str) -> String {
    let (_, rest) = tab.html.split_once(start).unwrap_or_else(|| panic!("no {start} in {}", tab.html));
    rest.split_once(end).unwrap().0.to_owned()
}

async fn enable(admin: &mut Tab, path: &str, kind: &str, address: &str) {
    admin.open("/ui/kv-mount").await.press("save", &[("path", path), ("type", kind)]).await;
    assert_eq!(admin.path, address);
    admin
        .open("/ui/access?show=mounts")
        .await
        .shows(&format!("href=\"{address}\""))
        .lacks(&format!("/ui/mounts/{path}/-/"));
}

#[tokio::test]
async fn transit_screen_follows_policies() {
    let vault = Vault::start(&[]);
    let mut admin = Tab::admin(&vault).await;
    admin.open("/ui/secrets/").await.shows("/ui/engines");
    enable(&mut admin, "team/transit", "transit", TRANSIT).await;
    let new = format!("{TRANSIT}?do=new");
    admin.open(&new).await.press("create", &[("name", "orders"), ("derived", "true")]).await;
    admin.shows("aes256-gcm96").shows("do=encrypt").lacks("do=sign");
    admin.open(&format!("{TRANSIT}?name=orders&do=key_rotate")).await;
    admin.press("key_rotate", &[]).await.shows("<dt>Latest version</dt><dd>2<");
    admin.open(&new).await.press("create", &[("name", "orders/rotate")]).await.expect(400, "slash");
    admin.press("create", &[("name", "orders"), ("derived", "true")]).await;
    admin.expect(400, "already exists").open(&new).await;
    admin.press("create", &[("name", "releases"), ("type", "ecdsa-p256")]).await.shows("BEGIN PUBLIC KEY");
    admin.open(&format!("{TRANSIT}?do=sign&name=releases")).await.press("sign", &[("input", "1.0")]).await;
    let signature = output(&admin);
    admin.open(&format!("{TRANSIT}?do=verify&name=releases")).await;
    admin.press("verify", &[("input", "1.0"), ("signature", &signature)]).await.shows("is valid");
    admin.press("verify", &[("input", "1.1")]).await.shows("is not valid");

    let token = token_with(&vault, "shop", &[("team/transit/encrypt/orders", "update")]).await;
    let mut user = Tab::new(&vault, &token).await;
    user.open("/ui/engines").await.shows(TRANSIT);
    user.open(TRANSIT).await.shows("Key name").lacks("releases").lacks("New key");
    user.open(&format!("{TRANSIT}?show=&name=orders")).await;
    user.shows("do=encrypt").lacks("do=decrypt").lacks("Rotate").lacks("aes256");
    user.open(&format!("{TRANSIT}?do=encrypt&name=orders")).await;
    user.press("encrypt", &[("plaintext", "CANARY ü")]).await.expect(400, "CANARY ü");
    user.press("encrypt", &[("context", "a")]).await.shows("vault:v2:").lacks("CANARY");
    let ciphertext = output(&user);
    let body = json!({"ciphertext": ciphertext, "context": "YQ=="});
    let decrypted = send(&vault, ADMIN, "POST team/transit/decrypt/orders", body, 200).await;
    assert_eq!(decrypted["data"]["plaintext"], "Q0FOQVJZIMO8");

    let fields = format!("ciphertext={}&context=a", ciphertext.replace('+', "%2B"));
    let decrypt = format!("POST {TRANSIT}?do=decrypt&name=orders {fields}");
    assert!(!user.api.expect(&decrypt, 403).await.contains("CANARY"));
    assert!(admin.api.expect(&decrypt, 200).await.contains("CANARY ü"));
    user.api.expect(&format!("POST {TRANSIT}?name=orders&do=key_rotate key_rotate="), 403).await;
    let records = audit_records(&vault, "transit.decrypt").await;
    let audited = records.iter().map(|record| json!([record["mount"], record["name"], record["outcome"]]));
    let expected = ["ok", "denied", "ok"].map(|outcome| json!(["team/transit", "orders", outcome]));
    assert_eq!(Vec::from_iter(audited), expected);
    admin.open("/ui/audit?action=engine").await.shows(">decrypt<").lacks("enable mount");
}

async fn configure_database(vault: &Vault, server: &Server) {
    let url =
        format!("postgresql://{{{{username}}}}:{{{{password}}}}@{}/postgres?sslmode=disable", server.host());
    let connection = json!({"plugin_name": "postgresql-database-plugin", "connection_url": url,
        "username": SUPERUSER, "password": SUPERUSER_PASSWORD, "allowed_roles": "*"});
    let role = json!({"db_name": "shop", "creation_statements": "CREATE ROLE \"{{name}}\" LOGIN PASSWORD '{{password}}'"});
    let static_role = json!({"db_name": "shop", "username": "app", "rotation_period": "24h"});
    for (path, body) in
        [("config/shop", connection), ("roles/reader", role), ("static-roles/app", static_role)]
    {
        let request = vault.request(Method::POST, &format!("/v1/database/{path}"));
        let response = request.header("x-vault-token", ADMIN).json(&body).send().await.unwrap();
        assert!(response.status().is_success(), "{path}: {:?}", response.text().await);
    }
}

#[tokio::test]
async fn database_is_set_up_and_checked_with_forms() {
    let (server, vault) = (server(), Vault::start(&[]));
    let mut admin = Tab::admin(&vault).await;
    enable(&mut admin, "database", "database", DATABASE).await;
    let url = format!("postgresql://{}/postgres", server.host());
    let connection = [
        ("name", "shop"),
        ("plugin_name", "postgresql-database-plugin"),
        ("connection_url", &url),
        ("username", "app"),
        ("password", crate::rotation::FIRST),
        ("allowed_roles", "*"),
    ];
    admin.open(&format!("{DATABASE}?show=connections&do=new")).await.press("create", &connection).await;
    admin.press("check_connection", &[]).await.shows("found no problem").lacks(crate::rotation::FIRST);
    let role = [
        ("name", "reader"),
        ("db_name", "shop"),
        ("creation_statements", "CREATE ROLE {{name}} LOGIN PASSWORD '{{password}}'"),
    ];
    admin.open(&format!("{DATABASE}?show=roles&do=new")).await.press("create", &role).await;
    let check = format!("{DATABASE}?show=roles&name=reader&do=check_role");
    admin
        .open(&check)
        .await
        .press("check_role", &[])
        .await
        .shows("found a problem")
        .shows("needs CREATEROLE");
    server.sql("ALTER ROLE app CREATEROLE; CREATE ROLE batch LOGIN");
    admin.open(&check).await.press("check_role", &[]).await.shows("found no problem");
    let role = [("name", "batch"), ("db_name", "shop"), ("username", "batch"), ("rotation_period", "1d")];
    admin.open(&format!("{DATABASE}?show=static-roles&do=new")).await.press("create", &role).await;
    assert!(server.can_log_in("batch", &output(admin.press("static_creds", &[]).await)));
}

#[tokio::test]
async fn database_screen_follows_policies() {
    let (server, vault) = (server(), Vault::start(&[]));
    let mut admin = Tab::admin(&vault).await;
    enable(&mut admin, "database", "database", DATABASE).await;
    configure_database(&vault, &server).await;
    admin.open(&format!("{DATABASE}?show=connections&name=shop")).await.shows("postgresql-database-plugin");
    admin.open(&format!("{DATABASE}?show=roles&name=reader")).await.shows("CREATE ROLE");
    let static_role = format!("{DATABASE}?show=static-roles&name=app");
    let first = output(admin.open(&static_role).await.press("static_creds", &[]).await);
    admin.open(&format!("{static_role}&do=rotate_role")).await.press("rotate_role", &[]).await.lacks(&first);
    let second = output(admin.press("static_creds", &[]).await);
    assert!(server.can_log_in("app", &second) && !server.can_log_in("app", &first));

    let rules = [
        ("database/creds/reader", "read"),
        ("sys/leases/lookup/database/creds/reader/*", "list sudo"),
        ("sys/leases/revoke/database/creds/reader/*", "update"),
    ];
    let mut user = Tab::new(&vault, &token_with(&vault, "analyst", &rules).await).await;
    user.open(DATABASE).await.shows("Role name").lacks("Static roles").lacks("Connections").lacks("Leases");
    user.api.expect(&format!("POST {static_role}&do=static_creds static_creds="), 403).await;
    user.api.expect("GET /ui/leases/database", 403).await;
    let role = format!("{DATABASE}?show=roles&name=reader");
    user.open(&role).await.lacks("CREATE ROLE").press("creds", &[]).await;
    let (name, password) = (username(&user), output(&user));
    assert!(server.can_log_in(&name, &password));
    let lease = between(&user, "<dt>Lease</dt><dd>", "<");
    admin.open("/ui/health").await.shows("<dt>Leases</dt><dd>1<");
    admin.open("/ui/leases/database").await.shows(&lease).lacks(&password);
    user.open("/ui/leases/database?name=reader").await.press(&format!("revoke={lease}"), &[]).await;
    user.shows("There are no leases");
    assert!(!server.can_log_in(&name, &password));
    admin.open("/ui/audit?action=lease").await.shows("revoke lease").shows(&lease);

    // A lease belongs to the session that requested it.
    user.open(&role).await.press("creds", &[]).await;
    let count = format!("SELECT count(*) FROM pg_roles WHERE rolname = '{}'", username(&user));
    assert_eq!(server.sql(&count).trim(), "1");
    let saved = backup(&vault).await;
    user.api.expect("POST /ui/sign-out", 303).await;
    wait_until("the account is removed", async || server.sql(&count).trim() == "0").await;

    let copy = Vault::start(&[]);
    assert!(restore(&copy, "", saved).await.status().is_success());
    let mut admin = Tab::admin(&copy).await;
    admin.open("/ui/health").await.shows("are paused").press("resume", &[]).await;
    admin.shows("<dt>Leases</dt>").lacks("are paused");
}

#[tokio::test]
async fn an_edit_sends_only_what_was_changed() {
    let vault = Vault::start(&[]);
    let mut admin = Tab::admin(&vault).await;
    enable(&mut admin, "team/transit", "transit", TRANSIT).await;
    send(&vault, ADMIN, "POST team/transit/keys/orders", json!({"auto_rotate_period": "48h"}), 200).await;
    admin.open(&format!("{TRANSIT}?name=orders&do=key_config")).await.shows("value=\"2d\"");
    send(&vault, ADMIN, "POST team/transit/keys/orders/config", json!({"auto_rotate_period": "72h"}), 200)
        .await;
    admin.press("save", &[("deletion_allowed", "true"), ("exportable", "true")]).await.shows("3 days");
    admin.open(&format!("{TRANSIT}?name=orders&do=key_export")).await.press("key_export", &[]).await;
    let exported =
        send(&vault, ADMIN, "GET team/transit/export/encryption-key/orders", json!(null), 200).await;
    assert_eq!(exported["data"]["keys"]["1"], output(&admin));
    let records = audit_records(&vault, "transit.key_export").await;
    assert_eq!(Vec::from_iter(records.iter().map(|record| record["name"].clone())), ["orders", "orders"]);
    admin.open(&format!("{TRANSIT}?name=orders&do=key_delete")).await.press("key_delete", &[]).await;
    admin.shows("There are no keys");
}

#[tokio::test]
async fn totp_screen_is_derived_from_its_routes() {
    const TOTP: &str = "/ui/engines/totp";
    let vault = Vault::start(&[]);
    let mut admin = Tab::admin(&vault).await;
    enable(&mut admin, "totp", "totp", TOTP).await;
    let (new, key) = (format!("{TOTP}?do=new"), format!("{TOTP}?name=mail"));
    admin
        .open(&new)
        .await
        .press("create", &[("name", "mail"), ("key", "CANARY01"), ("issuer", "Postbox")])
        .await;
    admin.expect(400, "Postbox").lacks("CANARY");
    admin.press("create", &[("generate", "true"), ("account_name", "ops")]).await;
    admin.shows("data:image/png;base64,iVBOR").shows("otpauth://totp/Postbox:ops");
    admin.open(&new).await.press("create", &[("name", "mail"), ("key", "MFRGGZDF")]).await;
    admin.expect(400, "already exists").open(TOTP).await.shows("Postbox");

    let token = token_with(&vault, "support", &[("totp/code/mail", "read"), ("totp/keys/", "list")]).await;
    let mut user = Tab::new(&vault, &token).await;
    user.open(TOTP).await.shows("name=mail").lacks("Postbox").lacks("New key");
    user.open(&key).await.lacks("Validate").lacks("Delete");
    assert!(audit_records(&vault, "totp.code_generate").await.is_empty(), "opening a page discloses nothing");
    let code = output(user.press("code_generate", &[]).await);
    user.api.expect(&format!("POST {key}&do=key_delete key_delete="), 403).await;
    admin.open(&format!("{key}&do=code_validate")).await.press("code_validate", &[("code", &code)]).await;
    admin.shows("The code is valid").press("code_validate", &[]).await.expect(400, "already used");
}

#[tokio::test]
async fn identity_token_screen_is_derived_from_its_routes() {
    const TOKENS: &str = "/ui/engines/identity/oidc";
    let vault = Vault::start(&[]);
    let mut admin = Tab::admin(&vault).await;
    admin.open("/ui/engines").await.shows(TOKENS).open(TOKENS).await.shows("There are no roles");
    admin.open(&format!("{TOKENS}?show=keys")).await.shows("name=default");
    let key = [("name", "main"), ("algorithm", "ES256"), ("allowed_client_ids", "shop")];
    admin.open(&format!("{TOKENS}?show=keys&do=new")).await.press("create", &key).await;
    admin.open(&format!("{TOKENS}?show=keys&name=main&do=key_rotate")).await.press("key_rotate", &[]).await;
    admin
        .open(&format!("{TOKENS}?do=config_write"))
        .await
        .press("save", &[("issuer", "https://a.example")])
        .await;
    let role = [("name", "shop"), ("key", "main"), ("client_id", "shop"), ("template", r#"{"sub": 1}"#)];
    admin.open(&format!("{TOKENS}?do=new")).await.press("create", &role).await.expect(400, "the claim sub");
    admin.press("create", &[("template", r#"{"name": {{identity.entity.name}}}"#)]).await;
    admin.open("/ui/access?show=mounts").await.lacks("identity/oidc");

    let mut user =
        Tab::new(&vault, &log_in(&vault, "ci", &[("identity/oidc/token/shop", "read")]).await).await;
    user.open("/ui/engines").await.shows("Identity tokens");
    let token =
        output(user.open(&format!("{TOKENS}?name=shop")).await.lacks("Delete").press("issue", &[]).await);
    admin.open(&format!("{TOKENS}?do=introspect")).await.press("introspect", &[("token", &token)]).await;
    assert!(output(&admin).ends_with(":true}"), "{}", output(&admin));
    let mut desk = Tab::new(&vault, &token_with(&vault, "desk", &[("identity/*", "read list")]).await).await;
    desk.open("/ui/engines").await.lacks("identity/oidc");
}

#[tokio::test]
async fn ssh_screen_issues_lists_and_revokes() {
    const SSH: &str = "/ui/engines/ssh";
    let vault = Vault::start(&[]);
    let mut admin = Tab::admin(&vault).await;
    enable(&mut admin, "ssh", "ssh", SSH).await;
    admin.open(&format!("{SSH}?do=ca_write")).await.press("ca_write", &[("key_type", "ed25519")]).await;
    admin.shows("ssh-ed25519 ");
    let role = [
        ("name", "ops"),
        ("key_type", "ca"),
        ("allow_user_certificates", "true"),
        ("allowed_users", "deploy"),
        ("default_extensions", "permit-pty"),
    ];
    admin.open(&format!("{SSH}?do=new")).await.press("create", &role).await;
    let request = [("key_type", "ed25519"), ("valid_principals", "deploy")];
    admin.open(&format!("{SSH}?name=ops&do=issue")).await.press("issue", &request).await;
    assert!(output(&admin).contains("OPENSSH PRIVATE KEY"));
    let serial = between(&admin, "<dt>Serial number</dt><dd>", "<");
    let record =
        send(&vault, ADMIN, &format!("GET ssh/cert/{serial}"), json!(null), 200).await["data"].take();
    assert_eq!(record["expiration"], record["issue_time"].as_u64().unwrap() + 3_600);
    admin.open(&format!("{SSH}?do=revoke")).await.press("revoke", &[("serial_number", &serial)]).await;
    admin.open(&format!("{SSH}?show=certificates")).await.shows(&serial).shows("deploy").shows("revoked");
}

#[tokio::test]
async fn aws_screens_tell_sessions_from_users() {
    const AWS: &str = "/ui/engines/aws";
    let (vault, server) = (Vault::start(&[]), IamServer::start());
    let mut admin = Tab::admin(&vault).await;
    enable(&mut admin, "aws", "aws", AWS).await;
    admin.open(AWS).await.shows("Connect to AWS").lacks("Not supported");
    let endpoints = [("iam_endpoint", server.url.as_str()), ("sts_endpoint", &server.url)];
    let key = [("access_key", ROOT_KEY), ("secret_key", ROOT_SECRET)];
    admin.open(&format!("{AWS}?do=write_root")).await.press("save", &[key, endpoints].concat()).await;
    admin.open(&format!("{AWS}?do=write_root")).await.shows(ROOT_KEY).lacks(ROOT_SECRET);
    admin
        .open(&format!("{AWS}?do=rotate_root"))
        .await
        .press("rotate_root", &[])
        .await
        .shows("New access key");
    let session = [
        ("name", "deploy"),
        ("credential_type", "assumed_role"),
        ("role_arns", "arn:a"),
        ("session_tags", "a=b"),
    ];
    admin.open(&format!("{AWS}?do=new")).await.press("create", &session).await;
    admin.open(&format!("{AWS}?name=deploy&do=write_role")).await.shows("a=b");

    let token = token_with(&vault, "deploy", &[("aws/creds/deploy", "read")]).await;
    let mut user = Tab::new(&vault, &token).await;
    user.open(&format!("{AWS}?name=deploy")).await.press("creds", &[]).await;
    user.shows("token/of/ASIA").shows("even if its lease is revoked");
    let lease = between(&user, "<dt>Lease</dt><dd>", "<");
    admin
        .open("/ui/leases/aws")
        .await
        .shows("keeps working")
        .press(&format!("revoke={lease}"), &[])
        .await
        .shows("they work until");
}
