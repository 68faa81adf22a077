//! Measures event latency and memory with many watchers, and the cost of the change log to writes.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use hyperion_vault_api::client::{Client, Watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::aim::{Verdict, cpu_us, per_second};
use crate::process::anonymous_bytes;
use crate::report::{Measurement, Part};
use crate::rounds::{Row, Schedule, measure};
use crate::servers::{Environment, Operation, UPDATED_SECRETS, Vault, secret};

const PREFIX: &str = "watched/";
/// Every watcher receives every write.
const WRITES_PER_SECOND: u32 = 10;
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(60);
const WRITES: [(&str, Operation); 2] =
    [("create", Operation::Create), ("update", Operation::Update(UPDATED_SECRETS))];

/// `baseline` is a build that records no changes. Without it, the cost to writes is not measured.
pub(crate) async fn run(
    environment: &Environment,
    baseline: Option<&Path>,
    watchers: u32,
    schedule: Schedule,
) -> anyhow::Result<Part> {
    let (mut facts, mut aims) = deliver(environment, watchers, schedule).await?;
    let Some(baseline) = baseline else {
        return Ok(Part::new("watch; --baseline adds the cost to writes", Vec::new(), aims).with(facts));
    };
    let rows = write(environment, baseline, schedule).await?;
    for [with, without] in rows.as_chunks().0 {
        let cost = |ratio: f64| (1.0 - ratio) * 100.0;
        let what = format!("{}: throughput lost, %", with.name);
        aims.push(Verdict::at_most(&what, cost(with.median(per_second) / without.median(per_second)), 5.0));
        let value = -cost(with.median(cpu_us) / without.median(cpu_us));
        facts.push(Measurement { what: format!("{}: CPU time added", with.name), value, unit: "%" });
    }
    Ok(Part::new("watch", rows, aims).with(facts))
}

/// Returns pairs of rows: this build without watchers, then the baseline.
async fn write(environment: &Environment, baseline: &Path, schedule: Schedule) -> anyhow::Result<Vec<Row>> {
    let baseline = environment.with_vault(baseline);
    let vaults = [
        ("", Vault::start(environment, 1, &[]).await?),
        ("baseline ", Vault::start(&baseline, 1, &[]).await?),
    ];
    let mut cases = Vec::new();
    for (name, operation) in WRITES {
        for (build, vault) in &vaults {
            cases.push(vault.case(&format!("{build}{name}"), operation, 64)?);
        }
    }
    for (_, vault) in &vaults {
        vault.fill(0..UPDATED_SECRETS).await?;
    }
    // A discarded round fills the change log, so that each measured write also removes an entry.
    let schedule = Schedule { rounds: schedule.rounds + 1, ..schedule };
    let mut rows = measure(&cases, &environment.script, schedule).await?;
    rows.iter_mut().for_each(|row| drop(row.rounds.drain(..1)));
    Ok(rows)
}

/// Writes to the leader of three nodes while all watchers are connected to one follower, each with its own connection.
async fn deliver(
    environment: &Environment,
    watchers: u32,
    schedule: Schedule,
) -> anyhow::Result<(Vec<Measurement>, Vec<Verdict>)> {
    let vault = Vault::start(environment, 3, &[]).await?;
    let (leader, follower) = vault.leader_and_follower().await?;
    let writer = vault.client_of(leader)?;
    let reader = vault.client_of(follower)?;
    let writes = schedule.rounds * schedule.seconds * WRITES_PER_SECOND;
    // Runs the code once, so that one-time allocations are not counted.
    drop(reader.watch(&[PREFIX], None).await?);
    let before = anonymous_bytes(follower.pid()?)?;
    let mut receivers = JoinSet::new();
    for _ in 0..watchers {
        let watch = reader.watch(&[PREFIX], None).await.context("cannot open a watch; check `ulimit -n`")?;
        receivers.spawn(receive(watch, writes));
    }
    let acknowledged = acknowledge(&writer, writes).await?;
    let received = timeout(DELIVERY_TIMEOUT, receivers.join_all()).await.context("events are missing")?;
    let received = received.into_iter().collect::<anyhow::Result<Vec<_>>>()?;
    let kilobytes = (anonymous_bytes(follower.pid()?)? - before) / f64::from(watchers) / 1_000.0;

    let times = received.iter().flat_map(|(_, times)| times.iter().zip(&acknowledged));
    let mut delays: Vec<_> = times.map(|(event, ack)| event.saturating_duration_since(*ack)).collect();
    delays.sort_unstable();
    let ms = |permille: usize| {
        let delay = delays.get(delays.len().saturating_sub(1) * permille / 1_000);
        delay.map_or(f64::NAN, |delay| delay.as_secs_f64() * 1e3)
    };
    let what = |figure| format!("{watchers} watchers: acknowledgement to event, {figure}");
    let fact = |figure, permille| Measurement { what: what(figure), value: ms(permille), unit: "ms" };
    let aims = vec![
        Verdict::at_most(&what("p99 ms"), ms(990), 100.0),
        Verdict::at_most("server memory per watcher, KB", kilobytes, 64.0),
    ];
    Ok((vec![fact("median", 500), fact("maximum", 1_000)], aims))
}

/// Returns the time at which each write was acknowledged.
async fn acknowledge(writer: &Client, writes: u32) -> anyhow::Result<Vec<Instant>> {
    let mut times = Vec::new();
    for number in 0..writes {
        writer.create_secret(&secret(format!("{PREFIX}{number}"))).await?;
        times.push(Instant::now());
        sleep(Duration::from_secs(1) / WRITES_PER_SECOND).await;
    }
    Ok(times)
}

/// Returns the arrival time of each event, and the watch so that it stays open while memory is measured.
async fn receive(mut watch: Watch, writes: u32) -> anyhow::Result<(Watch, Vec<Instant>)> {
    let mut times = Vec::new();
    for number in 0..writes {
        let name = watch.next().await?.name;
        times.push(Instant::now());
        ensure!(name == format!("{PREFIX}{number}"), "received {name} instead of write {number}");
    }
    Ok((watch, times))
}
