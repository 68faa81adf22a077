//! Load tests for disk and memory usage, the cost of reads, and latency while background workers run.
//!
//! For meaningful figures, run `cargo xtask soak load` (a release build) on an idle machine.

#![allow(clippy::print_stdout, reason = "prints measurements and how to reproduce them")]

mod logins;
mod measure;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use measure::{Counters, Latencies, file_bytes, occupied_bytes, row_bytes, sync_times, sync_times_until};
use reqwest::{Client, Method};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::test_env;
use crate::vault::{ADMIN, Vault, expect, resident_bytes};

/// Default number of secrets. `VAULT_TEST_LONG=1` selects [`SECRETS_LONG`].
const SECRETS: u64 = 5_000;
const SECRETS_LONG: u64 = 20_000;
const CLIENTS: u64 = 32;
const VALUE_BYTES: usize = 256;
/// Maximum ratio of file size to row size.
const FILE_FACTOR_MAX: u64 = 4;
/// Allowance for unrelated memory growth, such as connection buffers and allocator reserves.
const MEMORY_SLACK_BYTES: u64 = 16 << 20;
/// Maximum delay that a worker may add to a request on an idle machine.
const STALL_MAX: Duration = Duration::from_millis(100);
/// Looser limit for runs in parallel with other tests. It still catches a worker that blocks requests throughout.
const STALL_MAX_SHARED: Duration = Duration::from_secs(2);

fn secrets() -> u64 {
    if test_env::long() { SECRETS_LONG } else { SECRETS }
}

fn name(number: u64) -> String {
    format!("load/secret-{number:06}")
}

/// Runs `clients` tasks concurrently and merges their latencies.
async fn run_concurrently<F>(clients: u64, client: impl Fn(u64) -> F) -> Latencies
where
    F: Future<Output = Latencies> + Send + 'static,
{
    let running: JoinSet<Latencies> = (0..clients).map(client).collect();
    running.join_all().await.into_iter().fold(Latencies::default(), Latencies::merge)
}

/// Creates (POST) or updates (PUT) the numbered secrets.
async fn write(
    method: Method,
    http: Client,
    url: String,
    numbers: impl Iterator<Item = u64>,
    completed: Arc<AtomicU64>,
) -> Latencies {
    let mut latencies = Latencies::default();
    for number in numbers {
        let (name, value) = (name(number), format!("{number:0VALUE_BYTES$}"));
        let (path, body, status) = match method {
            Method::POST => (String::new(), json!({"name": name, "kind": "manual", "value": value}), 201),
            _ => (format!("/{name}"), json!({"value": value}), 200),
        };
        let request = http.request(method.clone(), format!("{url}/v1/secrets{path}"));
        let started = Instant::now();
        expect(request.bearer_auth(ADMIN).json(&body), status).await;
        latencies.add(started.elapsed());
        completed.fetch_add(1, Ordering::Relaxed);
    }
    latencies
}

async fn read(http: Client, url: String, numbers: impl Iterator<Item = u64>) -> Latencies {
    let mut latencies = Latencies::default();
    for number in numbers {
        let started = Instant::now();
        expect(http.get(format!("{url}/v1/secrets/{}", name(number))), 200).await;
        latencies.add(started.elapsed());
    }
    latencies
}

fn report(label: &str, clients: u64, latencies: &Latencies, elapsed: Duration) {
    #[expect(clippy::cast_precision_loss)]
    let rate = latencies.count() as f64 / elapsed.as_secs_f64();
    println!("{label}, {clients} clients: {rate:.0}/s; {latencies}");
}

/// The server's resource usage at one point in time.
struct Sample {
    /// Number of writes completed so far.
    changes: u64,
    resident_bytes: u64,
    occupied_bytes: u64,
}

