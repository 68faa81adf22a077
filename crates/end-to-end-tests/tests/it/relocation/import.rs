//! Importing a secret with its history.

use hyperion_vault_core::limits::VALUE_BYTES_MAX;
use reqwest::Method;
use serde_json::{Value, json};

use crate::vault::{Vault, expect};

const THEN: &str = "2020-01-02T03:04:05.678Z";
const IMPORT: &str = "/v1/secrets/app/db/import";

/// A request that needs only the permission to create the secret.
pub(crate) fn one_version(value: &str) -> Value {
    history([version(1, value)])
}

fn version(number: u64, value: &str) -> Value {
    json!({"version": number, "created_at": THEN, "data": {"key": value}})
}

fn history(versions: impl IntoIterator<Item = Value>) -> Value {
    json!({"created_at": THEN, "updated_at": THEN, "versions": Vec::from_iter(versions)})
}

fn with(mut object: Value, name: &str, value: Value) -> Value {
    object[name] = value;
    object
}

async fn read(vault: &Vault, number: u64, status: u16) -> Value {
    let path = format!("/v1/secret/data/app/db?version={number}");
    vault.expect(Method::GET, &path, Value::Null, status).await["data"]["data"]["key"].take()
}

#[tokio::test]
async fn pruned_history_survives_a_restart_and_continues() {
    let mut vault = Vault::start(&[]);
    // Together, these values exceed both a log entry and the usual body limit.
    let value = |number: u64| number.to_string().repeat(if number < 996 { VALUE_BYTES_MAX / 5 } else { 1 });
    let mut versions: Vec<_> = (991..=1_000).map(|number| version(number, &value(number))).collect();
    versions[1]["deleted_at"] = json!(THEN);
    versions[2] = json!({"version": 993, "created_at": THEN, "destroyed": true});
    let request = with(history(versions), "custom_metadata", json!({"owner": "shop"}));
    assert_eq!(vault.expect(Method::POST, IMPORT, request, 200).await["version"], 1_000);
    vault.kill();
    vault.resume();
    let metadata =
        vault.expect(Method::GET, "/v1/secret/metadata/app/db", Value::Null, 200).await["data"].take();
    assert_eq!((&metadata["oldest_version"], &metadata["created_time"]), (&json!(991), &json!(THEN)));
    assert_eq!(metadata["custom_metadata"], json!({"owner": "shop"}));
    assert_eq!(
        metadata["versions"]["992"],
        json!({"created_time": THEN, "deletion_time": THEN, "destroyed": false})
    );
    assert_eq!(metadata["versions"]["993"]["destroyed"], true);
    read(&vault, 992, 404).await;
    vault.expect(Method::POST, "/v1/secret/undelete/app/db", json!({"versions": [992]}), 204).await;
    for number in [991, 992, 995, 1_000] {
        assert!(read(&vault, number, 200).await == value(number), "{number}");
    }
    let written =
        vault.expect(Method::POST, "/v1/secret/data/app/db", json!({"data": {"key": "next"}}), 200).await;
    assert_eq!(written["data"]["version"], 1_001);
    let backup = vault.admin(Method::GET, "/v1/backup").send().await.unwrap().text().await.unwrap();
    assert_eq!(backup.matches(r#""type":"secret""#).count(), 1, "the staged copy remains");
}

#[tokio::test]
async fn replaces_only_the_expected_state() {
    let vault = Vault::start(&[]);
    let kept = json!({"version": 1, "created_at": THEN});
    let replacing = |updated_at: &Value| {
        with(
            history([kept.clone(), version(2, "two")]),
            "replaces",
            json!({"version": 1, "updated_at": updated_at}),
        )
    };
    vault.expect(Method::POST, IMPORT, replacing(&json!(THEN)), 409).await;
    vault.expect(Method::POST, IMPORT, one_version("one"), 200).await;
    vault.expect(Method::POST, IMPORT, one_version("other"), 409).await;
    let changed = vault.expect(Method::PUT, "/v1/secrets/app/db", json!({"description": "d"}), 200).await;
    vault.expect(Method::POST, IMPORT, replacing(&json!(THEN)), 409).await;
    vault.expect(Method::POST, IMPORT, replacing(&changed["updated_at"]), 200).await;
    assert_eq!([read(&vault, 1, 200).await, read(&vault, 2, 200).await], ["one", "two"]);

    for invalid in [
        history([version(0, "a")]),
        history([version(u64::MAX, "a")]),
        history([version(2, "a"), version(2, "b")]),
        history((1..=102).map(|number| version(number, "a"))),
        history([kept.clone()]),
        history([with(version(1, "a"), "destroyed", json!(true))]),
        history([with(version(1, "a"), "data", json!("text"))]),
        with(one_version("a"), "created_at", json!("yesterday")),
        with(one_version("a"), "versions_max", json!(101)),
    ] {
        vault.expect(Method::POST, "/v1/secrets/other/import", invalid, 400).await;
    }
}

#[tokio::test]
async fn needs_the_permissions_of_the_equivalent_requests() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let grants = [
        ("data", "create"),
        ("data", "update"),
        ("data", "read"),
        ("metadata", "create"),
        ("metadata", "delete"),
        ("delete", "update"),
        ("undelete", "update"),
        ("destroy", "update"),
    ];
    let token = vault.expect(Method::POST, "/v1/auth/token/create", json!({"policies": ["p"]}), 200).await;
    let token = token["auth"]["client_token"].as_str().unwrap();
    let import = async |missing: Option<usize>, request: &Value, status| {
        let granted = grants.iter().enumerate().filter(|(index, _)| Some(*index) != missing);
        let rule = |(_, (folder, capability))| {
            format!(r#"path "secret/{folder}/*" {{ capabilities = ["{capability}"] }}"#)
        };
        let policy = granted.map(|(index, grant)| rule((index, *grant))).collect::<Vec<_>>().join("\n");
        let write = vault.admin(Method::POST, "/v1/sys/policies/acl/p").json(&json!({"policy": policy}));
        // The first write warns that a token already names the policy.
        write.send().await.unwrap().error_for_status().unwrap();
        expect(vault.request(Method::POST, IMPORT).bearer_auth(token).json(request), status).await;
    };
    vault.expect(Method::POST, IMPORT, one_version("one"), 200).await;
    let kept = json!({"version": 1, "created_at": THEN, "deleted_at": THEN});
    let request = history([kept, json!({"version": 2, "created_at": THEN, "destroyed": true})]);
    let request = with(
        with(request, "cas_required", json!(true)),
        "replaces",
        json!({"version": 1, "updated_at": THEN}),
    );
    for missing in 0..grants.len() {
        import(Some(missing), &request, 403).await;
    }
    import(None, &request, 200).await;

    vault.expect(Method::DELETE, "/v1/secret/metadata/app/db", Value::Null, 204).await;
    vault.expect(Method::POST, "/v1/secret/config", json!({"delete_version_after": "1h"}), 204).await;
    import(None, &one_version("outlives the mount's limit"), 403).await;
    vault.expect(Method::POST, IMPORT, one_version("by an admin"), 200).await;
}
