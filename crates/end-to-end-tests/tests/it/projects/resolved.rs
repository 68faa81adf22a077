//! Reading an environment with its layers merged and its references expanded, through both APIs.

mod failures;

use std::collections::BTreeSet;

use reqwest::Method;
use serde_json::{Value, json};

use super::{Caller, INSIST, STORED, assert_mentions};
use crate::backup::{backup, restore_whole};
use crate::callers::{issue_token, token_with_permissions};
use crate::engines::audit_records;
use crate::vault::{Vault, expect};

const PLAIN: &str = "secret/data/shop/prod";
const RESOLVED: &str = "sys/resolved/secret/data/shop/prod";
const NATIVE_PLAIN: &str = "secrets/shop/prod";
const NATIVE_RESOLVED: &str = "batch/resolved/shop/prod";

fn stored() -> Value {
    json!({"PASSWORD": "live-password", "URL": "https://${HOST}/${PASSWORD}"})
}

fn whole(host: &str) -> Value {
    json!({"HOST": host, "PASSWORD": "live-password", "URL": format!("https://{host}/live-password")})
}

impl<'a> Caller<'a> {
    /// Creates `prod` with the layer `base` and references, in the mount at `mount`.
    pub(super) async fn shop_in(vault: &'a Vault, mount: &str) -> Caller<'a> {
        let admin = Caller::admin(vault);
        let project = format!("@/%2F{mount}%2Fshop");
        let environments = [("base", json!({"HOST": "one"})), ("prod", stored())]
            .map(|(name, variables)| json!({"name": name, "variables": variables.to_string()}));
        admin.send(&format!("PUT {project}"), json!({"environments": environments}), 200).await;
        admin
            .send(&format!("POST {project}/layers"), json!({"environments": ["prod"], "add": ["base"]}), 200)
            .await;
        admin.send(&format!("POST {project}/settings"), json!({"expand": true}), 200).await;
        admin
    }

    async fn put(&self, name: &str, data: Value) {
        self.send_with(&[STORED, INSIST], &format!("POST secret/data/{name}"), json!({"data": data}), 200)
            .await;
    }

    async fn layer(&self, change: &str, layer: &str) {
        self.send("POST @/shop/layers", json!({"environments": ["prod"], change: [layer]}), 200).await;
    }

    /// Reads a map through either API.
    pub(super) async fn variables(&self, path: &str) -> Value {
        let read = self.get(path, 200).await;
        if read["request_id"].is_null() { read["data"].clone() } else { read["data"]["data"].clone() }
    }

    async fn version(&self) -> u64 {
        self.get(PLAIN, 200).await["data"]["metadata"]["version"].as_u64().unwrap()
    }

    async fn issue(&self, token: Value) -> Caller<'a> {
        Caller(self.0, issue_token(self.0, token).await)
    }

    async fn policy(&self, name: &str, path: &str, capabilities: &[&str]) {
        let policy = format!("path {path:?} {{ capabilities = {capabilities:?} }}");
        self.send(&format!("PUT sys/policies/acl/{name}"), json!({"policy": policy}), 204).await;
    }

    /// Checks that all four ways to read `shop/prod` fail, name `cause` and show no value.
    async fn is_refused(&self, status: u16, cause: &str) {
        for path in [PLAIN, RESOLVED, NATIVE_PLAIN, NATIVE_RESOLVED] {
            let error = self.get(path, status).await;
            assert_mentions(&error, cause);
            assert!(!error.to_string().contains("live-password"), "{error}");
        }
    }
}

