//! An LDAP method, which only HashiCorp Vault has.

use hyperion_vault_fixtures::tools;
use reqwest::Method;
use serde_json::{Value, json};

use super::{Servers, Source, paths, total};
use crate::ldap::slapd::{SERVICE_PASSWORD, Slapd};
use crate::terminal::{command, expect_code, run_with_input};
use crate::vault::expect;

const LOGIN: &str = "auth/corp/login/ada";

#[tokio::test]
#[ignore = "needs a large program from conda-forge: run `cargo xtask soak migration`"]
async fn moves_a_directory_from_hashicorp_vault() {
    let (slapd, source) =
        (Slapd::start().await, Source::start(tools::installed("programs").join("bin/vault")));
    let policy =
        |capability| json!({"policy": format!("path \"secret/*\" {{ capabilities = [\"{capability}\"] }}")});
    source.post("sys/policies/acl/limited", policy("deny")).await;
    source.post("sys/auth/corp", json!({"type": "ldap"})).await;
    source.post("auth/corp/config", slapd.config()).await;
    source.post("auth/corp/groups/Dev%20Ops", json!({"policies": "ops"})).await;
    source.post("auth/corp/groups/eu/local", json!({"policies": "limited"})).await;
    source.post("auth/corp/users/ada", json!({"policies": "own", "groups": "x,EU/local"})).await;
    source.post("identity/group/name/unix", json!({"type": "external", "policies": "unix"})).await;
    let alias = json!({"name": "unix", "mount_accessor": source.read("sys/auth").await["corp/"]["accessor"],
        "canonical_id": source.read("identity/group/name/unix").await["id"]});
    source.post("identity/group-alias", alias).await;
    let password = json!({"password": "password-of-ada"});
    let before = expect(source.anonymous(Method::POST, LOGIN).json(&password), 200).await["auth"].take();

    let servers = Servers::start(source).await;
    servers.migrate(&["--dry-run"], 0);
    servers.post("sys/policies/acl/limited", policy("read"), 204).await;
    assert_eq!(paths(&servers.migrate(&[], 1), "rights"), ["auth/corp/config"]);
    servers.post(LOGIN, password.clone(), 400).await;
    let report = servers.migrate(&["--overwrite=sys/policies/acl/limited"], 0);
    assert!(report.to_string().contains("auth edit corp bindpass=-"), "{report}");
    assert!(report.to_string().contains("user relink --all --path corp"), "{report}");
    assert!(servers.post(LOGIN, password.clone(), 503).await.to_string().contains("without bindpass"));
    let mut edit = command(&servers.vault, &["auth", "edit", "corp", "bindpass=-"]);
    expect_code(&run_with_input(&mut edit, SERVICE_PASSWORD.as_bytes()), 0, "");
    // A person can be managed before their first login here.
    servers.post("admin/people/enable", json!({"name": "corp/ada"}), 204).await;
    servers.source.post("auth/corp/config", json!({"max_page_size": 3})).await;
    assert_eq!(total(&servers.migrate(&[], 0), "updated"), 1);

    let after = servers.post(LOGIN, password, 200).await["auth"].take();
    let rights = |auth: &Value| {
        ["policies", "identity_policies", "lease_duration", "entity_id"].map(|key| auth[key].clone())
    };
    assert_eq!(rights(&after), rights(&before));
    assert_eq!(after["policies"], json!(["default", "limited", "ops", "own", "unix"]));
}

/// Regression: the report said "verified", yet someone who was disabled in Vault got a new entity and logged in.
#[tokio::test]
#[ignore = "needs a large program from conda-forge: run `cargo xtask soak migration`"]
async fn holds_back_a_directory_whose_aliases_come_from_the_dn() {
    let slapd = Slapd::start().await;
    let source = Source::start(tools::installed("programs").join("bin/vault"));
    source.post("sys/auth/corp", json!({"type": "ldap"})).await;
    source.post("auth/corp/config", slapd.config()).await;
    source
        .post(
            "auth/corp/config",
            json!({"userfilter": "(mail={{.Username}}@example.org)", "username_as_alias": true}),
        )
        .await;
    let entity = source.post("identity/entity", json!({"disabled": true})).await["data"]["id"].take();
    let accessor = source.read("sys/auth").await["corp/"]["accessor"].take();
    let alias = json!({"name": "ada", "mount_accessor": accessor, "canonical_id": entity});
    source.post("identity/entity-alias", alias).await;

    let servers = Servers::start(source).await;
    assert_eq!(paths(&servers.migrate(&[], 1), "rights"), ["auth/corp/config"]);
    servers.source.post("auth/corp/config", slapd.config()).await;
    servers.source.post("auth/corp/config", json!({"username_as_alias": false})).await;
    servers.migrate(&[], 0);
}
