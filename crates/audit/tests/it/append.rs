//! Appending to the audit log.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_audit::{
    Action, AuditConfig, AuditError, AuditLog, AuditOpenError, Damage, LineError, Outcome, verify,
};
use hyperion_vault_fixtures::clock::MockClock;

use crate::audit_fixture::{log_path, open, records};
use crate::fixture::{files, lines, read_event, small_segments, with_sync_always, written_log};

#[tokio::test]
async fn append_writes_before_returning() {
    let directory = tempfile::tempdir().unwrap();
    let path = log_path(directory.path());
    let log = open(&AuditConfig::at(&path));
    for seq in 1..=3 {
        assert_eq!(log.append(read_event("db/password")).await.unwrap().seq, seq);
        assert_eq!(lines(&path).len() as u64, seq);
        assert_eq!((log.head().seq, log.stats().records), (seq, seq));
    }
    let record = records(&path).pop().unwrap();
    assert_eq!((record.actor.as_str(), record.name.as_deref()), ("anonymous", Some("db/password")));
    assert_eq!((record.node, record.status, record.outcome), (1, Some(200), Outcome::Ok));
}

#[tokio::test]
async fn files_are_owner_only() {
    let directory = tempfile::tempdir().unwrap();
    written_log(&small_segments(directory.path()), 10).await;
    let path = log_path(directory.path());
    let mode = |path: &std::path::Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(path.parent().unwrap()), 0o700);
    for file in files(&path) {
        assert_eq!(mode(&file), 0o600);
    }
}

#[tokio::test]
async fn preserves_call_order() {
    let directory = tempfile::tempdir().unwrap();
    let log = open(&small_segments(directory.path()));
    // Await the appends together to show that call order alone determines record order.
    let appends = (0..200).map(|number| log.append(read_event(&number.to_string())));
    let results = futures::future::join_all(appends).await;
    assert_eq!(
        results.iter().map(|result| result.unwrap().seq).collect::<Vec<_>>(),
        (1..=200).collect::<Vec<_>>()
    );
    let names: Vec<_> =
        records(&log_path(directory.path())).into_iter().filter_map(|record| record.name).collect();
    assert_eq!(names, (0..200).map(|number| number.to_string()).collect::<Vec<_>>());
}

async fn append_concurrently(config: &AuditConfig, each: usize) -> AuditLog {
    let log = Arc::new(open(config));
    let tasks = (0..32).map(|task| {
        let log = Arc::clone(&log);
        tokio::spawn(async move {
            for number in 0..each {
                log.append(read_event(&format!("{task}/{number}"))).await.unwrap();
            }
        })
    });
    for task in tasks.collect::<Vec<_>>() {
        task.await.unwrap();
    }
    log.close().await.unwrap();
    Arc::into_inner(log).unwrap()
}