#[tokio::test]
async fn a_plain_read_is_resolved_for_every_caller() {
    let vault = Vault::start(&[]);
    let admin = Caller::shop_in(&vault, "secret").await;
    admin.policy("patches", PLAIN, &["read", "patch"]).await;
    admin.policy("reads", "secret/data/shop/*", &["read"]).await;
    for (name, roles, policies) in [
        ("reader", vec!["shop-prod-read"], vec![]),
        ("patcher", vec!["shop-prod-read"], vec!["patches"]),
        ("writer", vec!["shop-prod"], vec![]),
        ("also-admin", vec!["shop-prod-read", "admin"], vec![]),
        ("by-policy", vec![], vec!["reads"]),
    ] {
        let caller = admin.issue(json!({"name": name, "roles": roles, "policies": policies})).await;
        for path in [PLAIN, NATIVE_PLAIN, RESOLVED, NATIVE_RESOLVED, "secret/data/shop/prod?version=-1"] {
            assert_eq!(caller.variables(path).await, whole("one"), "{name}");
        }
        assert_eq!(caller.stored("shop/prod").await, stored(), "{name}");
    }
    admin
        .issue(json!({"name": "no-layer", "policies": ["patches"]}))
        .await
        .is_refused(403, "shop/base")
        .await;

    let web = admin.holder("shop-prod-read").await;
    for path in [PLAIN, NATIVE_PLAIN] {
        let first = format!("GET {path}?version=1");
        assert_mentions(&web.send(&first, Value::Null, 400).await, "X-Vault-Layers: stored");
        for value in ["stored", "false", "2"] {
            assert_mentions(&web.send_with(&[(STORED.0, value)], &first, Value::Null, 200).await, "${HOST}");
        }
    }
    let outdated =
        web.send_with(&[(STORED.0, "true")], &format!("GET {NATIVE_PLAIN}"), Value::Null, 409).await;
    assert_mentions(&outdated, "this client cannot merge");
    assert_eq!(web.get("secrets/shop/prod?field=URL", 200).await["value"], whole("one")["URL"]);
    let keys = web.get("secret/subkeys/shop/prod", 200).await;
    assert_eq!(keys["data"]["subkeys"], json!({"HOST": null, "PASSWORD": null, "URL": null}));
    let batch = web.send("POST batch/secrets", json!({"names": ["shop/base", "shop/prod"]}), 200).await;
    assert_eq!([&batch[0]["data"], &batch[1]["data"]], [&json!({"HOST": "one"}), &whole("one")]);

    let wrapping = vault.request(Method::GET, &format!("/v1/{PLAIN}")).header("x-vault-wrap-ttl", "60");
    let wrapped = expect(wrapping.bearer_auth(&web.1), 200).await;
    let receiver = Caller(&vault, wrapped["wrap_info"]["token"].as_str().unwrap().to_owned());
    assert_eq!(receiver.send("POST sys/wrapping/unwrap", json!({}), 200).await["data"]["data"], whole("one"));

    admin.put("shop/base", json!({"HOST": "one", "LINK": "${URL}"})).await;
    assert_mentions(&web.get("secret/data/shop/base", 400).await, "no source defines URL");
    assert_eq!(web.stored("shop/base").await["LINK"], "${URL}");
}

#[tokio::test]
async fn a_reader_without_a_token_gets_all_of_it_too() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "none")]);
    Caller::shop_in(&vault, "secret").await;
    let read = expect(vault.request(Method::GET, &format!("/v1/{NATIVE_PLAIN}")), 200).await;
    assert_eq!(read["data"], whole("one"));
}

#[tokio::test]
async fn without_a_layer_the_content_decides() {
    let vault = Vault::start(&[]);
    let admin = Caller::shop_in(&vault, "secret").await;
    let base = "secret/data/shop/base";
    assert_eq!(admin.get(base, 200).await["data"]["metadata"]["version"], 1);
    admin.send(&format!("POST {base}"), json!({"data": {"HOST": "one", "TEXT": "$${HOST}"}}), 200).await;
    assert_eq!(admin.variables(base).await["TEXT"], "${HOST}");
    admin.send(&format!("POST {base}"), json!({"data": {"HOST": "one"}}), 400).await;

    admin.create("wiki", &["dev"], 200).await;
    for _ in 0..2 {
        admin.send("POST secret/data/wiki/dev", json!({"data": {"KEY": "${literal}"}}), 200).await;
        assert_eq!(admin.value("wiki/dev").await, "${literal}");
    }
}

