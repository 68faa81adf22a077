//! One run: form a cluster, send requests during faults, heal, and check.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{join, join_all};
use hyperion_vault_core::state::Rows;
use hyperion_vault_core::state::table::branch_keys::{self, Conversion};
use hyperion_vault_core::state::table::wraps;
use tokio::time::{Instant, sleep, timeout};

use crate::check::replicas::ReplicaStates;
use crate::cluster::Cluster;
use crate::cluster::machine::Machine;
use crate::faults::{self, Fault};
use crate::workload::{UnconfirmedGroup, Workload};
use crate::world::World;
use crate::world::link::LinkSpeed;
use crate::world::process::Process;
use crate::world::trace::Report;

/// This seed, and every twentieth after it, runs [`unconfirmed_group`].
pub(crate) const FIRST_UNCONFIRMED_GROUP_SEED: u64 = 9;
const CLIENTS: usize = 5;
const ENGINE_CLIENTS: usize = 2;
/// These runs have slow links in every phase, so all checks of progress apply to them.
const SLOW_RUNS_PERCENT: u64 = 20;
/// These runs end with a phase in which most nodes lose the KMS.
const DUE_WORK_RUNS_PERCENT: u64 = 30;
/// This share of the other runs ends with wrong clocks and a rewind.
const REWIND_RUNS_PERCENT: u64 = 40;
const FAULT_PHASE: Duration = Duration::from_secs(10);
/// The limit for each phase without faults.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(60);
/// The setup is about eighty requests in sequence, each of which can take a second on slow links.
const SETUP_TIMEOUT: Duration = Duration::from_secs(120);
/// The limit for recovering from the faults. It includes the 60 s of `NodeConfig::rebuild_wait`, which a removed node
/// spends in full before it restarts if it cannot read its files.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(90);
/// A conversion that the KMS has refused waits for a minute, and longer after each further refusal.
const CONVERSION_TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const COMPARE_INTERVAL: Duration = Duration::from_millis(700);

pub(crate) fn run(seed: u64) -> Report {
    if seed % 20 == FIRST_UNCONFIRMED_GROUP_SEED {
        return simulate(seed, |main| async move { unconfirmed_group(&main).await });
    }
    simulate(seed, |main| async move { phases(&main).await })
}

