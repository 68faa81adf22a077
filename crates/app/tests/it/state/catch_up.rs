//! Catching up in a cluster so slow that its progress probes fail. A node took that for a partition, and served stale
//! reads although the leader was reachable.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_app::ports::{Consensus, ProposeError, View};
use hyperion_vault_app::state::replica::Replica;
use hyperion_vault_core::state::{Command, Outcome};
use hyperion_vault_fixtures::clock::MockClock;
use tokio::time::{Instant, sleep};

struct SlowCluster {
    barrier_time: Duration,
    reachable_until: Instant,
}

impl Consensus for SlowCluster {
    fn try_read_index(&self, _: Duration) -> BoxFuture<'_, Option<u64>> {
        Box::pin(async { None })
    }

    fn has_reachable_leader(&self) -> bool {
        Instant::now() < self.reachable_until
    }

    fn barrier(&self) -> BoxFuture<'_, Result<(), ProposeError>> {
        Box::pin(async move {
            sleep(self.barrier_time).await;
            Ok(())
        })
    }

    fn view(&self) -> View {
        panic!("catching up reads nothing")
    }

    fn view_at(&self) -> (View, u64) {
        (self.view(), 0)
    }

    fn propose(&self, _: Command) -> BoxFuture<'_, Result<Outcome, ProposeError>> {
        Box::pin(async { Err(ProposeError::NoQuorum) })
    }

    fn wait_applied(&self, _: u64, _: Duration) -> BoxFuture<'_, bool> {
        Box::pin(async { true })
    }

    fn applied_index(&self) -> u64 {
        0
    }

    fn is_leader(&self) -> bool {
        false
    }

    fn check_caught_up(&self) -> Result<(), String> {
        Ok(())
    }

    fn check_ready(&self) -> Result<(), String> {
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn retry_waits_for_a_slow_leader_but_not_for_a_lost_one() {
    for (barrier_secs, reachable_secs, result, waited_secs) in
        [(2, 60, Some(true), 2), (60, 60, None, 4), (60, 3, Some(false), 4), (60, 0, Some(false), 0)]
    {
        let started = Instant::now();
        let cluster = SlowCluster {
            barrier_time: Duration::from_secs(barrier_secs),
            reachable_until: started + Duration::from_secs(reachable_secs),
        };
        let replica = Replica::new(Arc::new(cluster), MockClock::new());
        assert_eq!(replica.retry_catch_up().await.ok(), result, "{barrier_secs} s, {reachable_secs} s");
        assert_eq!(started.elapsed().as_secs(), waited_secs);
    }
}
