//! The deployment that the manual recommends, under load and faults: `cargo xtask soak production`.
//!
//! Three nodes with TLS run behind the manual's HAProxy configuration, with a slow KMS, S3 and PostgreSQL. Each test
//! runs a seeded list of faults, rehearses a recovery, repairs folders, and then recovers the data from the bucket into a
//! new cluster. It checks that:
//!
//! - no acknowledged write is lost,
//! - no Vault API read is stale while there is a leader,
//! - no account outlives its lease by more than a minute in which some node can use the KMS,
//! - the recovered vault lists its stale passwords, and after the repair every credential that it serves works,
//! - a planned restart raises no notification, while a lasting fault raises one or stops the heartbeat, and
//! - requests fail only when the manual says that they may.

mod accounts;
mod balancer;
mod clients;
mod connection;
mod credentials;
mod history;
mod kms_faults;
mod leadership;
mod machine_faults;
mod manual;
mod notifications;
mod private_network;
mod recovery;
mod restarts;
mod site;

use std::sync::Arc;
use std::time::Duration;

use accounts::Accounts;
use clients::Clients;
use history::{Allowance, History};
use kms_faults::{KmsFault, Scope};
use leadership::Leadership;
use machine_faults::Member;
use notifications::Destinations;
use private_network::PrivateNetwork;
use site::{KeyMode, Site};
use tokio::time::{Instant, sleep};

use crate::test_env;

/// The size and pace of a run.
struct Scale {
    clients: u32,
    /// The average time between two actions of a client.
    client_pause: Duration,
    /// The number of secrets that clients update.
    secrets: usize,
    cache_ttl: Duration,
    backup_interval: Duration,
    /// How long one node is sick. The fault always lasts until another node does the leader's work.
    node_fault: Duration,
    /// How long the clients keep running once a fault has had its full effect, and again after it has ended.
    observation: Duration,
}

const SAMPLE: Scale = Scale {
    clients: 40,
    client_pause: Duration::from_millis(800),
    secrets: 20,
    cache_ttl: Duration::from_secs(2),
    backup_interval: Duration::from_secs(1),
    node_fault: Duration::ZERO,
    observation: Duration::from_millis(500),
};

/// About 80 requests a second, which saturate two slow cores unless the build is optimized.
const FULL: Scale = Scale {
    clients: 1_000,
    client_pause: Duration::from_secs(15),
    secrets: 200,
    cache_ttl: Duration::from_secs(15),
    backup_interval: Duration::from_secs(10),
    node_fault: Duration::from_secs(35),
    observation: Duration::from_secs(5),
};

#[derive(Debug, Clone, Copy)]
enum Step {
    Kms(Scope, KmsFault),
    /// The KMS refuses the leader for so long that its accounts would be overdue if no other node revoked them.
    LongRefusalOfLeader,
    Partition(Member),
    HungDisk(Member),
    SilentNameServer,
    RestartLeader,
    RollingRestart,
    /// Changes the setting by a rolling restart, and kills the leader halfway through the conversion.
    SwitchTo(KeyMode),
}

impl Step {
    fn is_planned_restart(self) -> bool {
        matches!(self, Step::RestartLeader | Step::RollingRestart)
    }
}

struct Soak {
    clients: Clients,
    leadership: Leadership,
    accounts: Accounts,
    site: Site,
    destinations: Destinations,
    history: Arc<History>,
    allowances: Vec<Allowance>,
    violations: Vec<String>,
    scale: &'static Scale,
    random: fastrand::Rng,
}

/// The seed picks one fault. Takes about 20 s, because a failover and a drain each wait for several health checks.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survives_a_fault_of_the_leader() {
    let mut random = seeded();
    let mode = random.choice([KeyMode::Direct, KeyMode::BranchKeys]).unwrap();
    let fault = random.choice([KmsFault::Errors, KmsFault::ClosedPort, KmsFault::Refusal]).unwrap();
    let step = if random.bool() { Step::Kms(Scope::One(Member::Leader), fault) } else { Step::RestartLeader };
    run(&SAMPLE, None, mode, &[step], random).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes 15 minutes: cargo xtask soak production"]
