//! The pages about people: linked logins, reused names, new links and second factors.

use reqwest::Method;
use serde_json::{Value, json};

use super::project_owners::{PASSWORD, delivered, log_in, reads, tick};
use super::put;
use super::tab::Tab;
use crate::terminal::{expect_code, run};
use crate::vault::{Vault, expect};

const ADA: &str = "/ui/person?name=userpass/ada";
const LOGIN: &str = "/v1/auth/userpass/login/ada";

/// Returns a vault with the secret `prod`, its admin's tab, and a token of the admin `ada`.
async fn with_ada() -> (Vault, Tab, String) {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token"), ("VAULT_AUTH_MAX_FAILURES", "0")]);
    put(&vault, "prod", "the key").await;
    let tab = Tab::admin(&vault).await;
    tab.api.json(r#"POST /v1/sys/auth/userpass {"type":"userpass"}"#).await;
    tab.api.json(&format!("POST /v1/auth/userpass/users/ada {PASSWORD}")).await;
    tab.api.json(r#"POST /v1/auth/userpass/users/ada {"token_roles":"admin"}"#).await;
    let token = log_in(&tab, "ada").await;
    (vault, tab, token)
}

async fn try_password(vault: &Vault, password: &str, status: u16) -> Value {
    expect(vault.request(Method::POST, LOGIN).json(&json!({"password": password})), status).await
}

async fn is_asked_for_a_code(vault: &Vault) -> bool {
    try_password(vault, "a long password", 200).await["auth"]["mfa_requirement"].is_object()
}

/// Returns the status with which a link's page asks for a password, or refuses the link.
async fn open_link(tab: &Tab, link: &str) -> u16 {
    tab.api.send(&format!("POST /ui/invitation code={}", link.split_once('#').unwrap().1)).await.0
}

/// Regression test: the name was "settled", and People omitted the earlier holder.
#[tokio::test]
async fn name_is_not_settled_until_its_earlier_holder_is() {
    let (vault, mut tab, token) = with_ada().await;
    let cli = |line: &str, status, text: &str| {
        expect_code(&run(&vault, &Vec::from_iter(line.split(' '))), status, text);
    };
    assert!(reads(&vault, &token, "prod").await);
    cli("group create shop --member ada", 0, "");
    cli("user offboard ada --yes", 0, "still to change");
    cli("user delete ada --yes", 0, "deleted");
    tab.open("/ui/group?name=shop").await.shows("userpass/ada (deleted)");
    cli("user invite ada", 0, "an earlier person");

    let people = tab.api.json("GET /v1/admin/people").await;
    let mut names = people["subjects"].as_array().unwrap().iter().map(|it| it["name"].as_str().unwrap());
    let earlier = names.find(|name| name.starts_with("userpass/ada~")).unwrap();
    tab.open("/ui/access?show=people").await.shows(earlier).shows("had this name before");
    let gap = format!("{earlier} had this name before");
    tab.open(ADA).await.press("offboard", &[]).await.shows("Result: unknown").shows(&gap);
    cli("user offboard ada --yes --strict", 1, &gap);

    tab.open(&format!("/ui/person?name={earlier}")).await.press("preview", &[]).await.shows("/secret/prod");
    cli(&format!("user confirm {earlier} prod --harmless --yes"), 0, "");
    cli("user offboard ada --yes --strict", 0, "settled");
    cli(&format!("user confirm {earlier} prod --undo --yes"), 0, "");
    cli("user offboard ada --yes --strict", 1, &gap);
    cli(&format!("user link userpass/ada {earlier} --different"), 0, "");
    cli("user offboard ada --yes --strict", 0, "settled");
}

#[tokio::test]
async fn reset_gives_a_link_and_keeps_the_person() {
    let (vault, mut tab, token) = with_ada().await;
    let entity = try_password(&vault, "a long password", 200).await["auth"]["entity_id"].take();
    tab.open("/ui/invite").await.press("save", &[("name", "Ada")]).await;
    tab.expect(400, "select Reset password").lacks("user edit");
    tab.open("/ui/auth-entry?method=userpass&name=ada").await.shows("ends their sessions");

    let first = delivered(tab.open(ADA).await.shows("Reset password").press("password_link", &[]).await);
    assert!(!reads(&vault, &token, "prod").await);
    try_password(&vault, "a long password", 400).await;
    let second = delivered(tab.open(ADA).await.shows("New link").press("password_link", &[]).await);
    assert_eq!(open_link(&tab, &first).await, 404);
    let code = second.split_once('#').unwrap().1;
    tab.api
        .expect(&format!("POST /ui/invitation code={code}&password=her-new-one&repeated=her-new-one"), 303)
        .await;

    let login = try_password(&vault, "her-new-one", 200).await["auth"].take();
    assert_eq!(login["entity_id"], entity);
    assert!(reads(&vault, login["client_token"].as_str().unwrap(), "prod").await);
}

/// Regression test: after leaving `invited-users`, a password alone signed them in.
#[tokio::test]
async fn second_factor_outlasts_the_group_that_required_it() {
    let (vault, mut tab, _) = with_ada().await;
    let entity = try_password(&vault, "a long password", 200).await["auth"]["entity_id"].take();
    tab.open(ADA).await.press("require_factor", &[]).await;
    assert!(is_asked_for_a_code(&vault).await);
    let factor = json!({"method_id": "totp", "entity_id": entity});
    tab.api.json(&format!("POST /v1/identity/mfa/method/totp/admin-generate {factor}")).await;

    let group = tab.open("/ui/group?name=invited-users").await;
    tick(group, "members", "userpass/ada", false).press("save", &[]).await;
    tab.open(ADA).await.shows("password, MFA").lacks("invited-users").lacks("not asked for");
    assert!(is_asked_for_a_code(&vault).await);
    tab.api.json(&format!("POST /v1/identity/mfa/method/totp/admin-destroy {factor}")).await;
    assert!(!is_asked_for_a_code(&vault).await);
}

/// Regression test: the list said that an invitation whose link had just ended was still in use.
#[tokio::test]
async fn offboarding_withdraws_the_invitations_that_they_sent() {
    let (vault, mut tab, token) = with_ada().await;
    let mut ada = Tab::new(&vault, &token).await;
    let link = delivered(ada.open("/ui/invite").await.press("save", &[("name", "bob")]).await);
    tab.open(ADA).await.press("offboard", &[]).await.shows("Result: settled").lacks("users/bob");
    tab.open(ADA).await.press("preview", &[]).await.shows("Result: settled");
    assert_eq!(open_link(&tab, &link).await, 404);
    let refusal = try_password(&vault, "a long password", 403).await;
    assert!(refusal["errors"][0].as_str().unwrap().contains("ask an admin to enable it"), "{refusal}");

    let link = delivered(tab.open("/ui/person?name=bob").await.press("password_link", &[]).await);
    assert_eq!(open_link(&tab, &link).await, 200);
}

#[tokio::test]
async fn links_a_lookalike_and_warns_of_a_reused_name() {
    let vault = Vault::start(&[]);
    let mut tab = Tab::admin(&vault).await;
    for path in ["one", "two"] {
        tab.api.expect(&format!(r#"POST /v1/sys/auth/{path} {{"type":"userpass"}}"#), 204).await;
        tab.api.expect(&format!(r#"POST /v1/auth/{path}/users/ada {{"password":"p"}}"#), 204).await;
    }
    tab.open("/ui/person?name=one/ada").await.shows("May also sign in as").shows("two/ada");
    tab.press("link", &[("other", "two/ada")]).await.lacks("May also sign in as");
    tab.press("disable", &[]).await;
    tab.api.expect(r#"POST /v1/auth/two/login/ada {"password":"p"}"#, 403).await;
}
