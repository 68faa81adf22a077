//! Tests of the web UI that submit forms over HTTP, without a browser.

use reqwest::{Client, Method};
use serde_json::{Value, json};

use super::forgery::{form, session};
use super::put;
use crate::callers::create_role;
use crate::vault::Vault;

/// An HTTP client with an admin session.
struct Visitor {
    client: Client,
    cookie: String,
    token: String,
    base: String,
}

impl Visitor {
    async fn of(vault: &Vault) -> Visitor {
        let (client, cookie, token) = session(vault).await;
        Visitor { client, cookie, token, base: format!("http://{}", vault.address()) }
    }

    async fn see(&self, path: &str) -> String {
        let answer = self.client.get(format!("{}{path}", self.base)).header("cookie", &self.cookie);
        let answer = answer.send().await.unwrap();
        assert_eq!(answer.status(), 200, "{path}");
        answer.text().await.unwrap()
    }

    /// Submits a form and returns the response status and body.
    async fn send(&self, path: &str, fields: &str) -> (u16, String) {
        let request = self.client.post(format!("{}{path}", self.base));
        let request = request.header("cookie", &self.cookie).header("origin", &self.base);
        let answer = form(request, &format!("form_token={}&{fields}", self.token)).send().await.unwrap();
        (answer.status().as_u16(), answer.text().await.unwrap())
    }
}

async fn put_map(vault: &Vault, name: &str, data: Value) {
    let secret = json!({"name": name, "kind": "manual", "data": data});
    vault.expect(Method::POST, "/v1/secrets", secret, 201).await;
}

async fn value_of(vault: &Vault, name: &str) -> Value {
    vault.expect(Method::GET, &format!("/v1/secrets/{name}"), Value::Null, 200).await
}

/// Regression test: the access check reported a denial for secrets that were readable without a token.
#[tokio::test]
async fn who_may_read_is_whoever_is_let_read() {
    let question = "/ui/access?who=shop&action=read&path=h/a";
    for (read_auth, is_anybody) in [("none", true), ("token", false)] {
        let vault = Vault::start(&[("VAULT_READ_AUTH", read_auth)]);
        put(&vault, "h/a", "value").await;
        create_role(&vault, "shop", &[("read", "shop/*")]).await;
        let visitor = Visitor::of(&vault).await;
        for page in [question, "/ui/secrets/h/a"] {
            let said = visitor.see(page).await.contains("Anybody at an allowed address");
            assert_eq!(said, is_anybody, "{read_auth}: {page}");
        }
        assert_eq!(visitor.see(question).await.contains("No rule grants it"), !is_anybody);
    }
}

/// Regression test: saving discarded pasted lines that had not been imported first.
#[tokio::test]
async fn what_was_pasted_is_saved_or_told_of() {
    let vault = Vault::start(&[]);
    let visitor = Visitor::of(&vault).await;
    let new = |name: &str, rest: &str| format!("name={name}&format=map&{rest}&save=");
    let pair = "pair_key=B&pair_value=2&pair_value_kept=";
    let (status, _) = visitor.send("/ui/new", &new("s/env", &format!("{pair}&env=A%3D1%0D%0A"))).await;
    assert_eq!((status, &value_of(&vault, "s/env").await["data"]), (303, &json!({"B": "2", "A": "1"})));
    for (env, said) in
        [("A%3D1%0D%0Awhat", "Line 2: "), ("%23+none", "no line of KEY=value"), ("B%3D3", "for B.")]
    {
        let (status, page) = visitor.send("/ui/new", &new("s/other", &format!("{pair}&env={env}"))).await;
        assert!(status == 400 && page.contains(said), "{env}: {status}");
    }

    let kept = "seen=1&had=A&had=B&pair_key=A&pair_value=&pair_value_kept=A&pair_key=B&pair_value=&pair_value_kept=B";
    let (status, _) = visitor.send("/ui/edit/s/env", &format!("{kept}&env=B%3D3&save=")).await;
    assert_eq!((status, &value_of(&vault, "s/env").await["data"]), (303, &json!({"A": "1", "B": "3"})));

    put(&vault, "s/db", "old").await;
    let made_up =
        "seen=1&value=&value_kept=value&generate_for=value&alphabet=url&length=32&generated=made-up";
    let (status, page) = visitor.send("/ui/edit/s/db", &format!("{made_up}&save=")).await;
    assert!(status == 400 && page.contains("Use it") && page.contains("Leave it"), "{status}");
    assert_eq!(value_of(&vault, "s/db").await["value"], "old");
}

