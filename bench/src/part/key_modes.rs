//! Compares direct mode and branch keys with a local key, and with HashiCorp Vault and its `awskms` seal. The KMS is
//! 10 ms away from each server.

mod contender;

use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use futures::{StreamExt, stream};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use crate::aim::{Verdict, p50_us, per_second};
use crate::deployment::{FOLDER, secret};
use crate::peers::Product;
use crate::process::Usage;
use crate::report::{Measurement, Part};
use crate::rounds::{Case, Metrics, Row, Schedule, measure, warm_up};
use crate::servers::{Environment, Tls};
use contender::Contender;

/// The number of first reads, and of updates, in each round.
const REQUESTS: u32 = 300;
/// Allows for unwrapping the branch key, and for the server's periodic check of the KMS.
const BRANCH_KEY_CALLS_MAX: f64 = 5.0;
/// Short, so that an outage can outlast it.
const OUTAGE_CACHE_TTL: Duration = Duration::from_secs(5);
const OUTAGE_REQUESTS: u32 = 100;
const OUTAGE_CONCURRENCY: usize = 16;

const READ_AFTER_RESTART: &str = "first read after a restart, in use, 1";
const READ_AFTER_CHANGE: &str = "first read after a change, in use, 1";
const FIRST_READ: &str = "first read, never read before, 1";
const SINGLE_UPDATE: &str = "update, 1";
const READ: &str = "read, 64";
const UPDATE: &str = "update, 64";

pub(crate) async fn run(
    environment: &Environment,
    hashicorp_vault: &Path,
    schedule: Schedule,
) -> anyhow::Result<Part> {
    let home = environment.home()?;
    let tls = Tls::generate(home.path()).await?;
    let mut all = [
        Contender::with_local_key(environment, &tls).await?,
        Contender::with_kms("direct", false, environment, &tls).await?,
        Contender::with_kms("branch keys", true, environment, &tls).await?,
        Contender::peer(Product::HashiCorp(hashicorp_vault), environment, &tls).await?,
    ];
    let (mut rows, mut facts) = one_connection(&mut all, environment, schedule).await?;
    rows.extend(many_connections(&all, environment, schedule, &mut facts).await?);
    for contender in all.iter_mut().filter(|contender| contender.kms.is_some()) {
        facts.extend(outage(contender, environment).await?);
    }
    let aims = aims(&all, &rows, &facts)?;
    Ok(Part::new("key modes, KMS 10 ms away", rows, aims).with(facts))
}

/// Restarts each server in every round, and times its first reads and its updates. Also returns the KMS calls.
async fn one_connection(
    all: &mut [Contender],
    environment: &Environment,
    schedule: Schedule,
) -> anyhow::Result<(Vec<Row>, Vec<Measurement>)> {
    let works = [READ_AFTER_RESTART, FIRST_READ, SINGLE_UPDATE, READ_AFTER_CHANGE];
    let names = all.iter().flat_map(|contender| works.iter().map(|work| contender.subject.label(work)));
    let mut results: Vec<_> = names.map(|name| (Row { name, rounds: Vec::new() }, 0)).collect();
    let update = secret();
    for round in 0..schedule.rounds {
        let unread = format!("{FOLDER}unread-{round}/");
        for (contender, results) in all.iter_mut().zip(results.chunks_mut(works.len())) {
            contender.subject.fill(&unread, REQUESTS).await?;
            // Puts the secrets in use.
            time_requests(contender, FOLDER, None).await?;
            contender.restart(environment, &[]).await?;
            for (work, (row, calls_max)) in works.into_iter().zip(results) {
                let folder = if work == FIRST_READ { unread.as_str() } else { FOLDER };
                let body = (work == SINGLE_UPDATE).then_some(&update);
                let before = contender.kms_calls();
                row.rounds.push(time_requests(contender, folder, body).await?);
                *calls_max = (contender.kms_calls() - before).max(*calls_max);
                if body.is_some() {
                    contender.settle().await?;
                }
            }
        }
    }
    let facts = results.iter().map(|(row, calls)| calls_fact(&row.name, *calls)).collect::<Result<_, _>>()?;
    Ok((results.into_iter().map(|(row, _)| row).collect(), facts))
}

async fn time_requests(contender: &Contender, folder: &str, body: Option<&Value>) -> anyhow::Result<Metrics> {
    let before = Usage::read(&contender.subject.pids)?;
    let mut times_us = Vec::new();
    for number in 0..REQUESTS {
        let started = Instant::now();
        contender.request(folder, number, body).await?;
        times_us.push(started.elapsed().as_secs_f64() * 1e6);
    }
    times_us.sort_unstable_by(f64::total_cmp);
    let metrics = Metrics::of(&times_us, times_us.iter().sum::<f64>() / 1e6);
    Ok(metrics.with_usage(before, Usage::read(&contender.subject.pids)?, REQUESTS.into()))
}

