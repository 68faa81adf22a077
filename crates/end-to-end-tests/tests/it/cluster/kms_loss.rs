//! A leader without the KMS used to keep leading and serving, and refused revocations without recording them.
//!
//! The simulation covers the other ways to lose the KMS, and outages of the whole cluster.

use std::time::Duration;

use hyperion_vault_fixtures::emulator::{ALL_OPERATIONS, Failure};
use hyperion_vault_fixtures::webhook::Receiver;
use reqwest::Method;
use serde_json::{Value, json};

use super::{Cluster, terminal, until};
use crate::emulator::Emulator;
use crate::engines::{mount, send, superuser_connection, token_with};
use crate::kms::kms_settings;
use crate::postgres_server::Server;
use crate::vault::{ADMIN, Vault, expect};

const ALIAS: &str = "alias/vault";

/// Gives each node its own endpoint, and no data key cache.
async fn start(endpoints: &[Emulator; 3]) -> Cluster {
    endpoints[0].create_alias(ALIAS, &endpoints[0].create_key());
    let mut cluster = Cluster::prepare(3);
    for (id, endpoint) in (1..).zip(endpoints) {
        cluster.unset(id, "VAULT_LOCAL_MASTER_KEY");
        cluster.set(id, "VAULT_CLUSTER_SECRET", "of-the-tests-and-nobody-else");
        cluster.set(id, "VAULT_DEK_CACHE_TTL_SECS", "0");
        kms_settings(endpoint, ALIAS).iter().for_each(|(name, value)| cluster.set(id, name, value));
    }
    cluster.start_all().await;
    cluster.expect_one_cluster().await;
    cluster
}

