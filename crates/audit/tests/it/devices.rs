//! Devices get exact copies, and only in the operator's directory.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::Command;

use hyperion_vault_audit::{AuditConfig, AuditLog, DeviceFault};
use hyperion_vault_core::audit_device::{AuditDevice, DeviceRequest, Sink};
use hyperion_vault_fixtures::wait::until;

use crate::audit_fixture::open;
use crate::fixture::{files, lines, read_event, small_segments, written_log};

fn configured(home: &Path) -> AuditConfig {
    fs::create_dir(home.join("logs")).unwrap();
    fs::create_dir_all(home.join("data/inner")).unwrap();
    AuditConfig {
        device_directory: Some(home.join("logs")),
        private_directories: vec![home.join("data")],
        ..small_segments(home)
    }
}

fn sink(path: &Path) -> Sink {
    Sink::File { path: path.to_str().unwrap().to_owned(), is_group_readable: true }
}

fn open_with_device(config: &AuditConfig, path: &Path) -> AuditLog {
    let log = open(config);
    enable(&log, path);
    log
}

fn enable(log: &AuditLog, path: &Path) {
    let device = AuditDevice { id: 1, sink: sink(path), request: DeviceRequest::default() };
    log.set_devices(true, || Ok(vec![("file".to_owned(), device)])).unwrap();
}

async fn append(log: &AuditLog, count: u64) {
    for _ in 0..count {
        log.append(read_event("db")).await.unwrap();
    }
}

async fn copied(log: &AuditLog, path: &Path) {
    let last = format!("\"seq\":{},", log.head().seq);
    until("the device is current", async || fs::read_to_string(path).ok()?.contains(&last).then_some(()))
        .await;
}

async fn fault(log: &AuditLog) -> DeviceFault {
    until("the device has a fault", async || log.device_faults().pop()).await.1
}

#[tokio::test]
async fn copy_is_exact_across_rotation_failure_and_restart() {
    let home = tempfile::tempdir().unwrap();
    let config = configured(home.path());
    let copy = home.path().join("logs/copy");
    written_log(&config, 3).await;
    let log = open_with_device(&config, &copy);
    append(&log, 15).await;
    copied(&log, &copy).await;
    assert_eq!(fs::metadata(&copy).unwrap().permissions().mode() & 0o777, 0o640);
    fs::rename(&copy, home.path().join("rotated")).unwrap();
    append(&log, 15).await;
    copied(&log, &copy).await;

    fs::rename(home.path().join("logs"), home.path().join("away")).unwrap();
    assert!(matches!(fault(&log).await, DeviceFault::Failing(_)));
    append(&log, 15).await;
    log.close().await.unwrap();
    fs::rename(home.path().join("away"), home.path().join("logs")).unwrap();
    let log = open_with_device(&config, &copy);
    log.set_devices(true, || Ok(Vec::new())).unwrap();
    copied(&log, &copy).await;
    let is_position = |file: &Path| file.to_str().unwrap().contains(".device-");
    until("the position is removed", async || {
        (!files(&config.path).iter().any(|file| is_position(file))).then_some(())
    })
    .await;

    let all: Vec<_> = files(&config.path).iter().flat_map(|file| lines(file)).skip(3).collect();
    assert_eq!([lines(&home.path().join("rotated")), lines(&copy)].concat(), all);
}

#[tokio::test]
async fn new_device_gets_the_records_written_while_it_was_being_enabled() {
    let home = tempfile::tempdir().unwrap();
    let copy = home.path().join("logs/copy");
    let log = open(&configured(home.path()));
    // An abandoned attempt has no effect.
    drop(log.expect_device());
    append(&log, 3).await;
    log.set_devices(true, || Ok(Vec::new())).unwrap();

    let _expected = log.expect_device();
    append(&log, 1).await;
    log.set_devices(true, || Ok(Vec::new())).unwrap();
    enable(&log, &copy);
    append(&log, 1).await;
    copied(&log, &copy).await;
    assert_eq!(lines(&copy).len(), 2);
}

#[tokio::test]
async fn deleted_records_are_reported_also_after_a_restart() {
    let home = tempfile::tempdir().unwrap();
    let config = configured(home.path());
    let copy = home.path().join("logs/copy");
    open_with_device(&config, &copy).close().await.unwrap();
    written_log(&config, 20).await;
    let oldest = files(&config.path).remove(0);
    let missed = lines(&oldest).len();
    fs::remove_file(oldest).unwrap();
    for _ in 0..2 {
        let log = open_with_device(&config, &copy);
        assert_eq!(fault(&log).await, DeviceFault::Missed(missed as u64));
        log.close().await.unwrap();
    }
    assert_eq!(lines(&copy).len(), 20 - missed);
}

#[tokio::test]
async fn no_other_file_is_written() {
    let temporary = tempfile::tempdir().unwrap();
    let home = temporary.path();
    let config = configured(home);
    fs::write(home.join("empty"), "").unwrap();
    fs::write(home.join("logs/key"), "key").unwrap();
    fs::hard_link(home.join("empty"), home.join("logs/hard")).unwrap();
    symlink(home.join("new"), home.join("logs/soft")).unwrap();
    symlink(home, home.join("logs/up")).unwrap();
    assert!(Command::new("mkfifo").arg(home.join("logs/fifo")).status().unwrap().success());
    for (allowed, path, cause) in [
        ("logs", "new", "directly in"),
        ("logs", "logs/../new", "directly in"),
        ("logs", "logs/up/new", "directly in"),
        ("logs", "logs/..", "begin with a dot"),
        ("logs", "logs/key", "something other"),
        ("logs", "logs/hard", "is a link"),
        ("logs", "logs/soft", "is a link"),
        ("logs", "logs/fifo", "special file"),
        ("data", "data/new", "apart from"),
        ("logs/up/data/inner", "logs/up/data/inner/new", "apart from"),
        ("audit", "audit/audit.jsonl", "apart from"),
    ] {
        let config = AuditConfig { device_directory: Some(home.join(allowed)), ..config.clone() };
        // As after a restore, the device has passed no check on this node.
        let log = open_with_device(&config, &home.join(path));
        append(&log, 1).await;
        assert!(fault(&log).await.to_string().contains(cause), "{path}");
        let refusal = log.check_sink(&sink(&home.join(path))).await.unwrap_err();
        assert!(refusal.to_string().contains(cause), "{path}: {refusal}");
        log.close().await.unwrap();
    }
    assert!(!home.join("new").exists() && lines(&home.join("empty")).is_empty());
    assert_eq!(lines(&home.join("logs/key")), ["key"]);
}
