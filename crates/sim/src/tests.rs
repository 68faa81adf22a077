//! The entry points.

use std::collections::BTreeMap;
use std::ops::Range;
use std::process::Command;

use hyperion_vault_fixtures::prerequisite::has;
use tracing_subscriber::EnvFilter;

use crate::run::{FIRST_UNCONFIRMED_GROUP_SEED, run};

/// The soak test repeats every fiftieth seed.
const REPEATED_SEED: u64 = 0;
const SAMPLE_SEEDS: Range<u64> = 1..3;
const SOAK_SEEDS: u64 = 2_000;

#[test]
fn same_seed_gives_same_trace() {
    let first = run(REPEATED_SEED);
    assert_eq!(first, run(REPEATED_SEED));
    assert_eq!(first.violation, None);
}

#[test]
fn sample() {
    run_seeds(SAMPLE_SEEDS);
}

#[test]
fn unconfirmed_group_lapses() {
    run_seeds(FIRST_UNCONFIRMED_GROUP_SEED..FIRST_UNCONFIRMED_GROUP_SEED + 1);
}

#[test]
fn bug_patches_apply() {
    if !has("git") {
        return;
    }
    let mut git = Command::new("sh");
    git.args(["-c", "cat crates/sim/bugs/*.patch | git apply --check --unidiff-zero"]);
    let output = git.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../..")).output().unwrap();
    assert!(output.status.success(), "update crates/sim/bugs: {}", String::from_utf8_lossy(&output.stderr));
}

/// Runs `VAULT_TEST_ROUNDS` seeds, starting at `VAULT_TEST_SEED`.
#[test]
#[ignore = "long: cargo xtask soak simulation"]
fn soak() {
    let first = variable("VAULT_TEST_SEED").unwrap_or(0);
    run_seeds(first..first + variable("VAULT_TEST_ROUNDS").unwrap_or(SOAK_SEEDS));
}

/// Prints the faults, the responses and the nodes' logs. `RUST_LOG` changes the filter.
#[test]
#[ignore = "needs VAULT_TEST_SEED"]
fn replay() {
    let seed = variable("VAULT_TEST_SEED").expect("set VAULT_TEST_SEED");
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| "info,openraft=off".into());
    tracing_subscriber::fmt().with_env_filter(filter).without_time().with_target(false).init();
    run_seeds(seed..seed + 1);
}

/// Stops at the first failure, unless `VAULT_TEST_FAILURES` allows more.
fn run_seeds(seeds: Range<u64>) {
    let (mut totals, mut failed) = (BTreeMap::<String, u64>::new(), Vec::new());
    for seed in seeds {
        let mut report = run(seed);
        if seed % 50 == 49 && report != run(seed) {
            report.violation = Some("a second run gave a different trace".to_owned());
        }
        report.counts.into_iter().for_each(|(kind, count)| *totals.entry(kind).or_default() += count);
        let Some(violation) = report.violation else { continue };
        println!("seed {seed} failed {violation}");
        println!(
            "replay: VAULT_TEST_SEED={seed} cargo test -p hyperion-vault-sim -- --ignored --nocapture tests::replay"
        );
        failed.push(seed);
        if failed.len() as u64 >= variable("VAULT_TEST_FAILURES").unwrap_or(1) {
            break;
        }
    }
    totals.iter().for_each(|(kind, count)| println!("{count:>9}  {kind}"));
    assert!(failed.is_empty(), "failed seeds: {failed:?}");
}

#[expect(clippy::disallowed_methods, reason = "test settings")]
pub(crate) fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|value| value.parse().unwrap_or_else(|_| panic!("{name} must be a number")))
}
