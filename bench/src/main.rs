//! Benchmarks the vault against machine baselines, OpenBao and HashiCorp Vault: `cargo xtask bench`.
//!
//! Each part starts its own servers on loopback, in a temporary directory. Its cases are interleaved in rounds so that
//! background load affects them all. See `docs/reference/performance.md` for the method and results.

mod aim;
mod authority;
mod bare_route;
mod browser;
mod callgrind;
mod chart;
mod check;
mod clients;
mod company;
mod comparison;
mod deployment;
mod disk;
mod failover;
mod load;
mod part;
mod peers;
mod postgres;
mod process;
mod report;
mod rounds;
mod servers;
mod slow_kms;
mod vault_api;
mod workloads;

use std::path::PathBuf;

use anyhow::{Context, ensure};
use clap::{Parser, Subcommand, ValueEnum};

use comparison::{Comparison, DIST, PREVIOUS};
use part::{
    builds, certificates, connections, counts, features, greedy, growth, headline, key_modes, leases, mixed,
    one_node, remote_kms, three_nodes, training, transit, watch,
};
use peers::Product;
use report::Report;
use rounds::Schedule;

#[derive(Parser)]
struct Arguments {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Run the benchmark and print the results
    Run(RunArguments),
    /// Run the baseline HTTP server
    BareRoute { address: String, folder: PathBuf },
}

#[derive(clap::Args)]
struct RunArguments {
    /// Path of the hyperion-vault binary
    #[arg(long)]
    vault: PathBuf,
    /// The `dist` build, which the parts `headline` and `builds` compare with `--vault`
    #[arg(long)]
    dist: Option<PathBuf>,
    /// An earlier build, which the parts `headline`, `builds`, `counts` and `watch` compare with `--vault`
    #[arg(long)]
    baseline: Option<PathBuf>,
    /// Path of the OpenBao binary to compare with
    #[arg(long)]
    openbao: Option<PathBuf>,
    /// Path of the HashiCorp Vault binary to compare with
    #[arg(long)]
    hashicorp_vault: Option<PathBuf>,
    /// Output file for the JSON results. The chart of `headline` gets the same name with `.svg`, and the table of
    /// `features` with `.md`
    #[arg(long)]
    json: PathBuf,
    /// Working directory on the disk to measure
    #[arg(long)]
    folder: PathBuf,
    /// Parts to run
    #[arg(long, value_enum, value_delimiter = ',', default_value = "headline,mixed,key-modes,certificates")]
    only: Vec<Part>,
    /// In the part `features`, run only the cases whose name or interface contains one of these words
    #[arg(long, value_delimiter = ',', value_name = "WORD")]
    cases: Vec<String>,
    /// Fail if a goal is missed
    #[arg(long)]
    check: bool,
    #[arg(long, default_value_t = 5)]
    rounds: u32,
    /// Duration of each measurement
    #[arg(long, default_value_t = 4)]
    seconds: u32,
    /// Maximum number of secrets in the `growth` part
    #[arg(long, default_value_t = 1_000_000)]
    secrets: u32,
    /// Number of watchers in the `watch` part
    #[arg(long, default_value_t = 1_000)]
    watchers: u32,
    /// Number of clients that log in at once in the `connections` part
    #[arg(long, default_value_t = 1_000)]
    clients: u32,
    /// Number of leases in the `leases` part
    #[arg(long, default_value_t = 100_000)]
    leases: u32,
    /// Size of the data set in the parts `company` and `mixed`, in percent
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=500))]
    scale: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    Headline,
    Mixed,
    KeyModes,
    Certificates,
    Counts,
    Connections,
    Builds,
    OneNode,
    ThreeNodes,
    RemoteKms,
    Growth,
    Watch,
    Features,
    Transit,
    Leases,
    Greedy,
    Company,
    Training,
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    match Arguments::parse().task {
        Task::Run(arguments) => run(&arguments).await,
        Task::BareRoute { address, folder } => bare_route::serve(&address, &folder).await,
    }
}

