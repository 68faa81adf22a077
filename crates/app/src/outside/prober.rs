//! Probes the connections that have failed on this node. One that works causes no call.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_engine::CallOutcome;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::calls::{Entry, Probe};
use super::{Caller, Found, Kind, Lanes};
use crate::jobs::{Job, RunsOn};

const ROUND_PAUSE: Duration = Duration::from_secs(1);
const PROBE_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct Prober<C: Caller> {
    caller: Arc<C>,
    lanes: Lanes<C::Id, Probe>,
}

impl<C: Caller> Prober<C> {
    pub(super) fn new(caller: Arc<C>) -> Self {
        Prober { caller, lanes: Lanes::new() }
    }

    async fn probe(&self, connection: C::Id, probe: Probe) {
        let outcome = match timeout(PROBE_TIMEOUT, self.caller.probe(&connection)).await {
            Ok(probed) => {
                probed.inspect_err(|error| tracing::debug!("cannot probe a connection: {error}")).ok()
            }
            Err(_) => Some(CallOutcome::Unavailable("the service does not answer".to_owned())),
        };
        self.caller.calls().record_probe(&connection, probe, outcome, self.caller.replica().present_time());
    }
}

impl<C: Caller> Job for Prober<C> {
    fn name(&self) -> &'static str {
        C::name(Kind::Connection)
    }

    fn runs_on(&self) -> RunsOn {
        RunsOn::EveryNode
    }

    fn round(&self) -> BoxFuture<'_, Duration> {
        Box::pin(async move {
            let calls = self.caller.calls();
            let mut due = BTreeMap::new();
            for (id, entry) in calls.select(Kind::Connection, Entry::awaits_probe) {
                match self.caller.find(&id) {
                    Ok(Some(Found { revision, .. })) if entry.is_probe_due(revision) => {
                        due.insert(id, Probe { updates: entry.updates, revision });
                    }
                    Ok(None) => calls.forget(Kind::Connection, &id),
                    // The list of problems reports the error.
                    Ok(Some(_)) | Err(_) => {}
                }
            }
            self.lanes.offer(due);
            ROUND_PAUSE
        })
    }

    fn run_queued<'a>(&'a self, term: &'a CancellationToken) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            self.lanes.run(term, |connection, probe| self.probe(connection, probe)).await;
        })
    }
}
