//! Counts the instructions and allocations of a server that runs under Valgrind's Callgrind.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use tokio::process::Command;

/// The functions of mimalloc that Rust's global allocator calls.
const ALLOCATORS: [&str; 8] = [
    "mi_wmalloc_small",
    "mi_wzalloc_small",
    "mi_malloc",
    "mi_zalloc",
    "mi_realloc",
    "mi_malloc_aligned",
    "mi_zalloc_aligned",
    "mi_realloc_aligned",
];
/// Checks that run on a timer, so that a slower machine would count more of them.
const UNCOUNTED: [&str; 4] = [
    "*::GrantVerifier>::find_altered",
    "*::engines::store::scan::scan",
    "*::StateVerifier>::scan",
    "*::SnapshotReader*::verify_part",
];

#[derive(Debug, Clone, Copy)]
pub(crate) struct Counts {
    pub(crate) instructions: f64,
    pub(crate) allocations: f64,
}

/// Controls the counters of one process.
pub(crate) struct Callgrind {
    /// Callgrind appends the number of each dump.
    output: PathBuf,
    dumps: u32,
}

impl Callgrind {
    pub(crate) fn new(folder: &Path) -> Callgrind {
        Callgrind { output: folder.join("callgrind.out"), dumps: 0 }
    }

    /// Returns the command line that precedes the server's.
    pub(crate) fn launcher(&self) -> Vec<String> {
        let output = format!("--callgrind-out-file={}", self.output.display());
        let options = ["--tool=callgrind", "--instr-atstart=no", "--compress-strings=no", "--fair-sched=yes"];
        let mut words: Vec<_> = ["valgrind"].into_iter().chain(options).map(str::to_owned).collect();
        words.extend(UNCOUNTED.map(|function| format!("--toggle-collect={function}")));
        // Must follow the toggles, each of which turns it off.
        words.extend(["--collect-atstart=yes".to_owned(), output]);
        words
    }

    /// Counts what all threads of the process do during `work`, and saves the profile as `profile`.
    pub(crate) async fn count(
        &mut self,
        pid: u32,
        profile: &Path,
        work: impl Future<Output = anyhow::Result<()>>,
    ) -> anyhow::Result<Counts> {
        send(pid, "instrumentation on").await?;
        send(pid, "zero").await?;
        work.await?;
        send(pid, "dump").await?;
        self.dumps += 1;
        let dump = self.output.with_added_extension(self.dumps.to_string());
        fs::rename(dump, profile).context("Callgrind wrote no profile")?;
        parse(&fs::read_to_string(profile)?)
    }
}

async fn send(pid: u32, command: &str) -> anyhow::Result<()> {
    let mut vgdb = Command::new("vgdb");
    // The names of the pipes depend on the environment, and the server's is cleared too.
    vgdb.env_clear().args([&format!("--pid={pid}"), "--max-invoke-ms=0", command]);
    let output = vgdb.output().await.context("cannot start vgdb; install the valgrind package")?;
    ensure!(output.status.success(), "vgdb failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// Reads <https://valgrind.org/docs/manual/cl-format.html>, in which `calls=` follows the called function's `cfn=`.
fn parse(profile: &str) -> anyhow::Result<Counts> {
    let first_number = |text: &str| text.split_whitespace().next().unwrap_or_default().parse::<f64>();
    let mut counts = Counts { instructions: 0.0, allocations: 0.0 };
    let mut is_allocator = false;
    for line in profile.lines() {
        match line.split_once(['=', ':']) {
            Some(("cfn", name)) => is_allocator = ALLOCATORS.contains(&name),
            Some(("calls", calls)) if is_allocator => counts.allocations += first_number(calls)?,
            Some(("totals", total)) => counts.instructions = first_number(total)?,
            _ => {}
        }
    }
    ensure!(counts.instructions > 0.0, "the profile has no total");
    ensure!(counts.allocations > 0.0, "the server has no symbols; build it with `--profile bench`");
    Ok(counts)
}
