//! Long and randomized tests: `cargo xtask soak`.
//!
//! Most are larger runs of tests that `cargo xtask test` runs on a small sample.

mod parts;

use std::collections::HashSet;
use std::fmt::Write;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Context;

use self::parts::{PROBLEMS, SOAKS, SYSTEMD, Soak, UPGRADE};
use super::executable::{self, END_TO_END_TESTS};
use super::needs;
use super::release_build;
use super::skipped::SkipLog;
use crate::step::timed;
use crate::terminal::print_line;

/// Results of the last run, as a Markdown table.
const RESULT: &str = "target/soak.md";

/// Names the rows of the table of problems to run, separated by spaces.
const PROBLEMS_FILTER_VARIABLE: &str = "SOAK_PROBLEMS_FILTER";

/// Runs the named soak tests (by default all) and writes the results to [`RESULT`].
pub(crate) fn soak(root: &Path, arguments: &[&str]) -> anyhow::Result<bool> {
    if arguments == ["--list"] {
        print_line(&serde_json::to_string(&Vec::from_iter(SOAKS.iter().map(|soak| soak.name)))?);
        return Ok(true);
    }
    let Some((seed, names)) = parse(arguments) else {
        print_line(&usage());
        return Ok(arguments == ["--help"]);
    };
    let chosen: Vec<&Soak> = SOAKS.iter().filter(|s| names.is_empty() || names.contains(&s.name)).collect();
    let mut seen = HashSet::new();
    let needed = chosen.iter().flat_map(|soak| soak.needs).filter(|need| seen.insert(need.name));
    needs::ensure_installed(&needed.copied().collect::<Vec<_>>(), root)?;
    let skipped = SkipLog::create(root, "soak")?;
    let seed = seed.unwrap_or_else(seed_from_clock).to_string();
    let env = [("VAULT_TEST_SEED", seed.as_str()), ("PROPTEST_RNG_SEED", seed.as_str()), skipped.variable()];
    let mut results = Vec::new();
    for soak in chosen {
        print_line(&format!("\n{}: {}", soak.name, soak.description));
        let (succeeded, elapsed) = timed(|| run(soak, &env, root));
        let succeeded = succeeded.inspect_err(|error| print_line(&format!("error: {error:#}")));
        results.push((soak, succeeded.unwrap_or(false), elapsed));
    }
    let table = format!("{}\n{}\n", table(&results, &seed), skipped.summary()?);
    print_line(&format!("\n{table}"));
    std::fs::write(root.join(RESULT), table).context(RESULT)?;
    Ok(results.iter().all(|(_, succeeded, _)| *succeeded))
}

fn run(soak: &Soak, env: &[(&str, &str)], root: &Path) -> anyhow::Result<bool> {
    let released = matches!(soak.name, UPGRADE | SYSTEMD).then(|| release_build::ensure(root)).transpose()?;
    let built = build_executable(soak, root)?;
    let mut env = env.to_vec();
    env.extend(built.as_deref().map(|path| (executable::VARIABLE, path)));
    env.extend(released.as_deref().map(|path| (release_build::VARIABLE, path)));
    let rows = selected_rows(soak).unwrap_or_default();
    soak.step.run_with(&Vec::from_iter(soak.args.iter().copied().chain(rows.split_whitespace())), &env, root)
}

/// If the command of `soak` names the end-to-end tests or the executable's variable, builds the executable with the
/// command's profile and returns its path.
fn build_executable(soak: &Soak, root: &Path) -> anyhow::Result<Option<String>> {
    let options: &[&str] = if soak.args.contains(&"--release") { &["--release"] } else { &[] };
    let mut words = soak.step.args.iter().chain(soak.args);
    let is_needed = words.any(|word| word.contains(END_TO_END_TESTS) || word.contains(executable::VARIABLE));
    is_needed.then(|| executable::build(options, root)).transpose()
}

#[expect(clippy::disallowed_methods, reason = "configures the test run, not the vault")]
fn selected_rows(soak: &Soak) -> Option<String> {
    std::env::var(PROBLEMS_FILTER_VARIABLE).ok().filter(|_| soak.name == PROBLEMS)
}

/// Returns the optional seed and the test names, or `None` if an argument is invalid.
fn parse<'a>(arguments: &[&'a str]) -> Option<(Option<u64>, Vec<&'a str>)> {
    let (seed, names) = match arguments {
        ["--seed", seed, names @ ..] => (Some(seed.parse().ok()?), names),
        names => (None, names),
    };
    names.iter().all(|name| SOAKS.iter().any(|soak| soak.name == *name)).then(|| (seed, names.to_vec()))
}

#[expect(clippy::disallowed_methods, reason = "a new seed for each run; it is printed")]
fn seed_from_clock() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

fn usage() -> String {
    let mut text =
        "cargo xtask soak [--seed NUMBER] [NAME...] | --list\n\nTests (default: all):\n".to_owned();
    for soak in SOAKS {
        let _ = writeln!(text, "  {:<15} {}", soak.name, soak.description);
    }
    text
}

fn table(results: &[(&Soak, bool, Duration)], seed: &str) -> String {
    let mut text =
        format!("Seed {seed}.\n\n| `cargo xtask soak` | Property | Result | Duration |\n|---|---|---|---|\n");
    for (soak, succeeded, elapsed) in results {
        let result = if *succeeded { "passed" } else { "**failed**" };
        let _ =
            writeln!(text, "| `{}` | {} | {result} | {} s |", soak.name, soak.description, elapsed.as_secs());
    }
    if let Some(rows) = results.iter().find_map(|(soak, ..)| selected_rows(soak)) {
        let _ = writeln!(text, "\n`{PROBLEMS}` ran only these rows: {rows}.");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_seed_and_names() {
        assert_eq!(parse(&["--seed", "7", "kill"]), Some((Some(7), vec!["kill"])));
        assert_eq!(parse(&[]), Some((None, vec![])));
        assert_eq!(parse(&["--seed", "x"]), None);
        assert_eq!(parse(&["--help"]), None);
    }

    #[test]
    fn table_reports_failures_and_seed() {
        let table = table(&[(&SOAKS[0], false, Duration::from_secs(3))], "42");
        assert!(table.starts_with("Seed 42."), "{table}");
        assert!(table.contains("| `kill` |") && table.contains("| **failed** | 3 s |"), "{table}");
    }
}
