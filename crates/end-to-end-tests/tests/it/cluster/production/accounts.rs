//! Observes in PostgreSQL itself how long each leased account exists.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep};

use super::history::{Period, overlap};
use super::site::LEASE_TTL;
use crate::postgres_server::Server;

/// How long an account may outlive its lease while some node can use the KMS.
pub(super) const OVERDUE_MAX: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The default username contains the name of the role.
const QUERY: &str = "SELECT rolname FROM pg_roles WHERE rolname LIKE 'v-%-short-%'";

pub(super) struct Accounts {
    observed: Arc<Mutex<Observed>>,
    /// The periods in which no node could use the KMS.
    outages: Vec<Period>,
    _polling: JoinSet<()>,
}

struct Observed {
    /// From the last poll without the account to the last poll with it.
    lifetimes: BTreeMap<String, Period>,
    polled: Instant,
}

impl Accounts {
    pub(super) fn watch(postgres: Arc<Server>) -> Accounts {
        let observed = Arc::new(Mutex::new(Observed { lifetimes: BTreeMap::new(), polled: Instant::now() }));
        let shared = Arc::clone(&observed);
        let mut polling = JoinSet::new();
        polling.spawn(async move {
            loop {
                let started = Instant::now();
                let postgres = Arc::clone(&postgres);
                let names = spawn_blocking(move || postgres.sql(QUERY)).await.unwrap();
                shared.lock().record(&names, started);
                sleep(POLL_INTERVAL).await;
            }
        });
        Accounts { observed, outages: Vec::new(), _polling: polling }
    }

    /// Exempts a period in which no node could use the KMS.
    pub(super) fn exempt(&mut self, outage: Period) {
        self.outages.push(outage);
    }

    /// Returns the violations of the whole run, as soon as every account is either gone or overdue.
    pub(super) async fn wait_until_all_are_dropped(&self) -> Vec<String> {
        while self.awaits_a_revocation() {
            sleep(POLL_INTERVAL / 5).await;
        }
        let lifetimes = &self.observed.lock().lifetimes;
        let longest = lifetimes.values().map(|lifetime| self.overdue(lifetime)).max();
        let longest = longest.expect("no account was ever seen");
        println!("{} accounts were dropped at most {longest:.1?} late", lifetimes.len());
        let overdue = lifetimes.iter().filter(|(_, lifetime)| self.overdue(lifetime) > OVERDUE_MAX);
        overdue.map(|(name, _)| format!("the account {name} outlived its lease")).collect()
    }

    fn awaits_a_revocation(&self) -> bool {
        let observed = self.observed.lock();
        assert!(observed.polled.elapsed() < OVERDUE_MAX, "PostgreSQL no longer lists its accounts");
        let mut existing = observed.lifetimes.values().filter(|lifetime| lifetime.end == observed.polled);
        existing.any(|lifetime| self.overdue(lifetime) <= OVERDUE_MAX)
    }

    fn overdue(&self, lifetime: &Period) -> Duration {
        let expired = lifetime.start + LEASE_TTL..lifetime.end;
        let exempt = self.outages.iter().map(|outage| overlap(outage, &expired)).sum();
        expired.end.saturating_duration_since(expired.start).saturating_sub(exempt)
    }
}

impl Observed {
    fn record(&mut self, names: &str, polled: Instant) {
        for name in names.lines() {
            self.lifetimes.entry(name.to_owned()).or_insert(self.polled..polled).end = polled;
        }
        self.polled = polled;
    }
}