async fn survives_every_fault_in_direct_mode() {
    let Some(network) = PrivateNetwork::enter().await else { return };
    let mut random = seeded();
    run(&FULL, Some(network), KeyMode::Direct, &every_fault(&mut random), random).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes 15 minutes: cargo xtask soak production"]
async fn survives_every_fault_with_branch_keys() {
    let Some(network) = PrivateNetwork::enter().await else { return };
    let mut random = seeded();
    run(&FULL, Some(network), KeyMode::BranchKeys, &every_fault(&mut random), random).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes 5 minutes: cargo xtask soak production"]
async fn survives_switching_branch_keys_on_and_off() {
    let Some(network) = PrivateNetwork::enter().await else { return };
    let mut random = seeded();
    let steps = [
        Step::Kms(Scope::One(Member::Leader), KmsFault::outage(&mut random)),
        Step::SwitchTo(KeyMode::BranchKeys),
        Step::Kms(Scope::All, KmsFault::outage(&mut random)),
        Step::SwitchTo(KeyMode::Direct),
    ];
    run(&FULL, Some(network), KeyMode::Direct, &steps, random).await;
}

fn seeded() -> fastrand::Rng {
    let seed = test_env::seed();
    println!("VAULT_TEST_SEED={seed}");
    fastrand::Rng::with_seed(seed)
}

fn every_fault(random: &mut fastrand::Rng) -> Vec<Step> {
    let mut steps = vec![
        Step::RollingRestart,
        Step::Partition(Member::Leader),
        Step::Partition(Member::Follower),
        Step::HungDisk(Member::Leader),
        Step::HungDisk(Member::Follower),
        Step::SilentNameServer,
        Step::LongRefusalOfLeader,
        Step::Kms(Scope::One(Member::Leader), KmsFault::outage(random)),
        Step::Kms(Scope::One(Member::Follower), KmsFault::outage(random)),
        Step::Kms(Scope::All, KmsFault::outage(random)),
        Step::Kms(Scope::All, KmsFault::SilentConnections),
        Step::Kms(Scope::All, KmsFault::Throttling),
        Step::Kms(Scope::All, KmsFault::Refusal),
    ];
    random.shuffle(&mut steps);
    steps
}

async fn run(
    scale: &'static Scale,
    network: Option<PrivateNetwork>,
    mode: KeyMode,
    steps: &[Step],
    random: fastrand::Rng,
) {
    println!("{mode:?}: {steps:?}");
    let mut soak = Soak::start(scale, network, mode, random).await;
    for (position, step) in steps.iter().enumerate() {
        if position > 0 && step.is_planned_restart() {
            sleep(notifications::LATE_ALARM_MAX).await;
        }
        soak.take(*step).await;
    }
    soak.clients.stop().await;
    soak.judge_requests();
    soak.recover().await;
    let overdue = soak.accounts.wait_until_all_are_dropped().await;
    soak.report(overdue);
    assert!(
        soak.violations.is_empty(),
        "{} violations, of which the first are listed above",
        soak.violations.len()
    );
}

impl Soak {
    async fn start(
        scale: &'static Scale,
        network: Option<PrivateNetwork>,
        mode: KeyMode,
        mut random: fastrand::Rng,
    ) -> Soak {
        let site = Site::start(scale, network, mode).await;
        let history = Arc::new(History::new(scale.secrets));
        Soak {
            destinations: Destinations::add(&site).await,
            leadership: Leadership::watch(&site.cluster),
            accounts: Accounts::watch(Arc::clone(&site.postgres)),
            clients: Clients::start(&site, scale, &history, &mut random).await,
            site,
            history,
            allowances: Vec::new(),
            violations: Vec::new(),
            scale,
            random,
        }
    }

    async fn take(&mut self, step: Step) {
        self.expect_all_clear().await;
        let raised = self.destinations.raised().len();
        let started = Instant::now();
        let term = self.leadership.term();
        println!("{:.1?}: {step:?}", self.history.age(started));
        match step {
            Step::Kms(scope, fault) => self.fail_kms(scope, fault, Duration::ZERO).await,
            Step::LongRefusalOfLeader => {
                let duration = self.scale.cache_ttl + site::LEASE_TTL * 2 + accounts::OVERDUE_MAX;
                self.fail_kms(Scope::One(Member::Leader), KmsFault::Refusal, duration).await;
            }
            Step::Partition(member) => self.partition(member).await,
            Step::HungDisk(member) => self.hang_disk(member).await,
            Step::SilentNameServer => self.silence_name_server().await,
            Step::RestartLeader => self.restart(self.site.cluster.leader().await).await,
            Step::RollingRestart => self.rolling_restart().await,
            Step::SwitchTo(mode) => self.switch_to(mode).await,
        }
        sleep(self.scale.observation).await;
        if step.is_planned_restart() {
            self.expect_quiet_restart(raised).await;
        }
        self.history.wait_for_every_operation().await;
        println!("  {} elections in {:.1?}", self.leadership.term() - term, started.elapsed());
        self.judge_requests();
    }

    /// Judges the requests that have ended since the last call. A run continues after a violation, to report the rest.
    fn judge_requests(&mut self) {
        let verdict = self.history.judge(&self.allowances, |period| self.leadership.was_stable(period));
        println!("  {verdict}");
        self.report(verdict.violations);
    }

    fn report(&mut self, violations: Vec<String>) {
        const LISTED_MAX: usize = 10;
        violations.iter().take(LISTED_MAX).for_each(|violation| println!("    {violation}"));
        self.violations.extend(violations);
    }
}
