//! Measures the server's CPU time for everyday commands and pages in a large company, and checks their answers.

mod tasks;

use std::io::{Write, stderr};
use std::process::Stdio;

use anyhow::{Context, ensure};
use serde_json::Value;
use tokio::time::Instant;

use self::tasks::{AS_ADMIN, AS_MEMBER, MEMBER};
use crate::aim::Verdict;
use crate::browser::Browser;
use crate::check::Check;
use crate::company::{AUDIT_RECORDS_MIN, Company, Host, log_in};
use crate::process::{MIB, Usage, peak_resident_bytes, wait_until_idle};
use crate::report::{Measurement, Part};
use crate::servers::{Environment, TOKEN, Vault};

pub(crate) async fn run(environment: &Environment, percent: u32) -> anyhow::Result<Part> {
    let mut vault = Vault::start(environment, 1, &[("VAULT_READ_AUTH", "token".to_owned())]).await?;
    let address = vault.node(0)?.address.clone();
    let pid = vault.node(0)?.pid()?;
    let admin = vault.api().await?;
    let start = Instant::now();
    let company = Company::create(&admin, Host::Own, percent).await?;
    company.add_projects(&admin).await?;
    let setup = Measurement { what: "setup".to_owned(), value: start.elapsed().as_secs_f64(), unit: "s" };
    let records_min = f64::from(company.teams * AUDIT_RECORDS_MIN);
    let mut aims =
        vec![Verdict::at_least("audit records", audit_records(environment, &vault).await?, records_min)];

    std::fs::write(vault.home.path().join("value"), "a new value")?;
    let (member, _) = log_in(&admin, MEMBER).await?;
    for (who, token, tasks) in [("member", member.as_str(), AS_MEMBER), ("admin", TOKEN, AS_ADMIN)] {
        let browser = Browser::sign_in(&address, token).await?;
        let person = Person { environment, vault: &vault, company: &company, token, browser };
        wait_until_idle(&[pid]).await?;
        for (limit, task, checks) in tasks {
            writeln!(stderr(), "measuring as {who}: {task}")?;
            let seconds = person.measure(task, checks).await?;
            aims.push(Verdict::at_most(&format!("{who}: {task}"), seconds, limit.cpu_secs_max()));
        }
    }
    let memory =
        Measurement { what: "peak memory".to_owned(), value: peak_resident_bytes(pid)? / MIB, unit: "MiB" };
    Ok(Part::new("company, in seconds of server CPU time", Vec::new(), aims).with(vec![setup, memory]))
}

async fn audit_records(environment: &Environment, vault: &Vault) -> anyhow::Result<f64> {
    let output = vault.cli(environment)?.args(["audit", "tail", "-n", "1"]).output().await?;
    let record: Value = serde_json::from_slice(&output.stdout).context("`audit tail` printed no record")?;
    record.get("seq").and_then(Value::as_f64).context("the audit record has no sequence number")
}

struct Person<'a> {
    environment: &'a Environment,
    vault: &'a Vault,
    company: &'a Company,
    token: &'a str,
    browser: Browser,
}

impl Person<'_> {
    /// A wrong answer yields NaN, which misses the goal but lets the other tasks use the data set.
    async fn measure(&self, task: &str, checks: &[Check]) -> anyhow::Result<f64> {
        let pids = self.vault.pids()?;
        let before = Usage::read(&pids)?;
        let answer = self.perform(task).await;
        wait_until_idle(&pids).await?;
        let seconds = (Usage::read(&pids)?.cpu_us - before.cpu_us) / 1e6;
        let checked = answer.and_then(|text| Check::verify_all(checks, &text, self.company, 1));
        let Err(error) = checked else { return Ok(seconds) };
        writeln!(stderr(), "wrong answer to `{task}` after {seconds:.2} s of CPU time: {error:#}")?;
        Ok(f64::NAN)
    }

    async fn perform(&self, task: &str) -> anyhow::Result<String> {
        if task.starts_with('/') {
            return Ok(self.browser.request(task).await?.text());
        }
        let mut command = self.vault.cli(self.environment)?;
        command.args(task.split(' ')).env("VAULT_TOKEN", self.token).current_dir(self.vault.home.path());
        let output = command.stdin(Stdio::null()).output().await?;
        ensure!(output.status.success(), "{}: {}", output.status, String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    }
}