fn assert_one_record_each(config: &AuditConfig, log: &AuditLog, each: usize) {
    verify(&config.path, Some(log.head())).unwrap();
    let mut names: Vec<_> = records(&config.path).into_iter().filter_map(|record| record.name).collect();
    for task in 0..32 {
        let prefix = format!("{task}/");
        let own: Vec<_> = names.iter().filter(|name| name.starts_with(&prefix)).cloned().collect();
        assert_eq!(own, (0..each).map(|number| format!("{task}/{number}")).collect::<Vec<_>>());
    }
    names.sort();
    names.dedup();
    assert_eq!(names.len(), 32 * each);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_appenders_share_writes_and_syncs() {
    let directory = tempfile::tempdir().unwrap();
    let config = AuditConfig { segment_bytes_max: 200_000, ..AuditConfig::at(log_path(directory.path())) };
    let log = append_concurrently(&config, 50).await;
    assert_one_record_each(&config, &log, 50);
    let stats = log.stats();
    assert_eq!((stats.records, stats.failures), (1_600, 0));
    assert!(stats.syncs * 20 < stats.records, "{stats:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sync_always_syncs_every_batch() {
    let directory = tempfile::tempdir().unwrap();
    let config = with_sync_always(AuditConfig::at(log_path(directory.path())));
    let log = append_concurrently(&config, 20).await;
    assert_one_record_each(&config, &log, 20);
    let stats = log.stats();
    assert!(stats.syncs >= stats.groups, "{stats:?}");
    assert!(stats.syncs * 4 < stats.records, "{stats:?}");
}

#[tokio::test]
async fn sync_batch_syncs_in_background_only_when_dirty() {
    let directory = tempfile::tempdir().unwrap();
    let log = open(&AuditConfig::at(log_path(directory.path())));
    log.append(read_event("x")).await.unwrap();
    while log.stats().syncs == 0 {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    tokio::time::sleep(Duration::from_millis(150)).await;
    assert_eq!(log.stats().syncs, 1);
}

#[tokio::test]
async fn reopening_continues_sequence() {
    let directory = tempfile::tempdir().unwrap();
    let config = small_segments(directory.path());
    for round in 1..=6 {
        let log = written_log(&config, 3).await;
        assert_eq!(log.head().seq, 3 * round);
        assert_eq!(verify(&config.path, Some(log.head())).unwrap().last_seq, 3 * round);
    }
}

#[tokio::test]
async fn recovers_from_crash_during_rotation() {
    let directory = tempfile::tempdir().unwrap();
    let config = small_segments(directory.path());
    let head = written_log(&config, 3).await.head();
    let segment = config.path.with_file_name("audit.jsonl.00000000000000000001");
    fs::rename(&config.path, segment).unwrap();
    verify(&config.path, Some(head)).unwrap();
    for left_behind in [false, true] {
        let _ = fs::remove_file(&config.path);
        if left_behind {
            fs::write(&config.path, "").unwrap();
        }
        let log = written_log(&config, 1).await;
        assert_eq!(log.head().seq, 4);
        verify(&config.path, Some(log.head())).unwrap();
    }
}

#[tokio::test]
async fn truncates_torn_line_and_records_recovery() {
    let directory = tempfile::tempdir().unwrap();
    let config = AuditConfig::at(log_path(directory.path()));
    written_log(&config, 3).await;
    let contents = fs::read(&config.path).unwrap();
    let kept = contents.len() - lines(&config.path)[2].len() - 1;
    for len in (kept + 1..contents.len()).step_by(7) {
        fs::write(&config.path, &contents[..len]).unwrap();
        let log = open(&config);
        let last = records(&config.path).pop().unwrap();
        assert_eq!((last.seq, last.action, last.actor.as_str()), (3, Action::AuditRecovered, "system:audit"));
        assert_eq!(last.detail.unwrap(), format!("truncated a partial line of {} bytes", len - kept));
        log.append(read_event("after")).await.unwrap();
        log.close().await.unwrap();
        assert_eq!(verify(&config.path, Some(log.head())).unwrap().last_seq, 4);
    }
}

#[tokio::test]
async fn recovers_from_torn_first_line() {
    let directory = tempfile::tempdir().unwrap();
    let config = AuditConfig::at(log_path(directory.path()));
    fs::create_dir(config.path.parent().unwrap()).unwrap();
    fs::write(&config.path, "{\"v\":1,\"se").unwrap();
    let log = written_log(&config, 1).await;
    assert_eq!(verify(&config.path, Some(log.head())).unwrap().last_seq, 2);
}

#[tokio::test]
async fn open_rejects_edited_last_record() {
    let directory = tempfile::tempdir().unwrap();
    let config = AuditConfig::at(log_path(directory.path()));
    written_log(&config, 4).await;
    let edited = fs::read_to_string(&config.path).unwrap().replace("secret-4", "secret-5");
    fs::write(&config.path, edited).unwrap();
    let error = AuditLog::open(config.clone(), MockClock::new(), 1).err().unwrap();
    let is_expected = matches!(
        &error,
        AuditOpenError::Damaged { path, line: 4, fault: LineError::WrongHash } if *path == config.path
    );
    assert!(is_expected, "{error}");
}

#[tokio::test]
async fn open_rejects_invalid_path_or_content() {
    let directory = tempfile::tempdir().unwrap();
    let open_error = |path: &str| {
        AuditLog::open(AuditConfig::at(directory.path().join(path)), MockClock::new(), 1).err().unwrap()
    };
    fs::create_dir(directory.path().join("folder")).unwrap();
    assert!(matches!(open_error("folder"), AuditOpenError::NotAFile { .. }));
    fs::write(directory.path().join("notes"), "one\ntwo\n").unwrap();
    assert!(matches!(
        open_error("notes"),
        AuditOpenError::Damaged { line: 2, fault: LineError::Malformed, .. }
    ));
    assert!(matches!(open_error("notes/audit.jsonl"), AuditOpenError::Io { .. }));
}

#[tokio::test]
async fn rejects_second_writer() {
    let directory = tempfile::tempdir().unwrap();
    let config = AuditConfig::at(log_path(directory.path()));
    let log = open(&config);
    let error = AuditLog::open(config.clone(), MockClock::new(), 1).err().unwrap();
    assert!(matches!(error, AuditOpenError::Locked { .. }));
    log.close().await.unwrap();
    open(&config);
}

#[tokio::test]
async fn names_segments_by_first_sequence_number() {
    let directory = tempfile::tempdir().unwrap();
    let config = small_segments(directory.path());
    written_log(&config, 20).await;
    let mut seq = 1;
    for file in files(&config.path) {
        assert!(fs::metadata(&file).unwrap().len() <= config.segment_bytes_max);
        if file != config.path {
            assert_eq!(file.extension().unwrap().to_str().unwrap(), format!("{seq:020}"));
        }
        seq += lines(&file).len() as u64;
    }
    assert_eq!(seq, 21);
}

#[tokio::test]
async fn log_verifies_after_pruning() {
    let directory = tempfile::tempdir().unwrap();
    let config = AuditConfig { segments_max: 2, ..small_segments(directory.path()) };
    let log = written_log(&config, 40).await;
    assert_eq!(files(&config.path).len(), 3);
    let summary = verify(&config.path, Some(log.head())).unwrap();
    assert!(summary.first_seq > 20 && summary.last_seq == 40, "{summary:?}");
    let kept: Vec<_> = records(&config.path).iter().map(|record| record.seq).collect();
    assert_eq!(kept, (summary.first_seq..=40).collect::<Vec<_>>());
}

/// Otherwise, deleted segments would be indistinguishable from pruned ones.
#[tokio::test]
async fn prunes_anchored_log_only_after_release() {
    let directory = tempfile::tempdir().unwrap();
    let config = AuditConfig { segments_max: 2, is_anchored: true, ..small_segments(directory.path()) };
    let log = open(&config);
    let append_until = async |count: usize| {
        while files(&config.path).len() != count {
            log.append(read_event("x")).await.unwrap();
        }
    };
    append_until(5).await;
    let kept_from = log.kept_from();
    assert!(kept_from > 1);
    assert_eq!(records(&config.path)[0].seq, 1, "pruned before release");
    log.release(kept_from);
    append_until(4).await;
    assert_eq!(records(&config.path)[0].seq, kept_from);
    log.close().await.unwrap();
}

/// By adding or splitting files, an attacker could otherwise make the vault prune old segments and anchor the result.
#[tokio::test]
async fn planted_files_do_not_trigger_pruning() {
    let directory = tempfile::tempdir().unwrap();
    let config = AuditConfig { segments_max: 5, ..small_segments(directory.path()) };
    let segment_path = |seq: u64| config.path.with_file_name(format!("audit.jsonl.{seq:020}"));
    written_log(&config, 10).await;
    let full = files(&config.path).len();
    let (first, second) = (lines(&segment_path(1)), segment_path(2));
    fs::write(segment_path(1), format!("{}\n", first[0])).unwrap();
    fs::write(&second, first[1..].join("\n") + "\n").unwrap();
    for seq in 1_000..1_010 {
        fs::File::create(segment_path(seq)).unwrap().set_len(1 << 20).unwrap();
    }
    let log = open(&config);
    for seq in 2_000..2_010 {
        fs::write(segment_path(seq), "planted").unwrap();
    }
    while files(&config.path).len() < full + 1 + 20 + 1 {
        log.append(read_event("x")).await.unwrap();
    }
    assert_eq!(log.kept_from(), 1);
    assert!(segment_path(1).exists() && second.exists());
    log.close().await.unwrap();
}

#[tokio::test]
async fn closed_log_rejects_appends() {
    let directory = tempfile::tempdir().unwrap();
    let log = open(&AuditConfig::at(log_path(directory.path())));
    assert_eq!(log.health(), Ok(()));
    log.append(read_event("x")).await.unwrap();
    log.close().await.unwrap();
    assert_eq!(log.append(read_event("y")).await, Err(AuditError::Closed));
    assert_eq!(log.health(), Err(AuditError::Closed));
    assert_eq!(log.close().await, Err(AuditError::Closed));
}

/// The file may be moved by a log rotation tool or an attacker.
#[tokio::test]
async fn recreates_moved_file_and_reports_gap() {
    let directory = tempfile::tempdir().unwrap();
    let config = AuditConfig::at(log_path(directory.path()));
    let log = open(&config);
    log.append(read_event("moved away")).await.unwrap();
    fs::rename(&config.path, directory.path().join("away")).unwrap();
    log.append(read_event("after")).await.unwrap();
    assert_eq!(lines(&config.path).len(), 2, "expected a tamper record and the new record");
    assert_eq!(verify(&config.path, None).unwrap_err().seq, 1);
}

#[tokio::test]
async fn keeps_truncated_file_and_starts_new_one() {
    let directory = tempfile::tempdir().unwrap();
    let config = AuditConfig::at(log_path(directory.path()));
    let log = open(&config);
    log.append(read_event("emptied")).await.unwrap();
    fs::File::create(&config.path).unwrap();
    log.append(read_event("after")).await.unwrap();
    assert_eq!(lines(&config.path).len(), 2, "expected a tamper record and the new record");
    assert_eq!(files(&config.path).len(), 2);
    assert_eq!(verify(&config.path, None).unwrap_err().seq, 1);
}

/// Regression: after `logrotate` with `copytruncate`, a vault that restarted before its next record failed to start.
#[tokio::test]
async fn continues_sequence_after_truncation_and_restart() {
    let directory = tempfile::tempdir().unwrap();
    let config = AuditConfig::at(log_path(directory.path()));
    for day in 1..=3 {
        let log = open(&config);
        log.append(read_event("kept in the copy")).await.unwrap();
        fs::File::create(&config.path).unwrap();
        log.close().await.unwrap();
        assert_eq!(log.head().seq, 2 * day, "the last record should report the truncation");
        let reopened = open(&config);
        assert_eq!(reopened.head(), log.head());
        reopened.close().await.unwrap();
        assert!(matches!(verify(&config.path, None).unwrap_err().kind, Damage::Emptied));
    }
}

/// Simulates a crash immediately after truncation.
#[tokio::test]
async fn recovers_sequence_from_segment_names() {
    let directory = tempfile::tempdir().unwrap();
    let config = AuditConfig::at(log_path(directory.path()));
    for _ in 0..2 {
        let log = open(&config);
        log.append(read_event("kept in the copy")).await.unwrap();
        fs::File::create(&config.path).unwrap();
        log.close().await.unwrap();
    }
    for file in files(&config.path) {
        fs::File::create(file).unwrap();
    }
    let log = open(&config);
    let seq = log.append(read_event("after")).await.unwrap().seq;
    assert!(seq > 2, "sequence number {seq} was reused");
    assert!(matches!(verify(&config.path, None).unwrap_err().kind, Damage::Emptied));
}
