//! How long a sign-on lasts, and what a later one with other groups does to it.

use serde_json::{Value, json};

use super::{ADA, CALLBACK, Provider};
use crate::access::{get, log_in, post, post_as, start, status};
use crate::agreement::caller::Caller;
use crate::engines::wait_until;
use crate::vault::Vault;
use crate::web_ui::tab::Tab;

fn ada_in(groups: &[&str]) -> Value {
    json!({"sub": "1", "email": ADA, "groups": groups})
}

async fn renew(vault: &Vault, token: &str, status: u16) -> Value {
    post_as(vault, token, "auth/token/renew-self", json!({"increment": "768h"}), status).await
}

#[tokio::test]
async fn setup_allows_a_working_day_and_keeps_an_existing_limit() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    std::fs::write(vault.home().join("client"), "secret").unwrap();
    let setup = |more: &str, code, words| {
        let start = "setup sso --client-id vault --client-secret-file client --role shop --issuer";
        provider.cli(&format!("{start} {} {more}", provider.url), code, words);
    };
    setup("--path day --group ops", 0, "lasts up to 10h, a working day");
    setup("--path day --group dev --max-ttl 24h", 1, "write auth/day/role/people token_max_ttl=1d");
    setup("--path week --group ops --max-ttl 0", 1, "must be above 0");
    setup("--path week --group ops --max-ttl 7d", 0, "lasts up to 7d");
    setup("--path week --group dev", 0, "write auth/week/role/people token_max_ttl=10h");
    for (path, hours) in [("day", 10), ("week", 168)] {
        let login = provider.sign_on_with((path, ""), ada_in(&["ops"]), 200).await;
        let renewed = renew(&vault, login["auth"]["client_token"].as_str().unwrap(), 200).await;
        assert_eq!(renewed["auth"]["lease_duration"].as_u64().unwrap().div_ceil(3_600), hours);
    }

    // A role that was written through the Vault API may have no limit.
    let hours = async || {
        let login = provider.sign_on_with(("day", ""), ada_in(&["ops"]), 200).await;
        let renewed = renew(&vault, login["auth"]["client_token"].as_str().unwrap(), 200).await;
        renewed["auth"]["lease_duration"].as_u64().unwrap().div_ceil(3_600)
    };
    post(&vault, "auth/day/role/people", json!({"token_max_ttl": 0})).await;
    for (path, field, expected) in [
        ("auth/day/role/people", "token_ttl", 768),
        ("auth/day/role/people", "token_period", 24),
        ("auth/day/role/people", "token_explicit_max_ttl", 24),
        ("sys/auth/day/tune", "max_lease_ttl", 24),
    ] {
        assert_eq!(hours().await, 10, "before {field}");
        post(&vault, path, json!({field: "24h"})).await;
        assert_eq!(hours().await, expected, "{field}");
        post(&vault, path, json!({field: 0})).await;
    }
    setup("--path day --group dev", 0, "lasts up to 10h");
    assert_eq!(get(&vault, "auth/day/role/people").await["data"]["token_max_ttl"], 0);
}

/// Regression test: a demoted admin signed on again, and the old token still renewed as an admin.
#[tokio::test]
async fn a_token_renews_only_while_the_latest_groups_give_its_rights() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    post(&vault, "auth/oidc/role/staff", json!({"groups_claim": "groups"})).await;
    post(&vault, "auth/oidc/group/admins", json!({"token_roles": "admin"})).await;
    let old = provider.token(ada_in(&["admins"])).await;
    let demoted = provider.token(ada_in(&["support"])).await;
    assert!(renew(&vault, &old, 400).await.to_string().contains("groups of the latest sign-on"));
    renew(&vault, &demoted, 200).await;
    assert_eq!(status(&vault, &old, "admin/lockouts").await, 403);
    assert_eq!(get(&vault, "admin/access/holders?role=admin").await["old_tokens"], Value::Null);

    provider.token(ada_in(&["admins", "unmapped"])).await;
    renew(&vault, &old, 200).await;
    renew(&vault, &demoted, 200).await;
    assert_eq!(status(&vault, &old, "admin/lockouts").await, 200);
    assert_eq!(status(&vault, &demoted, "admin/lockouts").await, 403);
    post(&vault, "auth/oidc/group/admins", json!({"token_roles": []})).await;
    assert_eq!(status(&vault, &old, "admin/lockouts").await, 403);
}

