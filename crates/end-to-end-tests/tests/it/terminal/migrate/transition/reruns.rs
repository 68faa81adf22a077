//! Reruns during a transition, after people were offboarded or enrolled at the destination.

use std::path::PathBuf;

use hyperion_vault_fixtures::openbao::OpenBao;
use serde_json::{Value, json};

use super::super::{Servers, paths};
use super::PASSWORD;
use crate::terminal::{expect_code, run};

const HOME: &str = r#"path "secret/data/{{identity.entity.id}}" { capabilities = ["read"] }"#;

/// Regression: a policy that nobody held made each first login a conflict, and `--overwrite` then enabled offboarded people
/// and dropped their second factors.
#[tokio::test]
async fn no_rerun_undoes_an_offboarding_or_drops_a_factor() {
    keep_protections(OpenBao::program()).await;
}

pub(super) async fn keep_protections(program: PathBuf) {
    let servers = Servers::with_logins(program, &["copied", "enrolled", "left", "home"], "0").await;
    let source = &servers.source;
    source.post("sys/policies/acl/home", json!({"policy": HOME})).await;
    source.post("auth/userpass/login/copied", json!({"password": PASSWORD})).await;
    servers.begin().await;
    for name in ["copied", "enrolled", "left", "home"] {
        servers.as_user(name, PASSWORD, 200).await;
    }
    for name in ["copied", "left"] {
        servers.post("admin/people/offboard", json!({"name": name}), 200).await;
    }
    servers.post("identity/mfa/method/totp", json!({"issuer": "test", "method_name": "app"}), 200).await;
    expect_code(&run(&servers.vault, &["mfa", "enroll", "enrolled"]), 0, "");
    let report = servers.migrate(&[], 0);
    assert_eq!(report.to_string().matches("disabled only at the destination").count(), 2, "{report}");

    // These changes make the source's entities matter.
    source.post("auth/userpass/users/home", json!({"token_policies": "home"})).await;
    for name in ["copied", "enrolled", "left"] {
        let id = source_entity(&servers, name).await;
        source.post(&format!("identity/entity/id/{id}"), json!({"metadata": {"team": "shop"}})).await;
    }
    let report = servers.migrate(&[], 1);
    let aliases = ["enrolled", "left"].map(|name| format!("identity/entity-alias/userpass/{name}"));
    assert_eq!(paths(&report, "conflict"), aliases);
    let advice = format!("--overwrite identity/entity/id/{}", source_entity(&servers, "home").await);
    assert!(report.to_string().contains(&advice), "{report}");

    servers.migrate(&["--overwrite=*", "--dry-run"], 0);
    for arguments in [&["--overwrite=*"][..], &[], &["--overwrite=*"]] {
        servers.migrate(arguments, 0);
        for name in ["copied", "enrolled", "left", "home"] {
            let entity = entity(&servers, name).await;
            assert_eq!(entity["id"], source_entity(&servers, name).await);
            assert_eq!(entity["disabled"], ["copied", "left"].contains(&name), "{name}");
            assert_eq!(entity["mfa_factors"].is_array(), name == "enrolled", "{name}");
        }
    }

    // The source hands the alias of an offboarded person to a colleague's entity.
    let other = source.post("identity/entity", json!({"name": "other"})).await["data"]["id"].take();
    let left = source.read(&format!("identity/entity/id/{}", source_entity(&servers, "left").await)).await;
    let alias = &left["aliases"][0];
    let moved = json!({"name": "left", "mount_accessor": alias["mount_accessor"], "canonical_id": other});
    source.post(&format!("identity/entity-alias/id/{}", alias["id"].as_str().unwrap()), moved).await;
    assert_eq!(paths(&servers.migrate(&["--overwrite=*"], 1), "conflict"), aliases[1..]);
    assert_eq!(entity(&servers, "left").await["disabled"], true);
}

async fn source_entity(servers: &Servers, name: &str) -> String {
    let criteria = by_alias(name, &servers.source.read("sys/auth").await);
    servers.source.post("identity/lookup/entity", criteria).await["data"]["id"].as_str().unwrap().to_owned()
}

async fn entity(servers: &Servers, name: &str) -> Value {
    let criteria = by_alias(name, &servers.read("sys/auth").await);
    servers.post("identity/lookup/entity", criteria, 200).await["data"].take()
}

fn by_alias(name: &str, methods: &Value) -> Value {
    json!({"alias_name": name, "alias_mount_accessor": methods["userpass/"]["accessor"]})
}