#[tokio::test]
async fn an_overridden_spelling_keeps_its_key() {
    let vault = Vault::start(&[]);
    let admin = Caller::shop_in(&vault, "secret").await;
    admin.put("shop/base", json!({"db-host": "inherited"})).await;
    admin.put("shop/prod", json!({"DB_HOST": "own"})).await;
    assert_eq!(admin.variables(PLAIN).await, json!({"db-host": "own", "DB_HOST": "own"}));
}

#[tokio::test]
async fn one_response_has_all_sources() {
    let vault = Vault::start(&[]);
    let web = Caller::shop_in(&vault, "secret").await.holder("shop-prod-read").await;
    let headers = [(STORED.0, "2"), ("x-vault-sources", "true")];
    let sources = web.send_with(&headers, &format!("GET {NATIVE_PLAIN}"), Value::Null, 200).await;
    assert_eq!([&sources[0]["name"], &sources[1]["name"]], ["shop/base", "shop/prod"]);
    assert_eq!([&sources[0]["data"], &sources[1]["data"]], [&json!({"HOST": "one"}), &stored()]);
}

#[tokio::test]
async fn metadata_has_the_stored_history_even_without_a_layer() {
    let vault = Vault::start(&[]);
    let admin = Caller::shop_in(&vault, "secret").await;
    admin.put("shop/prod", stored()).await;
    let version = admin.version().await.to_string();
    let metadata = admin.get("secret/metadata/shop/prod", 200).await["data"].take();
    let listed = BTreeSet::from_iter(metadata["versions"].as_object().unwrap().keys().map(String::as_str));
    assert_eq!(listed, ["1", "2", &version].into());
    admin
        .send("POST secret/destroy/shop/prod", json!({"versions": [metadata["current_version"]]}), 400)
        .await;

    admin.send_with(&[INSIST], "DELETE secret/metadata/shop/base", Value::Null, 204).await;
    let broken = admin.get("secret/metadata/shop/prod", 200).await["data"].take();
    assert!(broken["versions"]["2"].is_object() && broken["current_version"] != metadata["current_version"]);
}

#[tokio::test]
async fn the_resolved_path_lists_only_environments() {
    let vault = Vault::start(&[]);
    let admin = Caller::shop_in(&vault, "secret").await;
    for name in ["shop/notes", "shop/qa/db", "other/db"] {
        admin.put(name, json!({"KEY": "value"})).await;
    }
    admin.send("PUT @/shop", json!({"environments": [{"name": "qa"}]}), 200).await;
    for (folder, keys) in [("", json!(["shop/"])), ("shop/", json!(["base", "prod", "qa"]))] {
        let listed = admin.get(&format!("sys/resolved/secret/metadata/{folder}?list=true"), 200).await;
        assert_eq!(listed["data"]["keys"], keys);
    }
    admin.get("sys/resolved/secret/metadata/other?list=true", 404).await;
    admin.get("sys/resolved/secret/data/application", 404).await;
    admin.holder("shop-prod-read").await.get("sys/resolved/secret/metadata/other?list=true", 403).await;
}

#[tokio::test]
async fn a_layer_of_another_project_is_expanded_as_it_is_there() {
    let vault = Vault::start(&[]);
    let admin = Caller::shop_in(&vault, "secret").await;
    admin.create("worker", &["prod"], 200).await;
    admin.put("worker/prod", json!({"OWN": "${HOST}"})).await;
    admin.send("POST @/shop/layers", json!({"environments": ["prod"], "share_with": ["worker"]}), 200).await;
    admin.send("POST @/worker/layers", json!({"environments": ["prod"], "add": ["shop/prod"]}), 200).await;
    let mut expected = whole("one");
    expected["OWN"] = "${HOST}".into();
    assert_eq!(admin.holder("worker-prod-read").await.variables("secret/data/worker/prod").await, expected);
}

