//! Entities and groups, as the tokens of logins experience them.

mod claims_and_aliases;

use futures::future::join_all;
use reqwest::Method;
use serde_json::{Value, json};

use super::{Api, token};
use crate::audit_log::records;
use crate::backup::{backup, restore};
use crate::jwt_issuer::JwtIssuer;
use crate::vault::{ADMIN, expect};

const IMPORTED: &str = "01234567-89ab-cdef-0123-456789abcdef";

/// A vault with a JWT role that reads `groups`, and a secret that the policy `reader` allows.
struct Team {
    api: Api,
    issuer: JwtIssuer,
}

impl Team {
    async fn start() -> Team {
        let team = Team { api: Api::start().await, issuer: JwtIssuer::generate() };
        team.api.set("sys/auth/jwt", json!({"type": "jwt"})).await;
        team.api
            .set("auth/jwt/config", json!({"jwt_validation_pubkeys": [team.issuer.public_key_pem()]}))
            .await;
        let role = json!({
            "user_claim": "sub", "bound_audiences": "vault", "groups_claim": "groups", "claim_mappings": {"job": "job"},
        });
        team.api.set("auth/jwt/role/a", role).await;
        team.policy("reader", r#"path "secret/data/*" { capabilities = ["read"] }"#).await;
        team.api.post(ADMIN, "secret/data/ada/db", json!({"data": {}}), 200).await;
        team
    }

    async fn policy(&self, name: &str, text: &str) {
        self.api.set(&format!("sys/policies/acl/{name}"), json!({"policy": text})).await;
    }

    async fn try_log_in(&self, mut claims: Value, status: u16) -> Value {
        claims["aud"] = json!("vault");
        let body = json!({"role": "a", "jwt": self.issuer.sign(claims)});
        self.api.post("", "auth/jwt/login", body, status).await["auth"].take()
    }

    async fn log_in(&self, subject: &str, groups: &[&str]) -> Value {
        self.try_log_in(json!({"sub": subject, "groups": groups}), 200).await
    }

    async fn get(&self, token: &str, path: &str, status: u16) -> Value {
        self.api.send(token, "GET", path, Value::Null, status).await["data"].take()
    }

    async fn create(&self, resource: &str, body: Value) -> Value {
        self.api.post(ADMIN, &format!("identity/{resource}"), body, 200).await["data"]["id"].take()
    }

    async fn external_group(&self, name: &str, policy: &str) -> Value {
        let group = self.create("group", json!({"name": name, "type": "external", "policies": policy})).await;
        let accessor = self.get(ADMIN, "sys/auth/jwt", 200).await["accessor"].take();
        self.create("group-alias", json!({"name": name, "mount_accessor": accessor, "canonical_id": group}))
            .await;
        group
    }

    /// Returns the statuses of a secret read in the Vault API, the native API and the web UI.
    async fn statuses(&self, token: &str) -> [u16; 3] {
        let request = |path| self.api.0.request(Method::GET, path).bearer_auth(token);
        let page = request("/ui/secrets/ada/db").header("cookie", format!("vault_session={token}"));
        let requests = [request("/v1/secret/data/ada/db"), request("/v1/secrets/ada/db"), page];
        let responses = join_all(requests.map(|request| request.send())).await;
        [0, 1, 2].map(|index| responses[index].as_ref().unwrap().status().as_u16())
    }
}

fn entity_path(auth: &Value) -> String {
    format!("identity/entity/id/{}", auth["entity_id"].as_str().unwrap())
}

#[tokio::test]
async fn changes_reach_existing_tokens_on_every_frontend() {
    let team = Team::start().await;
    let auth = team.log_in("ada", &[]).await;
    assert_eq!(team.statuses(token(&auth)).await[..2], [403, 403]);
    assert_eq!(team.get(token(&auth), &entity_path(&auth), 200).await["aliases"][0]["name"], "ada");
    let inner = team.create("group", json!({"member_entity_ids": [auth["entity_id"]]})).await;
    let outer = team.create("group", json!({"member_group_ids": [inner], "policies": "reader"})).await;
    assert_eq!(team.statuses(token(&auth)).await, [200; 3]);
    team.api.post(ADMIN, "identity/group", json!({"id": inner, "member_group_ids": [outer]}), 400).await;

    team.api.set(&entity_path(&auth), json!({"name": "Ada L.", "disabled": true})).await;
    assert_eq!(team.statuses(token(&auth)).await, [403; 3]);
    let record = records(&team.api.0).into_iter().rfind(|record| record["action"] == "secret.read").unwrap();
    assert_eq!(record["entity"], json!({"id": auth["entity_id"], "name": "Ada L.", "login": "jwt/ada"}));
    team.try_log_in(json!({"sub": "ADA", "groups": []}), 403).await;

    let person = team.create("entity", json!({"name": "person"})).await;
    team.api
        .set("identity/entity/merge", json!({"from_entity_ids": [auth["entity_id"]], "to_entity_id": person}))
        .await;
    assert_eq!(team.statuses(token(&auth)).await, [200; 3]);
    team.api.set("identity/entity/batch-delete", json!({"entity_ids": [person]})).await;
    team.get(token(&auth), "auth/token/lookup-self", 403).await;
}

#[tokio::test]
async fn login_sets_external_groups() {
    let team = Team::start().await;
    team.external_group("dev", "reader").await;
    team.api.set("auth/jwt/group/dev", json!({"token_policies": "mapped"})).await;
    let first = team.log_in("ada", &["dev", "other"]).await;
    assert_eq!(first["identity_policies"], json!(["reader"]));
    assert_eq!(first["token_policies"], json!(["default", "mapped"]));
    assert_eq!(team.log_in("ada", &[]).await["entity_id"], first["entity_id"]);
    team.get(token(&first), "secret/data/ada/db", 403).await;
}

#[tokio::test]
async fn concurrent_logins_share_one_entity() {
    let team = Team::start().await;
    let logins =
        join_all((0..24).map(|job| team.try_log_in(json!({"sub": "ci", "job": job, "groups": []}), 200)))
            .await;
    let listed = team.api.send(ADMIN, "LIST", "identity/entity/id", Value::Null, 200).await;
    assert!(logins.iter().all(|auth| listed["data"]["keys"] == json!([auth["entity_id"]])));
}

#[tokio::test]
async fn identity_manager_cannot_become_an_admin() {
    let team = Team::start().await;
    let rules = [("identity/*", "update"), ("identity/group/name/admins", "deny")];
    let (manager, auth) = (team.api.limited(&rules).await, team.log_in("eve", &[]).await);
    team.policy("all", r#"path "*" { capabilities = ["read", "update", "sudo"] }"#).await;
    team.api.post(&manager, &entity_path(&auth), json!({"policies": [" Root"]}), 400).await;
    team.api.post(&manager, "identity/group/name/ADMINS", json!({}), 403).await;
    team.api.post(&manager, "identity/entity", json!({"import_id": IMPORTED}), 403).await;
    team.get(&manager, &entity_path(&auth), 403).await;
    team.api.post(&manager, &entity_path(&auth), json!({"policies": "all"}), 403).await;
    team.api.post(ADMIN, &entity_path(&auth), json!({"policies": "all"}), 204).await;
    expect(team.api.0.request(Method::GET, "/v1/tokens").bearer_auth(token(&auth)), 403).await;
    team.api.post(token(&auth), "auth/token/create", json!({"policies": "root"}), 400).await;
    for (path, entity) in [("create", &auth["entity_id"]), ("create-orphan", &json!(""))] {
        let created = team.api.post(token(&auth), &format!("auth/token/{path}"), json!({}), 200).await;
        assert_eq!(created["auth"]["entity_id"], *entity);
    }
}

#[tokio::test]
async fn backup_restores_into_another_cluster() {
    let team = Team::start().await;
    let group = team.external_group("dev", "reader").await;
    let auth = team.log_in("ada", &["dev"]).await;
    let parent =
        json!({"name": "staff", "import_id": IMPORTED, "member_group_ids": [group], "policies": "staff"});
    assert_eq!(team.create("group", parent).await, IMPORTED);
    team.api.post(ADMIN, "identity/group", json!({"import_id": IMPORTED}), 400).await;
    let file = backup(&team.api.0).await;
    let other = Team { api: Api::start().await, issuer: team.issuer };
    assert_eq!(restore(&other.api.0, "", file).await.status(), 204);
    let again = other.log_in("ada", &["dev"]).await;
    assert_eq!(
        (&again["entity_id"], &again["identity_policies"]),
        (&auth["entity_id"], &json!(["reader", "staff"]))
    );
    assert_eq!(other.get(ADMIN, "identity/group/name/STAFF", 200).await["member_group_ids"], json!([group]));
}

#[tokio::test]
async fn large_group_is_set_in_batches_and_listed_in_pages() {
    let team = Team::start().await;
    let metadata: Value = (0..64).map(|key| (key.to_string(), "x".repeat(512))).collect();
    let mut ids = join_all((0..40).map(|_| team.create("entity", json!({"metadata": metadata})))).await;
    ids.sort_by_key(ToString::to_string);
    team.create("group", json!({"name": "all", "member_entity_ids": ids})).await;
    assert_eq!(team.get(ADMIN, "identity/group/name/all", 200).await["member_entity_ids"], json!(ids));
    let page = format!("identity/entity/id?list=true&limit=2&after={}", ids[0].as_str().unwrap());
    assert_eq!(team.get(ADMIN, &page, 200).await["keys"], json!(ids[1..3]));
}

#[tokio::test]
async fn template_gives_each_login_its_own_folder() {
    let team = Team::start().await;
    let own = r#"path "secret/data/{{identity.entity.aliases.jwt.name}}/*" { capabilities = ["read"] }"#;
    team.policy("own", own).await;
    team.external_group("dev", "own").await;
    assert_eq!(team.statuses(token(&team.log_in("ada", &["dev"]).await)).await, [200; 3]);
    for subject in ["eve", "+", "*", "ada/"] {
        team.get(token(&team.log_in(subject, &["dev"]).await), "secret/data/ada/db", 403).await;
    }
}