/// Runs the headline's reads and updates, and adds the KMS calls of all rounds to `facts`.
async fn many_connections(
    all: &[Contender],
    environment: &Environment,
    schedule: Schedule,
    facts: &mut Vec<Measurement>,
) -> anyhow::Result<Vec<Row>> {
    let path = format!("{FOLDER}#");
    let mut rows = Vec::new();
    // Updates come last, because they would make the direct mode's next reads miss the cache.
    for (work, body) in [(READ, None), (UPDATE, Some(secret()))] {
        let subjects = all.iter().map(|contender| &contender.subject);
        let cases: Vec<Case> =
            subjects.map(|subject| subject.case(work, subject.load(&path, body.as_ref()))).collect();
        warm_up(&cases, &environment.script).await?;
        let before: Vec<_> = all.iter().map(Contender::kms_calls).collect();
        rows.extend(measure(&cases, &environment.script, schedule).await?);
        for (contender, before) in all.iter().zip(before) {
            facts.push(calls_fact(&contender.subject.label(work), contender.kms_calls() - before)?);
        }
    }
    Ok(rows)
}

/// Returns the share of requests that succeed once an outage has outlasted the cache's normal TTL.
async fn outage(contender: &mut Contender, environment: &Environment) -> anyhow::Result<Vec<Measurement>> {
    let unread = format!("{FOLDER}unread-outage/");
    contender.subject.fill(&unread, OUTAGE_REQUESTS).await?;
    contender
        .restart(environment, &[("VAULT_DEK_CACHE_TTL_SECS", OUTAGE_CACHE_TTL.as_secs().to_string())])
        .await?;
    successes(contender, FOLDER, None).await;
    contender.kms.as_ref().context("the server has no KMS")?.begin_outage();
    sleep(OUTAGE_CACHE_TTL * 2).await;
    let mut facts = Vec::new();
    for (work, folder, body) in [
        ("outage, reads of secrets served before", FOLDER, None),
        ("outage, first reads", unread.as_str(), None),
        ("outage, updates", unread.as_str(), Some(secret())),
    ] {
        let value = successes(contender, folder, body.as_ref()).await;
        facts.push(Measurement { what: contender.subject.label(work), value, unit: "% succeed" });
    }
    Ok(facts)
}

/// Returns a percentage.
async fn successes(contender: &Contender, folder: &str, body: Option<&Value>) -> f64 {
    let requests = stream::iter(0..OUTAGE_REQUESTS).map(|number| contender.request(folder, number, body));
    let succeeded = requests
        .buffer_unordered(OUTAGE_CONCURRENCY)
        .fold(0, async |sum, result| sum + u32::from(result.is_ok()));
    100.0 * f64::from(succeeded.await) / f64::from(OUTAGE_REQUESTS)
}

fn calls_fact(name: &str, calls: u64) -> anyhow::Result<Measurement> {
    Ok(Measurement { what: name.to_owned(), value: u32::try_from(calls)?.into(), unit: "KMS calls" })
}

fn aims(all: &[Contender; 4], rows: &[Row], facts: &[Measurement]) -> anyhow::Result<Vec<Verdict>> {
    let [local, direct, branch, peer] = all.each_ref().map(|contender| &contender.subject);
    // A missing fact yields NaN, which fails every target.
    let facts_of = |work| {
        let label = branch.label(work);
        facts.iter().filter(move |fact| fact.what.starts_with(&label)).map(|fact| fact.value)
    };
    let mut aims = Vec::new();
    for work in [READ_AFTER_RESTART, READ_AFTER_CHANGE] {
        let ratio = direct.row(rows, work)?.median(p50_us) / peer.row(rows, work)?.median(p50_us);
        aims.push(Verdict::at_most(&format!("{}: time / {}", direct.label(work), peer.name), ratio, 0.5));
    }
    for work in [FIRST_READ, SINGLE_UPDATE] {
        let label = branch.label(work);
        let ratio = branch.row(rows, work)?.median(p50_us) / peer.row(rows, work)?.median(p50_us);
        aims.push(Verdict::at_most(&format!("{label}: time / {}", peer.name), ratio, 0.5));
        let calls = facts_of(work).next().unwrap_or(f64::NAN);
        aims.push(Verdict::at_most(
            &format!("{label}: KMS calls for {REQUESTS}"),
            calls,
            BRANCH_KEY_CALLS_MAX,
        ));
    }
    for work in [READ, UPDATE] {
        let ratio = branch.row(rows, work)?.median(per_second) / local.row(rows, work)?.median(per_second);
        aims.push(Verdict::at_least(&format!("{}: rate / {}", branch.label(work), local.name), ratio, 0.9));
    }
    let lowest = facts_of("outage").reduce(f64::min).unwrap_or(f64::NAN);
    aims.push(Verdict::at_least(&branch.label("outage, lowest % that succeed"), lowest, 100.0));
    Ok(aims)
}
