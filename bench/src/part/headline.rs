//! Compares the vault with OpenBao and HashiCorp Vault. All servers get the same requests, at their leader. Finally,
//! the vault's leader is killed several times.

use std::path::Path;

use anyhow::{Context, ensure};
use tokio::time::sleep;

use crate::aim::{Verdict, per_second};
use crate::chart::{Bar, Chart, Group};
use crate::deployment::{Deployment, FOLDER, Subject, secret};
use crate::failover::Writer;
use crate::load::Load;
use crate::peers::Product;
use crate::process::{IDLE, MIB, peak_resident_bytes, resident_bytes};
use crate::report::{Measurement, Part};
use crate::rounds::{Case, Row, Schedule, measure, median, warm_up};
use crate::servers::{Environment, Tls};
use crate::{authority, workloads};

const CAUGHT_UP_READ: &str = "read at a follower";
const LOCAL_READ: &str = "local read at a follower";
const CAUGHT_UP_SHARE_MIN: f64 = 0.8;
const FAILOVER_SECS_MAX: f64 = 0.4;
const FAILOVER_ROUNDS: usize = 7;

/// A workload, the title of its bars, and the goal as a multiple of the faster peer.
const GOALS: [(&str, &str, f64); 7] = [
    ("read", "KV read", 15.0),
    ("update", "KV update", 10.0),
    ("list", "List a folder of 100", 15.0),
    ("encrypt", "Transit encrypt", 12.0),
    ("login", "AppRole login", 10.0),
    ("sign", "Sign and store a P-256 certificate", 8.0),
    ("update, 3 nodes", "KV update, three nodes", 6.0),
];

pub(crate) struct Headline<'a> {
    pub(crate) environment: &'a Environment,
    pub(crate) peers: &'a [Product<'a>],
    pub(crate) schedule: Schedule,
}

