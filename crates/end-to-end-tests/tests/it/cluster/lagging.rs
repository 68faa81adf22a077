//! Requests at a follower that has not received the latest changes. It used to acknowledge revocations of tokens that it
//! did not know, delete the wrong version, and reject new tokens and secrets.

use std::time::Duration;

use futures::future::join_all;
use hyperion_vault_core::state::FEATURE_LEVEL;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use super::Cluster;
use crate::vault::{ADMIN, expect};

/// Time for requests to reach the follower before replication resumes. A late request passes too.
const HEAD_START: Duration = Duration::from_millis(300);

pub(super) struct Pair {
    pub(super) cluster: Cluster,
    pub(super) leader: u64,
    pub(super) follower: u64,
}

impl Pair {
    pub(super) async fn start() -> Option<Pair> {
        let cluster = Cluster::start_partitionable(3).await?;
        cluster
            .wait_status("the level is raised", |status| status.feature_level() == Some(FEATURE_LEVEL.into()))
            .await;
        let leader = cluster.leader().await;
        Some(Pair { follower: cluster.others(&[leader])[0], cluster, leader })
    }

    /// `line` is a method and a path below `/v1/`.
    pub(super) fn request(&self, node: u64, token: &str, line: &str, body: Value) -> RequestBuilder {
        let (method, path) = line.split_once(' ').unwrap();
        let request =
            self.cluster.request(node, method.parse().unwrap(), &format!("/v1/{path}")).bearer_auth(token);
        if body.is_null() { request } else { request.json(&body) }
    }

    pub(super) async fn at_leader(&self, line: &str, body: Value) -> Value {
        let response = self.request(self.leader, ADMIN, line, body).send().await.unwrap();
        assert!(response.status().is_success(), "{line}: {}", response.text().await.unwrap());
        response.json().await.unwrap_or_default()
    }

    pub(super) fn at_follower(&self, token: &str, line: &str, body: Value) -> RequestBuilder {
        self.request(self.follower, token, line, body)
    }

    async fn put(&self, name: &str) {
        self.at_leader(&format!("POST secret/data/{name}"), json!({"data": {"a": "b"}})).await;
    }

    pub(super) async fn policy(&self, name: &str, capabilities: &[&str]) {
        let policy = format!("path \"secret/data/*\" {{ capabilities = {capabilities:?} }}");
        self.at_leader(&format!("PUT sys/policies/acl/{name}"), json!({"policy": policy})).await;
    }

    /// Returns the token and its accessor.
    pub(super) async fn token(&self, policy: &str, uses: u32) -> [String; 2] {
        let issued =
            self.at_leader("POST auth/token/create", json!({"policies": [policy], "num_uses": uses})).await;
        ["client_token", "accessor"].map(|field| issued["auth"][field].as_str().unwrap().to_owned())
    }

    /// The follower has all earlier changes and receives no later ones.
    pub(super) async fn stop_replication(&self) {
        expect(self.at_follower(ADMIN, "GET secrets?consistency=linearizable", Value::Null), 200).await;
        self.cluster.network.block_raft_port(self.follower);
    }

