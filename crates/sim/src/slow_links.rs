//! Scenarios in which three nodes with default timeouts form a cluster over the slowest supported links.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use hyperion_vault_raft::{ClusterStatus, MemberChange, NodeConfig, NodeStatus};
use tokio::time::{Instant, sleep};

use crate::cluster::Cluster;
use crate::cluster::machine::Machine;
use crate::run::{all_serve, in_time, with_custom_cluster};
use crate::workload::Workload;
use crate::world::link::LinkSpeed;
use crate::world::network::LinkFault;

const ROUND_TRIP: Duration = LinkSpeed::SLOWEST.round_trip;
/// Disk syncs, and the few milliseconds that every frame takes.
const OVERHEAD: Duration = Duration::from_millis(70);
const LARGE_VALUE_BYTES: usize = 1_000_000;
/// How soon the status must show that commits fail.
const DETECTION_MAX: Duration = Duration::from_secs(5);

macro_rules! ensure {
    ($condition:expr, $($message:tt)+) => {
        $condition.then_some(()).ok_or_else(|| format!($($message)+))?
    };
}

struct Scenario {
    cluster: Arc<Cluster>,
    workload: Arc<Workload>,
    leader: Arc<Machine>,
    followers: Vec<Arc<Machine>>,
}

fn run<F>(configure: fn(NodeConfig) -> NodeConfig, steps: impl FnOnce(Scenario) -> F + Send + 'static)
where
    F: Future<Output = Result<(), String>> + Send,
{
    with_custom_cluster(
        crate::tests::variable("VAULT_TEST_SEED").unwrap_or(0),
        move |main| {
            let cluster = Cluster::start_with(main, 3, configure);
            cluster.set_speeds(|_, _| LinkSpeed::SLOWEST);
            cluster
        },
        |cluster| {
            let leader = cluster.likely_leader();
            let followers =
                cluster.machines.iter().filter(|machine| machine.id != leader.id).cloned().collect();
            steps(Scenario { workload: Workload::new(&cluster), cluster, leader, followers })
        },
    );
}

fn defaults(config: NodeConfig) -> NodeConfig {
    config
}

fn frequent_snapshots(config: NodeConfig) -> NodeConfig {
    NodeConfig { snapshot_every_bytes: 2_500_000, log_entries_kept: 0, ..config }
}

fn status(machine: &Machine) -> ClusterStatus {
    machine.server().unwrap().node.cluster()
}

fn raft(machine: &Machine) -> NodeStatus {
    machine.server().unwrap().node.status()
}

impl Scenario {
    /// Starts `count` writes a few milliseconds apart. Each must succeed within `limit` and the overhead.
    async fn expect_writes(&self, machine: &Machine, count: u64, limit: Duration) -> Result<(), String> {
        let write = |number| async move {
            sleep(Duration::from_millis(3 * number)).await;
            let started = Instant::now();
            let is_done = self.workload.write(machine, &format!("timed-{}-{number}", machine.id)).await;
            let elapsed = started.elapsed();
            ensure!(
                is_done && elapsed <= limit + OVERHEAD,
                "write {number} at node {}: {is_done} after {elapsed:?}",
                machine.id
            );
            Ok(())
        };
        join_all((0..count).map(write)).await.into_iter().collect()
    }

    async fn write_large(&self, machine: &Machine, number: u32) -> Result<(), String> {
        let is_done = self
            .workload
            .write_value(machine, &format!("large-{number}"), &"x".repeat(LARGE_VALUE_BYTES))
            .await;
        is_done.then_some(()).ok_or(format!("large write {number} failed"))
    }

    fn isolate(&self, machine: &Machine, duration: Duration) {
        for other in &self.cluster.machines {
            self.cluster.network.inject(machine.id, other.id, LinkFault::Cut, duration);
            self.cluster.network.inject(other.id, machine.id, LinkFault::Cut, duration);
        }
    }

    fn expect_committing(&self, expected: bool) -> Result<(), String> {
        for status in self.cluster.machines.iter().map(|machine| status(machine)) {
            ensure!(status.quorum && status.committing == expected, "expected {expected}: {status:?}");
        }
        Ok(())
    }

    /// A follower misses 3 MB, and must receive them at close to the link's speed while writes continue.
    async fn catch_up(self, needs_snapshot: bool) -> Result<(), String> {
        let late = &self.followers[0];
        let term = self.cluster.term();
        self.isolate(late, Duration::from_secs(600));
        for number in 0..3 {
            self.write_large(&self.leader, number).await?;
        }
        sleep(Duration::from_secs(3)).await;
        let goal = raft(&self.leader);
        ensure!((goal.purged_index > raft(late).last_log_index) == needs_snapshot, "wrong setup: {goal:?}");
        let lag = status(&self.leader).members[late.id as usize - 1].lag;
        ensure!(lag >= Some(3), "the status shows a lag of {lag:?}");
        self.isolate(late, Duration::ZERO);
        let deadline = Instant::now()
            + LinkSpeed::SLOWEST.transmission_time(3 * LARGE_VALUE_BYTES)
            + Duration::from_secs(3);
        while raft(late).applied_index < goal.applied_index {
            ensure!(Instant::now() < deadline, "still behind: {:?}", raft(late));
            self.expect_writes(&self.leader, 1, ROUND_TRIP).await?;
        }
        ensure!(self.cluster.term() == term, "catching up caused an election");
        in_time(&self.cluster, "serving again", all_serve(&self.cluster, &self.workload)).await
    }
}

/// Regression test: a round trip of 40 ms stopped all writes.
#[test]
fn write_takes_one_round_trip_to_nearest_majority() {
    run(defaults, |scenario| async move {
        let Scenario { cluster, leader, followers, .. } = &scenario;
        let term = cluster.term();
        for _ in 0..20 {
            sleep(cluster.world.random.millis(0..900)).await;
            scenario.expect_writes(leader, 1, ROUND_TRIP).await?;
            scenario.expect_committing(true)?;
        }
        scenario.expect_writes(leader, 24, ROUND_TRIP).await?;
        scenario.expect_writes(&followers[0], 4, 2 * ROUND_TRIP).await?;
        let near = LinkSpeed { round_trip: Duration::from_millis(40), ..LinkSpeed::SLOWEST };
        cluster.network.set_speed(leader.id, followers[0].id, near);
        sleep(Duration::from_secs(2)).await;
        scenario.expect_writes(leader, 4, near.round_trip).await?;
        for (follower, actual) in followers.iter().zip([near.round_trip, ROUND_TRIP]) {
            let shown = status(leader).members[follower.id as usize - 1].round_trip.unwrap();
            ensure!(shown.abs_diff(actual) < Duration::from_millis(15), "{actual:?} is shown as {shown:?}");
        }
        scenario.isolate(&followers[0], Duration::from_secs(600));
        sleep(Duration::from_secs(2)).await;
        scenario.expect_writes(leader, 4, ROUND_TRIP).await?;
        ensure!(cluster.term() == term, "there was an election");
        Ok(())
    });
}

/// A follower's barrier takes a single round trip, because its vote confirms the leader.
#[test]
fn barrier_does_not_wait_for_earlier_ones() {
    run(defaults, |Scenario { cluster, leader, followers, .. }| async move {
        for _ in 0..10 {
            for (machine, round_trips) in [(&leader, 2), (&followers[0], 1)] {
                sleep(cluster.world.random.millis(0..300)).await;
                let server = machine.server().unwrap();
                let started = Instant::now();
                let passed = machine.process().run(async move { server.node.barrier().await }).await;
                let is_quick = started.elapsed() <= round_trips * ROUND_TRIP + 2 * OVERHEAD;
                ensure!(
                    matches!(passed, Some(Ok(_))) && is_quick,
                    "{passed:?} after {:?}",
                    started.elapsed()
                );
            }
        }
        Ok(())
    });
}

/// Regression test: large appends exceeded a fixed timeout, and were repeated forever.
#[test]
fn follower_catches_up_from_log() {
    run(defaults, |scenario| scenario.catch_up(false));
}

#[test]
fn follower_catches_up_from_snapshot() {
    run(frequent_snapshots, |scenario| scenario.catch_up(true));
}

#[test]
fn saturated_links_cause_no_election() {
    run(defaults, |scenario| async move {
        let term = scenario.cluster.term();
        let writes = scenario
            .cluster
            .machines
            .iter()
            .zip(0..)
            .map(|(machine, number)| scenario.write_large(machine, number));
        join_all(writes).await.into_iter().collect::<Result<(), _>>()?;
        ensure!(scenario.cluster.term() == term, "there was an election");
        scenario.expect_committing(true)
    });
}

#[test]
fn leadership_moves_on_request_and_on_failure() {
    run(defaults, |scenario| async move {
        let Scenario { cluster, leader, followers, workload } = &scenario;
        let is_done =
            cluster.change_members("step down", MemberChange::StepDown { to: Some(followers[0].id) }).await;
        ensure!(is_done && cluster.likely_leader().id == followers[0].id, "the transfer failed");
        in_time(cluster, "following the successor", all_serve(cluster, workload)).await?;
        scenario.isolate(&followers[0], Duration::from_secs(600));
        scenario.expect_writes(leader, 1, Duration::from_secs(3)).await
    });
}

/// Regression test: the status reported only a quorum while every write failed.
#[test]
fn status_shows_failing_commits_despite_quorum() {
    run(defaults, |scenario| async move {
        let Scenario { cluster, leader, followers, workload } = &scenario;
        followers
            .iter()
            .for_each(|follower| follower.process().stall_disk(DETECTION_MAX + Duration::from_secs(1)));
        let (is_done, ()) = futures::join!(workload.write(leader, "stalled"), sleep(DETECTION_MAX));
        ensure!(!is_done, "a write succeeded without a second disk");
        scenario.expect_committing(false)?;
        sleep(DETECTION_MAX).await;
        scenario.expect_committing(true)?;
        // Longer than the leader's lease, so it refuses writes.
        cluster.set_speeds(|_, _| LinkSpeed { round_trip: Duration::from_millis(550), ..LinkSpeed::SLOWEST });
        sleep(DETECTION_MAX).await;
        scenario.expect_committing(false)?;
        ensure!(
            !workload.write(leader, "refused").await,
            "a write succeeded while the status showed failures"
        );
        Ok(())
    });
}