/// Returns the IDs of one lease for each role.
async fn issue_leases(vault: &Vault, postgres: &Server, roles: &[&str]) -> Vec<Value> {
    mount(vault, "db", "database").await;
    let connection = superuser_connection(postgres);
    send(vault, ADMIN, "POST db/config/pg", connection, 204).await;
    let mut leases = Vec::new();
    for name in roles {
        let role = json!({"db_name": "pg", "creation_statements": r#"CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}'"#});
        send(vault, ADMIN, &format!("POST db/roles/{name}"), role, 204).await;
        let mut issued = send(vault, ADMIN, &format!("GET db/creds/{name}"), Value::Null, 200).await;
        leases.push(issued["lease_id"].take());
    }
    leases
}

async fn status_of(cluster: &Cluster, id: u64, path: &str) -> u16 {
    cluster.admin(id, Method::GET, path).send().await.unwrap().status().as_u16()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_leader_delivers_notifications_during_an_outage_of_the_kms() {
    let emulator = Emulator::start();
    let endpoints = [emulator.add_endpoint(), emulator.add_endpoint(), emulator];
    let mut cluster = start(&endpoints).await;
    let leader = cluster.leader().await;
    let receiver = Receiver::start();
    receiver.respond_with(503);
    let vault = &cluster.nodes[&leader];
    vault
        .expect(
            Method::PUT,
            "/v1/admin/notifications/hook",
            json!({"url": receiver.url(), "changes": "/"}),
            200,
        )
        .await;
    crate::backup::put(vault, "a", "v").await;
    endpoints
        .iter()
        .for_each(|endpoint| endpoint.fail(ALL_OPERATIONS, Failure::Code("AccessDeniedException")));
    let refused = until("the first attempt", async || receiver.requests().pop()).await;
    vault.expect(Method::DELETE, "/v1/secrets/a", Value::Null, 204).await;

    cluster.kill(leader);
    receiver.respond_with(200);
    let changes = crate::notifications::changes(&receiver, 2).await;
    assert_eq!(changes, ["created /secret/a bootstrap-admin", "deleted /secret/a bootstrap-admin"]);
    let accepted = receiver.requests().into_iter().find(|request| request.status == 200).unwrap();
    assert_eq!(accepted.headers["webhook-id"], refused.headers["webhook-id"]);
}

/// Takes about 8 s, because the nodes compare their tests of the KMS for several seconds.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_without_the_kms_queues_revocations_and_hands_over() {
    let postgres = Server::start();
    let emulator = Emulator::start();
    let endpoints = [emulator.add_endpoint(), emulator.add_endpoint(), emulator];
    let cluster = start(&endpoints).await;
    let leader = cluster.leader().await;
    let vault = &cluster.nodes[&leader];
    let leases = issue_leases(vault, &postgres, &["sync", "async", "prefix", "kept"]).await;
    let token = token_with(vault, "revoker", &[("sys/leases/revoke", "update")]).await;

    let endpoint = &endpoints[leader as usize - 1];
    endpoint.fail(ALL_OPERATIONS, Failure::Code("AccessDeniedException"));
    until("the mount's key has expired", async || {
        (status_of(&cluster, leader, "/v1/db/roles/kept").await == 503).then_some(())
    })
    .await;
    let by_id = send(vault, &token, "PUT sys/leases/revoke", json!({"lease_id": leases[0]}), 503).await;
    send(vault, &token, "PUT sys/leases/revoke", json!({"lease_id": leases[1], "sync": false}), 202).await;
    let by_prefix = send(vault, ADMIN, "PUT sys/leases/revoke-prefix/db/creds/prefix", json!({}), 503).await;
    for response in [by_id, by_prefix] {
        assert!(response.to_string().contains("the revocation is queued"), "{response}");
    }

    let others = cluster.others(&[leader]);
    cluster.leader_among(&others).await;
    let accounts = || postgres.sql("SELECT rolname FROM pg_roles WHERE rolname LIKE 'v-%'");
    until("three accounts are dropped", async || (accounts().lines().count() == 1).then_some(())).await;
    assert!(accounts().contains("kept"));
    until("the node says why it does not serve", async || {
        let response = cluster.request(leader, Method::GET, "/servingz").send().await.unwrap();
        (response.status() == 503 && response.text().await.unwrap().contains("KMS")).then_some(())
    })
    .await;
    let status = expect(cluster.admin(others[0], Method::GET, "/v1/admin/cluster"), 200).await;
    assert_eq!(status["nodes_without_kms"], json!([leader]));
    let (_, table) = terminal::run(&cluster, &["cluster", "status"]);
    assert!(table.contains(&format!("cannot use the KMS: node {leader}")), "{table}");
    for (id, is_usable) in [(leader, 0), (others[0], 1)] {
        let metrics = cluster.admin(id, Method::GET, "/metrics").send().await.unwrap().text().await.unwrap();
        assert!(metrics.contains(&format!("\nhyperion_vault_kms_usable {is_usable}\n")));
    }

    endpoint.heal();
    for id in 1..=3 {
        until("it serves", async || (status_of(&cluster, id, "/servingz").await == 200).then_some(())).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_that_loses_only_the_old_master_key_hands_over() {
    let emulator = Emulator::start();
    let endpoints = [emulator.add_endpoint(), emulator.add_endpoint(), emulator];
    let cluster = start(&endpoints).await;
    let leader = cluster.leader().await;
    let endpoint = &endpoints[leader as usize - 1];
    let new = endpoint.create_key();
    endpoint.update_alias(ALIAS, &new);
    let actions = ["kms:GenerateDataKey", "kms:Decrypt", "kms:DescribeKey", "kms:ListKeyRotations"];
    endpoint.allow_policy(&json!({"Statement": [{"Effect": "Allow", "Action": actions, "Resource": new}]}));
    // The background sample would test the integrity key within 30 s.
    expect(cluster.admin(leader, Method::POST, "/v1/admin/kms/verify"), 200).await;
    cluster.leader_among(&cluster.others(&[leader])).await;
    assert_eq!(status_of(&cluster, leader, "/servingz").await, 503);
}

/// Creates a PKI and an SSH mount, and returns the PKI issuer's ID.
async fn mount_authorities(vault: &Vault) -> String {
    for kind in ["pki", "ssh"] {
        mount(vault, kind, kind).await;
    }
    let root = json!({"key_type": "ec", "common_name": "Root", "ttl": "24h"});
    let root = send(vault, ADMIN, "POST pki/root/generate/internal", root, 200).await;
    for (path, body) in [
        ("pki/roles/web", json!({"key_type": "ec", "allow_any_name": true, "ttl": "1h"})),
        ("ssh/issuers/import", json!({"key_type": "ed25519"})),
        ("ssh/roles/web", json!({"key_type": "ca", "allow_user_certificates": true, "allowed_users": "*"})),
    ] {
        let response = vault.admin(Method::POST, &format!("/v1/{path}")).json(&body).send().await.unwrap();
        response.error_for_status().unwrap();
    }
    root["data"]["issuer_id"].as_str().unwrap().to_owned()
}

/// Returns the serial number.
async fn issue(vault: &Vault, kind: &str) -> Value {
    let order = match kind {
        "ssh" => json!({"key_type": "ed25519", "valid_principals": "deploy"}),
        _ => json!({"common_name": "shop.test"}),
    };
    send(vault, ADMIN, &format!("POST {kind}/issue/web"), order, 200).await["data"]["serial_number"].take()
}

/// Takes about 6 s, because a node renews its responses, and forgets a mount's key, only once a second.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_without_the_kms_serves_revocation_lists_until_the_next_revocation() {
    let emulator = Emulator::start();
    let endpoints = [emulator.add_endpoint(), emulator.add_endpoint(), emulator];
    let mut cluster = start(&endpoints).await;
    let leader = cluster.leader().await;
    let follower = cluster.others(&[leader])[0];
    let vault = &cluster.nodes[&leader];
    let crl = format!("/v1/pki/issuer/{}/crl/der", mount_authorities(vault).await);
    let lists = [("pki", crl.as_str()), ("ssh", "/v1/ssh/krl")];
    let revoke = async |kind: &str, serial: &Value| {
        send(vault, ADMIN, &format!("POST {kind}/revoke"), json!({"serial_number": serial}), 200).await;
    };
    let serials = [issue(vault, "pki").await, issue(vault, "ssh").await];
    revoke("pki", &serials[0]).await;
    revoke("ssh", &serials[1]).await;

    // No client asks the follower while it has the KMS.
    let endpoint = &endpoints[follower as usize - 1];
    until("the follower answers without the KMS", async || {
        endpoint.heal();
        tokio::time::sleep(Duration::from_secs(2)).await;
        endpoint.fail(ALL_OPERATIONS, Failure::Code("AccessDeniedException"));
        for path in ["/v1/pki/roles/web", "/v1/ssh/roles/web"] {
            until("the key has expired", async || {
                (status_of(&cluster, follower, path).await == 503).then_some(())
            })
            .await;
        }
        let statuses =
            [status_of(&cluster, follower, &crl).await, status_of(&cluster, follower, "/v1/ssh/krl").await];
        (statuses == [200, 200]).then_some(())
    })
    .await;
    for ((kind, path), revoked) in lists.into_iter().zip(&serials) {
        let later = issue(vault, kind).await;
        let list = cluster.request(follower, Method::GET, path).send().await.unwrap().bytes().await.unwrap();
        assert!(hex::encode(list).contains(&revoked.as_str().unwrap().replace(':', "")), "{kind}");
        revoke(kind, &later).await;
        assert_eq!(status_of(&cluster, follower, path).await, 503, "{kind}");
    }
    for path in ["/v1/pki/ca/pem", "/v1/ssh/trusted_keys"] {
        assert_eq!(status_of(&cluster, follower, path).await, 200, "{path}");
    }

    // After a restart it can authenticate nothing, and sends the load balancer to the others.
    cluster.kill(follower);
    cluster.spawn(follower);
    cluster.wait_alive(follower).await;
    for path in ["/v1/pki/ca/pem", "/servingz"] {
        assert_eq!(status_of(&cluster, follower, path).await, 503, "{path}");
    }
}
