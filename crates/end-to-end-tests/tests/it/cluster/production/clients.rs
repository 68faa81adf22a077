//! Applications that log in with AppRole, and then read and write secrets and lease accounts through the Vault API.
//! Each has its own address and connection, and retries no failed request.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::Scale;
use super::connection::{Call, Connection};
use super::history::{Cause, History, Operation};
use super::site::{self, CACHED_PATH, CACHED_VALUE, Site};

/// The range of the clients' addresses. It excludes the load balancer, so reads need the PROXY protocol.
pub(super) const ADDRESSES: &str = "127.77.0.0/16";
/// The address of the test's own requests. Those of the clients follow it.
pub(super) const OPERATOR_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 77, 0, 1);
const CONCURRENT_LOGINS: usize = 8;

pub(super) struct Clients {
    stop: CancellationToken,
    running: JoinSet<()>,
}

struct Client {
    connection: Connection,
    token: String,
    history: Arc<History>,
    random: fastrand::Rng,
}

pub(super) fn secret_path(secret: usize) -> String {
    format!("secret/data/shop/{secret}")
}

impl Clients {
    /// Returns once every client is connected and every secret exists.
    pub(super) async fn start(
        site: &Site,
        scale: &'static Scale,
        history: &Arc<History>,
        random: &mut fastrand::Rng,
    ) -> Clients {
        let logins = (0..scale.clients).map(|number| {
            let source = Ipv4Addr::from_bits(OPERATOR_ADDRESS.to_bits() + 1 + number);
            let connection = Connection::new(site.endpoint(), source);
            let history = Arc::clone(history);
            let mut client = Client { connection, token: String::new(), history, random: random.fork() };
            async move {
                client.log_in().await;
                let secret = usize::try_from(number).unwrap();
                if secret < scale.secrets {
                    assert!(client.write(secret).await, "cannot create secret {secret}");
                }
                client
            }
        });
        let clients: Vec<_> = stream::iter(logins).buffer_unordered(CONCURRENT_LOGINS).collect().await;
        let stop = CancellationToken::new();
        let running = clients.into_iter().map(|client| client.run(scale, stop.clone())).collect();
        Clients { stop, running }
    }

    /// Waits for the requests in flight.
    pub(super) async fn stop(&mut self) {
        self.stop.cancel();
        std::mem::take(&mut self.running).join_all().await;
    }
}

impl Client {
    async fn log_in(&mut self) {
        let call = Call { path: "auth/approle/login", token: "", body: Some(site::credentials()) };
        let reply = self.connection.send(&call).await.unwrap();
        assert_eq!(reply.status, 200, "{}", reply.body);
        reply.body["auth"]["client_token"].as_str().unwrap().clone_into(&mut self.token);
    }

    async fn run(mut self, scale: &'static Scale, stop: CancellationToken) {
        while stop.run_until_cancelled(sleep(self.pause(scale))).await.is_some() {
            let secret = self.random.usize(..scale.secrets);
            match self.random.u8(..100) {
                0..5 => self.lease().await,
                5..15 => self.write_and_read_back(secret).await,
                15..40 => self.read_cached().await,
                _ => self.read(secret).await,
            }
        }
    }

    fn pause(&mut self, scale: &Scale) -> Duration {
        scale.client_pause.mul_f64(self.random.f64() * 2.0)
    }

    /// Reads over a second connection, which probably leads to another node. It is opened first, so that the read
    /// follows the write at once.
    async fn write_and_read_back(&mut self, secret: usize) {
        let mut reader = Client {
            connection: self.connection.another(),
            token: self.token.clone(),
            history: Arc::clone(&self.history),
            random: self.random.fork(),
        };
        reader.read_cached().await;
        self.write(secret).await;
        reader.read(secret).await;
    }

    /// Returns whether the write was acknowledged.
    async fn write(&mut self, secret: usize) -> bool {
        let value = format!("{:016x}", self.random.u64(..));
        let body = json!({"data": {"value": value}});
        let Some(written) = self.send(Operation::Write, &secret_path(secret), Some(body)).await else {
            return false;
        };
        self.history.acknowledge(secret, written["data"]["version"].as_u64().unwrap(), value);
        true
    }

    async fn read(&mut self, secret: usize) {
        let expectation = self.history.begin_read(secret);
        if let Some(read) = self.send(Operation::Read, &secret_path(secret), None).await {
            let version = read["data"]["metadata"]["version"].as_u64().unwrap();
            self.history.end_read(&expectation, version, read["data"]["data"]["value"].as_str().unwrap());
        }
    }

    async fn read_cached(&mut self) {
        if let Some(read) = self.send(Operation::CachedRead, CACHED_PATH, None).await {
            assert_eq!(read["data"]["data"]["value"], CACHED_VALUE);
        }
    }

    async fn lease(&mut self) {
        self.send(Operation::Lease, "database/creds/short", None).await;
    }

    /// Records the outcome, and returns the body of a successful response.
    async fn send(&mut self, operation: Operation, path: &str, body: Option<Value>) -> Option<Value> {
        let started = Instant::now();
        let result = self.connection.send(&Call { path, token: &self.token, body }).await;
        let fail = |cause, detail| self.history.fail(operation, cause, started, detail);
        let reply = result.map_err(|error| fail(Cause::Connection, format!("{error:?}"))).ok()?;
        if reply.was_resent {
            fail(Cause::Resent, String::new());
        }
        if reply.status != 200 {
            fail(Cause::Status(reply.status), reply.body.to_string());
            return None;
        }
        self.history.succeed(operation);
        Some(reply.body)
    }
}