#[tokio::test]
async fn a_resolved_read_takes_one_use_of_the_token() {
    let vault = Vault::start(&[]);
    let admin = Caller::shop_in(&vault, "secret").await;
    admin.send("POST sys/auth/approle", json!({"type": "approle"}), 204).await;
    admin
        .send(
            "POST auth/approle/role/web",
            json!({"token_roles": "shop-prod-read", "token_num_uses": 3}),
            204,
        )
        .await;
    let role_id = admin.get("auth/approle/role/web/role-id", 200).await["data"]["role_id"].clone();
    let secret_id =
        admin.send("POST auth/approle/role/web/secret-id", json!({}), 200).await["data"]["secret_id"].clone();
    let login =
        admin.send("POST auth/approle/login", json!({"role_id": role_id, "secret_id": secret_id}), 200).await;
    let web = Caller(&vault, login["auth"]["client_token"].as_str().unwrap().to_owned());
    assert_eq!(web.variables(PLAIN).await, whole("one"));
    assert_eq!(web.variables(NATIVE_PLAIN).await, whole("one"));
    assert_eq!(web.variables(RESOLVED).await, whole("one"));
    // Each read took one of its three uses.
    assert_mentions(&web.get(PLAIN, 403).await, "invalid token");
}

#[tokio::test]
async fn the_version_follows_every_source_and_setting() {
    let vault = Vault::start(&[]);
    let admin = Caller::shop_in(&vault, "secret").await;
    let web = admin.holder("shop-prod-read").await;
    let first = web.version().await;
    admin.create("shop", &["extra"], 200).await;
    assert_eq!(web.version().await, first);
    let saved = backup(&vault).await;

    let mut seen = BTreeSet::from([first]);
    let mut has_changed = async || {
        let version = web.version().await;
        assert!(i32::try_from(version).is_ok() && seen.insert(version), "{version}");
        assert_eq!(web.get("secret/metadata/shop/prod", 200).await["data"]["current_version"], version);
        assert_eq!(web.get(NATIVE_PLAIN, 200).await["version"], version);
        assert_eq!(web.variables(&format!("{PLAIN}?version={version}")).await, web.variables(PLAIN).await);
        for path in [PLAIN, RESOLVED, NATIVE_PLAIN] {
            assert_mentions(
                &web.get(&format!("{path}?version={first}"), 400).await,
                "only the current version",
            );
        }
    };
    admin.put("shop/base", json!({"HOST": "two"})).await;
    has_changed().await;
    assert_eq!(web.variables(PLAIN).await, whole("two"));
    admin.layer("add", "extra").await;
    has_changed().await;
    admin.send("POST @/shop/settings", json!({"expand": false}), 200).await;
    has_changed().await;
    assert_eq!(web.variables(PLAIN).await["URL"], stored()["URL"]);

    restore_whole(&vault, &saved).await;
    assert_eq!(web.variables(PLAIN).await, whole("one"));
    admin.put("shop/base", json!({"HOST": "three"})).await;
    has_changed().await;
    assert_eq!(web.variables(PLAIN).await, whole("three"));
}

#[tokio::test]
async fn serves_other_mounts_and_version_1() {
    let vault = Vault::start(&[]);
    Caller::admin(&vault).send("POST sys/mounts/old", json!({"type": "kv"}), 204).await;
    let admin = Caller::shop_in(&vault, "old").await;
    let role = admin.get("@/%2Fold%2Fshop", 200).await["environments"][1]["read_role"].clone();
    let web = admin.holder(role.as_str().unwrap()).await;
    assert_eq!(web.get("old/shop/prod", 200).await["data"], whole("one"));
    assert_eq!(web.variables("sys/resolved/old/data/shop/prod").await, whole("one"));
    assert_eq!(web.variables("batch/resolved/shop/prod?mount=old").await, whole("one"));
    let mount = web.get("sys/internal/ui/mounts/sys/resolved/old/shop/prod", 200).await["data"].clone();
    assert_eq!([&mount["path"], &mount["options"]["version"]], ["sys/resolved/old/", "2"]);

    let outsider = Caller(&vault, token_with_permissions(&vault, "outsider", &[("read", "wiki/*")]).await);
    for path in ["old/data/shop/prod", "none/data/shop/prod", "secret/data/shop/prod"] {
        outsider.get(&format!("sys/resolved/{path}"), 403).await;
        if !path.starts_with("secret") {
            outsider.get(&format!("sys/internal/ui/mounts/sys/resolved/{path}"), 403).await;
        }
    }
    let written = admin.send("POST sys/resolved/old/data/shop/prod", json!({"data": {}}), 405).await;
    assert_mentions(&written, "at old/shop/prod");
    assert_mentions(&admin.send(&format!("PUT {NATIVE_RESOLVED}"), json!({}), 405).await, "/v1/secrets/");
}