/// Regression test: a new mapping's `deny` applied to everyone whose groups were too many for their token to record.
#[tokio::test]
async fn a_new_mapping_restricts_someone_with_many_groups_only_if_they_are_a_member() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    for (name, capability) in [("mounts", "read"), ("restricted", "deny")] {
        let policy = format!(r#"path "sys/mounts" {{ capabilities = ["{capability}"] }}"#);
        post(&vault, &format!("sys/policies/acl/{name}"), json!({"policy": policy})).await;
    }
    post(&vault, "auth/oidc/role/staff", json!({"groups_claim": "groups", "token_policies": "mounts"})).await;
    let groups = Vec::from_iter((0..70).map(|number| format!("{number:036}")));
    let token = provider.token(ada_in(&Vec::from_iter(groups.iter().map(String::as_str)))).await;
    for (group, expected) in [("contractors", 200), (groups[3].as_str(), 403)] {
        post(&vault, &format!("auth/oidc/group/{group}"), json!({"policies": "restricted"})).await;
        assert_eq!(status(&vault, &token, "sys/mounts").await, expected, "{group}");
    }
}

#[tokio::test]
async fn reviews_name_what_only_an_earlier_login_with_another_role_has() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    add_role(&vault, "admins", json!({"bound_claims": {"email": ADA}, "token_roles": "admin"})).await;
    provider.sign_on_with(("oidc", "admins"), ada_in(&[]), 200).await;
    provider.token(ada_in(&[])).await;
    provider.cli("access holders --role admin", 0, "admin (old token)");
    provider.cli("access who-can read shop/db", 0, "the rights of the existing token");
    Tab::admin(&vault).await.open(&format!("/ui/person?name={ADA}")).await.shows("still hold the role admin");
}

#[tokio::test]
async fn leaving_a_bound_group_counts_but_a_login_without_groups_does_not() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    let role = json!({
        "user_claim": "email", "allowed_redirect_uris": [CALLBACK], "bound_claims": {"groups": "admins"},
        "token_roles": "admin",
    });
    post(&vault, "auth/oidc/role/admins", role).await;
    let login = provider.sign_on_with(("oidc", "admins"), ada_in(&["admins"]), 200).await;
    let token = login["auth"]["client_token"].as_str().unwrap();
    provider.token(ada_in(&["admins"])).await;
    renew(&vault, token, 200).await;
    post(&vault, "auth/oidc/role/staff", json!({"groups_claim": "groups"})).await;
    provider.token(ada_in(&["support"])).await;
    renew(&vault, token, 400).await;
}

#[tokio::test]
async fn jobs_that_share_an_alias_keep_their_own_groups() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    let role =
        json!({"role_type": "jwt", "user_claim": "sub", "bound_audiences": "vault", "groups_claim": "stage"});
    post(&vault, "auth/oidc/role/ci", role).await;
    post(&vault, "auth/oidc/group/prod", json!({"token_policies": "prod"})).await;
    let job = async |stage: &str| {
        let jwt = provider
            .issuer
            .sign(json!({"iss": provider.url, "aud": "vault", "sub": "shop", "stage": [stage]}));
        log_in(&vault, "oidc/login", json!({"role": "ci", "jwt": jwt})).await
    };
    let first = job("prod").await;
    job("test").await;
    renew(&vault, &first, 200).await;
}

