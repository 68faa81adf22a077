//! Tests of the web UI that submit forms over HTTP, without a browser.

use reqwest::{Client, Method};
use serde_json::{Value, json};

use super::csrf::{form, session};
use super::put;
use crate::callers::create_role;
use crate::vault::Vault;

/// An HTTP client with an admin session.
struct AdminSession {
    client: Client,
    cookie: String,
    token: String,
    base: String,
}

impl AdminSession {
    async fn new(vault: &Vault) -> AdminSession {
        let (client, cookie, token) = session(vault).await;
        AdminSession { client, cookie, token, base: format!("http://{}", vault.address()) }
    }

    async fn get(&self, path: &str) -> String {
        let response = self.client.get(format!("{}{path}", self.base)).header("cookie", &self.cookie);
        let response = response.send().await.unwrap();
        assert_eq!(response.status(), 200, "{path}");
        response.text().await.unwrap()
    }

    /// Submits a form and returns the response status and body.
    async fn send(&self, path: &str, fields: &str) -> (u16, String) {
        let request = self.client.post(format!("{}{path}", self.base));
        let request = request.header("cookie", &self.cookie).header("origin", &self.base);
        let response = form(request, &format!("form_token={}&{fields}", self.token)).send().await.unwrap();
        (response.status().as_u16(), response.text().await.unwrap())
    }
}

async fn put_map(vault: &Vault, name: &str, data: Value) {
    let secret = json!({"name": name, "kind": "manual", "data": data});
    vault.expect(Method::POST, "/v1/secrets", secret, 201).await;
}

async fn read_secret(vault: &Vault, name: &str) -> Value {
    vault.expect(Method::GET, &format!("/v1/secrets/{name}"), Value::Null, 200).await
}

/// Regression test: the access check reported a denial for secrets that were readable without a token.
#[tokio::test]
async fn access_check_reports_tokenless_reads() {
    let question = "/ui/access?who=shop&action=read&path=h/a";
    for (read_auth, is_tokenless) in [("none", true), ("token", false)] {
        let vault = Vault::start(&[("VAULT_READ_AUTH", read_auth)]);
        put(&vault, "h/a", "value").await;
        create_role(&vault, "shop", &[("read", "shop/*")]).await;
        let admin = AdminSession::new(&vault).await;
        for page in [question, "/ui/secrets/h/a"] {
            let is_listed = admin.get(page).await.contains("Any client at an allowed ");
            assert_eq!(is_listed, is_tokenless, "{read_auth}: {page}");
        }
        assert_eq!(admin.get(question).await.contains("<b>Yes.</b>"), is_tokenless);
    }
}

/// Regression test: saving discarded pasted lines that had not been imported first.
#[tokio::test]
async fn save_never_discards_pending_input() {
    let vault = Vault::start(&[]);
    let admin = AdminSession::new(&vault).await;
    let new = |name: &str, rest: &str| format!("name={name}&format=map&{rest}&save=");
    let pair = "pair_key=B&pair_value=2&pair_value_kept=";
    let (status, _) = admin.send("/ui/new", &new("s/env", &format!("{pair}&env=A%3D1%0D%0A"))).await;
    assert_eq!((status, &read_secret(&vault, "s/env").await["data"]), (303, &json!({"B": "2", "A": "1"})));
    for (env, message) in
        [("A%3D1%0D%0Awhat", "Line 2: "), ("%23+none", "contains no keys"), ("B%3D3", "for B.")]
    {
        let (status, page) = admin.send("/ui/new", &new("s/other", &format!("{pair}&env={env}"))).await;
        assert!(status == 400 && page.contains(message), "{env}: {status}");
    }

    let kept = "seen=1&had=A&had=B&pair_key=A&pair_value=&pair_value_kept=A&pair_key=B&pair_value=&pair_value_kept=B";
    let (status, _) = admin.send("/ui/edit/s/env", &format!("{kept}&env=B%3D3&save=")).await;
    assert_eq!((status, &read_secret(&vault, "s/env").await["data"]), (303, &json!({"A": "1", "B": "3"})));

    put(&vault, "s/db", "old").await;
    let generated =
        "seen=1&value=&value_kept=value&generate_for=value&alphabet=url&length=32&generated=made-up";
    let (status, page) = admin.send("/ui/edit/s/db", &format!("{generated}&save=")).await;
    assert!(status == 400 && page.contains("Use value") && page.contains("Discard value"), "{status}");
    assert_eq!(read_secret(&vault, "s/db").await["value"], "old");
}

#[tokio::test]
async fn cautions_once_and_turns_rotation_off() {
    let vault = Vault::start(&[]);
    let admin = AdminSession::new(&vault).await;
    let new = "name=key&value=vendor+&interval=86400&save=";
    let (status, page) = admin.send("/ui/new", new).await;
    assert!(
        status == 400 && page.contains("will replace this value") && page.contains("with a space"),
        "{page}"
    );
    let shown = page.split("name=\"cautioned\" value=\"").nth(1).unwrap().split('"').next().unwrap();
    assert_eq!(admin.send("/ui/new", &format!("{new}&cautioned={shown}")).await.0, 303);
    let edit = "seen=1&value_kept=value&save=&interval=";
    assert_eq!(admin.send("/ui/edit/key", &format!("{edit}0")).await.0, 303);
    assert_eq!(admin.send("/ui/edit/key", &format!("{edit}86400")).await.0, 400);
    let secret = read_secret(&vault, "key").await;
    assert_eq!((&secret["kind"], &secret["value"]), (&json!("manual"), &json!("vendor ")));
}

