//! Scheduling of leader-only and per-node jobs.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::jobs::{Agenda, Job, RunsOn, Supervisor, report};
use hyperion_vault_app::ports::{ProposeError, View};
use hyperion_vault_app::state::replica::Replica;
use hyperion_vault_core::state::command::RaiseFeatureLevel;
use hyperion_vault_core::state::{Command, FEATURE_FLOOR, FEATURE_LEVEL};
use hyperion_vault_fixtures::clock::MockClock;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::fixtures::consensus::Member;

/// Maximum interval between runs.
const SLEEP_MAX: Duration = Duration::from_secs(60);

/// A job that only counts its runs.
struct CountingJob {
    runs_on: RunsOn,
    rounds: Arc<AtomicU64>,
    deadline: Arc<AtomicU64>,
}

impl Job for CountingJob {
    fn name(&self) -> &'static str {
        "counting"
    }

    fn runs_on(&self) -> RunsOn {
        self.runs_on
    }

    fn round(&self) -> BoxFuture<'_, Duration> {
        Box::pin(async move {
            self.rounds.fetch_add(1, Ordering::Relaxed);
            Duration::from_secs(3_600)
        })
    }

    fn agenda(&self, _: &View) -> Result<Agenda, AppError> {
        Ok(vec![self.deadline.load(Ordering::Relaxed)])
    }
}

struct TestEnv {
    member: Arc<Member>,
    rounds: Arc<AtomicU64>,
    deadline: Arc<AtomicU64>,
    tasks: JoinSet<()>,
    stop: CancellationToken,
}

impl TestEnv {
    fn with_job(runs_on: RunsOn) -> TestEnv {
        TestEnv::at_level(runs_on, FEATURE_FLOOR)
    }

    fn at_level(runs_on: RunsOn, level: u32) -> TestEnv {
        let (member, stop) = (Arc::new(Member::at_level(level)), CancellationToken::new());
        member.set_follower(true);
        let rounds = Arc::new(AtomicU64::new(0));
        let deadline = Arc::new(AtomicU64::new(0));
        let job = CountingJob { runs_on, rounds: Arc::clone(&rounds), deadline: Arc::clone(&deadline) };
        let mut env = TestEnv { member, rounds, deadline, tasks: JoinSet::new(), stop };
        env.run(job);
        env
    }

    fn run(&mut self, job: impl Job) {
        let replica = Arc::new(Replica::new(self.member.clone(), MockClock::new()));
        let mut supervisor = Supervisor::new(replica, SLEEP_MAX, self.stop.clone());
        supervisor.run(job);
        self.tasks.extend(supervisor.into_tasks());
    }

    /// Applies a write that changes the job's agenda.
    fn move_deadline(&self) {
        self.deadline.fetch_add(1, Ordering::Relaxed);
        self.member.apply_noop();
    }

    fn lead(&self, is_leader: bool) {
        self.member.set_follower(!is_leader);
    }

    async fn rounds_after(&self, pause: Duration) -> u64 {
        sleep(pause).await;
        self.rounds.load(Ordering::Relaxed)
    }
}

const TICK: Duration = Duration::from_secs(1);

#[tokio::test(start_paused = true)]
async fn leader_job_runs_only_on_leader() {
    let env = TestEnv::with_job(RunsOn::Leader);
    assert_eq!(env.rounds_after(10 * SLEEP_MAX).await, 0);
    env.lead(true);
    assert_eq!(env.rounds_after(TICK).await, 1);
    assert_eq!(env.rounds_after(SLEEP_MAX).await, 2, "the job should run within SLEEP_MAX");
    env.lead(false);
    assert_eq!(env.rounds_after(10 * SLEEP_MAX).await, 2);
    env.lead(true);
    assert_eq!(env.rounds_after(TICK).await, 3);
}

/// Regression: a secret created through a follower was rotated up to one poll interval late.
#[tokio::test(start_paused = true)]
async fn moved_deadline_wakes_leader_job() {
    let env = TestEnv::with_job(RunsOn::Leader);
    env.lead(true);
    assert_eq!(env.rounds_after(TICK).await, 1);
    env.move_deadline();
    assert_eq!(env.rounds_after(TICK).await, 2);
    assert_eq!(env.rounds_after(TICK).await, 2, "one write should cause one run");
}

/// Regression: every write ran every job, so its cost grew with the work that was scheduled for later.
#[tokio::test(start_paused = true)]
async fn unrelated_writes_wake_no_job() {
    let env = TestEnv::with_job(RunsOn::Leader);
    env.lead(true);
    for _ in 0..30 {
        env.member.apply_noop();
        assert_eq!(env.rounds_after(TICK).await, 1);
    }
}

/// A job whose first two writes find no quorum.
struct UnconfirmedJob(Arc<AtomicU64>);

impl Job for UnconfirmedJob {
    fn name(&self) -> &'static str {
        "unconfirmed"
    }

    fn runs_on(&self) -> RunsOn {
        RunsOn::Leader
    }

    fn round(&self) -> BoxFuture<'_, Duration> {
        Box::pin(async move {
            let result = match self.0.fetch_add(1, Ordering::Relaxed) {
                0 => Err(ProposeError::NoQuorum),
                1 => Err(ProposeError::NoLeader),
                _ => Ok(()),
            };
            report("failed to write", result);
            SLEEP_MAX
        })
    }
}

