//! A server with the data of one size, on which cases are measured.

use std::io::{Write, stderr};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use tokio::time::Instant;

use super::case::{Case, Repetition, Step};
use super::client::{Client, Variables};
use super::data::Data;
use super::meter::{Cost, Meter};
use super::stand_in::StandIn;
use crate::check::Check;
use crate::company::{Company, Host, run_all};
use crate::postgres::Postgres;
use crate::servers::{Environment, TOKEN, Vault};

/// 200 secrets, 20 people, 5 projects, 300 tokens and 10,000 audit records.
const COMPANY_PERCENT: u32 = 1;
const RUNS_MAX: usize = 15;
/// No further run starts after this time.
const REPEAT_FOR: Duration = Duration::from_millis(400);
const CONCURRENT_RUNS: u32 = 2_000;
const CONNECTIONS: usize = 16;

pub(super) struct World<'a> {
    environment: &'a Environment,
    scale: u32,
    vault: Vault,
    company: Company,
    folder: PathBuf,
    variables: Variables,
}

impl<'a> World<'a> {
    pub(super) async fn create(
        environment: &'a Environment,
        postgres: &Postgres,
        stand_in: &StandIn,
        scale: u32,
    ) -> anyhow::Result<World<'a>> {
        writeln!(stderr(), "creating the data at {scale} times the usual size")?;
        let mut settings = stand_in.settings();
        settings.push(("VAULT_READ_AUTH", "token".to_owned()));
        let mut vault = Vault::start(environment, 1, &settings).await?;
        let admin = vault.api().await?;
        let company = Company::create(&admin, Host::Own, COMPANY_PERCENT * scale).await?;
        company.add_projects(&admin).await?;

        let folder = std::path::absolute(vault.home.path().join("work"))?;
        std::fs::create_dir_all(folder.join("bin"))?;
        let cli = std::path::absolute(vault.cli(environment)?.as_std().get_program())?;
        std::os::unix::fs::symlink(cli, folder.join("bin/hv"))?;
        let mut variables = Data { admin: &admin, folder: &folder, scale }.add(postgres, stand_in).await?;
        variables.extend([
            ("ADMIN", TOKEN.to_owned()),
            ("SOURCE", vault.node(0)?.address.clone()),
            ("STAND_IN", stand_in.address.clone()),
            ("APPROLE", company.machine(0)?.credentials.to_string()),
        ]);
        Ok(World { environment, scale, vault, company, folder, variables })
    }

    /// Uses a new process, so that the case finds no cached data and no memory that an earlier one has freed.
    pub(super) async fn measure(&mut self, case: &Case) -> anyhow::Result<Cost> {
        if let Some(step) = case.before {
            let address = self.vault.node(0)?.address.clone();
            Client::new(&address, case.token, &self.folder, &self.variables)?.perform(step).await?;
        }
        let mut empty;
        let server = if case.needs_empty_server {
            empty = Vault::start(self.environment, 1, &self.vault.settings).await?;
            empty.node(0)?
        } else {
            self.vault.node(0)?.terminate().await?;
            self.vault.start_again(self.environment, 0).await?;
            self.vault.node(0)?
        };
        let pid = server.pid()?;
        let mut client = Client::new(&server.address, case.token, &self.folder, &self.variables)?;
        if let Step::Ui(_) = case.step {
            client.sign_in().await?;
        }

        let meter = Meter::start(pid).await?;
        let runs = self.repeat(&client, case).await?;
        let cost = summarize(meter.stop(u32::try_from(runs.len())?).await?, runs)?;
        if let Some((step, checks)) = case.then {
            self.run(&client, step, checks).await?;
        }
        Ok(cost)
    }

    async fn repeat(&self, client: &Client<'_>, case: &Case) -> anyhow::Result<Vec<Cost>> {
        let run = || self.run(client, case.step, case.checks);
        match case.repetition {
            Repetition::Once => Ok(vec![run().await?]),
            Repetition::Concurrent => run_all((0..CONCURRENT_RUNS).map(|_| run()), CONNECTIONS).await,
            Repetition::Sequential => {
                let start = Instant::now();
                let mut runs = Vec::new();
                while runs.len() < RUNS_MAX && start.elapsed() < REPEAT_FOR {
                    runs.push(run().await?);
                }
                Ok(runs)
            }
        }
    }

    async fn run(&self, client: &Client<'_>, step: Step, checks: &[Check]) -> anyhow::Result<Cost> {
        let (answer, cost) = client.perform(step).await?;
        Check::verify_all(checks, &answer.text(), &self.company, self.scale)?;
        Ok(cost)
    }
}

/// Adds the median wall time of the runs, and their mean CPU time and highest memory.
fn summarize(server: Cost, mut runs: Vec<Cost>) -> anyhow::Result<Cost> {
    runs.sort_by(|left, right| left.wall_ms.total_cmp(&right.wall_ms));
    Ok(Cost {
        wall_ms: runs.get(runs.len() / 2).context("the case did not run")?.wall_ms,
        client_ms: runs.iter().map(|run| run.client_ms).sum::<f64>() / f64::from(u32::try_from(runs.len())?),
        client_mib: runs.iter().map(|run| run.client_mib).fold(0.0, f64::max),
        ..server
    })
}
