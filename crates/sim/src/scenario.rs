//! Observes which nodes a load balancer would remove, and counts elections.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::cluster::Cluster;
use crate::workload::Workload;
use crate::world::kms::KmsFault;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
pub(crate) const SECOND: Duration = Duration::from_secs(1);

pub(crate) struct Scenario {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) workload: Arc<Workload>,
    pub(crate) leader: u64,
    term: u64,
}

impl Scenario {
    pub(crate) fn new(cluster: Arc<Cluster>) -> Scenario {
        let workload = Workload::new(&cluster);
        Scenario { leader: cluster.likely_leader().id, term: cluster.term(), workload, cluster }
    }

    /// Makes the first leader notice a fault long before the others do.
    pub(crate) fn keep_leader_busy(&self) {
        let machine = self.cluster.likely_leader();
        let workload = Arc::clone(&self.workload);
        machine.process().spawn(async move {
            loop {
                workload.write(&machine, "busy").await;
                sleep(SECOND).await;
            }
        });
    }

    pub(crate) fn fail_all(&self, fault: KmsFault, duration: Duration) {
        self.cluster.machines.iter().for_each(|machine| self.cluster.kms.inject(machine.id, fault, duration));
    }

    async fn removed(&self) -> BTreeSet<u64> {
        let mut removed = BTreeSet::new();
        for machine in &self.cluster.machines {
            removed.extend((!self.workload.passes_health_check(machine).await).then_some(machine.id));
        }
        removed
    }

    pub(crate) fn elections(&self) -> u64 {
        self.cluster.term() - self.term
    }

    /// Waits until exactly these nodes are removed, after one election in all.
    pub(crate) async fn expect_removed(&self, nodes: &[u64], limit: Duration) -> Result<(), String> {
        let deadline = Instant::now() + limit;
        loop {
            let removed = self.removed().await;
            if removed.iter().eq(nodes) && self.elections() == 1 {
                return Ok(());
            }
            if Instant::now() > deadline {
                return Err(format!(
                    "{removed:?} are removed after {} elections, not {nodes:?}",
                    self.elections()
                ));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    pub(crate) async fn expect_no_change(&self, duration: Duration) -> Result<(), String> {
        let until = Instant::now() + duration;
        while Instant::now() < until {
            let removed = self.removed().await;
            if !removed.is_empty() || self.elections() > 0 {
                return Err(format!("{removed:?} are removed after {} elections", self.elections()));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}