/// Regression: after a short loss of quorum, an expired token kept its database account for another 15 s.
#[tokio::test(start_paused = true)]
async fn returning_quorum_wakes_the_job_that_lacked_it() {
    let mut env = TestEnv::with_job(RunsOn::Leader);
    let rounds = Arc::new(AtomicU64::new(0));
    env.run(UnconfirmedJob(Arc::clone(&rounds)));
    // A job that starts on a leader takes the first report of progress for a write.
    sleep(TICK).await;
    env.lead(true);
    for expected in [1, 2, 3, 3] {
        assert_eq!(env.rounds_after(TICK).await, 1, "other jobs should keep sleeping");
        assert_eq!(rounds.load(Ordering::Relaxed), expected);
        env.member.apply_noop();
    }
}

#[tokio::test(start_paused = true)]
async fn new_feature_level_wakes_leader_job() {
    let env = TestEnv::with_job(RunsOn::Leader);
    env.lead(true);
    assert_eq!(env.rounds_after(TICK).await, 1);
    env.member.apply(Command::RaiseFeatureLevel(RaiseFeatureLevel { level: FEATURE_LEVEL }));
    assert_eq!(env.rounds_after(TICK).await, 2);
}

#[tokio::test(start_paused = true)]
async fn jobs_wait_for_the_floor() {
    for runs_on in [RunsOn::Leader, RunsOn::EveryNode] {
        let env = TestEnv::at_level(runs_on, FEATURE_FLOOR - 1);
        env.lead(true);
        assert_eq!(env.rounds_after(2 * SLEEP_MAX).await, 0);
        env.member.apply(Command::RaiseFeatureLevel(RaiseFeatureLevel { level: FEATURE_FLOOR }));
        assert_eq!(env.rounds_after(TICK).await, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn coalesces_wakeups() {
    let env = TestEnv::with_job(RunsOn::Leader);
    env.lead(true);
    for _ in 0..1_000 {
        env.move_deadline();
        sleep(Duration::from_millis(10)).await;
    }
    let rounds = env.rounds_after(TICK).await;
    assert!((50..=110).contains(&rounds), "{rounds} in ten seconds");
}

#[tokio::test(start_paused = true)]
async fn node_job_runs_on_own_schedule() {
    let env = TestEnv::with_job(RunsOn::EveryNode);
    assert_eq!(env.rounds_after(TICK).await, 1);
    env.move_deadline();
    assert_eq!(env.rounds_after(TICK).await, 1);
    assert_eq!(env.rounds_after(SLEEP_MAX).await, 2);
}

#[tokio::test(start_paused = true)]
async fn shutdown_stops_idle_workers() {
    for runs_on in [RunsOn::Leader, RunsOn::EveryNode] {
        for is_leader in [false, true] {
            let env = TestEnv::with_job(runs_on);
            env.lead(is_leader);
            sleep(TICK).await;
            env.stop.cancel();
            tokio::time::timeout(TICK, env.tasks.join_all()).await.expect("an idle worker should stop");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn suspend_counts_towards_the_delay() {
    for runs_on in [RunsOn::Leader, RunsOn::EveryNode] {
        let env = TestEnv::with_job(runs_on);
        env.lead(true);
        assert_eq!(env.rounds_after(TICK).await, 1);
        hyperion_vault_calendar::simulate_suspend(SLEEP_MAX);
        assert_eq!(env.rounds_after(2 * TICK).await, 2);
    }
}

/// A job that counts the starts and the ends of its terms.
struct QueueingJob(Arc<AtomicU64>);

impl Job for QueueingJob {
    fn name(&self) -> &'static str {
        "queueing"
    }

    fn runs_on(&self) -> RunsOn {
        RunsOn::Leader
    }

    fn round(&self) -> BoxFuture<'_, Duration> {
        Box::pin(async { SLEEP_MAX })
    }

    fn run_queued<'a>(&'a self, term: &'a CancellationToken) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            self.0.fetch_add(1, Ordering::Relaxed);
            term.cancelled().await;
            sleep(TICK / 4).await;
            self.0.fetch_add(1, Ordering::Relaxed);
        })
    }
}

#[tokio::test(start_paused = true)]
async fn queued_work_outlasts_rounds_and_ends_with_the_term() {
    let mut env = TestEnv::with_job(RunsOn::Leader);
    let events = Arc::new(AtomicU64::new(0));
    env.run(QueueingJob(Arc::clone(&events)));
    for (is_leader, pause, expected) in
        [(false, TICK, 0), (true, 3 * SLEEP_MAX + TICK, 1), (false, TICK, 2), (true, TICK, 3)]
    {
        env.lead(is_leader);
        sleep(pause).await;
        assert_eq!(events.load(Ordering::Relaxed), expected);
    }
    env.stop.cancel();
    env.tasks.join_all().await;
    assert_eq!(events.load(Ordering::Relaxed), 4, "shutdown should wait for the queued work");
}
