//! `migrate` from another hyperion-vault.

use reqwest::Method;
use serde_json::{Value, json};

use super::{CANARY, paths, total};
use crate::terminal::{command, expect_code, policy_token, run};
use crate::vault::{ADMIN, Vault, expect};

const WITHOUT_LOGINS: &str = "--without-logins";

fn start(commands: &[&str]) -> Vault {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    commands.iter().for_each(|line| cli(&vault, line));
    vault
}

#[track_caller]
fn cli(vault: &Vault, line: &str) {
    expect_code(&run(vault, &Vec::from_iter(line.split(' '))), 0, "");
}

#[track_caller]
fn migrate((old, token): (&Vault, &str), new: &Vault, arguments: &[&str], code: i32) -> Value {
    let mut migrate = command(new, &["migrate", "--json", "--from", &format!("http://{}", old.address())]);
    let output = migrate.args(arguments).env("VAULT_SOURCE_TOKEN", token).output().unwrap();
    expect_code(&output, code, "findings");
    assert!(!String::from_utf8_lossy(&output.stdout).contains(CANARY));
    serde_json::from_slice(&output.stdout).unwrap()
}

async fn get(vault: &Vault, path: &str) -> Value {
    let mut body = vault.expect(Method::GET, &format!("/v1/{path}"), Value::Null, 200).await;
    if let Some(fields) = body.as_object_mut() {
        fields.retain(|name, _| !["created_at", "request_id"].contains(&name.as_str()));
    }
    body
}

async fn post(vault: &Vault, path: &str, body: Value) {
    let response = vault.admin(Method::POST, &format!("/v1/{path}")).json(&body).send().await.unwrap();
    assert!(response.status().is_success(), "{path}: {:?}", response.text().await);
}