/// Samples resource usage every 100 ms until `changes` reaches `until`.
async fn watch(pid: u32, data_dir: PathBuf, changes: Arc<AtomicU64>, until: u64) -> Vec<Sample> {
    let mut samples = Vec::new();
    loop {
        let changes = changes.load(Ordering::Relaxed);
        let (resident_bytes, occupied_bytes) = (resident_bytes(pid), occupied_bytes(&data_dir));
        samples.push(Sample { changes, resident_bytes, occupied_bytes });
        if changes >= until {
            return samples;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// How much memory grew over the second half of the changes, in bytes.
fn growth_of_second_half(samples: &[Sample]) -> u64 {
    let end = samples.last().unwrap();
    let half = samples.iter().find(|sample| sample.changes >= end.changes / 2).unwrap();
    println!("{} MiB resident at half, {} at the end", half.resident_bytes >> 20, end.resident_bytes >> 20);
    end.resident_bytes.saturating_sub(half.resident_bytes)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: cargo xtask soak load"]
async fn disk_and_memory_overhead_is_bounded() {
    let mut vault = Vault::start(&[("VAULT_LOG", "warn,hyperion_vault=info")]);
    let (http, url) = (vault.http.clone(), format!("http://{}", vault.address()));
    let secrets = secrets();
    let assigned = |client| (client..secrets).step_by(usize::try_from(CLIENTS).unwrap());
    let run = async |method: Method, changes: u64| {
        let completed = Arc::new(AtomicU64::new(0));
        let watching = tokio::spawn(watch(vault.pid(), vault.data_dir(), Arc::clone(&completed), changes));
        let started = Instant::now();
        let latencies = run_concurrently(CLIENTS, |client| {
            let numbers = assigned(client).filter(move |number| *number < changes);
            write(method.clone(), http.clone(), url.clone(), numbers, Arc::clone(&completed))
        });
        report(&format!("writes ({method})"), CLIENTS, &latencies.await, started.elapsed());
        watching.await.unwrap()
    };
    let creating = run(Method::POST, secrets).await;
    let grown_by_creating = growth_of_second_half(&creating);
    let grown_by_changing = growth_of_second_half(&run(Method::PUT, secrets / 2).await);
    if test_env::long() {
        report_baselines(&vault).await;
    }

    assert_eq!(vault.terminate().code(), Some(0));
    let (rows, files) = (row_bytes(&vault).await, file_bytes(&vault.data_dir()));
    println!("{rows} bytes of rows; {files} bytes of files after the stop");
    assert!(files < FILE_FACTOR_MAX * rows);
    for sample in creating.iter().filter(|sample| sample.changes >= secrets / 4) {
        let rows = rows * sample.changes / secrets;
        let occupied = sample.occupied_bytes;
        assert!(occupied < FILE_FACTOR_MAX * rows, "{occupied} at {} secrets of {rows}", sample.changes);
    }
    // New secrets fill bounded caches. Updates must not grow them further.
    assert!(grown_by_creating < rows + MEMORY_SLACK_BYTES, "{grown_by_creating} bytes");
    assert!(grown_by_changing < MEMORY_SLACK_BYTES, "{grown_by_changing} bytes");
}

/// Prints read, single-writer and fsync latencies for comparison.
async fn report_baselines(vault: &Vault) {
    let (http, url) = (vault.http.clone(), format!("http://{}", vault.address()));
    for (clients, reads) in [(CLIENTS, 200), (1, 1_000)] {
        let started = Instant::now();
        let latencies = run_concurrently(clients, |client| {
            let numbers = (0..reads).map(move |number| (number * 97 + client * 31) % secrets());
            read(http.clone(), url.clone(), numbers)
        });
        report("reads", clients, &latencies.await, started.elapsed());
    }
    let started = Instant::now();
    let latencies = write(Method::PUT, http, url, 0..200, Arc::default()).await;
    report("writes (PUT)", 1, &latencies, started.elapsed());
    println!("syncs of the disk alone: {}", sync_times(vault.home(), 100));
}

/// Reads use the published view without touching the state store or the Raft log, and the audit log syncs on a timer.
/// Background writes can disturb a round, but a per-read cost would appear in all five.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_cause_no_storage_work() {
    const READS: u64 = 1_000;
    /// Batching interval for audit log syncs.
    const AUDIT_SYNC_INTERVAL: Duration = Duration::from_millis(25);
    let vault = Vault::start(&[]);
    let (http, url) = (vault.http.clone(), format!("http://{}", vault.address()));
    let counted =
        ["state_views", "raft_entries_applied", "raft_log_batches", "raft_log_syncs", "state_syncs"];
    let start = Counters::fetch(&vault).await;
    write(Method::POST, http.clone(), url.clone(), 0..100, Arc::default()).await;
    let written = Counters::fetch(&vault).await;
    assert!(
        counted[..4].iter().all(|name| written.since(&start, name) >= 100),
        "writes should increment these counters"
    );
    // The first read of each secret enters the access record, and a report stores it at once.
    read(http.clone(), url.clone(), 0..100).await;
    vault.expect(Method::GET, "/v1/admin/access/uses?outdated=true", serde_json::Value::Null, 200).await;
    let mut costs = Vec::new();
    for _ in 0..5 {
        let (before, started) = (Counters::fetch(&vault).await, Instant::now());
        let latencies = run_concurrently(4, |_| {
            read(http.clone(), url.clone(), (0..READS / 4).map(|number| number % 100))
        })
        .await;
        let (after, elapsed) = (Counters::fetch(&vault).await, started.elapsed());
        report("reads", 4, &latencies, elapsed);
        assert!(after.since(&before, "audit_records") >= READS);
        let audit_syncs = u128::from(after.since(&before, "audit_syncs"));
        assert!(
            audit_syncs <= elapsed.as_millis() / AUDIT_SYNC_INTERVAL.as_millis() + 2,
            "{audit_syncs} in {elapsed:?}"
        );
        let cost = counted.map(|name| (name, after.since(&before, name)));
        if cost.iter().all(|(_, count)| *count == 0) {
            return;
        }
        costs.push(cost);
    }
    panic!("{READS} reads caused storage work in every round: {costs:?}");
}

/// Measures a reader and a writer during rotations, version expiry, checkpoints and (in the long run) a snapshot.
/// Scheduler delay and fsync latency are measured concurrently and added to the limit.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workers_do_not_stall_requests() {
    /// A write can wait for three syncs: its own batch, the previous batch and the audit log.
    const SYNCS_WAITED_FOR: u32 = 3;
    let vault = Vault::start(&[("VAULT_LOG", "warn,hyperion_vault=info"), ("VAULT_ROTATION_POLL_SECS", "1")]);
    let (http, url) = (vault.http.clone(), format!("http://{}", vault.address()));
    // A snapshot takes 4,000 changes, which only the long run reaches. Most are written up front.
    let (completed, rotating) = if test_env::long() { (3_500, 500) } else { (500, 100) };
    let numbers = |client| (client..completed).step_by(usize::try_from(CLIENTS).unwrap());
    run_concurrently(CLIENTS, |client| {
        write(Method::POST, http.clone(), url.clone(), numbers(client), Arc::default())
    })
    .await;
    create_rotating(&vault, rotating).await;

    let before = Counters::fetch(&vault).await;
    let worked = async {
        while !workers_made_progress(&before, &Counters::fetch(&vault).await, rotating) {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    let stop = CancellationToken::new();
    let stop_at_the_end = stop.clone().drop_guard();
    let measure_latencies = tokio::spawn(measure_latencies(http, url, vault.home().to_owned(), stop));
    tokio::time::timeout(Duration::from_secs(60), worked).await.expect("workers should make progress");
    drop(stop_at_the_end);
    let seen = measure_latencies.await.unwrap();

    println!(
        "reads: {}\nwrites: {}\nnaps: {}\nsyncs: {}",
        seen.reads, seen.writes, seen.wakeup_delays, seen.syncs
    );
    let bound = seen.wakeup_delays.longest() + if test_env::long() { STALL_MAX } else { STALL_MAX_SHARED };
    assert!(seen.reads.longest() < bound);
    assert!(seen.writes.longest() < bound + SYNCS_WAITED_FOR * seen.syncs.longest());
}

async fn create_rotating(vault: &Vault, secrets: u64) {
    for number in 0..secrets {
        let body = json!({"name": format!("rotating/{number}"), "kind": "automatic",
            "rotation_interval_secs": 1, "grace_period_secs": 1});
        vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    }
}

/// Expired versions imply rotations, so those are not counted separately.
fn workers_made_progress(before: &Counters, now: &Counters, rotating: u64) -> bool {
    let done = |name| now.since(before, name);
    let has_snapshot = !test_env::long() || done("snapshots") >= 1;
    done("expired_versions") >= rotating && done("state_checkpoints") >= 1 && has_snapshot
}

/// Request latencies, and the machine's own delays over the same period.
struct Measurements {
    reads: Latencies,
    writes: Latencies,
    /// How late a sleeping task woke up.
    wakeup_delays: Latencies,
    syncs: Latencies,
}

/// Measures one sequential reader and one sequential writer until `stop` is cancelled.
async fn measure_latencies(
    http: Client,
    url: String,
    directory: PathBuf,
    stop: CancellationToken,
) -> Measurements {
    let stopped = stop.clone();
    let numbers = move || {
        let stopped = stopped.clone();
        (0..).map(|number| number % 100).take_while(move |_| !stopped.is_cancelled())
    };
    let reading = tokio::spawn(read(http.clone(), url.clone(), numbers()));
    let writing = tokio::spawn(write(Method::PUT, http, url, numbers(), Arc::default()));
    let wakeups = tokio::spawn(measure_wakeups(stop.clone()));
    let syncing = tokio::task::spawn_blocking(move || sync_times_until(&directory, &stop));
    Measurements {
        reads: reading.await.unwrap(),
        writes: writing.await.unwrap(),
        wakeup_delays: wakeups.await.unwrap(),
        syncs: syncing.await.unwrap(),
    }
}

async fn measure_wakeups(stop: CancellationToken) -> Latencies {
    const SLEEP: Duration = Duration::from_millis(2);
    let mut latencies = Latencies::default();
    while !stop.is_cancelled() {
        let started = Instant::now();
        tokio::time::sleep(SLEEP).await;
        latencies.add(started.elapsed().saturating_sub(SLEEP));
    }
    latencies
}