/// Runs `scenario` on a formed cluster, and panics on a violation.
pub(crate) fn with_cluster<F>(seed: u64, size: u64, scenario: impl FnOnce(Arc<Cluster>) -> F + Send + 'static)
where
    F: Future<Output = Result<(), String>> + Send,
{
    with_custom_cluster(seed, move |main| Cluster::start(main, size), scenario);
}

/// Like [`with_cluster`], for the cluster that `start` returns.
pub(crate) fn with_custom_cluster<F>(
    seed: u64,
    start: impl FnOnce(&Arc<Process>) -> Arc<Cluster> + Send + 'static,
    scenario: impl FnOnce(Arc<Cluster>) -> F + Send + 'static,
) where
    F: Future<Output = Result<(), String>> + Send,
{
    let report = simulate(seed, |main| async move {
        let cluster = start(&main);
        in_time(&cluster, "forming the cluster", all_serve(&cluster, &Workload::new(&cluster))).await?;
        scenario(cluster).await
    });
    assert_eq!(report.violation, None, "seed {seed}");
}

/// Runs `scenario` in the main process of a new world. An error is a violation.
fn simulate<F>(seed: u64, scenario: impl FnOnce(Arc<Process>) -> F) -> Report
where
    F: Future<Output = Result<(), String>> + Send + 'static,
{
    // A real suspend must not change the run.
    hyperion_vault_calendar::simulate_suspend(Duration::ZERO);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .max_blocking_threads(1)
        .build();
    runtime.unwrap().block_on(async {
        let world = World::new(seed);
        let main = Process::new(&world, 0);
        let process = Arc::clone(&main);
        let scenario = scenario(Arc::clone(&main));
        main.spawn(async move {
            if let Err(violation) = scenario.await {
                process.world.trace.violation(violation);
            }
            process.kill();
        });
        world.run(&main).await
    })
}

async fn phases(main: &Arc<Process>) -> Result<(), String> {
    let size = main.world.random.pick(&[3, 3, 5]);
    main.world.trace.event(&format!("cluster: {size} nodes"), "starting");
    let cluster = Cluster::start(main, size);
    if main.world.random.percent(SLOW_RUNS_PERCENT) {
        slow_down(&cluster);
    }
    cluster.kms.set_latency(main.world.random.pick(&[0, 2, 10]));
    let branch_keys = main.world.random.pick(&[Some(false), Some(true), None]);
    cluster.set_branch_keys(branch_keys);
    let workload = Workload::new(&cluster);
    in_time(&cluster, "forming the cluster", all_serve(&cluster, &workload)).await?;
    within(SETUP_TIMEOUT, &cluster, "mounting the engines", workload.mount_engines()).await?;
    in_time(&cluster, "replicating the mounts", all_serve(&cluster, &workload)).await?;
    main.spawn(keep_comparing(Arc::clone(&cluster)));

    let until = Instant::now() + FAULT_PHASE;
    // Never both tasks: a simulated backup must be small.
    let (extra_task, extra_fault) = match main.world.random.number(0..100) {
        0..35 => (Some(Arc::clone(&workload).back_up_and_restore(until).boxed()), None),
        // Only a log of several segments can lose one and still look complete.
        35..50 => (Some(Arc::clone(&workload).write_large_values(until).boxed()), Some(Fault::ShortLog)),
        _ => (None, None),
    };
    let mut tasks = vec![faults::inject(Arc::clone(main), Arc::clone(&cluster), extra_fault, until).boxed()];
    tasks.extend((0..CLIENTS).map(|_| Arc::clone(&workload).run_client(until).boxed()));
    tasks.extend((0..ENGINE_CLIENTS).map(|_| Arc::clone(&workload).run_engine_client(until).boxed()));
    tasks.push(Arc::clone(&workload).run_watcher(until).boxed());
    tasks.push(Arc::clone(&workload).run_requester(until).boxed());
    tasks.extend(extra_task);
    let mut running = Vec::new();
    for task in tasks {
        running.push(main.run(task));
    }
    in_time(&cluster, "finishing the requests", join_all(running)).await?;

    within(RECOVERY_TIMEOUT, &cluster, "recovering from the faults", all_serve(&cluster, &workload)).await?;
    let uses_branch_keys = match branch_keys {
        Some(setting) => setting,
        None => unify_branch_key_setting(&cluster, &workload).await?,
    };
    within(CONVERSION_TIMEOUT, &cluster, "converting the keys", conversion(&cluster, uses_branch_keys))
        .await?;
    in_time(&cluster, "reading the final state", workload.verify()).await??;
    in_time(&cluster, "expiring the leases", workload.verify_leases()).await??;
    in_time(&cluster, "converging", converge(&cluster)).await?;
    if main.world.random.percent(DUE_WORK_RUNS_PERCENT) {
        lose_the_kms(&cluster, &workload).await?;
    } else if main.world.random.percent(REWIND_RUNS_PERCENT) {
        within(RECOVERY_TIMEOUT, &cluster, "rewinding cluster time", workload.verify_rewind()).await??;
        in_time(&cluster, "converging after the rewind", converge(&cluster)).await?;
    }
    Ok(())
}

/// Has runs of its own, because it skips weeks, which would end what the other workloads check.
async fn unconfirmed_group(main: &Arc<Process>) -> Result<(), String> {
    let cluster = Cluster::start(main, main.world.random.pick(&[3, 3, 5]));
    let workload = Workload::new(&cluster);
    in_time(&cluster, "forming the cluster", all_serve(&cluster, &workload)).await?;
    let group = in_time(&cluster, "linking the logins", UnconfirmedGroup::set_up(&workload)).await??;
    main.spawn(keep_comparing(Arc::clone(&cluster)));

    let until = Instant::now() + FAULT_PHASE;
    let faults = faults::inject(Arc::clone(main), Arc::clone(&cluster), Some(Fault::ClockJump), until);
    let restore = Arc::clone(&workload).back_up_and_restore(until);
    let running = [main.run(faults.boxed()), main.run(restore.boxed())];
    in_time(&cluster, "finishing the requests", join(group.run(until), join_all(running))).await?.0?;

    within(RECOVERY_TIMEOUT, &cluster, "recovering from the faults", all_serve(&cluster, &workload)).await?;
    in_time(&cluster, "ending an unconfirmed group", group.verify()).await??;
    in_time(&cluster, "converging", converge(&cluster)).await
}

/// Restarts all nodes with the same setting, and returns it.
async fn unify_branch_key_setting(cluster: &Cluster, workload: &Workload) -> Result<bool, String> {
    let setting = cluster.world.random.percent(50);
    cluster.set_branch_keys(Some(setting));
    cluster.machines.iter().for_each(|machine| machine.process().kill());
    within(RECOVERY_TIMEOUT, cluster, "restarting with one setting", all_serve(cluster, workload)).await?;
    Ok(setting)
}

/// Waits until the cluster has the nodes' setting, and every version is wrapped accordingly.
async fn conversion(cluster: &Cluster, uses_branch_keys: bool) {
    let is_converted = |rows: &dyn Rows| {
        let has_mode = branch_keys::active_id(rows).ok()?.is_some() == uses_branch_keys;
        let groups = wraps::epochs(rows).ok()?;
        let is_uniform = groups.iter().all(|group| group.is_under_branch_key() == uses_branch_keys);
        Some(has_mode && is_uniform && Conversion::read(rows).ok()?.count(rows).ok()? == 0)
    };
    // Reading a damaged row here would reveal it to the node.
    let state = || Some(cluster.any()).filter(|machine| !machine.drive.lock().has_damaged_row)?.server();
    while state().and_then(|server| is_converted(&*server.node.view())) != Some(true) {
        sleep(POLL_INTERVAL).await;
    }
}

/// Checks that the leader's work gets done although most nodes lack the KMS. Then destroys the old versions of the master
/// key, which the rewrap must have made unnecessary.
pub(crate) async fn lose_the_kms(cluster: &Cluster, workload: &Workload) -> Result<(), String> {
    in_time(cluster, "preparing to lose the KMS", all_serve(cluster, workload)).await?;
    within(RECOVERY_TIMEOUT, cluster, "doing the due work", workload.verify_due_work()).await??;
    // A node that was cut off still has keys under the old versions.
    in_time(cluster, "replicating the rewrap", converge(cluster)).await?;
    // A restart empties the key caches.
    cluster.machines.iter().for_each(|machine| machine.process().kill());
    cluster.kms.retire_old_versions();
    in_time(cluster, "restarting after the rewrap", all_serve(cluster, workload)).await?;
    in_time(cluster, "reading after the rewrap", workload.read_everything()).await?
}

fn slow_down(cluster: &Cluster) {
    let random = &cluster.world.random;
    let trace = &cluster.world.trace;
    cluster.set_speeds(|one, other| {
        let round_trip = Duration::from_millis(random.pick(&[0, 40, 80, 200, 200]));
        let speed = LinkSpeed { round_trip, megabits_per_second: random.pick(&[10, 100]) };
        trace.event("cluster: slow link", format_args!("{one} to {other}: {speed:?}"));
        speed
    });
}

pub(crate) async fn in_time<T>(
    cluster: &Cluster,
    phase: &str,
    work: impl Future<Output = T>,
) -> Result<T, String> {
    within(PROGRESS_TIMEOUT, cluster, phase, work).await
}

async fn within<T>(
    limit: Duration,
    cluster: &Cluster,
    phase: &str,
    work: impl Future<Output = T>,
) -> Result<T, String> {
    timeout(limit, work).await.map_err(|_| {
        let status =
            |machine: &Arc<Machine>| format!("{:?}", machine.server().map(|server| server.node.status()));
        let nodes: Vec<String> = cluster.machines.iter().map(status).collect();
        format!("no progress while {phase}\n{}", nodes.join("\n"))
    })
}

/// Waits until each node has been a ready voter and has committed a write.
pub(crate) async fn all_serve(cluster: &Cluster, workload: &Workload) {
    for machine in &cluster.machines {
        let is_voter = || {
            let members = machine.server().map(|server| server.node.cluster().members);
            members.iter().flatten().any(|member| member.node_id == machine.id && member.voter)
        };
        while !(is_voter() && workload.is_served_by(machine).await) {
            sleep(POLL_INTERVAL).await;
        }
    }
}

async fn keep_comparing(cluster: Arc<Cluster>) {
    let mut states = ReplicaStates::default();
    loop {
        sleep(COMPARE_INTERVAL).await;
        compare(&cluster, &mut states);
    }
}

/// Waits until all nodes have the same state at the same index.
async fn converge(cluster: &Cluster) {
    // A restart repairs a damaged row that the node has not read yet.
    for machine in cluster.machines.iter().filter(|machine| machine.drive.lock().has_damaged_row) {
        machine.process().kill();
    }
    while compare(cluster, &mut ReplicaStates::default()) + 1 < cluster.machines.len() {
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns how many nodes matched an earlier observation.
fn compare(cluster: &Cluster, states: &mut ReplicaStates) -> usize {
    let mut matches = 0;
    // Reading a damaged row here would reveal it to the node, which has to find it by itself.
    for machine in cluster.machines.iter().filter(|machine| !machine.drive.lock().has_damaged_row) {
        let Some(view) = machine.server().map(|server| server.node.view()) else { continue };
        let (Some(index), Ok(rows)) = (view.applied_index(), view.scan(&[], None, usize::MAX)) else {
            continue;
        };
        match crate::check::token_index::compare(&*view) {
            Ok(0) => {}
            Ok(_) => cluster.world.trace.event("check: indexed tokens", index),
            Err(fault) => {
                cluster.world.trace.violation(format!("node {} at index {index}: {fault}", machine.id))
            }
        }
        match states.observe(machine.id, index, &rows) {
            Ok(false) => {}
            Ok(true) => {
                matches += 1;
                cluster.world.trace.event("check: equal states", index);
            }
            Err(violation) => cluster.world.trace.violation(violation),
        }
    }
    matches
}
