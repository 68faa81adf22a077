//! Takes, renews and revokes database leases, and rotates the passwords of a static role and of the connection.

use std::time::Duration;

use parking_lot::Mutex;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::POLL_INTERVAL;
use super::client::{Client, Request};
use crate::world::database::{DatabaseFault, INITIAL_PASSWORD, ROOT_ACCOUNT, STATIC_ACCOUNT};

/// Exceeds the lifetime of every lease, but not the static role's rotation period, which would hide a lost password.
const TIME_SKIPPED_MS: i64 = 3_600_000;
const LAST_FAULT: Duration = Duration::from_secs(1);
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(45);
/// A failure in the database gives 500. A clock jump can end a lease during a request, which gives 400.
const OUTCOMES: &[u16] = &[200, 202, 204, 400, 500];

struct Account {
    name: String,
    password: String,
}

/// The accounts whose leases last beyond the faults and are never revoked by a client.
#[derive(Default)]
pub(super) struct Database(Mutex<Vec<Account>>);

impl Database {
    pub(super) async fn set_up(client: &Client) {
        let connection = json!({
            "plugin_name": "postgresql-database-plugin",
            "connection_url": "postgresql://{{username}}:{{password}}@database.invalid/app",
            "username": ROOT_ACCOUNT,
            "password": INITIAL_PASSWORD,
            "allowed_roles": "*",
            "password_authentication": "password",
        });
        client.set_up("POST /v1/sys/mounts/database", json!({"type": "database"})).await;
        client.set_up("POST /v1/database/config/main", connection).await;
        for (name, ttl) in [("short", "2s"), ("long", "30m")] {
            let statement = "CREATE ROLE \"{{name}}\" LOGIN PASSWORD '{{password}}'";
            let role = json!({"db_name": "main", "creation_statements": statement, "default_ttl": ttl, "max_ttl": "30m"});
            client.set_up(&format!("POST /v1/database/roles/{name}"), role).await;
        }
        let role = json!({"db_name": "main", "username": STATIC_ACCOUNT, "rotation_period": "240h"});
        client.set_up("POST /v1/database/static-roles/batch", role).await;
    }

    pub(super) async fn step(&self, client: &Client) {
        match client.cluster.world.random.number(0..100) {
            0..15 => _ = client.send(&post("static rotate", "database/rotate-role/batch")).await,
            15..22 => _ = client.send(&post("root rotate", "database/rotate-root/main")).await,
            22..40 => self.keep_lease(client).await,
            40..55 => lease_until_token_is_revoked(client).await,
            55..60 => _ = client.send(&post("role check", "database/roles/short/check")).await,
            60..64 => _ = client.send(&repair()).await,
            _ => renew_or_revoke_lease(client).await,
        }
    }

    /// Checks that valid leases have their accounts. Then lets all leases expire, after which no account may remain and
    /// the static role's stored password must work.
    pub(super) async fn verify(&self, client: &Client) -> Result<(), String> {
        let server = &client.cluster.database;
        if let Some(lost) =
            self.0.lock().iter().find(|account| !server.accepts(&account.name, &account.password))
        {
            return Err(format!("{} has a valid lease but cannot log in", lost.name));
        }
        // A delayed statement would otherwise take longer in cluster time than its port allows.
        while !server.is_idle() {
            sleep(POLL_INTERVAL).await;
        }
        // So that every run has a rotation and revocations that must be retried.
        let fault = client.cluster.world.random.pick(&[
            DatabaseFault::Outage,
            DatabaseFault::Outage,
            DatabaseFault::LostReplies,
        ]);
        server.inject(fault, LAST_FAULT);
        client.send(&post("static rotate", "database/rotate-role/batch")).await;
        client.cluster.machines.iter().for_each(|machine| machine.clock.set_offset_ms(TIME_SKIPPED_MS));
        let deadline = Instant::now() + CLEANUP_TIMEOUT;
        loop {
            sleep(POLL_INTERVAL).await;
            match check_final_state(client).await {
                Err(_) if Instant::now() < deadline => {}
                result => return result,
            }
        }
    }

    async fn keep_lease(&self, client: &Client) {
        if let Some(response) = client.send(&creds("long")).await.1.filter(|response| response.is_success()) {
            let name = response.text("/data/username");
            let password = response.text("/data/password");
            self.0.lock().push(Account { name, password });
        }
    }
}

async fn check_final_state(client: &Client) -> Result<(), String> {
    let server = &client.cluster.database;
    let read = Request::new("static read", "GET /v1/database/static-creds/batch", &[200, 500]);
    // A warning means that a rotation has not finished.
    let settled =
        client.send(&read).await.1.filter(|read| read.is_success() && read.field("/warnings").is_null());
    let password = settled.map(|read| read.text("/data/password")).unwrap_or_default();
    let accounts = server.dynamic_accounts();
    if !accounts.is_empty() {
        Err(format!("accounts remain after their leases expired: {accounts:?}"))
    } else if !(server.is_idle() && server.accepts(STATIC_ACCOUNT, &password)) {
        Err("the static role's stored password does not work".to_owned())
    } else if client.send(&repair()).await.1.is_none_or(|repairs| repairs.field("") != json!([])) {
        Err("a working credential is still listed after a restore".to_owned())
    } else {
        Ok(())
    }
}

fn repair() -> Request {
    Request::new("credential repair", "POST /v1/admin/credentials/repair", &[200])
        .json(json!({"path": "/database/"}))
}

fn post(name: &'static str, path: &str) -> Request {
    Request::new(name, format!("POST /v1/{path}"), OUTCOMES).json(json!({}))
}

pub(super) fn creds(role: &str) -> Request {
    Request::new("lease issue", format!("GET /v1/database/creds/{role}"), OUTCOMES)
}

async fn renew_or_revoke_lease(client: &Client) {
    let random = &client.cluster.world.random;
    let (_, response) = client.send(&creds(random.pick(&["short", "short", "long"]))).await;
    let Some(id) = response.filter(|response| response.is_success()).map(|issued| issued.text("/lease_id"))
    else {
        return;
    };
    let renew = Request::new("lease renew", "POST /v1/sys/leases/renew", OUTCOMES);
    let revoke = Request::new("lease revoke", "POST /v1/sys/leases/revoke", OUTCOMES);
    let renew = renew.json(json!({"lease_id": id, "increment": random.number(1..5)}));
    let revoke = revoke.json(json!({"lease_id": id, "sync": random.percent(50)}));
    match random.number(0..4) {
        0 => _ = client.send(&renew).await,
        1 => _ = client.send(&revoke).await,
        2 => _ = futures::join!(client.send(&renew), client.send(&revoke)),
        _ => {}
    }
}

/// Revokes a token while it takes a lease.
async fn lease_until_token_is_revoked(client: &Client) {
    let create =
        Request::new("token issue", "POST /v1/auth/token/create", &[200]).json(json!({"ttl": "24h"}));
    let Some(token) = client.send(&create).await.1.map(|issued| issued.text("/auth/client_token")) else {
        return;
    };
    let revoke =
        Request::new("token revoke", "POST /v1/auth/token/revoke", &[204]).json(json!({"token": token}));
    let revoke = async {
        sleep(client.cluster.world.random.millis(0..200)).await;
        client.send(&Request { uses_blocking_pool: true, ..revoke }).await
    };
    let lease = Request { token, expected: &[200, 400, 403, 500], ..creds("long") };
    futures::join!(client.send(&lease), revoke);
}
