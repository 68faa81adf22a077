//! How fast the vault is beside what the machine itself can do, and beside its peers: `cargo xtask bench`.
//!
//! Each part starts what it measures, on loopback and in a folder of its own, and ends it. The measurements of a part take
//! turns, round by round, so that whatever else the machine does meets them all. `docs/performance.md` says what is
//! measured and what came of it.

mod aim;
mod bare_route;
mod disk;
mod load;
mod part;
mod process;
mod report;
mod rounds;
mod servers;

use std::path::PathBuf;

use anyhow::Context;
use clap::{Parser, Subcommand, ValueEnum};

use part::{builds, growth, one_node, peer, three_nodes};
use report::Report;
use rounds::Pace;

#[derive(Parser)]
struct Arguments {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Measures and prints a table
    Run(RunArguments),
    /// Serves the route that others are measured against
    BareRoute { address: String, folder: PathBuf },
}

#[derive(clap::Args)]
struct RunArguments {
    /// The vault that is measured
    #[arg(long)]
    vault: PathBuf,
    /// The `--release` build, which the part `builds` compares with `--vault`
    #[arg(long)]
    release: Option<PathBuf>,
    /// OpenBao, measured beside it
    #[arg(long)]
    openbao: Option<PathBuf>,
    /// Where the result is written as JSON
    #[arg(long)]
    json: PathBuf,
    /// Folder on the disk that is measured
    #[arg(long)]
    folder: PathBuf,
    /// Parts to run; all when left out
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Part>,
    #[arg(long, default_value_t = 3)]
    rounds: u32,
    /// How long each measurement of a round takes
    #[arg(long, default_value_t = 3)]
    seconds: u32,
    /// Secrets that the growth ends with
    #[arg(long, default_value_t = 1_000_000)]
    secrets: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    Builds,
    OneNode,
    ThreeNodes,
    Peer,
    Growth,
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
    let means = servers::Means::new(arguments.vault.clone(), arguments.folder.clone())?;
    let pace = Pace { rounds: arguments.rounds, seconds: arguments.seconds };
    let is_wanted = |part| arguments.only.is_empty() || arguments.only.contains(&part);
    let mut report = Report::default();
    if is_wanted(Part::Builds) {
        let release = arguments.release.as_deref().context("the part `builds` needs --release")?;
        report
            .add(builds::run(&means, release, arguments.openbao.as_deref(), pace).await.context("builds")?)?;
    }
    if is_wanted(Part::OneNode) {
        report.add(one_node::run(&means, pace).await.context("one node")?)?;
    }
    if is_wanted(Part::ThreeNodes) {
        report.add(three_nodes::run(&means, pace).await.context("three nodes")?)?;
    }
    if let Some(openbao) = arguments.openbao.as_ref().filter(|_| is_wanted(Part::Peer)) {
        report.add(peer::run(&means, openbao, 1, pace).await.context("peer, one node")?)?;
        report.add(peer::run(&means, openbao, 3, pace).await.context("peer, three nodes")?)?;
    }
    if is_wanted(Part::Growth) {
        report.add(growth::run(&means, arguments.secrets, pace).await.context("growth")?)?;
    }
    report.write(&arguments.json)
}
