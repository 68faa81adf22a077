//! Audit log queries and pagination.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use hyperion_vault_audit::{
    Action, Actor, AuditConfig, AuditLog, Event, Outcome, Query, contains_head, query, verify,
};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_fixtures::clock::{MockClock, START_MS};

use crate::audit_fixture::{log_path, open, records};
use crate::fixture::{batch_read_event, files, lines, read_event, small_segments, written_log};

fn seqs(records: &[hyperion_vault_audit::Record]) -> Vec<u64> {
    records.iter().map(|record| record.seq).collect()
}

#[tokio::test]
async fn paginates_newest_first() {
    let directory = tempfile::tempdir().unwrap();
    written_log(&small_segments(directory.path()), 30).await;
    let path = log_path(directory.path());
    assert!(files(&path).len() > 4);
    for limit in [1, 2, 3, 7, 29, 30, 31, 100] {
        let (mut found, mut filter) = (Vec::new(), Query { limit, ..Query::default() });
        loop {
            let page = query(&path, &filter).unwrap();
            assert!(page.records.len() <= limit);
            found.extend(seqs(&page.records));
            filter.before = page.next_before;
            if filter.before.is_none() {
                break;
            }
        }
        assert_eq!(found, (1..=30).rev().collect::<Vec<_>>(), "pages of {limit}");
    }
}

#[tokio::test]
async fn clamps_page_size() {
    let directory = tempfile::tempdir().unwrap();
    let config = AuditConfig::at(log_path(directory.path()));
    let log = Arc::new(open(&config));
    let appends = (0..1_200).map(|number| {
        let log = Arc::clone(&log);
        tokio::spawn(async move { log.append(read_event(&number.to_string())).await.unwrap() })
    });
    futures::future::join_all(appends).await;
    let page_len = |limit| query(&config.path, &Query { limit, ..Query::default() }).unwrap().records.len();
    assert_eq!((page_len(0), page_len(usize::MAX)), (1, 1_000));
    assert_eq!(query(&config.path, &Query::default()).unwrap().records.len(), 100);
}

#[tokio::test]
async fn applies_filters_separately_and_combined() {
    let directory = tempfile::tempdir().unwrap();
    let clock = MockClock::new();
    let log = AuditLog::open(small_segments(directory.path()), clock.clone(), 1).unwrap();
    let by = |token: &str| Actor::Token(token.to_owned());
    let denied = Event { outcome: Outcome::Denied, status: Some(403), ..read_event("b") };
    let events = [
        read_event("a"),
        Event { actor: by("deploy"), action: Action::SecretUpdate, ..read_event("a") },
        Event { actor: by("deploy"), ..denied.clone() },
        denied,
        Event { name: None, action: Action::SecretList, ..read_event("") },
        batch_read_event(&[("x", None), ("a", Some(1))]),
    ];
    for (seconds, event) in (0..).zip(events) {
        clock.set(START_MS + seconds * 1_000);
        log.append(event).await.unwrap();
    }
    let found = |filter: Query| seqs(&query(&log_path(directory.path()), &filter).unwrap().records);
    let none = Query::default;
    let second = |second: u64| Some(Timestamp::from_unix_ms(START_MS + second * 1_000));
    let deploy = Some("deploy".to_owned());
    assert_eq!(found(Query { actor: deploy.clone(), ..none() }), [3, 2]);
    assert_eq!(found(Query { actor: Some("anonymous".to_owned()), ..none() }), [6, 5, 4, 1]);
    assert_eq!(found(Query { name: Some("a".to_owned()), ..none() }), [6, 2, 1]);
    assert_eq!(found(Query { name: Some("x".to_owned()), ..none() }), [6]);
    assert_eq!(found(Query { actions: vec![Action::SecretList], ..none() }), [5]);
    assert_eq!(found(Query { outcomes: vec![Outcome::Denied], ..none() }), [4, 3]);
    assert_eq!(found(Query { from: second(1), to: second(3), ..none() }), [3, 2]);
    assert_eq!(found(Query { before: Some(3), ..none() }), [2, 1]);
    let all =
        Query { actor: deploy, outcomes: vec![Outcome::Denied], from: second(2), to: second(9), ..none() };
    assert_eq!(found(all), [3]);
}

/// 60,000 non-matching records exceed the scan limit of one call if they must be parsed, as for a name that equals their
/// actor.
#[tokio::test]
async fn resumes_after_scan_limit() {
    let directory = tempfile::tempdir().unwrap();
    let config = AuditConfig { segment_bytes_max: 5 << 20, ..AuditConfig::at(log_path(directory.path())) };
    let log = open(&config);
    log.append(batch_read_event(&[("rare", None), ("anonymous", None)])).await.unwrap();
    for _ in 0..120 {
        let group = (0..500).map(|_| log.append(read_event("common")));
        assert!(futures::future::join_all(group).await.iter().all(Result::is_ok));
    }
    let skimmed = log.query(Query { name: Some("rare".to_owned()), ..Query::default() }).await.unwrap();
    assert_eq!(seqs(&skimmed.records), [1]);
    let mut filter = Query { name: Some("anonymous".to_owned()), ..Query::default() };
    let mut calls = 0;
    let found = loop {
        calls += 1;
        let page = log.query(filter.clone()).await.unwrap();
        if let Some(found) = page.records.first() {
            break found.clone();
        }
        assert!(page.next_before < filter.before || filter.before.is_none());
        filter.before = Some(page.next_before.unwrap());
    };
    assert_eq!((found.seq, calls), (1, 2));
}

