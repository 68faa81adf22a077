//! Measures requests and bulk commands against a KMS with 20 ms of latency.

use std::time::Duration;

use anyhow::ensure;
use tokio::time::{Instant, sleep};

use crate::aim::Verdict;
use crate::report::{Measurement, Part};
use crate::rounds::{Schedule, measure, median};
use crate::servers::{Environment, Operation, UPDATED_SECRETS, VALUE, Vault};
use crate::slow_kms::SlowKms;

const LATENCY: Duration = Duration::from_millis(20);
const BULK_SECRETS: u32 = 200;
const IMPORT_ROUND_TRIPS_MAX: f64 = 30.0;
const RUN_ROUND_TRIPS_MAX: f64 = 20.0;
const SHORT_TTL: Duration = Duration::from_secs(1);
/// The number of cache lifetimes for which one secret is read.
const LIFETIMES: u32 = 10;

pub(crate) async fn run(environment: &Environment, schedule: Schedule) -> anyhow::Result<Part> {
    let kms = SlowKms::start(LATENCY).await?;
    let cached = start(environment, &kms, 3_600).await?;
    let uncached = start(environment, &kms, 0).await?;
    let workloads = [
        ("read, cached key", &cached, Operation::Read(1)),
        ("read, no cache", &uncached, Operation::Read(UPDATED_SECRETS)),
        ("create", &cached, Operation::Create),
        ("update", &uncached, Operation::Update(UPDATED_SECRETS)),
    ];
    let mut cases = Vec::new();
    let mut facts = Vec::new();
    for (name, vault, operation) in workloads {
        cases.extend([vault.case(name, operation, 1)?, vault.case(name, operation, 64)?]);
        let load = operation.load(vault.leader_and_follower().await?.0, 8).for_round(name, 0);
        let before = kms.calls();
        let requests = load.run(&environment.script, schedule.seconds).await?.requests;
        facts.push(fact(&format!("{name}: KMS calls"), ratio(kms.calls() - before, requests), "per request"));
    }
    let rows = measure(&cases, &environment.script, schedule).await?;
    let mut aims = bulk_commands(environment, &cached, &kms, schedule, &mut facts).await?;
    aims.push(Verdict::at_most(
        "reads of a secret in constant use that waited",
        waits(environment, &kms).await?,
        0.0,
    ));
    Ok(Part::new("remote KMS, 20 ms", rows, aims).with(facts))
}

async fn start(environment: &Environment, kms: &SlowKms, cache_ttl_secs: u64) -> anyhow::Result<Vault> {
    let mut settings = kms.settings();
    settings.push(("VAULT_DEK_CACHE_TTL_SECS", cache_ttl_secs.to_string()));
    let vault = Vault::start(environment, 1, &settings).await?;
    vault.fill(0..UPDATED_SECRETS).await?;
    Ok(vault)
}

/// Times whole commands, including process start. Written keys are not cached, so the first `run` is cold.
async fn bulk_commands(
    environment: &Environment,
    vault: &Vault,
    kms: &SlowKms,
    schedule: Schedule,
    facts: &mut Vec<Measurement>,
) -> anyhow::Result<Vec<Verdict>> {
    let file = vault.home.path().join("bulk.env");
    std::fs::write(
        &file,
        (0..BULK_SECRETS).map(|number| format!("KEY_{number}={VALUE}\n")).collect::<String>(),
    )?;
    let mut commands = [
        ("secret import --each", IMPORT_ROUND_TRIPS_MAX, Vec::new(), 0),
        ("cold run --all", RUN_ROUND_TRIPS_MAX, Vec::new(), 0),
    ];
    for round in 0..schedule.rounds {
        let arguments = [
            format!("secret import bulk.env --into bulk-{round} --each --yes"),
            format!("run --all bulk-{round} -- /bin/true"),
        ];
        for ((_, _, round_trips, calls), arguments) in commands.iter_mut().zip(arguments) {
            let mut command = vault.cli(environment)?;
            let before = kms.calls();
            let started = Instant::now();
            let output = command.args(arguments.split(' ')).current_dir(vault.home.path()).output().await?;
            ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
            round_trips.push(started.elapsed().div_duration_f64(LATENCY));
            *calls += kms.calls() - before;
        }
    }
    let verdicts = commands.map(|(name, max, round_trips, calls)| {
        let lowest = round_trips.iter().copied().reduce(f64::min);
        let highest = round_trips.iter().copied().reduce(f64::max);
        facts.extend([
            fact(
                &format!("{name}: KMS calls"),
                ratio(calls, u64::from(BULK_SECRETS * schedule.rounds)),
                "per secret",
            ),
            fact(&format!("{name}: lowest"), lowest.unwrap_or(f64::NAN), "round trips"),
            fact(&format!("{name}: highest"), highest.unwrap_or(f64::NAN), "round trips"),
        ]);
        Verdict::at_most(&format!("{name}, {BULK_SECRETS} secrets: round trips"), median(round_trips), max)
    });
    Ok(verdicts.into())
}

/// Counts the reads of one secret, after the first, that took as long as a KMS call.
async fn waits(environment: &Environment, kms: &SlowKms) -> anyhow::Result<f64> {
    let vault = start(environment, kms, SHORT_TTL.as_secs()).await?;
    let client = vault.client()?;
    let mut waits = 0;
    client.read_secret("load/0", None).await?;
    let until = Instant::now() + SHORT_TTL * LIFETIMES;
    while Instant::now() < until {
        let started = Instant::now();
        client.read_secret("load/0", None).await?;
        waits += u32::from(started.elapsed() >= LATENCY);
        sleep(LATENCY).await;
    }
    Ok(f64::from(waits))
}

fn fact(what: &str, value: f64, unit: &'static str) -> Measurement {
    Measurement { what: what.to_owned(), value, unit }
}

#[expect(clippy::cast_precision_loss, reason = "counts are far below 2^53")]
fn ratio(count: u64, total: u64) -> f64 {
    count as f64 / total as f64
}
