//! Planned restarts, and switching between direct mode and branch keys with a crash halfway.

use std::time::Duration;

use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::history::{Allowance, Cause, Operation, Period};
use super::site::{KeyMode, NODES};
use super::{Soak, manual};
use crate::cluster::until;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long a conversion may make no progress.
const STALL_MAX: Duration = Duration::from_secs(40);

impl Soak {
    pub(super) async fn rolling_restart(&mut self) {
        let mut order = NODES;
        self.random.shuffle(&mut order);
        for id in order {
            self.restart(id).await;
        }
    }

    /// Follows `docs/operations/cluster-membership.md`. No request may fail.
    pub(super) async fn restart(&mut self, id: u64) {
        let started = Instant::now();
        assert_eq!(self.site.cluster.terminate(id).await.code(), Some(0));
        self.allow_resending(started..Instant::now());
        self.site.cluster.start_node(id).await;
        self.site.cluster.wait_voter(id).await;
    }

    /// Allows for a node that closes idle connections.
    pub(super) fn allow_resending(&mut self, period: Period) {
        self.allowances.push(Allowance { period, operations: Operation::ALL, causes: &[Cause::Resent] });
    }

    pub(super) async fn switch_to(&mut self, mode: KeyMode) {
        NODES.into_iter().for_each(|id| mode.configure(&mut self.site.cluster, id));
        self.rolling_restart().await;
        until("the cluster uses the new mode", async || {
            let has_branch_key = !self.branch_key_status().await["active_key_id"].is_null();
            (has_branch_key == (mode == KeyMode::BranchKeys)).then_some(())
        })
        .await;
        self.site.mode = mode;
        let total = self.unconverted().await;
        let left = self.convert_down_to(total / 2).await;
        assert!(left > 0, "the conversion of {total} versions ended before it could be interrupted");
        println!("  killing the leader with {left} of {total} versions left to convert");
        self.crash(self.site.cluster.leader().await).await;
        self.convert_down_to(0).await;
    }

    pub(super) async fn crash(&mut self, id: u64) {
        let started = Instant::now();
        self.site.cluster.kill(id);
        let in_flight = started..Instant::now();
        let election = started..in_flight.end + manual::election();
        self.allow_resending(election.clone());
        self.allowances.extend([
            Allowance { period: in_flight, operations: Operation::ALL, causes: &[Cause::Connection] },
            Allowance {
                period: election,
                operations: &[Operation::Write, Operation::Lease],
                causes: &[Cause::Status(503)],
            },
        ]);
        sleep(manual::election() + self.scale.observation).await;
        self.site.cluster.start_node(id).await;
        self.site.cluster.wait_voter(id).await;
    }

    /// Waits until at most `target` versions are left to convert, and returns their number.
    async fn convert_down_to(&self, target: u64) -> u64 {
        let mut fewest = u64::MAX;
        let mut progressed = Instant::now();
        while fewest > target {
            sleep(POLL_INTERVAL).await;
            let left = self.unconverted().await;
            if left < fewest {
                fewest = left;
                progressed = Instant::now();
            }
            assert!(progressed.elapsed() < STALL_MAX, "the conversion has stopped with {left} versions left");
        }
        fewest
    }

    async fn unconverted(&self) -> u64 {
        self.branch_key_status().await["versions_to_convert"].as_u64().unwrap()
    }

    async fn branch_key_status(&self) -> Value {
        self.site.get(1, "admin/kms/status").await["branch_keys"].take()
    }
}
