//! The protocol behind `login --method browser`, and the advice to log in again.

use hyperion_vault_api::people::NOTICE_HEADER;
use reqwest::{Client, Method, RequestBuilder, Response, redirect};
use serde_json::{Value, json};

use crate::audit_log::records;
use crate::callers::create_role;
use crate::terminal::{command, expect_code};
use crate::vault::{ADMIN, Vault, expect};

/// The example of RFC 7636, appendix B.
pub(crate) const VERIFIER: &str = "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk";
pub(crate) const PAGE: &str =
    "/ui/approve-login?port=9&state=s&code_challenge=E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM";
const ADA: &str = "with=password&method=userpass&username=ada&password=correct";
const USER: &str = "/v1/auth/userpass/users/ada";

pub(crate) fn code_in(page: &str) -> String {
    page.split("code=").nth(1).expect(page).split('"').next().unwrap().to_owned()
}

async fn post(vault: &Vault, cookie: &str, path: &str, body: &str) -> Response {
    let client = Client::builder().redirect(redirect::Policy::none()).tls_certs_only([]).build().unwrap();
    let request = client.post(format!("http://{}{path}", vault.address())).header("cookie", cookie);
    let request = request.header("content-type", "application/x-www-form-urlencoded");
    let request = crate::callers::from_address(request, "10.0.0.1");
    request.header("sec-fetch-site", "same-origin").body(body.to_owned()).send().await.unwrap()
}

async fn sign_in(vault: &Vault, form: &str) -> String {
    let response = post(vault, "", "/ui/sign-in", form).await;
    response.headers()["set-cookie"].to_str().unwrap().split(';').next().unwrap().to_owned()
}

async fn press(vault: &Vault, cookie: &str, path: &str, button: &str) -> String {
    let token = post(vault, cookie, "/ui/form-token", "").await.text().await.unwrap();
    post(vault, cookie, path, &format!("form_token={token}&{button}=")).await.text().await.unwrap()
}

async fn approve(vault: &Vault, cookie: &str) -> String {
    code_in(&press(vault, cookie, PAGE, "approve").await)
}

/// Returns the body of a request that redeems an approval by the admin.
pub(crate) async fn admin_approval(vault: &Vault, admin: &str) -> Value {
    let cookie = sign_in(vault, &format!("token={admin}")).await;
    json!({"code": approve(vault, &cookie).await, "code_verifier": VERIFIER})
}

async fn redeem(vault: &Vault, code: &str, verifier: &str, status: u16) -> Value {
    let body = json!({"code": code, "code_verifier": verifier});
    expect(vault.request(Method::POST, "/v1/account/login").json(&body), status).await
}

fn get(vault: &Vault, token: &Value, path: &str) -> RequestBuilder {
    vault.request(Method::GET, path).bearer_auth(token.as_str().unwrap())
}

/// Ada can read `dev`, but neither `prod` nor `other`.
async fn start() -> Vault {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    for name in ["dev", "prod", "other"] {
        vault
            .expect(Method::POST, "/v1/secrets", json!({"name": name, "kind": "manual", "value": "v"}), 201)
            .await;
        create_role(&vault, name, &[("read", name)]).await;
    }
    vault.expect(Method::POST, "/v1/sys/auth/userpass", json!({"type": "userpass"}), 204).await;
    vault.expect(Method::POST, USER, json!({"password": "correct", "token_roles": ["dev"]}), 204).await;
    vault
}

async fn log_in(vault: &Vault) -> Value {
    let request = vault.request(Method::POST, "/v1/auth/userpass/login/ada");
    expect(request.json(&json!({"password": "correct"})), 200).await["auth"]["client_token"].take()
}