#[tokio::test]
async fn time_filter_skips_files_out_of_range() {
    let directory = tempfile::tempdir().unwrap();
    let clock = MockClock::new();
    let log = AuditLog::open(small_segments(directory.path()), clock.clone(), 1).unwrap();
    for hour in 0..40 {
        clock.set(START_MS + hour * 3_600_000);
        log.append(read_event("x")).await.unwrap();
    }
    let path = log_path(directory.path());
    // Corrupt the oldest and newest files, so that reading them would increase `unreadable`.
    let all = files(&path);
    fs::write(&all[0], format!("{}\n", lines(&all[0])[0]).repeat(2) + "garbage\n").unwrap();
    let newest = lines(&path);
    fs::write(&path, newest[0].clone() + "\ngarbage\n").unwrap();
    let hour = |hour: u64| Some(Timestamp::from_unix_ms(START_MS + hour * 3_600_000));
    let page = query(&path, &Query { from: hour(20), to: hour(23), ..Query::default() }).unwrap();
    assert_eq!((seqs(&page.records), page.unreadable, page.next_before), (vec![23, 22, 21], 0, None));
}

#[tokio::test]
async fn counts_and_omits_edited_line() {
    let directory = tempfile::tempdir().unwrap();
    let path = log_path(directory.path());
    written_log(&AuditConfig::at(&path), 5).await;
    let text = fs::read_to_string(&path).unwrap();
    fs::write(&path, text.replace("\"name\":\"secret-3\"", "\"name\":\"secret-9\"") + "half a li").unwrap();
    let page = query(&path, &Query::default()).unwrap();
    assert_eq!((seqs(&page.records), page.unreadable), (vec![5, 4, 2, 1], 1));
}

#[tokio::test]
async fn counts_malformed_lines_among_records_that_do_not_match() {
    let directory = tempfile::tempdir().unwrap();
    let path = log_path(directory.path());
    written_log(&AuditConfig::at(&path), 7).await;
    let mut all = lines(&path);
    all[2] = all[2].replace("seq", "qes");
    all[4].truncate(60);
    fs::write(&path, all.join("\n") + "\n").unwrap();
    let page = query(&path, &Query { name: Some("secret-1".to_owned()), ..Query::default() }).unwrap();
    assert_eq!((seqs(&page.records), page.unreadable), (vec![1], 2));
}

#[tokio::test]
async fn empty_log_returns_empty_page() {
    let directory = tempfile::tempdir().unwrap();
    let path = log_path(directory.path());
    let log = open(&AuditConfig::at(&path));
    assert_eq!(log.query(Query::default()).await.unwrap(), query(&path, &Query::default()).unwrap());
    assert!(records(&path).is_empty());
}

#[tokio::test]
async fn after_cursor_skips_old_segments_and_reports_newest() {
    let directory = tempfile::tempdir().unwrap();
    written_log(&small_segments(directory.path()), 20).await;
    let path = log_path(directory.path());
    let page = query(&path, &Query { after: Some(17), ..Query::default() }).unwrap();
    assert_eq!((seqs(&page.records), page.next_before, page.newest), (vec![20, 19, 18], None, 20));
    let two = Query { after: Some(17), limit: 2, ..Query::default() };
    assert_eq!(query(&path, &two).unwrap().next_before, Some(19));
    // Corrupt the older segments, so that reading them would increase `unreadable`.
    for segment in files(&path).iter().filter(|file| **file != path) {
        fs::write(segment, "garbage\n").unwrap();
    }
    let first = lines(&path)[0].split("\"seq\":").nth(1).unwrap().split(',').next().unwrap().parse().unwrap();
    let none = Query { after: Some(first), name: Some("no such".to_owned()), ..Query::default() };
    let page = query(&path, &none).unwrap();
    assert_eq!((page.records.len(), page.unreadable, page.newest), (0, 0, 20));
}

/// Calls `check` repeatedly while 300 records are written to small segments.
async fn while_files_are_rotated(check: impl AsyncFn(&AuditLog)) {
    let directory = tempfile::tempdir().unwrap();
    let log = Arc::new(open(&small_segments(directory.path())));
    log.append(read_event("first")).await.unwrap();
    let is_done = Arc::new(AtomicBool::new(false));
    let writer = tokio::spawn({
        let (log, is_done) = (Arc::clone(&log), Arc::clone(&is_done));
        async move {
            for number in 0..300 {
                log.append(read_event(&number.to_string())).await.unwrap();
            }
            is_done.store(true, Ordering::Relaxed);
        }
    });
    while !is_done.load(Ordering::Relaxed) {
        check(&log).await;
    }
    writer.await.unwrap();
}

/// Regression: a file rotated between listing the segments and opening the active file was missed, which caused a
/// false tamper report.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn verifies_during_rotation() {
    while_files_are_rotated(async |log| {
        let head = log.head();
        assert!(contains_head(log.path(), &head, 1).unwrap(), "{head:?}");
        let summary = verify(log.path(), Some(head)).unwrap_or_else(|finding| panic!("{finding}"));
        assert!(summary.last_seq >= head.seq);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn returns_each_record_once_during_rotation() {
    while_files_are_rotated(async |log| {
        let head = log.head().seq;
        let found = seqs(&log.query(Query { limit: 1_000, ..Query::default() }).await.unwrap().records);
        let newest = found.first().copied().unwrap_or(0);
        assert!(newest >= head, "an acknowledged record is missing");
        assert_eq!(found, (1..=newest).rev().collect::<Vec<_>>());
    })
    .await;
}
