//! Measures the vault, other builds of it and its peers in the same rounds. All servers get the same requests, at their
//! leader.

use tokio::time::sleep;

use crate::aim::per_second;
use crate::deployment::{Deployment, Subject, VAULT};
use crate::peers::Product;
use crate::process::{IDLE, MIB, peak_resident_bytes, resident_bytes};
use crate::report::Measurement;
use crate::rounds::{Case, Row, Schedule, measure, warm_up};
use crate::servers::{Environment, Tls};
use crate::{authority, workloads};

/// The name of the build given with `--baseline`.
pub(crate) const PREVIOUS: &str = "previous";
/// The name of the build given with `--dist`.
pub(crate) const DIST: &str = "dist";
pub(crate) const THREE_NODE_UPDATE: &str = "update, 3 nodes";

pub(crate) struct Comparison<'a> {
    pub(crate) environment: &'a Environment,
    /// Other builds of the vault, with their names.
    pub(crate) builds: &'a [(&'static str, Environment)],
    pub(crate) peers: &'a [Product<'a>],
    pub(crate) schedule: Schedule,
}

pub(crate) struct Results {
    pub(crate) rows: Vec<Row>,
    pub(crate) facts: Vec<Measurement>,
}

impl Comparison<'_> {
    /// Also returns the three-node clusters of the vault and its peers, which are still running.
    pub(crate) async fn run(&self, tls: &Tls) -> anyhow::Result<(Results, Deployment)> {
        let mut results = self.one_node(tls).await?;
        let mut servers = self.start(3, tls).await?;
        let (updates, elections) = self.three_nodes(&servers).await?;
        servers.stop_other_builds();
        results.rows.extend(updates);
        results.facts.push(elections);
        for (name, dividend, divisor) in
            [("current / previous", VAULT, PREVIOUS), ("dist / current", DIST, VAULT)]
        {
            let fact = |(work, value)| Measurement { what: format!("{work}: {name}"), value, unit: "" };
            results.facts.extend(ratios(&results.rows, dividend, divisor).into_iter().map(fact));
        }
        Ok((results, servers))
    }

    pub(crate) async fn measure(&self, cases: &[Case]) -> anyhow::Result<Vec<Row>> {
        warm_up(cases, &self.environment.script).await?;
        measure(cases, &self.environment.script, self.schedule).await
    }

    async fn start(&self, nodes: usize, tls: &Tls) -> anyhow::Result<Deployment> {
        let mut servers = Deployment::start(self.environment, self.peers, nodes, Some(tls)).await?;
        for (name, build) in self.builds {
            servers.add_build(name, build, tls).await?;
        }
        Ok(servers)
    }

    /// The facts are the memory figures.
    async fn one_node(&self, tls: &Tls) -> anyhow::Result<Results> {
        let servers = self.start(1, tls).await?;
        let signing_request = authority::signing_request(tls).await?;
        let mut cases = Vec::new();
        for subject in servers.builds_and_subjects() {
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
        Ok(Results { rows, facts })
    }

    /// Returns the rows, and the number of the vault's elections under that load.
    async fn three_nodes(&self, servers: &Deployment) -> anyhow::Result<(Vec<Row>, Measurement)> {
        let update = |subject: &Subject| subject.case(THREE_NODE_UPDATE, workloads::update(subject));
        let updates: Vec<Case> = servers.builds_and_subjects().map(update).collect();
        let client = servers.vault.client()?;
        let before = client.cluster().await?.0.term;
        let rows = self.measure(&updates).await?;
        let value = u32::try_from(client.cluster().await?.0.term.saturating_sub(before))?.into();
        let what = servers.own()?.label("elections during the updates, 3 nodes");
        Ok((rows, Measurement { what, value, unit: "terms" }))
    }
}

/// Returns each workload that both named servers ran, with the ratio of their median rates.
pub(crate) fn ratios<'a>(rows: &'a [Row], dividend: &str, divisor: &str) -> Vec<(&'a str, f64)> {
    let ratio = |row: &'a Row| {
        let work = work_of(row, dividend)?;
        let other = rows.iter().find(|other| work_of(other, divisor) == Some(work))?;
        Some((work, row.median(per_second) / other.median(per_second)))
    };
    rows.iter().filter_map(ratio).collect()
}

/// Reverses [`Subject::label`]. Returns `None` if the row belongs to another server.
fn work_of<'a>(row: &'a Row, server: &str) -> Option<&'a str> {
    row.name.strip_prefix(server)?.strip_prefix(": ")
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
    servers.builds_and_subjects().map(measure).collect()
}