#[tokio::test]
async fn a_value_is_changed_in_part() {
    let vault = Vault::start(&[]);
    put(&vault, "s/conf", "first\nlast-line").await;
    put(&vault, "s/windows", "first\r\nlast-line").await;
    let visitor = Visitor::of(&vault).await;
    assert!(!visitor.see("/ui/edit/s/conf").await.contains("last-line"));
    let (status, page) = visitor.send("/ui/edit/s/conf", "seen=1&value=&value_kept=value&open=value").await;
    assert!(status == 200 && page.contains("first\nlast-line</textarea>"), "{page}");
    // A browser would send other line ends than these.
    let (status, page) =
        visitor.send("/ui/edit/s/windows", "seen=1&value=&value_kept=value&open=value").await;
    assert!(status == 200 && !page.contains("last-line") && page.contains("line ends of Windows"), "{page}");
}

#[tokio::test]
async fn secrets_are_compared_by_their_keys() {
    let vault = Vault::start(&[]);
    put_map(&vault, "o/st/map", json!({"A": "1", "B": "2", "NEW": "3"})).await;
    put_map(&vault, "o/pr/map", json!({"A": "1", "B": "x"})).await;
    // Enough secrets to need more than one batch read.
    for number in 0..130 {
        put(&vault, &format!("o/st/v{number}"), "same").await;
        put(&vault, &format!("o/pr/v{number}"), "same").await;
    }
    let visitor = Visitor::of(&vault).await;
    let of_maps = visitor.see("/ui/compare?left=o/st/map&right=o/pr/map").await;
    assert!(of_maps.contains(">B</a>") && of_maps.contains(">NEW</a>") && !of_maps.contains(">A</a>"));
    let of_folders = visitor.see("/ui/compare?left=o/st&right=o/pr").await;
    assert!(of_folders.contains(">map#B</a>") && of_folders.contains(">map#NEW</a>"));
    let of_both = visitor.see("/ui/compare?left=o/st&right=o/pr/map").await;
    assert!(of_both.contains("name two folders, or two secrets"));
}

#[tokio::test]
async fn whoever_read_a_secret_is_known_after_it_is_renamed() {
    let vault = Vault::start(&[]);
    put(&vault, "mm/a", "value").await;
    vault.expect(Method::GET, "/v1/secrets/mm/a", Value::Null, 200).await;
    vault.expect(Method::POST, "/v1/secrets/mm/a/move", json!({"to": "mm/b"}), 200).await;
    let reads = Visitor::of(&vault).await.see("/ui/reads/mm/b").await;
    assert!(reads.contains("when it was called") && !reads.contains("Nobody yet"), "{reads}");
}

#[tokio::test]
async fn a_vault_with_secrets_and_no_backup_needs_attention() {
    let vault = Vault::start(&[]);
    let visitor = Visitor::of(&vault).await;
    assert!(visitor.see("/ui/attention").await.contains("Nothing needs attention"));
    put(&vault, "a", "value").await;
    assert!(visitor.see("/ui/attention").await.contains("There is no backup"));
    assert_eq!(visitor.send("/ui/backup", "").await.0, 200);
    assert!(visitor.see("/ui/attention").await.contains("Nothing needs attention"));
}

#[tokio::test]
async fn whoever_revokes_the_last_admin_token_is_told_how_to_have_one_again() {
    let vault = Vault::start(&[]);
    let visitor = Visitor::of(&vault).await;
    let warning = "No admin token is left then";
    assert!(visitor.see("/ui/access?show=tokens").await.contains(warning));
    let other = json!({"name": "other", "role": "admin"});
    vault.expect(Method::POST, "/v1/tokens", other, 201).await;
    assert!(!visitor.see("/ui/access?show=tokens").await.contains(warning));
}

/// Regression test: login tokens could only be listed and revoked through the Vault API.
#[tokio::test]
async fn tokens_of_logins_are_listed_and_revoked() {
    let vault = Vault::start(&[]);
    vault.expect(Method::POST, "/v1/sys/auth/userpass", json!({"type": "userpass"}), 204).await;
    let eve = json!({"password": "secret12", "token_policies": "default"});
    vault.expect(Method::POST, "/v1/auth/userpass/users/eve", eve, 204).await;
    let login = json!({"password": "secret12"});
    let login = vault.expect(Method::POST, "/v1/auth/userpass/login/eve", login, 200).await;
    let [token, accessor] = ["client_token", "accessor"].map(|name| login["auth"][name].as_str().unwrap());

    let visitor = Visitor::of(&vault).await;
    let page = visitor.see("/ui/access?show=logins").await;
    assert!(page.contains(accessor) && page.contains("userpass") && !page.contains(token));
    assert_eq!(visitor.send("/ui/access", &format!("revoke_login={accessor}")).await.0, 303);
    let own = vault.http.get(format!("http://{}/v1/auth/token/lookup-self", vault.address()));
    assert_eq!(own.header("x-vault-token", token).send().await.unwrap().status(), 403);
    assert!(!visitor.see("/ui/access?show=logins").await.contains(accessor));
}
