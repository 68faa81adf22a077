//! The reads, updates and logins of a company's machines, at a fixed rate.
//!
//! A request is timed from its planned start, and never waits for an earlier one. A pause of the server therefore shows in
//! every request that falls into it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::future::try_join_all;
use serde_json::json;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::company::Company;
use crate::servers::VALUE;

/// 100 reads, 10 updates and 10 logins per second, which is about a quarter of what the peers can serve.
const CYCLE: [Kind; 12] = {
    use Kind::{Login, Read, Update};
    [Update, Read, Read, Read, Read, Read, Login, Read, Read, Read, Read, Read]
};
/// Also the number of logins.
pub(super) const CYCLES_PER_SECOND: u32 = 10;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Read,
    Update,
    Login,
}

/// What the reads ask for.
#[derive(Clone, Copy)]
pub(super) enum Read {
    Secret,
    Health,
}

pub(super) struct Traffic {
    pub(super) company: Arc<Company>,
    /// Continues across runs, so that each uses other tokens and secrets.
    sent: AtomicUsize,
    pub(super) failures: Arc<AtomicUsize>,
}

impl Traffic {
    pub(super) fn new(company: Company) -> Traffic {
        Traffic { company: Arc::new(company), sent: AtomicUsize::new(0), failures: Arc::default() }
    }

    /// Returns the times of the reads in microseconds, in the order of their starts. A failed one is infinitely slow.
    pub(super) async fn run(&self, seconds: u32, read: Read) -> anyhow::Result<Vec<f64>> {
        let per_second = CYCLES_PER_SECOND * u32::try_from(CYCLE.len())?;
        let count = seconds * per_second;
        let first = self.sent.fetch_add(count as usize, Ordering::Relaxed);
        let company = Arc::clone(&self.company);
        let failures = Arc::clone(&self.failures);
        let pace = move || {
            let start = Instant::now();
            let mut requests = Vec::new();
            for (turn, kind) in (0..count).zip(CYCLE.into_iter().cycle()) {
                let planned = start + Duration::from_secs(turn.into()) / per_second;
                #[expect(
                    clippy::disallowed_methods,
                    reason = "tokio's timers would add up to a millisecond"
                )]
                std::thread::sleep(planned.duration_since(Instant::now()));
                let company = Arc::clone(&company);
                let failures = Arc::clone(&failures);
                requests.push(tokio::spawn(async move {
                    let has_failed = send(&company, kind, read, first + turn as usize).await.is_err();
                    failures.fetch_add(has_failed.into(), Ordering::Relaxed);
                    let time_us =
                        if has_failed { f64::INFINITY } else { planned.elapsed().as_secs_f64() * 1e6 };
                    (kind == Kind::Read).then_some(time_us)
                }));
            }
            requests
        };
        Ok(try_join_all(spawn_blocking(pace).await?).await?.into_iter().flatten().collect())
    }
}

async fn send(company: &Company, kind: Kind, read: Read, number: usize) -> anyhow::Result<()> {
    let machine = company.machine(number)?;
    match kind {
        Kind::Read => match read {
            Read::Secret => machine.api.read(&machine.secret).await,
            Read::Health => machine.api.check_health().await,
        },
        Kind::Update => {
            let value = json!({"data": {"ACCOUNT": number.to_string(), "API_KEY": VALUE}});
            machine.api.post(&machine.secret, &value).await.map(drop)
        }
        Kind::Login => machine.api.with_token(String::new()).log_in(machine.credentials).await.map(drop),
    }
}
