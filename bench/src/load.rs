//! Generates load with `wrk`, which has little CPU overhead.

use anyhow::{Context, ensure};
use serde::Deserialize;
use tokio::process::Command;

/// A request template. In the path and body, `#` is replaced by a number and `@` by a tag unique to the case and round.
/// `#` is also replaced in headers.
#[derive(Clone)]
pub(crate) struct Load {
    /// `http://host:port`
    pub(crate) address: String,
    pub(crate) connections: u32,
    pub(crate) method: &'static str,
    pub(crate) path: String,
    /// Empty if the request has no body.
    pub(crate) body: String,
    pub(crate) numbers: Numbers,
    /// Headers in the form `Name: value`. Requests take turns among the values of a repeated name.
    pub(crate) headers: Vec<String>,
}

/// The sequence of numbers substituted for `#`.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Numbers {
    /// Cycles through the numbers below this bound.
    Cycle(u32),
    /// Uses a new number for each request.
    CountUp,
}

/// Statistics reported by `wrk`.
#[derive(Debug, Clone, Copy, Deserialize)]
pub(crate) struct LoadStats {
    pub(crate) requests: u64,
    pub(crate) duration_us: u64,
    pub(crate) p50_us: f64,
    pub(crate) p99_us: f64,
    pub(crate) p999_us: f64,
    pub(crate) refused: u64,
    pub(crate) broken: u64,
    /// The CPU time of `wrk` itself.
    pub(crate) cpu_us: f64,
}

/// Stands for 1,000,000 letters in a body, which would be too long for an argument.
pub(crate) const MEGABYTE: &str = "<megabyte>";

/// Prefix of the result line printed by `workload.lua`.
const RESULT: &str = "RESULT ";

impl Load {
    /// Substitutes the tag of this case and round for `@`.
    pub(crate) fn for_round(&self, case: &str, round: u32) -> Load {
        let tag = format!("{}-{round}", case.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-"));
        Load { path: self.path.replace('@', &tag), body: self.body.replace('@', &tag), ..self.clone() }
    }

    /// Runs the load for `seconds`. `script` is the path of `workload.lua`.
    ///
    /// # Errors
    /// If `wrk` cannot run or any request fails. Error responses are cheap and would inflate the throughput.
    pub(crate) async fn run(&self, script: &str, seconds: u32) -> anyhow::Result<LoadStats> {
        let stats = self.run_unchecked(script, seconds, 0).await?;
        ensure!(
            stats.refused == 0 && stats.broken == 0,
            "{} {}: {} error responses and {} socket errors",
            self.method,
            self.path,
            stats.refused,
            stats.broken
        );
        Ok(stats)
    }

    /// Like [`Load::run`], but only counts failed requests. Each connection pauses before each request.
    pub(crate) async fn run_unchecked(
        &self,
        script: &str,
        seconds: u32,
        pause_ms: u32,
    ) -> anyhow::Result<LoadStats> {
        let (mode, length) = match self.numbers {
            Numbers::Cycle(length) => ("cycle", length),
            Numbers::CountUp => ("count", 0),
        };
        let output = Command::new("wrk")
            .args(["--threads", "1", "--timeout", "20s", "--script", script])
            .args(["--connections", &self.connections.to_string(), "--duration", &format!("{seconds}s")])
            .args([&self.address, "--", self.method, &self.path, &self.body, mode, &length.to_string()])
            .args(&self.headers)
            .env("PAUSE_MS", pause_ms.to_string())
            .kill_on_drop(true)
            .output()
            .await
            .context("cannot start wrk; install the wrk package")?;
        let stdout = String::from_utf8_lossy(&output.stdout);
        let result = stdout.lines().find_map(|line| line.strip_prefix(RESULT));
        let result = result.with_context(|| format!("wrk printed no result: {stdout}{:?}", output.stderr))?;
        Ok(serde_json::from_str(result)?)
    }
}