/// Takes 5 s, for which a node keeps its verdict on a session.
#[tokio::test]
async fn a_web_session_ends_with_its_group() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    post(&vault, "auth/oidc/role/staff", json!({"groups_claim": "groups"})).await;
    post(&vault, "auth/oidc/group/admins", json!({"token_roles": "admin"})).await;
    let session = Caller::sign_in(&vault, &provider.token(ada_in(&["admins"])).await).await;
    session.expect("GET /ui/access", 200).await;
    provider.token(ada_in(&["support"])).await;
    let has_ended = async || session.build("GET /ui/access").send().await.unwrap().status() == 401;
    wait_until("the session ends", has_ended).await;
}

async fn add_role(vault: &Vault, name: &str, mut role: Value) {
    role["user_claim"] = json!("email");
    role["allowed_redirect_uris"] = json!([CALLBACK]);
    post(vault, &format!("auth/oidc/role/{name}"), role).await;
}

async fn token_with(provider: &Provider<'_>, role: &str, claims: Value) -> String {
    let login = provider.sign_on_with(("oidc", role), claims, 200).await;
    login["auth"]["client_token"].as_str().unwrap().to_owned()
}

/// Regression test: a demoted admin could no longer sign on, and the old token still renewed.
#[tokio::test]
async fn a_lost_bound_claim_ends_only_that_persons_logins_with_that_role() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    add_role(&vault, "admins", json!({"bound_claims": {"groups": "admins"}, "token_roles": "admin"})).await;
    let bob = json!({"sub": "2", "email": "bob@example.org", "groups": ["admins"]});
    let bob = token_with(&provider, "admins", bob).await;
    let staff = provider.token(ada_in(&["admins"])).await;
    for (role, status) in [("admins", 400), ("staff", 200)] {
        let old = token_with(&provider, "admins", ada_in(&["admins"])).await;
        provider.sign_on_with(("oidc", "admins"), json!({"sub": "3", "email": ADA}), 400).await;
        provider.token(json!({"sub": "1", "email": ADA})).await;
        renew(&vault, &old, 200).await;
        provider.sign_on_with(("oidc", role), ada_in(&["support"]), status).await;
        renew(&vault, &old, 403).await;
    }
    renew(&vault, &bob, 200).await;
    renew(&vault, &staff, 200).await;
    provider.cli("audit search --action token.revoke", 0, "contradicted by a later sign-on");
}

#[tokio::test]
async fn a_weaker_sign_on_or_a_mistyped_role_ends_no_login() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    let claims = |amr: &str| json!({"sub": "1", "email": ADA, "amr": [amr]});
    add_role(&vault, "strong", json!({"bound_claims": {"amr": "mfa"}})).await;
    let old = token_with(&provider, "strong", claims("mfa")).await;
    provider.sign_on_with(("oidc", "strong"), claims("pwd"), 400).await;
    add_role(&vault, "strong", json!({"bound_claims": {"hd": "typo"}})).await;
    provider.sign_on_with(("oidc", "strong"), claims("mfa"), 400).await;
    renew(&vault, &old, 400).await;
    add_role(&vault, "strong", json!({"bound_claims": {"amr": "mfa"}})).await;
    renew(&vault, &old, 200).await;
}

/// Keycloak and Entra ID omit the claim for someone who has left their last group.
#[tokio::test]
async fn a_sign_on_without_groups_neither_lifts_a_refusal_nor_hides_a_demotion() {
    let vault = start();
    let provider = Provider::start(&vault).await;
    let without_groups = || json!({"sub": "1", "email": ADA});
    let role = json!({"bound_claims": {"hd": "example.org"}, "groups_claim": "groups", "groups_claim_required": true});
    add_role(&vault, "teams", role).await;
    post(&vault, "auth/oidc/group/admins", json!({"token_roles": "admin"})).await;
    let old = token_with(&provider, "teams", ada_in(&["admins"])).await;
    let demoted = token_with(&provider, "teams", ada_in(&["support"])).await;
    provider.token(without_groups()).await;
    renew(&vault, &old, 403).await;
    renew(&vault, &demoted, 200).await;

    let old = token_with(&provider, "teams", ada_in(&["admins"])).await;
    provider.sign_on_with(("oidc", "teams"), without_groups(), 400).await;
    renew(&vault, &old, 403).await;
}