async fn run(arguments: &RunArguments) -> anyhow::Result<()> {
    std::fs::create_dir_all(&arguments.folder)?;
    let environment = servers::Environment::new(arguments.vault.clone(), arguments.folder.clone())?;
    let schedule = Schedule { rounds: arguments.rounds, seconds: arguments.seconds };
    let is_wanted = |part| arguments.only.contains(&part);
    let mut report = Report::new(arguments.json.clone());
    let openbao = arguments.openbao.as_deref().map(Product::OpenBao);
    let peers: Vec<_> =
        openbao.into_iter().chain(arguments.hashicorp_vault.as_deref().map(Product::HashiCorp)).collect();
    let other_builds: Vec<_> = [(DIST, &arguments.dist), (PREVIOUS, &arguments.baseline)]
        .into_iter()
        .filter_map(|(name, path)| Some((name, environment.with_vault(path.as_deref()?))))
        .collect();
    let comparison = Comparison { environment: &environment, builds: &other_builds, peers: &peers, schedule };
    if is_wanted(Part::Headline) {
        let chart = arguments.json.with_extension("svg");
        report.add(headline::run(&comparison, &chart).await.context("headline")?)?;
    }
    if is_wanted(Part::Mixed) {
        report.add(mixed::run(&environment, &peers, arguments.scale, schedule).await.context("mixed")?)?;
    }
    if is_wanted(Part::KeyModes) {
        let peer = arguments.hashicorp_vault.as_deref();
        let peer = peer.context("the part `key-modes` needs --hashicorp-vault")?;
        report.add(key_modes::run(&environment, peer, schedule).await.context("key modes")?)?;
    }
    if is_wanted(Part::Certificates) {
        report.add(certificates::run(&environment, schedule).await.context("certificates")?)?;
    }
    if is_wanted(Part::Counts) {
        let baseline = arguments.baseline.as_deref();
        report.add(counts::run(&environment, baseline, schedule.rounds).await.context("counts")?)?;
    }
    if is_wanted(Part::Connections) {
        let part = connections::run(&environment, &peers, arguments.clients, schedule).await;
        report.add(part.context("connections")?)?;
    }
    if is_wanted(Part::Builds) {
        report.add(builds::run(&comparison).await.context("builds")?)?;
    }
    if is_wanted(Part::OneNode) {
        report.add(one_node::run(&environment, schedule).await.context("one node")?)?;
    }
    if is_wanted(Part::ThreeNodes) {
        report.add(three_nodes::run(&environment, schedule).await.context("three nodes")?)?;
    }
    if is_wanted(Part::RemoteKms) {
        report.add(remote_kms::run(&environment, schedule).await.context("remote KMS")?)?;
    }
    if is_wanted(Part::Growth) {
        report.add(growth::run(&environment, arguments.secrets, schedule).await.context("growth")?)?;
    }
    if is_wanted(Part::Watch) {
        let baseline = arguments.baseline.as_deref();
        report
            .add(watch::run(&environment, baseline, arguments.watchers, schedule).await.context("watch")?)?;
    }
    if is_wanted(Part::Features) {
        let table = arguments.json.with_extension("md");
        report.add(features::run(&environment, &arguments.cases, &table).await.context("features")?)?;
    }
    if is_wanted(Part::Transit) {
        let openbao = arguments.openbao.as_deref().context("the part `transit` needs --openbao")?;
        report.add(transit::run(&environment, openbao, schedule).await.context("transit")?)?;
    }
    if is_wanted(Part::Leases) {
        report.add(leases::run(&environment, arguments.leases, schedule).await.context("leases")?)?;
    }
    if is_wanted(Part::Greedy) {
        report.add(greedy::run(&environment, schedule).await.context("greedy clients")?)?;
    }
    if is_wanted(Part::Company) {
        report.add(part::company::run(&environment, arguments.scale).await.context("company")?)?;
    }
    if is_wanted(Part::Training) {
        training::run(&environment).await.context("training")?;
    }
    ensure!(!arguments.check || report.reaches_all_aims(), "a goal was missed");
    Ok(())
}
