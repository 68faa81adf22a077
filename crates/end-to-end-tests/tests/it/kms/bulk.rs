//! Bulk CLI operations overlap their KMS calls, and outlast throttling.

use std::fs;
use std::time::Duration;

use super::AwsVault;
use crate::emulator::ALL_OPERATIONS;
use crate::terminal::{expect_code, run, shell_in_pty, shell_line};

const IMPORT: [&str; 7] = ["secret", "import", "many.env", "--into", "app", "--each", "--yes"];
const COUNT_VARIABLES: [&str; 7] = ["run", "--all", "app", "--", "sh", "-c", "env | grep -c =value-"];

fn with_file(secrets: usize, settings: &[(&str, &str)]) -> AwsVault {
    let aws = AwsVault::start(settings);
    let lines: String = (0..secrets).map(|number| format!("KEY_{number}=value-{number}\n")).collect();
    fs::write(aws.vault.home().join("many.env"), lines).unwrap();
    aws
}

#[test]
fn import_overlaps_kms_calls_and_shows_progress() {
    let aws = with_file(64, &[]);
    aws.emulator.stall(ALL_OPERATIONS, Duration::from_millis(800));
    let line = format!("TERM=xterm {}", shell_line(&IMPORT));
    let (code, transcript) = shell_in_pty(&aws.vault, &line, &[]);
    assert!(code == Some(0) && transcript.contains("/64 secrets"), "{transcript}");
    assert!(aws.emulator.stats().in_flight_max > 16);
}

#[test]
fn run_and_export_of_a_hundred_secrets_take_a_few_round_trips() {
    let aws = with_file(100, &[("VAULT_DEK_CACHE_TTL_SECS", "0")]);
    expect_code(&run(&aws.vault, &IMPORT), 0, "imported 100 secrets");
    aws.emulator.stall(&["Decrypt"], Duration::from_millis(600));
    for (args, output) in [(&COUNT_VARIABLES[..], "100"), (&["secret", "export", "app"], "value-99")] {
        let before = aws.emulator.stats().of("Decrypt");
        let started = tokio::time::Instant::now();
        expect_code(&run(&aws.vault, args), 0, output);
        // With 8 reads at a time, this would take 7.8 s.
        assert!(started.elapsed() < Duration::from_millis(7_500), "{args:?}: {:?}", started.elapsed());
        assert!(aws.emulator.stats().of("Decrypt") - before >= 100);
    }
    assert!(aws.emulator.stats().in_flight_max >= 32);
}

/// Without server retries, many requests use up the client's retries as well.
#[test]
fn throttling_slows_import_and_run_without_failing_them() {
    let aws = with_file(36, &[("VAULT_KMS_MAX_RETRIES", "0")]);
    aws.emulator.throttle(3);
    expect_code(&run(&aws.vault, &IMPORT), 0, "imported 36 secrets");
    expect_code(&run(&aws.vault, &COUNT_VARIABLES), 0, "36");
    assert!(aws.emulator.stats().throttled > 0);
}

/// Without server retries, the move itself must wait for the quota.
#[test]
fn throttling_slows_a_move_without_failing_it() {
    let aws = with_file(1, &[("VAULT_KMS_MAX_RETRIES", "0")]);
    for number in 0..10 {
        fs::write(aws.vault.home().join("many.env"), format!("KEY=value-{number}\n")).unwrap();
        expect_code(&run(&aws.vault, &IMPORT), 0, "1 secret");
    }
    aws.emulator.throttle(3);
    expect_code(&run(&aws.vault, &["secret", "mv", "app/", "moved/"]), 0, "moved 1 secret");
    assert!(aws.emulator.stats().throttled > 0);
    expect_code(&run(&aws.vault, &["secret", "get", "moved/KEY", "--version", "1"]), 0, "value-0");
}

/// The secrets of a folder were moved one after another, each with its own KMS calls and disk syncs.
#[test]
fn a_move_of_a_folder_overlaps_its_requests() {
    let aws = with_file(0, &[]);
    for number in 0..8 {
        fs::write(aws.vault.home().join("many.env"), format!("KEY_{number}=value-{number}\n")).unwrap();
        expect_code(&run(&aws.vault, &IMPORT), 0, "1 secret");
    }
    assert!(aws.emulator.stats().in_flight_max < 4);
    aws.emulator.stall(ALL_OPERATIONS, Duration::from_millis(500));
    expect_code(&run(&aws.vault, &["secret", "mv", "app/", "moved/"]), 0, "moved 8 secrets");
    assert!(aws.emulator.stats().in_flight_max >= 4);
    expect_code(&run(&aws.vault, &["secret", "get", "moved/KEY_7"]), 0, "value-7");
}

#[test]
fn throttling_slows_a_move_of_many_secrets_without_failing_it() {
    let aws = with_file(8, &[("VAULT_KMS_MAX_RETRIES", "0"), ("VAULT_DEK_CACHE_TTL_SECS", "0")]);
    expect_code(&run(&aws.vault, &IMPORT), 0, "imported 8 secrets");
    aws.emulator.throttle(3);
    expect_code(&run(&aws.vault, &["secret", "mv", "app/", "moved/"]), 0, "moved 8 secrets");
    assert!(aws.emulator.stats().throttled > 0);
}