    /// Sends the requests while the follower lags, then resumes replication and checks their statuses.
    pub(super) async fn race<const N: usize>(&self, requests: [(RequestBuilder, u16); N]) -> Vec<Value> {
        let resume = async {
            tokio::time::sleep(HEAD_START).await;
            self.cluster.network.unblock_raft_port(self.follower);
        };
        tokio::join!(join_all(requests.map(|(request, status)| expect(request, status))), resume).0
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn revocations_and_deletions_act_on_the_latest_state() {
    let Some(pair) = Pair::start().await else { return };
    pair.put("app").await;
    pair.at_leader("POST sys/auth/approle", json!({"type": "approle"})).await;
    pair.at_leader("POST auth/approle/role/job", json!({"token_policies": "default"})).await;
    pair.stop_replication().await;
    pair.put("app").await;
    let ([first, _], [second, accessor]) = (pair.token("default", 0).await, pair.token("default", 0).await);
    let issued = pair.at_leader("POST auth/approle/role/job/secret-id", json!({})).await;
    let secret_id = json!({"secret_id": issued["data"]["secret_id"]});
    pair.race([
        (pair.at_follower(ADMIN, "POST auth/token/revoke", json!({"token": first})), 204),
        (pair.at_follower(ADMIN, "POST auth/token/revoke-accessor", json!({"accessor": accessor})), 204),
        (pair.at_follower(ADMIN, "POST auth/approle/role/job/secret-id/destroy", secret_id), 204),
        (pair.at_follower(ADMIN, "DELETE secret/data/app", Value::Null), 204),
    ])
    .await;
    for (token, line, status) in [
        (first.as_str(), "GET auth/token/lookup-self", 403),
        (second.as_str(), "GET auth/token/lookup-self", 403),
        (ADMIN, "LIST auth/approle/role/job/secret-id", 404),
        (ADMIN, "GET secret/data/app?version=1", 200),
        (ADMIN, "GET secret/data/app?version=2", 404),
    ] {
        expect(pair.request(pair.leader, token, line, Value::Null), status).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_tokens_secrets_and_permissions_work_at_once() {
    let Some(pair) = Pair::start().await else { return };
    pair.put("old").await;
    pair.policy("app", &["create"]).await;
    let [widened, _] = pair.token("app", 0).await;
    pair.stop_replication().await;
    pair.policy("app", &["read", "update"]).await;
    pair.put("new").await;
    pair.at_leader("POST secrets", json!({"name": "plain", "kind": "manual", "value": "v"})).await;
    let ([new, _], [single_use, _]) = (pair.token("app", 0).await, pair.token("app", 1).await);
    pair.policy("recent", &["read"]).await;
    let named = pair.at_leader("POST tokens", json!({"name": "named", "role": "admin"})).await;
    expect(pair.at_follower(ADMIN, "GET secrets/new?consistency=local", Value::Null), 404).await;
    let page = pair.cluster.request(pair.follower, Method::GET, "/ui/secrets/new");
    let responses = pair
        .race([
            (pair.at_follower(ADMIN, "POST secrets/plain/verify", json!({"value": "v"})), 200),
            (pair.at_follower(ADMIN, "POST batch/secrets", json!({"names": ["plain"]})), 200),
            (pair.at_follower(ADMIN, "LIST secret/metadata", Value::Null), 200),
            (pair.at_follower(ADMIN, "GET secrets/new", Value::Null), 200),
            (pair.at_follower(ADMIN, "GET secret/data/new", Value::Null), 200),
            (pair.at_follower(&new, "GET secret/data/old", Value::Null), 200),
            (pair.at_follower(&single_use, "GET secret/data/old", Value::Null), 200),
            (
                pair.at_follower(
                    named["token"].as_str().unwrap(),
                    "GET secrets?consistency=local",
                    Value::Null,
                ),
                200,
            ),
            (pair.at_follower(&widened, "GET secret/data/old", Value::Null), 200),
            (pair.at_follower(ADMIN, "POST tokens", json!({"name": "t", "policies": ["recent"]})), 201),
            (
                pair.at_follower(
                    &widened,
                    "POST secret/data/new",
                    json!({"data": {}, "options": {"cas": 1}}),
                ),
                200,
            ),
            (page.header("cookie", format!("vault_session={ADMIN}")), 200),
        ])
        .await;
    assert_eq!(responses[0]["valid"], true);
    assert_eq!(responses[1][0]["value"], "v");
    assert_eq!(responses[2]["data"]["keys"], json!(["new", "old", "plain"]));
    expect(pair.at_follower(&single_use, "GET secret/data/old", Value::Null), 403).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lagging_follower_enforces_latest_access_rules() {
    let Some(pair) = Pair::start().await else { return };
    pair.put("guarded").await;
    pair.policy("writer", &["create"]).await;
    pair.policy("narrowed", &["create"]).await;
    let ([revoked, _], [narrowed, _]) = (pair.token("writer", 0).await, pair.token("narrowed", 0).await);
    pair.stop_replication().await;
    pair.at_leader("POST auth/token/revoke", json!({"token": revoked})).await;
    pair.policy("narrowed", &["read"]).await;
    pair.at_leader("POST secret/metadata/guarded", json!({"cas_required": true})).await;
    pair.race([
        (pair.at_follower(&revoked, "POST secret/data/a", json!({"data": {}})), 403),
        (
            pair.at_follower(&revoked, "POST secrets", json!({"name": "b", "kind": "manual", "value": ""})),
            401,
        ),
        (pair.at_follower(&narrowed, "POST secret/data/c", json!({"data": {}})), 403),
        (pair.at_follower(ADMIN, "POST secret/data/guarded", json!({"data": {}})), 400),
        (pair.at_follower(ADMIN, "POST secret/data/allowed", json!({"data": {}})), 200),
    ])
    .await;
    let listed = pair.at_leader("LIST secret/metadata", Value::Null).await;
    assert_eq!(listed["data"]["keys"], json!(["allowed", "guarded"]));
    let audit = std::fs::read_to_string(pair.cluster.nodes[&pair.follower].audit_path()).unwrap();
    assert_eq!(audit.matches("\"allowed\"").count(), 1, "a restarted write is recorded once");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_are_routed_by_the_latest_mount_table() {
    let Some(pair) = Pair::start().await else { return };
    for (mount, kind) in [("upgraded", "kv"), ("gone", "kv-v2")] {
        pair.at_leader(&format!("POST sys/mounts/{mount}"), json!({"type": kind})).await;
    }
    pair.stop_replication().await;
    pair.at_leader("POST sys/mounts/team/kv", json!({"type": "kv-v2"})).await;
    pair.at_leader("POST team/kv/data/app", json!({"data": {"a": "b"}})).await;
    pair.at_leader("POST sys/mounts/upgraded/tune", json!({"options": {"version": "2"}})).await;
    pair.at_leader("DELETE sys/mounts/gone", Value::Null).await;
    pair.at_leader("POST sys/auth/team/people", json!({"type": "userpass"})).await;
    pair.at_leader("POST auth/team/people/users/ann", json!({"password": "a long password"})).await;
    let vault_client = |line, body| pair.at_follower(ADMIN, line, body).header("x-vault-request", "true");
    let data = json!({"data": {"a": "b"}});
    pair.race([
        (vault_client("GET team/kv/data/app", Value::Null), 200),
        (pair.at_follower(ADMIN, "GET secrets/app?mount=team/kv", Value::Null), 200),
        (vault_client("POST upgraded/data/app", data.clone()), 200),
        (vault_client("POST gone/data/app", data), 404),
        (vault_client("POST sys/mounts/team", json!({"type": "kv"})), 400),
        (vault_client("POST auth/team/people/login/ann", json!({"password": "a long password"})), 200),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_resolved_read_waits_for_a_missing_variable_and_has_one_version() {
    let Some(pair) = Pair::start().await else { return };
    let environments = json!({"environments": [{"name": "base"}, {"name": "prod"}]});
    pair.at_leader("PUT admin/projects/shop", environments).await;
    pair.at_leader("POST secret/data/shop/prod", json!({"data": {"URL": "https://${HOST}"}})).await;
    pair.at_leader("POST admin/projects/shop/layers", json!({"environments": ["prod"], "add": ["base"]}))
        .await;
    pair.at_leader("POST admin/projects/shop/settings", json!({"expand": true, "allow_broken": true})).await;
    let issued = pair.at_leader("POST tokens", json!({"name": "web", "role": "shop-prod-read"})).await;
    let web = issued["token"].as_str().unwrap();
    pair.stop_replication().await;
    pair.at_leader("POST secret/data/shop/base", json!({"data": {"HOST": "one"}})).await;
    let read = pair.race([(pair.at_follower(web, "GET secret/data/shop/prod", Value::Null), 200)]).await;
    assert_eq!(read[0]["data"]["data"]["URL"], "https://one");
    let at_leader = pair.at_leader("GET sys/resolved/secret/data/shop/prod", Value::Null).await;
    assert_eq!(read[0]["data"], at_leader["data"]);
}