#[tokio::test]
async fn loads_stored_value_for_editing() {
    let vault = Vault::start(&[]);
    put(&vault, "s/conf", "first\nlast-line").await;
    put(&vault, "s/windows", "first\r\nlast-line").await;
    let admin = AdminSession::new(&vault).await;
    assert!(!admin.get("/ui/edit/s/conf").await.contains("last-line"));
    let (status, page) = admin.send("/ui/edit/s/conf", "seen=1&value=&value_kept=value&open=value").await;
    assert!(status == 200 && page.contains("first\nlast-line</textarea>"), "{page}");
    // A textarea cannot preserve CRLF line endings.
    let (status, page) = admin.send("/ui/edit/s/windows", "seen=1&value=&value_kept=value&open=value").await;
    assert!(status == 200 && !page.contains("last-line") && page.contains("carriage returns"), "{page}");
}

#[tokio::test]
async fn compares_secrets_by_key() {
    let vault = Vault::start(&[]);
    put_map(&vault, "o/st/map", json!({"A": "1", "B": "2", "NEW": "3"})).await;
    put_map(&vault, "o/pr/map", json!({"A": "1", "B": "x"})).await;
    // Enough secrets to need more than one batch read.
    for number in 0..130 {
        put(&vault, &format!("o/st/v{number}"), "same").await;
        put(&vault, &format!("o/pr/v{number}"), "same").await;
    }
    let admin = AdminSession::new(&vault).await;
    let map_diff = admin.get("/ui/compare?left=o/st/map&right=o/pr/map").await;
    assert!(map_diff.contains(">B</a>") && map_diff.contains(">NEW</a>") && !map_diff.contains(">A</a>"));
    let folder_diff = admin.get("/ui/compare?left=o/st&right=o/pr").await;
    assert!(folder_diff.contains(">map#B</a>") && folder_diff.contains(">map#NEW</a>"));
    let mixed_diff = admin.get("/ui/compare?left=o/st&right=o/pr/map").await;
    assert!(mixed_diff.contains("Cannot compare a folder with a secret"));
}

#[tokio::test]
async fn recent_reads_follow_renames() {
    let vault = Vault::start(&[]);
    put(&vault, "mm/a", "value").await;
    vault.expect(Method::GET, "/v1/secrets/mm/a", Value::Null, 200).await;
    vault.expect(Method::POST, "/v1/secrets/mm/a/move", json!({"to": "mm/b"}), 200).await;
    let reads = AdminSession::new(&vault).await.get("/ui/reads/mm/b").await;
    assert!(reads.contains("bootstrap") && reads.contains("/ui/uses?path=/secret/mm/b"), "{reads}");
    put(&vault, "mm/a", "another").await;
    vault.expect(Method::PUT, "/v1/secrets/mm/b", json!({"value": "new"}), 200).await;
    let admin = AdminSession::new(&vault).await;
    assert!(admin.get("/ui/reads/mm/a").await.contains("Nobody has read it."));
    assert!(admin.get("/ui/uses?path=/secret/mm/b").await.contains(" of 2"));
    assert!(admin.get("/ui/uses?days=0").await.contains("/ui/secrets/mm/a"));
}

#[tokio::test]
async fn alerts_on_missing_backup() {
    let vault = Vault::start(&[]);
    let admin = AdminSession::new(&vault).await;
    put(&vault, "a", "value").await;
    assert!(admin.get("/ui/attention").await.contains("no_backup"));
    assert_eq!(admin.send("/ui/backup", "").await.0, 200);
    assert!(!admin.get("/ui/attention").await.contains("no_backup"));
}

#[tokio::test]
async fn warns_before_revoking_last_admin_token() {
    let vault = Vault::start(&[]);
    let admin = AdminSession::new(&vault).await;
    let warning = "This is the last admin token";
    assert!(admin.get("/ui/access?show=tokens").await.contains(warning));
    let other = json!({"name": "other", "role": "admin"});
    vault.expect(Method::POST, "/v1/tokens", other, 201).await;
    assert!(!admin.get("/ui/access?show=tokens").await.contains(warning));
}

/// Regression test: login tokens could only be listed and revoked through the Vault API.
#[tokio::test]
async fn lists_and_revokes_login_tokens() {
    let vault = Vault::start(&[]);
    vault.expect(Method::POST, "/v1/sys/auth/userpass", json!({"type": "userpass"}), 204).await;
    let eve = json!({"password": "secret12", "token_policies": "default"});
    vault.expect(Method::POST, "/v1/auth/userpass/users/eve", eve, 204).await;
    let login = json!({"password": "secret12"});
    let login = vault.expect(Method::POST, "/v1/auth/userpass/login/eve", login, 200).await;
    let [token, accessor] = ["client_token", "accessor"].map(|name| login["auth"][name].as_str().unwrap());

    let admin = AdminSession::new(&vault).await;
    let page = admin.get("/ui/access?show=logins").await;
    assert!(page.contains(accessor) && page.contains("userpass") && !page.contains(token));
    assert_eq!(admin.send("/ui/access", &format!("revoke={accessor}")).await.0, 303);
    let own = vault.http.get(format!("http://{}/v1/auth/token/lookup-self", vault.address()));
    assert_eq!(own.header("x-vault-token", token).send().await.unwrap().status(), 403);
    assert!(!admin.get("/ui/access?show=logins").await.contains(accessor));
}
