//! The audit log says who gained or lost which right, and a reviewer can read it without being an admin.

use hyperion_vault_native::endpoints::ROUTES;
use reqwest::Method;
use serde_json::{Value, json};

use super::{get, get_as, log_in, post, post_as, put_secret, status, user, with_userpass};
use crate::engines::token_with;
use crate::jwt_issuer::JwtIssuer;
use crate::terminal::{command, expect_code, run};
use crate::vault::{Vault, expect};
use crate::web_ui::tab::Tab;

fn cli(vault: &Vault, line: &str) -> String {
    let output = run(vault, &Vec::from_iter(line.split(' ')));
    expect_code(&output, 0, "");
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the matching records, oldest first.
fn search(vault: &Vault, filters: &str) -> Vec<Value> {
    cli(vault, &format!("audit search {filters}"))
        .lines()
        .rev()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

/// Returns each change of rights as `HOLDER +KIND NAME` or `HOLDER -KIND NAME`.
fn changes(records: &[Value]) -> Vec<String> {
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let name =
        |item: &Value| item["logins"][0].as_str().or(item["name"].as_str()).unwrap_or_default().to_owned();
    let mut lines = Vec::new();
    for change in records.iter().flat_map(|record| list(&record["rights"])) {
        for (sign, field) in [('-', "removed"), ('+', "added")] {
            for right in list(&change[field]) {
                lines.push(format!(
                    "{} {sign}{} {}",
                    name(&change["holder"]),
                    right["kind"].as_str().unwrap(),
                    name(&right)
                ));
            }
        }
    }
    lines
}

/// Regression test: adding someone to a group and removing them left the same record, without their name.
#[tokio::test]
async fn search_for_a_person_finds_each_change_of_their_rights_once() {
    let vault = with_userpass().await;
    user(&vault, "eve", json!({})).await;
    user(&vault, "bob", json!({})).await;
    cli(&vault, "group create admins --role admin");
    cli(&vault, "project create wiki -e prod --yes");
    let earlier = search(&vault, "--rights --person eve").len();

    cli(&vault, "group edit admins --add-member eve");
    cli(&vault, "group edit admins --add-member eve --add-member bob");
    post(&vault, "identity/group/name/admins", json!({"member_entity_ids": []})).await;
    cli(&vault, "project edit wiki --add-owner eve --dry-run");
    let mut tab = Tab::admin(&vault).await;
    tab.open("/ui/project?path=wiki&do=add-owner").await.press("preview", &[("name", "eve")]).await;
    tab.press("save", &[]).await;
    post(&vault, "admin/projects/wiki/rename", json!({"to": "docs"})).await;
    cli(&vault, "role create payroll --allow read:pay/*");
    cli(&vault, "user edit eve --add-role payroll");
    cli(&vault, "role delete payroll --yes");

    let records = &search(&vault, "--rights --person eve")[earlier..];
    assert!(records.iter().all(|record| record["actor"] == "bootstrap-admin"), "{records:?}");
    let mut found = changes(records);
    found.retain(|line| line != "userpass/bob -group admins");
    let expected = [
        "userpass/eve +group admins",
        "userpass/eve -group admins",
        "userpass/eve +owner wiki",
        "payroll +rule read:pay/*",
        "userpass/eve +role payroll",
        "payroll -rule read:pay/*",
    ];
    assert_eq!(found, expected);
    assert_eq!(changes(&search(&vault, "--rights --name payroll")), expected[3..]);
    tab.open("/ui/audit?person=eve&action=rights")
        .await
        .shows("eve gained group admins")
        .shows("eve lost group admins");
    tab.shows("eve gained ownership of wiki").lacks("bob gained");
}

#[tokio::test]
async fn failed_logins_name_only_people_whom_the_vault_knows() {
    let vault = with_userpass().await;
    let issuer = JwtIssuer::generate();
    let jwt = |team: &str| json!({"role": "staff", "jwt": issuer.sign(json!({"sub": "eve", "team": team}))});
    post(&vault, "auth/userpass/users/eve", json!({"password": "first"})).await;
    post(&vault, "sys/auth/jwt", json!({"type": "jwt"})).await;
    let config =
        json!({"jwt_validation_pubkeys": [issuer.public_key_pem()], "jwt_supported_algs": ["EdDSA"]});
    post(&vault, "auth/jwt/config", config).await;
    post(
        &vault,
        "auth/jwt/role/staff",
        json!({"role_type": "jwt", "user_claim": "sub", "bound_claims": {"team": "red"}}),
    )
    .await;
    log_in(&vault, "jwt/login", jwt("red")).await;

    for (path, body) in [
        ("userpass/login/EVE", json!({"password": "wrong"})),
        ("userpass/login/stranger", json!({"password": "eve"})),
        ("jwt/login", jwt("blue")),
    ] {
        expect(vault.request(Method::POST, &format!("/v1/auth/{path}")).json(&body), 400).await;
    }
    let records = search(&vault, "--person eve --action login --actor anonymous");
    assert_eq!(
        Vec::from_iter(records.iter().map(|record| &record["claimed"]["login"])),
        ["userpass/eve", "jwt/eve"]
    );
    let unknown = search(&vault, "--name userpass/login/stranger");
    assert!(unknown[0]["claimed"].is_null(), "{unknown:?}");
    Tab::admin(&vault).await.open("/ui/audit?person=eve").await.shows("Tried to sign in as");
}

/// Returns a vault, and the token of ivy, who is in the group `auditors`.
async fn with_reviewer() -> (Vault, String) {
    let vault = with_userpass().await;
    put_secret(&vault, "shop/db").await;
    post(&vault, "sys/mounts/pay", json!({"type": "kv-v2"})).await;
    let ivy = user(&vault, "ivy", json!({})).await;
    cli(&vault, "role create auditor --allow read:/sys/review");
    cli(&vault, "role edit auditor --allow read:public/*");
    cli(&vault, "group create auditors --role auditor --member ivy");
    (vault, ivy)
}

#[tokio::test]
async fn reviewer_gets_an_admins_reviews_and_nothing_else() {
    let (vault, ivy) = with_reviewer().await;
    let wildcard = token_with(&vault, "wildcard", &[("sys/*", "read list")]).await;
    for path in [
        "access?name=shop/db",
        "access?who=ivy&name=a&mount=pay",
        "access/holders?role=admin",
        "access/uses?name=shop/db",
        "people",
        "groups",
    ] {
        let path = format!("admin/{path}");
        assert_eq!(get_as(&vault, &ivy, &path).await, get(&vault, &path).await, "{path}");
        assert_eq!(status(&vault, &wildcard, &path).await, 403, "{path}");
    }
    for line in
        ["audit search --person ivy", "audit tail", "audit status", "access uses --unused 1d", "role list"]
    {
        let words = Vec::from_iter(line.split(' '));
        expect_code(&command(&vault, &words).env("VAULT_TOKEN", &ivy).output().unwrap(), 0, "");
    }
    let reviewers = cli(&vault, "access who-can read /sys/review");
    assert!(reviewers.contains("userpass/ivy") && !reviewers.contains("wildcard"), "{reviewers}");

    let nobody = user(&vault, "nobody", json!({})).await;
    let reviews =
        ["/v1/admin/audit", "/v1/admin/access", "/v1/admin/people", "/v1/admin/groups", "/v1/roles"];
    for route in ROUTES.iter().filter(|route| {
        !["/v1/watch", "/v1/admin/access/kept", "/v1/admin/access/tokenless"].contains(&route.path)
    }) {
        if route.method == "GET" && reviews.iter().any(|path| route.path.starts_with(path)) {
            continue;
        }
        let answer = async |token: &str| {
            let request =
                vault.request(route.method.parse().unwrap(), &route.path.replace("{name}", "shop/db"));
            request.bearer_auth(token).json(&json!({"name": "ivy"})).send().await.unwrap().status()
        };
        assert_eq!(answer(&ivy).await, answer(&nobody).await, "{} {}", route.method, route.path);
    }
    let ending = json!({"kind": "person", "name": "ivy", "roles": ["auditor"], "end": ["any"]});
    post_as(&vault, &ivy, "admin/access/kept", ending, 403).await;
    for path in ["secrets/shop/db", "secrets/a?mount=pay", "secret/data/shop/db", "backup"] {
        assert_eq!(status(&vault, &ivy, path).await, 403, "{path}");
    }

    post(&vault, "identity/group/name/auditors", json!({"member_entity_ids": []})).await;
    assert_eq!(status(&vault, &ivy, "admin/audit/search").await, 403);
}

/// The alias of an `AppRole` is its role ID, which can be the whole credential.
#[tokio::test]
async fn reviewer_learns_no_role_id() {
    let (vault, ivy) = with_reviewer().await;
    let login = json!({"role_id": "the-role-id"});
    let role = json!({"role_id": "the-role-id", "bind_secret_id": false, "token_bound_cidrs": "127.0.0.1", "token_roles": "admin"});
    post(&vault, "sys/auth/jobs", json!({"type": "approle"})).await;
    post(&vault, "auth/jobs/role/ci", role).await;
    let entity = post(&vault, "auth/jobs/login", login.clone()).await["auth"]["entity_id"].take();
    let expect_hidden = async || {
        for path in [
            "audit/search",
            "access?name=shop/db",
            "access/holders?role=admin",
            "access/uses?unused_secs=1",
            "people",
        ] {
            let answer = get_as(&vault, &ivy, &format!("admin/{path}")).await.to_string();
            assert!(!answer.contains("the-role-id"), "{path}: {answer}");
        }
    };
    expect_hidden().await;
    post(&vault, "identity/entity", json!({"id": entity, "disabled": true, "roles": "admin"})).await;
    expect(vault.request(Method::POST, "/v1/auth/jobs/login").json(&login), 403).await;
    expect_hidden().await;
    vault.expect(Method::DELETE, "/v1/sys/auth/jobs", Value::Null, 204).await;
    post(&vault, "identity/entity", json!({"id": entity, "policies": "other"})).await;
    expect_hidden().await;
}

#[tokio::test]
async fn reviewers_pages_offer_no_changes() {
    let (vault, ivy) = with_reviewer().await;
    let mut tab = Tab::new(&vault, &ivy).await;
    for (page, text) in [
        ("access", "/ui/audit?person=userpass/ivy"),
        ("access?show=machines", "name=bootstrap-admin"),
        ("access?show=permissions", "show=role%3Aauditor"),
        ("access?show=role:auditor", "name=auditors"),
        ("access?who=ivy&path=shop/db", "No."),
        ("uses", "No recorded use"),
        ("audit?action=rights", "ivy gained group auditors"),
    ] {
        tab.open(&format!("/ui/{page}")).await.shows(text);
        for control in ["/ui/new-", "/ui/mfa", "/ui/person", "/ui/roles/", "name=\"revoke\""] {
            tab.lacks(control);
        }
    }
}

#[tokio::test]
async fn reviewers_pages_link_only_to_secrets_that_they_can_open() {
    let (vault, ivy) = with_reviewer().await;
    put_secret(&vault, "public/motd").await;
    get(&vault, "secrets/shop/db").await;
    let mut admin = Tab::admin(&vault).await;
    let mut tab = Tab::new(&vault, &ivy).await;
    for page in ["/ui/audit", "/ui/uses?path=shop/db"] {
        admin.open(page).await.shows("/ui/secrets/shop/db");
        tab.open(page).await.shows("shop/db").lacks("/ui/secrets/shop/db");
    }
    tab.open("/ui/audit").await.shows("/ui/secrets/public/motd");
}
