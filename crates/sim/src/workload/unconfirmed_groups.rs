//! Links a login to an account in a directory that then stays down (ADR 0099). The directory's group counts for that
//! login until it is due. Afterwards only a confirmation may bring it back, and no fault or restore.

use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_core::identity::UNCONFIRMED_MAX;
use hyperion_vault_core::ports::Clock;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::client::{Client, Request, Response};
use super::due_work::set_links;
use super::{POLL_INTERVAL, Workload};
use crate::cluster::machine::Machine;
use crate::cluster::server::Server;
use crate::world::directory::PASSWORD;

const PATH: &str = "secret/data/ops";
/// Exceeds every clock jump and the length of a run, so that all nodes agree on whether the group is due.
const MARGIN: Duration = Duration::from_secs(3_600);
const LIFETIME: Duration = Duration::from_secs(UNCONFIRMED_MAX.get());

pub(crate) struct UnconfirmedGroup<'a> {
    client: &'a Client,
    /// From the other login, just after the confirmation.
    token: String,
}

impl UnconfirmedGroup<'_> {
    /// Leaves the group shortly before its end.
    pub(crate) async fn set_up(workload: &Workload) -> Result<UnconfirmedGroup<'_>, String> {
        let client = &workload.client;
        client.set_up("POST /v1/sys/auth/directory", json!({"type": "ldap"})).await;
        client.set_up("POST /v1/auth/directory/users/ada", json!({"groups": "ops"})).await;
        client.set_up("POST /v1/sys/auth/other", json!({"type": "approle"})).await;
        let role = json!({
            "role_id": "ada",
            "bind_secret_id": false,
            "secret_id_bound_cidrs": "0.0.0.0/0",
            "token_ttl": 2 * LIFETIME.as_secs(),
        });
        client.set_up("POST /v1/auth/other/role/ada", role).await;
        let policy = format!(r#"path "{PATH}" {{ capabilities = ["read"] }}"#);
        client.set_up("PUT /v1/sys/policies/acl/ops", json!({"policy": policy})).await;
        let methods = insist(client, "GET /v1/sys/auth?consistency=linearizable", Value::Null).await;
        let alias = |name: &str, method: &str, id: String| {
            let accessor = methods.text(&format!("/data/{method}~1/accessor"));
            json!({"name": name, "mount_accessor": accessor, "canonical_id": id})
        };
        let group = json!({"name": "ops", "type": "external", "policies": ["ops"]});
        let group = insist(client, "POST /v1/identity/group", group).await.text("/data/id");
        insist(client, "POST /v1/identity/group-alias", alias("ops", "directory", group)).await;
        let entity = log_in_at_directory(client).await;
        insist(client, "POST /v1/identity/entity-alias", alias("ada", "other", entity)).await;
        Self::wait_until_nearly_due(client).await
    }

    async fn wait_until_nearly_due(client: &Client) -> Result<UnconfirmedGroup<'_>, String> {
        let login = insist(client, "POST /v1/auth/other/login", json!({"role_id": "ada"})).await;
        let group = UnconfirmedGroup { client, token: login.text("/auth/client_token") };
        skip(client, LIFETIME - MARGIN);
        // Gives the leader's job a round.
        sleep(Duration::from_secs(1)).await;
        match group.counts(&client.cluster.likely_leader(), &group.token).await {
            Some(true) => Ok(group),
            _ => Err("a confirmed group does not count for a linked login".to_owned()),
        }
    }

    /// Makes the group due during the faults.
    pub(crate) async fn run(&self, until: Instant) -> Result<(), String> {
        let random = &self.client.cluster.world.random;
        let due = Instant::now() + random.millis(1_000..5_000);
        while Instant::now() < due {
            if self.counts_for_new_login().await == Some(false) {
                return Err("a group lapsed before it was due".to_owned());
            }
            sleep(random.millis(1..800)).await;
        }
        skip(self.client, 2 * MARGIN);
        // A login ends the membership by itself, which would hide a fault of the leader's job.
        let has_logins = random.percent(50);
        while has_logins && Instant::now() < until {
            if has_noticed_skip(self.client) && self.counts_for_new_login().await == Some(true) {
                return Err("a login got a group that was due".to_owned());
            }
            sleep(random.millis(1..800)).await;
        }
        Ok(())
    }

    /// Returns once the group has lapsed. Then confirms it, and lets it lapse again while the leader is cut off.
    pub(crate) async fn verify(&self) -> Result<(), String> {
        let cluster = &self.client.cluster;
        self.expect_lapse(None).await?;
        log_in_at_directory(self.client).await;
        let again = Self::wait_until_nearly_due(self.client).await?;
        let leader = cluster.likely_leader().id;
        set_links(cluster, leader, MARGIN);
        skip(self.client, 2 * MARGIN);
        again.expect_lapse(Some(leader)).await?;
        set_links(cluster, leader, Duration::ZERO);
        again.expect_lapse(None).await
    }

    /// Waits, without any login, until each connected node has seen the membership end.
    async fn expect_lapse(&self, cut_off: Option<u64>) -> Result<(), String> {
        let read = request("group read", "GET /v1/identity/group/name/ops?consistency=linearizable", &[200]);
        let is_empty = |group: Response| group.field("/data/member_entity_ids").get(0).is_none();
        for machine in self.client.cluster.machines.iter().filter(|machine| Some(machine.id) != cut_off) {
            while !self.client.send_to(machine, &read).await.is_some_and(is_empty) {
                sleep(POLL_INTERVAL).await;
            }
            if self.counts(machine, &self.token).await == Some(true) {
                return Err(format!("a lapsed group still counts for a token at node {}", machine.id));
            }
        }
        Ok(())
    }

    async fn counts_for_new_login(&self) -> Option<bool> {
        let login = request("linked login", "POST /v1/auth/other/login", &[200]);
        let login = self.client.send(&login.json(json!({"role_id": "ada"}))).await.1?;
        self.counts(&*self.client.pick_machine().await, &login.text("/auth/client_token")).await
    }

    /// Also returns `None` if a restore has ended the token.
    async fn counts(&self, machine: &Machine, token: &str) -> Option<bool> {
        let ask = request("group rights", "POST /v1/sys/capabilities-self", &[200, 403]);
        let ask = Request { token: token.to_owned(), ..ask.json(json!({"path": PATH})) };
        let answer = self.client.send_to(machine, &ask).await.filter(Response::is_success)?;
        Some(answer.field("/data/capabilities") == json!(["read"]))
    }
}