#[tokio::test]
async fn token_equals_a_direct_login_and_ends_with_offboarding() {
    let vault = start().await;
    let cookie = sign_in(&vault, ADA).await;
    let code = approve(&vault, &cookie).await;
    redeem(&vault, &code, "short", 400).await;
    redeem(&vault, &code, &"a".repeat(43), 404).await;
    let mut redeemed = redeem(&vault, &code, VERIFIER, 200).await;
    redeem(&vault, &code, VERIFIER, 404).await;
    assert_eq!(redeemed["name"], "userpass/ada");
    let token = redeemed["token"].take();
    let issued = records(&vault).into_iter().rfind(|record| record["action"] == "session.sign_in").unwrap();
    assert_eq!(issued["actor"], "userpass/ada");
    assert!(issued.to_string().contains(redeemed["accessor"].as_str().unwrap()), "{issued}");

    let direct = expect(get(&vault, &log_in(&vault).await, "/v1/auth/token/lookup-self"), 200).await;
    let own = expect(get(&vault, &token, "/v1/auth/token/lookup-self"), 200).await;
    for field in ["entity_id", "policies", "creation_ttl", "renewable"] {
        assert_eq!(own["data"][field], direct["data"][field], "{field}");
    }
    expect(get(&vault, &token, "/v1/secrets/dev"), 200).await;
    expect(get(&vault, &token, "/v1/secrets/prod"), 403).await;

    let renew = || {
        let request = vault.request(Method::POST, "/v1/auth/token/renew-self");
        request.bearer_auth(token.as_str().unwrap()).json(&json!({"increment": "100h"}))
    };
    let renewed = expect(renew(), 200).await["auth"]["lease_duration"].as_u64().unwrap();
    assert!((7 * 3_600..=8 * 3_600).contains(&renewed), "{renewed}");
    vault.expect(Method::POST, USER, json!({"token_roles": ["prod"]}), 200).await;
    expect(renew(), 400).await;

    let pending = approve(&vault, &cookie).await;
    vault.expect(Method::POST, "/v1/admin/people/offboard", json!({"name": "ada"}), 200).await;
    expect(get(&vault, &token, "/v1/secrets/dev"), 401).await;
    let late = json!({"code": pending, "code_verifier": VERIFIER});
    let late = vault.request(Method::POST, "/v1/account/login").json(&late).send().await.unwrap();
    assert!(matches!(late.status().as_u16(), 403 | 404), "{late:?}");
    let logs = vault.log() + &std::fs::read_to_string(vault.audit_path()).unwrap();
    assert!([token.as_str().unwrap(), &code, VERIFIER].iter().all(|secret| !logs.contains(secret)));
}

#[tokio::test]
async fn needs_a_valid_link_and_the_approval_of_a_live_session() {
    let vault = start().await;
    let link = PAGE.replace("approve-login", "cli-login");
    for (valid, invalid) in [("=9", "=0"), ("=9", "=9@a"), ("=s&", "=%22&"), ("=s&", "=&"), ("-cM", "")] {
        let response = vault.request(Method::GET, &link.replace(valid, invalid)).send().await.unwrap();
        assert_eq!(response.status(), 400, "{invalid}");
    }
    let cookie = sign_in(&vault, ADA).await;
    let cancelled = press(&vault, &cookie, PAGE, "cancel").await;
    assert!(cancelled.contains("error=access_denied") && !cancelled.contains("code="), "{cancelled}");
    let code = approve(&vault, &cookie).await;
    press(&vault, &cookie, "/ui/sign-out", "leave").await;
    redeem(&vault, &code, VERIFIER, 403).await;

    assert!(
        press(&vault, &format!("vault_session={ADMIN}"), PAGE, "approve").await.contains("sign in again")
    );
    vault.expect(Method::POST, USER, json!({"token_num_uses": 9}), 204).await;
    assert!(press(&vault, &sign_in(&vault, ADA).await, PAGE, "approve").await.contains("use limit"));
}

#[tokio::test]
async fn denial_says_when_a_new_login_would_help() {
    let vault = start().await;
    let cookie = sign_in(&vault, ADA).await;
    let approved = redeem(&vault, &approve(&vault, &cookie).await, VERIFIER, 200).await["token"].take();
    let direct = log_in(&vault).await;
    let denial = async |token: &Value, path: &str| {
        let response = get(&vault, token, path).send().await.unwrap();
        assert_eq!(response.status(), 403, "{path}");
        (response.headers().contains_key(NOTICE_HEADER), response.text().await.unwrap())
    };
    let (is_advised, body) = denial(&direct, "/v1/secret/data/prod").await;
    assert!(!is_advised);
    vault.expect(Method::POST, USER, json!({"token_roles": ["dev", "prod"]}), 204).await;
    for token in [&direct, &approved] {
        assert_eq!(denial(token, "/v1/secret/data/prod").await, (true, body.clone()));
        assert!(denial(token, "/v1/secrets/prod").await.0);
        for path in ["/v1/secrets/other", "/v1/secret/data/other", "/v1/sys/policies/acl/default"] {
            assert!(!denial(token, path).await.0, "{path}");
        }
    }
    for (line, hint) in [
        ("secret get prod", "log in again"),
        ("run --env A=prod -- true", "log in again"),
        ("run --all prod -- true", "log in again"),
        ("secret get other", "ask an admin"),
    ] {
        let mut cli = command(&vault, &Vec::from_iter(line.split(' ')));
        expect_code(&cli.env("VAULT_TOKEN", direct.as_str().unwrap()).output().unwrap(), 4, hint);
    }
    expect(get(&vault, &log_in(&vault).await, "/v1/secrets/prod"), 200).await;

    let page = async |path: &str| {
        vault.request(Method::GET, path).header("cookie", &cookie).send().await.unwrap().text().await.unwrap()
    };
    assert!(page("/ui/secrets/prod").await.contains("Sign out and in again"));
    assert!(!page("/ui/secrets/other").await.contains("Sign out and in again"));
    assert!(!page("/ui/audit").await.contains("Sign out and in again"));
    vault.expect(Method::POST, USER, json!({"token_roles": ["admin"]}), 200).await;
    assert!(page("/ui/audit").await.contains("Sign out and in again"));
}