#[tokio::test]
async fn a_folder_resolves_to_its_variables() {
    let vault = Vault::start(&[]);
    let admin = Caller::admin(&vault);
    for (name, value) in [("api-key", "key"), ("hidden-name", "other")] {
        let secret = json!({"name": format!("shop/prod/{name}"), "kind": "manual", "value": value});
        admin.send("POST secrets", secret, 201).await;
    }
    admin.send("PUT @/shop", json!({"adopt": true}), 200).await;
    let web = admin.holder("shop-prod-read").await;
    assert_eq!(web.variables(PLAIN).await, json!({"API_KEY": "key", "HIDDEN_NAME": "other"}));
    assert_eq!(web.variables("secret/data/shop/prod/api-key").await, json!({"value": "key"}));

    admin.policy("below", "secret/data/shop/prod/*", &["read"]).await;
    let below = admin.issue(json!({"name": "below", "policies": ["below"]})).await;
    assert_eq!(below.variables(RESOLVED).await, web.variables(PLAIN).await);
    admin.policy("one", "secret/data/shop/prod/api-key", &["read"]).await;
    let error = admin.issue(json!({"name": "one", "policies": ["one"]})).await.get(RESOLVED, 403).await;
    assert!(!error.to_string().contains("hidden-name"), "{error}");

    admin.send("DELETE secret/data/shop/prod/hidden-name", Value::Null, 204).await;
    assert_eq!(web.variables(PLAIN).await, json!({"API_KEY": "key"}));
}

#[tokio::test]
async fn each_source_counts_as_read_also_a_rotating_login() {
    let vault = Vault::start(&[]);
    let admin = Caller::shop_in(&vault, "secret").await;
    let login =
        json!({"name": "db/web", "kind": "automatic", "username": "web", "rotation_interval_secs": 86_400});
    let password = admin.send("POST secrets", login, 201).await["password"].clone();
    admin.send("POST @/shop/layers", json!({"login": "db/web", "share_with": ["shop"]}), 200).await;
    let layer =
        json!({"environments": ["prod"], "add": ["/secret/db/web"], "prefixes": {"/secret/db/web": "PG"}});
    admin.send("POST @/shop/layers", layer, 200).await;
    let (ada, _) = admin.ada(r#"path "secret/data/*" { capabilities = ["read"] }"#).await;

    // The second read comes from the cache.
    for path in [RESOLVED, NATIVE_RESOLVED] {
        assert_eq!(ada.variables(path).await["PG_PASSWORD"], password);
    }
    let records = audit_records(&vault, "secret.read").await;
    assert_eq!(records.len(), 2);
    for record in records {
        assert_eq!(record["name"], "shop/prod");
        let sources = record["secrets"].as_array().unwrap();
        assert_eq!(
            Vec::from_iter(sources.iter().map(|it| &it["name"])),
            ["shop/base", "db/web", "shop/prod"]
        );
        assert!(sources.iter().all(|it| it["version"] == 1 && it["uid"].is_string()), "{record}");
    }
    let report = admin.send("POST admin/people/offboard", json!({"name": "ada"}), 200).await;
    for path in ["/secret/shop/base", "/secret/db/web", "/secret/shop/prod"] {
        assert_mentions(&report["exposure"]["items"], path);
    }

    let web = admin.holder("shop-prod-read").await;
    let before = web.version().await;
    let rotated = admin.send("POST secrets/db/web/rotate", Value::Null, 200).await;
    assert_eq!(web.variables(PLAIN).await["PG_PASSWORD"], rotated["password"]);
    assert_ne!(web.version().await, before);
}