impl Headline<'_> {
    /// Also draws the results to `chart`.
    pub(crate) async fn run(&self, chart: &Path) -> anyhow::Result<Part> {
        ensure!(!self.peers.is_empty(), "pass --openbao, --hashicorp-vault or both");
        let home = self.environment.home()?;
        let tls = Tls::generate(home.path()).await?;
        let (mut rows, mut facts) = self.one_node(&tls).await?;
        let mut servers = Deployment::start(self.environment, self.peers, 3, Some(&tls)).await?;
        let (updates, elections) = self.three_nodes(&servers).await?;
        rows.extend(updates);
        facts.push(elections);
        let (failover, range) = self.failover(&mut servers).await?;
        facts.extend(range);

        let mut aims = Vec::new();
        let mut groups = Vec::new();
        for (work, title, goal) in GOALS {
            let bars = servers.subjects.iter().map(|subject| bar(&rows, subject, work));
            let bars = bars.collect::<anyhow::Result<Vec<_>>>()?;
            let (own, peers) = bars.split_first().context("no server was measured")?;
            let ratio = own.value / peers.iter().map(|bar| bar.value).fold(0.0, f64::max);
            aims.push(Verdict::at_least(&format!("{work} / the faster peer"), ratio, goal));
            groups.push(Group { title, bars });
        }
        aims.push(failover);
        drop(servers);
        let (reads, share) = self.follower_reads(&tls).await?;
        rows.extend(reads);
        aims.push(share);
        let title = "Requests per second with TLS, login tokens and an audit file. Bars are medians, lines are ranges.";
        std::fs::write(chart, Chart { title, groups }.to_string()).context("cannot write the chart")?;
        Ok(Part::new("headline", rows, aims).with(facts))
    }

    /// Returns the rows and the memory figures.
    async fn one_node(&self, tls: &Tls) -> anyhow::Result<(Vec<Row>, Vec<Measurement>)> {
        let servers = Deployment::start(self.environment, self.peers, 1, Some(tls)).await?;
        let signing_request = authority::signing_request(tls).await?;
        let mut cases = Vec::new();
        for subject in &servers.subjects {
            let loads = workloads::prepare(subject, &signing_request).await?;
            cases.extend(loads.into_iter().map(|(work, load)| subject.case(work, load)).enumerate());
        }
        // The servers take turns at each workload, so that the rates of a ratio are measured seconds apart.
        cases.sort_by_key(|(workload, _)| *workload);
        let cases: Vec<Case> = cases.into_iter().map(|(_, case)| case).collect();
        sleep(IDLE).await;
        let mut facts = memory(&servers, "resident memory when idle", resident_bytes)?;
        let rows = self.measure(&cases).await?;
        facts.extend(memory(&servers, "peak resident memory", peak_resident_bytes)?);
        Ok((rows, facts))
    }

    /// Returns the rows, and the number of the vault's elections under that load.
    async fn three_nodes(&self, servers: &Deployment) -> anyhow::Result<(Vec<Row>, Measurement)> {
        let updates = servers
            .subjects
            .iter()
            .map(|subject| subject.case("update, 3 nodes", workloads::update(subject)));
        let client = servers.vault.client()?;
        let before = client.cluster().await?.term;
        let rows = self.measure(&updates.collect::<Vec<_>>()).await?;
        let value = u32::try_from(client.cluster().await?.term.saturating_sub(before))?.into();
        let what = servers.own()?.label("elections during the updates, 3 nodes");
        Ok((rows, Measurement { what, value, unit: "terms" }))
    }

    /// Compares reads for which a follower first catches up with the leader to those that it answers at once.
    async fn follower_reads(&self, tls: &Tls) -> anyhow::Result<(Vec<Row>, Verdict)> {
        let servers = Deployment::start(self.environment, &[], 3, Some(tls)).await?;
        let subject = servers.own()?;
        let (_, follower) = servers.vault.leader_and_follower().await?;
        let caught_up = Load { address: follower.address.clone(), ..workloads::read(subject) };
        let local = Load { path: format!("{}?consistency=local", caught_up.path), ..caught_up.clone() };
        let rows =
            self.measure(&[subject.case(CAUGHT_UP_READ, caught_up), subject.case(LOCAL_READ, local)]).await?;
        let rate = |work| subject.row(&rows, work).map(|row| row.median(per_second));
        let share = rate(CAUGHT_UP_READ)? / rate(LOCAL_READ)?;
        Ok((rows, Verdict::at_least(&format!("{CAUGHT_UP_READ} / {LOCAL_READ}"), share, CAUGHT_UP_SHARE_MIN)))
    }

    /// Returns the verdict on the vault's median failover time, and the range of the times.
    async fn failover(&self, servers: &mut Deployment) -> anyhow::Result<(Verdict, [Measurement; 2])> {
        let app = servers.own()?.app.clone();
        let body = &secret();
        let vault = &mut servers.vault;
        let mut times = Vec::new();
        for _ in 0..FAILOVER_ROUNDS {
            let leader = vault.leader_index().await?;
            let follower = app.at(&vault.node((leader + 1) % vault.nodes.len())?.address);
            times.push(Writer { follower, folder: FOLDER, body }.time_failover(vault.node(leader)?).await?);
            vault.start_again(self.environment, leader).await?;
        }
        let fastest = times.iter().copied().fold(f64::INFINITY, f64::min);
        let slowest = times.iter().copied().fold(0.0, f64::max);
        let range = [("fastest failover", fastest), ("slowest failover", slowest)]
            .map(|(what, value)| Measurement { what: what.to_owned(), value, unit: "s" });
        let what = "seconds until writes resume after a leader kill, median";
        Ok((Verdict::at_most(what, median(times), FAILOVER_SECS_MAX), range))
    }

    async fn measure(&self, cases: &[Case]) -> anyhow::Result<Vec<Row>> {
        warm_up(cases, &self.environment.script).await?;
        measure(cases, &self.environment.script, self.schedule).await
    }
}

fn memory(
    servers: &Deployment,
    what: &str,
    bytes: fn(u32) -> anyhow::Result<f64>,
) -> anyhow::Result<Vec<Measurement>> {
    let measure = |subject: &Subject| {
        let value = subject.pids.iter().copied().map(bytes).sum::<anyhow::Result<f64>>()? / MIB;
        Ok(Measurement { what: subject.label(what), value, unit: "MiB" })
    };
    servers.subjects.iter().map(measure).collect()
}

fn bar(rows: &[Row], subject: &Subject, work: &str) -> anyhow::Result<Bar> {
    let row = subject.row(rows, work)?;
    Ok(Bar { label: subject.name, value: row.median(per_second), range: row.spread() })
}
