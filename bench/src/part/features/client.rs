//! Performs the steps of cases.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context, bail, ensure};
use reqwest::RequestBuilder;
use tokio::process::Command;
use tokio::time::Instant;

use super::case::Step;
use super::meter::Cost;
use crate::browser::{Browser, Page};

/// GNU time has the peak memory, but only bash has times in milliseconds.
const TIMED_SCRIPT: &str =
    r#"set -o pipefail; TIMEFORMAT='%3R %3U %3S'; { time eval "$1" 2>&3; } 3>&2 2>"$2""#;
static RUNS: AtomicU32 = AtomicU32::new(1_000_000);

pub(super) type Variables = BTreeMap<&'static str, String>;

pub(super) struct Client<'a> {
    http: reqwest::Client,
    browser: Option<Browser>,
    address: String,
    token: String,
    /// The working directory of commands. Its folder `bin` has the CLI.
    folder: &'a Path,
    /// Commands get these in their environment, and in requests they replace `$NAME`.
    pub(super) variables: &'a Variables,
}

impl<'a> Client<'a> {
    pub(super) fn new(
        address: &str,
        token: &str,
        folder: &'a Path,
        variables: &'a Variables,
    ) -> anyhow::Result<Client<'a>> {
        let http = reqwest::Client::builder().no_proxy().tls_certs_only(None).build()?;
        Ok(Client {
            http,
            browser: None,
            address: address.to_owned(),
            token: expand(token, variables),
            folder,
            variables,
        })
    }

    pub(super) async fn sign_in(&mut self) -> anyhow::Result<()> {
        self.browser = Some(Browser::sign_in(&self.address, &self.token).await?);
        Ok(())
    }

    /// Returns the answer, and what the client has measured.
    pub(super) async fn perform(&self, step: Step) -> anyhow::Result<(Page, Cost)> {
        let run = RUNS.fetch_add(1, Ordering::Relaxed).to_string();
        let fill = |template| expand(template, self.variables).replace("$RUN", &run);
        match step {
            Step::Cli(line) => self.command(line, &run).await,
            Step::Native(line) => timed(send(self.request(&fill(line))?.bearer_auth(&self.token))).await,
            Step::Vault(line) => {
                timed(send(self.request(&fill(line))?.header("X-Vault-Token", &self.token))).await
            }
            Step::Ui(task) => {
                timed(self.browser.as_ref().context("not signed in")?.request(&fill(task))).await
            }
        }
    }

    fn request(&self, line: &str) -> anyhow::Result<RequestBuilder> {
        let (method, rest) = line.split_once(' ').context("the request has no path")?;
        let (path, body) = rest.split_once(' ').unwrap_or((rest, ""));
        let request = self.http.request(method.parse()?, format!("{}/v1/{path}", self.address));
        Ok(request.header("Content-Type", "application/json").body(body.to_owned()))
    }

    async fn command(&self, line: &str, run: &str) -> anyhow::Result<(Page, Cost)> {
        let [times, peak] = ["times", "peak"].map(|name| self.folder.join(name));
        let mut command = Command::new("/usr/bin/time");
        command.args(["--quiet", "--format=%M", "--output"]).arg(&peak);
        command.args(["bash", "--norc", "-c", TIMED_SCRIPT, "bash", line]).arg(&times);
        command.env_clear().envs(self.variables.iter().filter(|(name, _)| line.contains(*name)));
        command.env("PATH", format!("{}/bin:/usr/bin:/bin", self.folder.display())).env("HOME", self.folder);
        command.envs([("VAULT_ADDR", self.address.as_str()), ("VAULT_TOKEN", &self.token), ("RUN", run)]);
        command.current_dir(self.folder).stdin(Stdio::null()).kill_on_drop(true);
        let output = command.output().await.context("this part needs GNU time")?;
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        ensure!(output.status.success(), "`{line}` failed ({}): {text:.2000}", output.status);

        let figures = fs::read_to_string(times)? + &fs::read_to_string(peak)?;
        let figures = figures.split_whitespace().map(str::parse).collect::<Result<Vec<f64>, _>>()?;
        let [wall, user, system, kib] = figures[..] else { bail!("`{line}` was not timed") };
        let cost = Cost {
            wall_ms: wall * 1e3,
            client_ms: (user + system) * 1e3,
            client_mib: kib / 1024.0,
            ..Cost::default()
        };
        Ok((Page::Plain(text), cost))
    }
}

fn expand(template: &str, variables: &Variables) -> String {
    variables.iter().fold(template.to_owned(), |text, (name, value)| text.replace(&format!("${name}"), value))
}

async fn send(request: RequestBuilder) -> anyhow::Result<Page> {
    let response = request.send().await?;
    let status = response.status();
    let body = response.text().await?;
    ensure!(status.is_success(), "status {status}: {body:.1000}");
    Ok(Page::Plain(body))
}

async fn timed(request: impl Future<Output = anyhow::Result<Page>>) -> anyhow::Result<(Page, Cost)> {
    let start = Instant::now();
    let page = request.await?;
    Ok((page, Cost { wall_ms: start.elapsed().as_secs_f64() * 1e3, ..Cost::default() }))
}