async fn development_server() -> Vault {
    let old = start(&["project create shop -e dev,prod", "user create ada --generate --role shop-dev"]);
    for (path, body) in [
        ("secret/data/shop/dev", json!({"data": {"KEY": CANARY}})),
        ("sys/mounts/team", json!({"type": "kv-v2"})),
        ("team/data/blog/live/db", json!({"data": {"KEY": CANARY}})),
        ("secrets", json!({"name": "text", "kind": "manual", "value": CANARY, "description": "a note"})),
        ("secrets", json!({"name": "pair", "kind": "manual", "username": "u", "password": CANARY})),
        ("secrets", json!({"name": "rotated", "kind": "automatic", "rotation_interval_secs": 3_600})),
        ("roles", json!({"name": "boss", "is_admin": true})),
        (
            "roles",
            json!({"name": "ci", "description": "jobs", "permissions": [{"action": "read", "path": "t*"}]}),
        ),
        ("sys/policies/acl/default", json!({"policy": r#"path "*" { capabilities = ["read"] }"#})),
        ("sys/quotas/rate-limit/trial", json!({"rate": 10_000})),
    ] {
        post(&old, path, body).await;
    }
    cli(&old, "project create /team/blog --yes");
    cli(&old, "group create leads --member ada --role shop-prod");
    cli(&old, "project edit shop --add-owner-group leads");
    old
}

/// A copy of an environment is another environment.
async fn without_ids(vault: &Vault, path: &str) -> Value {
    let mut found = get(vault, path).await;
    found.as_object_mut().unwrap().remove("environment_ids");
    found
}

/// Regression test: the copy was called verified without roles and projects, and with text secrets turned into maps.
#[tokio::test]
async fn moves_a_development_server() {
    let old = development_server().await;
    let issued = old.expect(Method::POST, "/v1/tokens", json!({"name": "dev", "role": "admin"}), 201).await;
    let source = (&old, issued["token"].as_str().unwrap());
    let new = start(&["user create ada --generate --role admin"]);
    let settings = async || {
        let paths = ["auth/userpass/users/ada", "sys/auth", "sys/policies/acl/default", "admin/groups"];
        futures::future::join_all(paths.map(|path| get(&new, path))).await
    };
    let before = settings().await;

    let plan = migrate(source, &new, &[WITHOUT_LOGINS, "--dry-run"], 0);
    let report = migrate(source, &new, &[WITHOUT_LOGINS], 0);
    for (kind, created) in [("secrets", 6), ("projects", 2), ("roles", 7)] {
        assert_eq!(plan["counts"][kind]["created"], created);
        assert_eq!(report["counts"][kind], plan["counts"][kind]);
    }
    for path in
        ["secrets/text", "secrets/pair", "secrets/shop/dev", "roles/ci", "admin/projects/%2Fteam%2Fblog"]
    {
        assert_eq!(without_ids(&new, path).await, without_ids(&old, path).await, "{path}");
    }
    let shop = "admin/projects/shop";
    assert_eq!(get(&new, shop).await["environments"], get(&old, shop).await["environments"]);
    assert_eq!(get(&new, "secrets?prefix=text").await[0]["description"], "a note");
    for path in ["admin/projects/secret/shop", "roles/boss", "secret/rotated", "sys/auth", "tokens/dev"] {
        assert!(paths(&report, "manual").contains(&path), "{path}: {report}");
    }
    assert_eq!(settings().await, before);
    expect(new.request(Method::GET, "/v1/roles").bearer_auth(source.1), 401).await;
    for path in ["/v1/roles/boss", "/v1/sys/quotas/rate-limit/trial"] {
        expect(new.admin(Method::GET, path), 404).await;
    }
    let again = migrate(source, &new, &[WITHOUT_LOGINS], 0);
    assert_eq!(total(&again, "created") + total(&again, "updated"), 0);

    cli(&old, "env create demo --in shop --yes");
    cli(&old, "role delete ci --yes");
    new.expect(Method::PUT, "/v1/secrets/text", json!({"value": "production"}), 200).await;
    new.expect(Method::PUT, "/v1/roles/shop-prod/permissions", json!({"permissions": []}), 200).await;
    let later = migrate(source, &new, &[WITHOUT_LOGINS], 1);
    assert_eq!(paths(&later, "conflict"), ["roles/shop-prod", "secret/text"]);
    assert_eq!(paths(&later, "removed"), ["roles/ci"]);
    assert_eq!(get(&new, shop).await["environments"][0]["write_role"], "shop-demo");
    assert_eq!(get(&new, "secrets/text").await["value"], "production");
}

#[tokio::test]
async fn holds_back_what_would_get_other_rights() {
    let old = development_server().await;
    let new = start(&[]);
    post(&new, "roles", json!({"name": "shop-dev", "permissions": [{"action": "read", "path": "*"}]})).await;
    let rename = "--rename-mount=team=web";
    let report = migrate((&old, ADMIN), &new, &[rename], 1);
    assert_eq!(paths(&report, "conflict"), ["roles/shop-dev"]);
    assert_eq!(paths(&report, "failed"), ["admin/projects/secret/shop"]);
    assert_eq!(paths(&report, "rights"), ["auth/userpass/users/ada"]);
    assert!(paths(&report, "manual").contains(&"identity/group/name/leads"), "{report}");
    expect(new.admin(Method::GET, "/v1/auth/userpass/users/ada"), 404).await;
    assert_eq!(get(&new, "roles/blog-live-read").await["path_permissions"][0]["path"], "/web/blog/live");

    let resolved = [rename, "--overwrite=roles/shop-dev", "--accept-rights=auth/userpass/users/ada"];
    migrate((&old, ADMIN), &new, &resolved, 0);
    assert_eq!(get(&new, "admin/projects/shop").await["environments"][0]["write_role"], "shop-dev");

    let reader = policy_token(&old, r#"path "*" { capabilities = ["read", "list"] }"#).await;
    let partial = migrate((&old, &reader), &new, &resolved, 1);
    assert!(paths(&partial, "denied").contains(&"admin/notifications"), "{partial}");
}

#[tokio::test]
async fn reports_neither_an_unconnected_aws_mount_nor_a_method_that_a_template_names_by_path() {
    let old = start(&["mount create aws --type aws", "auth create approle"]);
    post(&old, "aws/config/root", json!({"region": "eu-west-1"})).await;
    let role = json!({"key": "default", "template": r#"{"job": {{identity.entity.aliases.approle.name}} }"#});
    post(&old, "identity/oidc/role/app", role).await;
    let new = start(&[]);
    let report = migrate((&old, ADMIN), &new, &[], 0);
    let manual = paths(&report, "manual");
    assert!(!manual.contains(&"aws/config/root") && !manual.contains(&"identity/oidc/role/app"), "{report}");
    assert_eq!(get(&new, "aws/config/root").await["data"]["region"], "eu-west-1");
}

#[tokio::test]
async fn a_login_arrives_as_a_layer_in_its_place() {
    let old = start(&["project create shop -e base,prod,web"]);
    let login = json!({"name": "web", "kind": "manual", "username": "web", "password": "first"});
    old.expect(Method::POST, "/v1/secrets", login, 201).await;
    cli(&old, "project layer shop -e prod --add /secret/web --as PG --yes");
    cli(&old, "project layer shop -e prod --add base --yes");
    let new = start(&[]);
    let copy_and_compare = async || {
        migrate((&old, ADMIN), &new, &[WITHOUT_LOGINS], 0);
        for path in ["admin/projects/shop", "roles/shop-prod", "roles/shop-prod-read"] {
            assert_eq!(without_ids(&new, path).await, without_ids(&old, path).await, "{path}");
        }
    };
    copy_and_compare().await;
    assert_eq!(get(&new, "admin/projects/shop").await["layers"]["prod"][0]["prefix"], "PG");
    for change in [
        "project share /secret/web --withdraw shop --yes",
        "project share /secret/web --with shop --yes",
        "project layer shop -e prod --remove /secret/web --yes",
    ] {
        cli(&old, change);
        copy_and_compare().await;
    }
}

#[tokio::test]
async fn layers_and_shares_arrive_with_their_roles() {
    let old = start(&[
        "project create shop -e base,prod",
        "project create tools -e common",
        "project share tools -e common --with shop --yes",
        "project layer shop -e prod --add tools/common,base --yes",
        "project edit shop --expand true",
    ]);
    let new = start(&[]);
    let copy_and_compare = async || {
        migrate((&old, ADMIN), &new, &[WITHOUT_LOGINS], 0);
        for path in ["admin/projects/shop", "admin/projects/tools", "roles/shop-prod", "roles/shop-prod-read"]
        {
            assert_eq!(without_ids(&new, path).await, without_ids(&old, path).await, "{path}");
        }
    };
    copy_and_compare().await;
    expect(new.admin(Method::GET, "/v1/roles/shop-prod-2"), 404).await;
    cli(&old, "project share tools -e common --withdraw shop --yes");
    copy_and_compare().await;
    cli(&old, "project layer shop -e prod --remove tools/common --yes");
    cli(&old, "project edit shop --expand false --mask true");
    copy_and_compare().await;
}

#[tokio::test]
async fn indirect_layers_arrive_as_such() {
    let old = start(&[
        "project create app -e prod",
        "project create shop -e base,extra,prod",
        "project layer shop -e prod --add base --yes",
        "project share shop -e prod --with app --yes",
        "project layer app -e prod --add shop/prod --yes",
    ]);
    let new = start(&[]);
    for change in ["--add extra", "--remove base", "--add base"] {
        cli(&old, &format!("project layer shop -e prod {change} --yes"));
        migrate((&old, ADMIN), &new, &[WITHOUT_LOGINS], 0);
        for path in ["admin/projects/app", "admin/projects/shop", "roles/app-prod-read"] {
            assert_eq!(without_ids(&new, path).await, without_ids(&old, path).await, "{path}");
        }
    }
    assert_eq!(get(&new, "admin/projects/app").await["layers"]["prod"][1]["is_indirect"], true);
}
