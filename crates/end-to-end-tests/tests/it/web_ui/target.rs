//! Setting up a PostgreSQL rotation target.

use serde_json::json;

use super::tab::Tab;
use crate::callers::token_with_permissions;
use crate::rotation::{FIRST, server};
use crate::vault::Vault;

const SECRET: &str = "/ui/mounts/kv/-/secrets/db/app";
const TARGET: &str = "/ui/mounts/kv/-/target/db/app";

#[tokio::test]
async fn sets_up_tests_and_removes_target() {
    let (server, vault) = (server(), Vault::start(&[]));
    let mut tab = Tab::admin(&vault).await;
    tab.api.json(r#"POST /v1/sys/mounts/kv {"type":"kv-v2"}"#).await;
    let login = [("name", "db/app"), ("username", "app"), ("interval", "86400"), ("grace", "3600")];
    tab.open("/ui/mounts/kv/-/new?as=userpass").await.press("save", &login).await;
    tab.shows(TARGET).shows("remains valid for 1 hour");

    tab.open(TARGET).await.press("test", &[]).await.expect(400, "Hosts must name at least one host");
    let (host, generated) = (server.host(), "Cannot log in with db/app: the database rejected the login");
    tab.press("test", &[("hosts", &host), ("sslmode", "disable")]).await.shows(generated);
    tab.press("test", &[("password", FIRST), ("login_secret", "db/none")]).await;
    tab.shows("accepts the login of db/app").shows("Cannot log in with db/none");
    tab.press("save", &[("login_secret", "")]).await;
    // Regression test: the dialog promised a grace period, which PostgreSQL does not have.
    tab.shows("rejects the old password").lacks("remains valid").lacks("valid until").lacks("/copy/");
    assert!(server.can_log_in("app", FIRST));
    tab.press("rotate=2", &[]).await.shows("<b class=\"num\"><span class=\"sr\">Version </span>3");
    let read = tab.api.json("GET /v1/secrets/db/app?mount=kv").await;
    assert!(server.can_log_in("app", read["password"].as_str().unwrap()) && !server.can_log_in("app", FIRST));

    // An older tab does not overwrite a newer target.
    let mut older = Tab::admin(&vault).await;
    older.open(TARGET).await;
    tab.open(TARGET).await.press("save", &[("database", "missing")]).await;
    older.press("save", &[]).await.expect(409, "someone changed the database settings");
    tab.press("rotate=3", &[]).await.expect(503, "The rotation failed and will be retried");
    tab.open("/ui/health").await.shows("A rotation is failing: /kv/db/app").shows(SECRET);
    tab.press("retry=db/app", &[]).await.expect(503, "The rotation failed");
    tab.open("/ui/mounts/kv/-/secrets/?show=failing").await.shows(SECRET);

    tab.open(TARGET).await.press("save", &[("database", "postgres")]).await;
    tab.api.json("POST /v1/secrets/db/app/rotate?mount=kv").await;
    tab.open(TARGET).await.press("remove", &[]).await.shows("Connect to a database");
}

/// The server sends both secrets to a host that the user chooses.
#[tokio::test]
async fn target_requires_read_on_both_secrets() {
    let vault = Vault::start(&[("VAULT_ROTATION_ENABLED", "false")]);
    let admin = Tab::admin(&vault).await;
    let secret =
        json!({"name": "db/app", "kind": "automatic", "username": "app", "rotation_interval_secs": 86_400});
    admin.api.json(&format!("POST /v1/secrets {secret}")).await;
    let mut writer =
        Tab::new(&vault, &token_with_permissions(&vault, "writer", &[("update", "db/*")]).await).await;
    writer.open("/ui/secrets/db/app").await.lacks("/target/");
    let request = format!("POST /ui/target/db/app hosts={}&test=", vault.address());
    writer.api.expect(&request, 403).await;

    let mut owner = Tab::new(&vault, &token_with_permissions(&vault, "owner", &[("*", "db/*")]).await).await;
    for button in ["test", "save"] {
        let fields = [("hosts", vault.address()), ("login_secret", "root/postgres")];
        owner
            .open("/ui/target/db/app")
            .await
            .press(button, &fields)
            .await
            .expect(403, "read</code> on the secret");
    }
    owner.press("test", &[("login_secret", "")]).await.expect(400, "VAULT_ROTATION_ENABLED is false");
}
