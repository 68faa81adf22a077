//! Compares the vault with OpenBao and HashiCorp Vault. Then kills the vault's leader several times, and measures reads
//! at a follower.

use std::path::Path;

use anyhow::{Context, ensure};

use crate::aim::{Verdict, per_second};
use crate::chart::{Bar, Chart, Group};
use crate::comparison::{Comparison, DIST, Results, THREE_NODE_UPDATE, ratios};
use crate::deployment::{Deployment, FOLDER, Subject, VAULT, secret};
use crate::failover::Writer;
use crate::load::Load;
use crate::report::{Measurement, Part};
use crate::rounds::{Row, median};
use crate::servers::{Environment, Tls};
use crate::workloads;

const CAUGHT_UP_READ: &str = "read at a follower";
const LOCAL_READ: &str = "local read at a follower";
const CAUGHT_UP_SHARE_MIN: f64 = 0.8;
const FAILOVER_SECS_MAX: f64 = 0.4;
const FAILOVER_ROUNDS: usize = 7;

/// A workload, the title of its bars, and the goal as a multiple of the faster peer.
const GOALS: [(&str, &str, f64); 7] = [
    ("read", "KV read", 20.0),
    ("update", "KV update", 12.0),
    ("list", "List a folder of 100", 15.0),
    ("encrypt", "Transit encrypt", 12.0),
    ("login", "AppRole login", 12.0),
    ("sign", "Sign and store a P-256 certificate", 8.0),
    (THREE_NODE_UPDATE, "KV update, three nodes", 7.0),
];

/// Also draws the results to `chart`. The goals apply to the current build and to the packages' build, but only the former is drawn.
pub(crate) async fn run(comparison: &Comparison<'_>, chart: &Path) -> anyhow::Result<Part> {
    ensure!(!comparison.peers.is_empty(), "pass --openbao, --hashicorp-vault or both");
    let home = comparison.environment.home()?;
    let tls = Tls::generate(home.path()).await?;
    let (Results { mut rows, mut facts }, mut servers) = comparison.run(&tls).await?;
    let (failover, range) = failover(comparison.environment, &mut servers).await?;
    facts.extend(range);

    let mut aims = Vec::new();
    let mut groups = Vec::new();
    for (work, title, goal) in GOALS {
        let bars = servers.subjects.iter().map(|subject| bar(&rows, subject, work));
        let bars = bars.collect::<anyhow::Result<Vec<_>>>()?;
        let (own, peers) = bars.split_first().context("no server was measured")?;
        let ratio = own.value / peers.iter().map(|bar| bar.value).fold(0.0, f64::max);
        aims.push(Verdict::at_least(&format!("{work} / the faster peer"), ratio, goal));
        if let Some((_, gain)) = ratios(&rows, DIST, VAULT).into_iter().find(|(name, _)| *name == work) {
            aims.push(Verdict::at_least(&format!("{DIST}: {work} / the faster peer"), ratio * gain, goal));
        }
        groups.push(Group { title, bars });
    }
    aims.push(failover);
    drop(servers);
    let (reads, share) = follower_reads(comparison, &tls).await?;
    rows.extend(reads);
    aims.push(share);
    let title =
        "Requests per second with TLS, login tokens and an audit file. Bars are medians, lines are ranges.";
    std::fs::write(chart, Chart { title, groups }.to_string()).context("cannot write the chart")?;
    Ok(Part::new("headline", rows, aims).with(facts))
}

/// Compares reads for which a follower first catches up with the leader to those that it answers at once.
async fn follower_reads(comparison: &Comparison<'_>, tls: &Tls) -> anyhow::Result<(Vec<Row>, Verdict)> {
    let servers = Deployment::start(comparison.environment, &[], 3, Some(tls)).await?;
    let subject = servers.own()?;
    let (_, follower) = servers.vault.leader_and_follower().await?;
    let caught_up = Load { address: follower.address.clone(), ..workloads::read(subject) };
    let local = Load { path: format!("{}?consistency=local", caught_up.path), ..caught_up.clone() };
    let rows = comparison
        .measure(&[subject.case(CAUGHT_UP_READ, caught_up), subject.case(LOCAL_READ, local)])
        .await?;
    let rate = |work| subject.row(&rows, work).map(|row| row.median(per_second));
    let share = rate(CAUGHT_UP_READ)? / rate(LOCAL_READ)?;
    Ok((rows, Verdict::at_least(&format!("{CAUGHT_UP_READ} / {LOCAL_READ}"), share, CAUGHT_UP_SHARE_MIN)))
}

/// Returns the verdict on the vault's median failover time, and the range of the times.
async fn failover(
    environment: &Environment,
    servers: &mut Deployment,
) -> anyhow::Result<(Verdict, [Measurement; 2])> {
    let app = servers.own()?.app.clone();
    let body = &secret();
    let vault = &mut servers.vault;
    let mut times = Vec::new();
    for _ in 0..FAILOVER_ROUNDS {
        let leader = vault.leader_index().await?;
        let follower = app.at(&vault.node((leader + 1) % vault.nodes.len())?.address);
        times.push(Writer { follower, folder: FOLDER, body }.time_failover(vault.node(leader)?).await?);
        vault.start_again(environment, leader).await?;
    }
    let fastest = times.iter().copied().fold(f64::INFINITY, f64::min);
    let slowest = times.iter().copied().fold(0.0, f64::max);
    let range = [("fastest failover", fastest), ("slowest failover", slowest)]
        .map(|(what, value)| Measurement { what: what.to_owned(), value, unit: "s" });
    let what = "seconds until writes resume after a leader kill, median";
    Ok((Verdict::at_most(what, median(times), FAILOVER_SECS_MAX), range))
}

fn bar(rows: &[Row], subject: &Subject, work: &str) -> anyhow::Result<Bar> {
    let row = subject.row(rows, work)?;
    Ok(Bar { label: subject.name, value: row.median(per_second), range: row.spread() })
}
