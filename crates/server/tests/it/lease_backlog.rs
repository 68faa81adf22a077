//! Revocations go before new accounts. A real server runs an engine whose revocations finish when the test lets them.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use hyperion_vault_core::time::Seconds;
use hyperion_vault_engine::{
    Effect, Engine, EngineError, Host, Lease, NewLease, Request, Response, Route, Table, Transaction, Verb,
};
use hyperion_vault_fixtures::wait::until;
use hyperion_vault_platform::OsEntropy;
use hyperion_vault_server::config::{Settings, read_secret_file};
use hyperion_vault_server::dev::{DevOptions, DevVault};
use hyperion_vault_server::server::Server;
use tokio::sync::Semaphore;
use tokio::time::sleep;

const ROUTES: &[Route] = &[Route::new(Verb::Write, "creds/{}", "slow.issue", Effect::Change)];
const BACKLOG: usize = 32;

/// The name in the path is the database. Leases of `expiring` last a second, and those of `stuck` can't be revoked.
struct Slow {
    revocations: Semaphore,
    failures: AtomicUsize,
}

impl Engine for Slow {
    fn kind(&self) -> &'static str {
        "slow"
    }

    fn routes(&self) -> &'static [Route] {
        ROUTES
    }

    fn tables(&self) -> &'static [Table] {
        &[]
    }

    fn changes_outside(&self) -> bool {
        true
    }

    fn handle<'a>(
        &'a self,
        host: &'a dyn Host,
        request: &'a Request<'_>,
    ) -> BoxFuture<'a, Result<Response, EngineError>> {
        Box::pin(async move {
            let ttl = Seconds::new(if request.name() == "expiring" { 1 } else { 3_600 });
            host.begin_lease(NewLease::new(request.name(), ttl, ttl, &())?, Transaction::default()).await?;
            Response::json(&serde_json::json!({}))
        })
    }

    fn revoke<'a>(&'a self, _: &'a dyn Host, lease: &'a Lease) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(async move {
            if lease.resource == "stuck" {
                self.failures.fetch_add(1, Ordering::Relaxed);
                return Err(EngineError::Unfinished("it defines a trigger".to_owned()));
            }
            self.revocations.acquire().await.unwrap().forget();
            Ok(())
        })
    }
}

/// Regression test: accounts were created faster than they were revoked, without limit.
///
/// Takes 8 s, mostly idle: 3 s until leases are late, and 5 s until a request gives up.
#[tokio::test]
async fn new_accounts_wait_for_a_backlog_but_not_for_failed_revocations() {
    let dir = tempfile::tempdir().unwrap();
    let options = DevOptions { listen: "127.0.0.1:0".parse().unwrap(), token: None, log: "error" };
    let DevVault { vars, token, .. } = DevVault::prepare(dir.path(), options, &OsEntropy).unwrap();
    let (settings, _) = Settings::from_env(vars.into_iter(), read_secret_file).unwrap();
    let engine = Arc::new(Slow { revocations: Semaphore::new(0), failures: AtomicUsize::new(0) });
    let server =
        Server::start_with_engines(settings, vec![Arc::clone(&engine) as _], Arc::new(|_| {})).await.unwrap();
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    let post = |path: &str, body: &'static str| {
        let request = http.post(format!("http://{}/v1/{path}", server.address())).bearer_auth(token.expose());
        async move { request.body(body).send().await.unwrap().status().as_u16() }
    };
    let flood = |database: &str, requests: usize| {
        let requests = Vec::from_iter((0..requests).map(|_| post(&format!("slow/creds/{database}"), "{}")));
        async move {
            let mut statuses = join_all(requests).await;
            statuses.sort_unstable();
            statuses
        }
    };
    assert_eq!(post("sys/mounts/slow", r#"{"type":"slow"}"#).await, 204);
    for database in ["queued", "stuck"] {
        assert_eq!(flood(database, BACKLOG).await, [200; BACKLOG]);
        assert_eq!(
            post(&format!("sys/leases/revoke-prefix/slow/creds/{database}"), r#"{"sync":false}"#).await,
            202
        );
    }
    assert_eq!(flood("expiring", BACKLOG).await, [200; BACKLOG]);
    until("failures", async || (engine.failures.load(Ordering::Relaxed) >= BACKLOG).then_some(())).await;
    sleep(Duration::from_millis(3_100)).await;

    let statuses =
        join_all(["expiring", "queued", "stuck", "other"].map(|database| flood(database, 3))).await;
    assert_eq!(statuses, [[200, 503, 503], [200, 503, 503], [200; 3], [200; 3]]);
    engine.revocations.add_permits(4 * BACKLOG);
    assert_eq!(flood("expiring", 3).await, [200; 3]);
    server.stop().await.unwrap();
}