/// Confirms the group, and returns the entity. The directory is reachable only for this login.
async fn log_in_at_directory(client: &Client) -> String {
    let config = |url: &str| json!({"url": url, "binddn": "cn=vault", "bindpass": PASSWORD});
    insist(client, "POST /v1/auth/directory/config", config("ldap://slow")).await;
    let login = insist(client, "POST /v1/auth/directory/login/ada", json!({"password": PASSWORD})).await;
    insist(client, "POST /v1/auth/directory/config", config("ldap://down")).await;
    login.text("/auth/entity_id")
}

fn skip(client: &Client, duration: Duration) {
    client.cluster.machines.iter().for_each(|machine| machine.clock.skip(duration));
}

/// A node's time follows the others' clocks, so it skips only once the node has heard from them.
fn has_noticed_skip(client: &Client) -> bool {
    client.cluster.machines.iter().all(|machine| {
        let lag_ms = |server: Arc<Server>| machine.clock.now().ms_since(server.node.cluster_clock().now());
        machine.server().map(lag_ms).is_none_or(|ms| Duration::from_millis(ms) < MARGIN / 2)
    })
}

fn request(name: &'static str, line: &str, expected: &'static [u16]) -> Request {
    Request { uses_blocking_pool: true, ..Request::new(name, line, expected) }
}

async fn insist(client: &Client, line: &str, body: Value) -> Response {
    let request = request("setup", line, &[200, 204]).json(body);
    loop {
        if let (_, Some(response)) = client.send(&request).await {
            return response;
        }
        sleep(POLL_INTERVAL).await;
    }
}
