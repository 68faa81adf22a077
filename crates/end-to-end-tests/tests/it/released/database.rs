//! Checks against PostgreSQL that a release's leases can still be revoked, and its static roles rotated.

use std::collections::BTreeMap;

use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::stored::{Manifest, ready, set_clock};
use crate::engines::{send, wait_until};
use crate::postgres_server::{Server, quoted};
use crate::vault::{ADMIN, Vault};

/// The name of the token that holds [`Accounts::revoked_with_token`].
pub(super) const LEASE_HOLDER: &str = "lease-holder";
/// The connection's account.
const MANAGER: &str = "vault";

/// The accounts that a release left in its database.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Accounts {
    /// SCRAM verifiers by username.
    pub(super) verifiers: BTreeMap<String, String>,
    pub(super) revoked_by_id: Lease,
    pub(super) revoked_with_token: Lease,
    pub(super) expiring: Lease,
    /// A time at which every lease has expired and every rotation is due, in the format of [`Manifest::clock`].
    pub(super) due_at: String,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Lease {
    id: String,
    username: String,
    password: String,
}

pub(super) fn connection_url(host: &str) -> String {
    format!("postgresql://{host}/postgres?sslmode=disable")
}

async fn end_pause(nodes: &mut [Vault]) {
    // The ports of the recorded targets could belong to another test.
    let secrets = nodes[0].expect(Method::GET, "/v1/secrets", Value::Null, 200).await;
    for secret in secrets.as_array().unwrap().iter().filter(|secret| secret["target"].is_object()) {
        let path = format!("/v1/secrets/{}", secret["name"].as_str().unwrap());
        nodes[0].expect(Method::DELETE, &path, Value::Null, 204).await;
    }
    for node in &mut *nodes {
        node.kill();
        node.set("VAULT_ROTATION_ENABLED", "true");
    }
    nodes.iter_mut().for_each(Vault::resume);
    for node in &*nodes {
        ready(node).await;
    }
    send(&nodes[0], ADMIN, "POST sys/leases/resume", Value::Null, 204).await;
}

/// A new server with the accounts of a recording.
pub(super) struct Database<'a> {
    server: Server,
    accounts: &'a Accounts,
    lease_holder: &'a str,
}

impl<'a> Database<'a> {
    /// Restarts the nodes so that they may contact databases. Returns `None` if the recording has no accounts.
    pub(super) async fn connect(manifest: &'a Manifest, nodes: &mut [Vault]) -> Option<Database<'a>> {
        let accounts = manifest.accounts.as_ref()?;
        let server = Server::start();
        end_pause(nodes).await;
        let vault = nodes.last().unwrap();
        let create = |name: &str| {
            format!("CREATE ROLE {} LOGIN PASSWORD '{}'", quoted(name), accounts.verifiers[name])
        };
        let managed = accounts.verifiers.keys().filter(|name| *name != MANAGER);
        let managed: Vec<_> = managed.map(|name| create(name)).collect();
        server.sql(&format!("{} CREATEROLE; SET ROLE {MANAGER}; {}", create(MANAGER), managed.join(";")));
        // This logs in with the stored password.
        let moved = json!({"connection_url": connection_url(&server.host()), "same_server": true, "verify_connection": true});
        send(vault, ADMIN, "POST database/config/shop", moved, 204).await;
        Some(Database { server, accounts, lease_holder: &manifest.tokens[LEASE_HOLDER] })
    }

    pub(super) async fn assert_revokes_and_rotates(&self, vault: &Vault) {
        let Accounts { revoked_by_id, revoked_with_token, .. } = self.accounts;
        self.assert_live(revoked_by_id);
        let renewal = json!({"lease_id": revoked_by_id.id, "increment": 3_600});
        assert_eq!(send(vault, ADMIN, "POST sys/leases/renew", renewal, 200).await["lease_duration"], 3_600);
        send(vault, ADMIN, "POST sys/leases/revoke", json!({"lease_id": revoked_by_id.id}), 204).await;
        assert!(self.is_dropped(revoked_by_id));

        self.assert_live(revoked_with_token);
        send(vault, self.lease_holder, "POST auth/token/revoke-self", Value::Null, 204).await;
        let before = self.working_password(vault, "periodic").await;
        send(vault, ADMIN, "POST database/rotate-role/periodic", Value::Null, 204).await;
        assert_ne!(self.working_password(vault, "periodic").await, before);
        wait_until("the token's account is dropped", async || self.is_dropped(revoked_with_token)).await;
    }

    /// Restarts the vault after the deadlines that the release stored.
    pub(super) async fn assert_meets_deadlines(&self, vault: &mut Vault) {
        self.assert_live(&self.accounts.expiring);
        let before = self.working_password(vault, "yearly").await;
        vault.kill();
        set_clock(vault, &self.accounts.due_at);
        vault.resume();
        ready(vault).await;
        wait_until("the expired account is dropped", async || self.is_dropped(&self.accounts.expiring)).await;
        wait_until("the static role is rotated", async || !self.server.can_log_in("yearly", &before)).await;
        assert_ne!(self.working_password(vault, "yearly").await, before);
    }

    fn assert_live(&self, lease: &Lease) {
        assert!(self.server.can_log_in(&lease.username, &lease.password), "{} has ended", lease.id);
    }

    fn is_dropped(&self, lease: &Lease) -> bool {
        self.server.sql(&format!("SELECT 1 FROM pg_roles WHERE rolname = '{}'", lease.username)).is_empty()
    }

    /// Reads the password of a static role, and asserts that PostgreSQL accepts it.
    async fn working_password(&self, vault: &Vault, role: &str) -> String {
        let read = send(vault, ADMIN, &format!("GET database/static-creds/{role}"), Value::Null, 200).await;
        let password = read["data"]["password"].as_str().unwrap();
        assert!(self.server.can_log_in(role, password), "the password of {role} was rejected");
        password.to_owned()
    }
}
