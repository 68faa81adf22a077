//! Verification detects and locates edits, deletions, reordering and truncation.

use std::fs;
use std::path::{Path, PathBuf};

use hyperion_vault_audit::{AuditLog, Damage, Head, LineError, VerifyError, check, contains_head, verify};
use hyperion_vault_fixtures::clock::MockClock;
use tempfile::TempDir;

use crate::audit_fixture::log_path;
use crate::fixture::{files, lines, read_event, small_segments, written_log};

const RECORDS: u64 = 18;

/// An intact log with several segments.
struct TestLog {
    directory: TempDir,
    head: Head,
}

impl TestLog {
    async fn new() -> TestLog {
        let directory = tempfile::tempdir().unwrap();
        let log: AuditLog = written_log(&small_segments(directory.path()), RECORDS).await;
        let fixture = TestLog { directory, head: log.head() };
        assert!(files(&fixture.path()).len() >= 4, "the tests need several segments");
        fixture
    }

    fn path(&self) -> PathBuf {
        log_path(self.directory.path())
    }

    fn files(&self) -> Vec<PathBuf> {
        files(&self.path())
    }

    /// Applies `change` to the lines of `file`, returns the verification error and restores the file.
    fn error_after(&self, file: &Path, change: impl FnOnce(&mut Vec<String>)) -> VerifyError {
        let before = fs::read(file).unwrap();
        let mut changed = lines(file);
        change(&mut changed);
        fs::write(file, changed.iter().map(|line| format!("{line}\n")).collect::<String>()).unwrap();
        let error = verify(&self.path(), Some(self.head)).unwrap_err();
        fs::write(file, before).unwrap();
        error
    }

    /// Returns `(file, line index, line count)` for every line in the log.
    fn each_line(&self) -> Vec<(PathBuf, usize, usize)> {
        let each = |file: PathBuf| {
            let count = lines(&file).len();
            (0..count).map(move |at| (file.clone(), at, count))
        };
        self.files().into_iter().flat_map(each).collect()
    }
}

fn assert_location(error: &VerifyError, file: &Path, at: usize) {
    assert_eq!((error.file.as_path(), error.line), (file, at as u64 + 1), "{error}");
}

#[tokio::test]
async fn accepts_intact_log() {
    let fixture = TestLog::new().await;
    let summary = verify(&fixture.path(), Some(fixture.head)).unwrap();
    assert_eq!((summary.first_seq, summary.last_seq), (1, RECORDS));
    assert_eq!((summary.head, summary.segments), (fixture.head, fixture.files().len() as u64 - 1));
    assert_eq!(verify(&fixture.path(), None).unwrap(), summary);
}

#[tokio::test]
async fn locates_edited_line() {
    let fixture = TestLog::new().await;
    for (file, at, _) in fixture.each_line() {
        let error = fixture.error_after(&file, |lines| lines[at] = lines[at].replace("10.0.0.7", "10.0.0.8"));
        assert_location(&error, &file, at);
        assert!(matches!(error.kind, Damage::Line(LineError::WrongHash)), "{error}");
    }
}

#[tokio::test]
async fn locates_deleted_line() {
    let fixture = TestLog::new().await;
    let active = fixture.path();
    for (seq, (file, at, count)) in (1..).zip(fixture.each_line()) {
        let error = fixture.error_after(&file, |lines| drop(lines.remove(at)));
        assert_eq!(error.seq, seq, "{error}");
        if at + 1 < count {
            assert!(matches!(error.kind, Damage::Removed { last } if last == seq), "{error}");
            assert_location(&error, &file, at);
        } else if file == active {
            assert!(matches!(error.kind, Damage::TruncatedTail { last: RECORDS }), "{error}");
            assert_location(&error, &file, at);
        } else {
            // A gap at a file boundary could belong to either file.
            let gap = |kind| matches!(kind, Damage::MissingSegment { last } | Damage::Removed { last } if last == seq);
            assert!(gap(error.kind));
        }
    }
}

#[tokio::test]
async fn locates_swapped_and_repeated_lines() {
    let fixture = TestLog::new().await;
    for (file, at, count) in fixture.each_line() {
        if at + 1 < count {
            let error = fixture.error_after(&file, |lines| lines.swap(at, at + 1));
            assert_location(&error, &file, at);
            assert!(matches!(error.kind, Damage::Reordered { .. }), "{error}");
        }
        let error = fixture.error_after(&file, |lines| lines.insert(at, lines[at].clone()));
        assert_location(&error, &file, at + 1);
        assert!(matches!(error.kind, Damage::Reordered { .. }), "{error}");
    }
}

#[tokio::test]
async fn locates_truncated_line() {
    let fixture = TestLog::new().await;
    for file in fixture.files() {
        let original = fs::read(&file).unwrap();
        let last_line = lines(&file).len() - 1;
        for missing in [1, 2, 100] {
            fs::write(&file, &original[..original.len() - missing]).unwrap();
            let error = verify(&fixture.path(), None).unwrap_err();
            assert_location(&error, &file, last_line);
            assert!(matches!(error.kind, Damage::Truncated), "{error}");
        }
        fs::write(&file, original).unwrap();
    }
}

#[tokio::test]
async fn anchor_detects_truncated_tail() {
    let fixture = TestLog::new().await;
    let active = fixture.path();
    let count = lines(&active).len();
    for kept in 0..count {
        let error = fixture.error_after(&active, |lines| lines.truncate(kept));
        assert_location(&error, &active, kept);
        assert!(matches!(error.kind, Damage::TruncatedTail { last: RECORDS }), "{error}");
    }
    fs::remove_file(&active).unwrap();
    let error = verify(&active, Some(fixture.head)).unwrap_err();
    assert!(matches!(error.kind, Damage::TruncatedTail { .. }), "{error}");
}

#[tokio::test]
async fn locates_missing_segment() {
    let fixture = TestLog::new().await;
    let files = fixture.files();
    for missing in &files[1..files.len() - 2] {
        let aside = fixture.directory.path().join("aside");
        let last = lines(missing).len() as u64;
        fs::rename(missing, &aside).unwrap();
        let error = verify(&fixture.path(), None).unwrap_err();
        assert_location(&error, missing, 0);
        assert!(matches!(error.kind, Damage::MissingSegment { last: gone } if gone == error.seq + last - 1));
        fs::rename(&aside, missing).unwrap();
    }
    // The active file's name has no sequence number, so its first record reveals the gap.
    fs::remove_file(&files[files.len() - 2]).unwrap();
    let error = verify(&fixture.path(), None).unwrap_err();
    assert_location(&error, &fixture.path(), 0);
    assert!(matches!(error.kind, Damage::Removed { .. }), "{error}");
}

#[tokio::test]
async fn detects_removal_of_all_segments() {
    let fixture = TestLog::new().await;
    let files = fixture.files();
    for segment in &files[..files.len() - 1] {
        fs::remove_file(segment).unwrap();
    }
    let error = verify(&fixture.path(), Some(fixture.head)).unwrap_err();
    assert_eq!(error.seq, 1);
    assert!(matches!(error.kind, Damage::Removed { .. }), "{error}");
}

/// Writes a log with the same layout but different content.
async fn other_log() -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let log = AuditLog::open(small_segments(directory.path()), MockClock::new(), 2).unwrap();
    for number in 1..=RECORDS {
        log.append(read_event(&format!("secret-{number}"))).await.unwrap();
    }
    log.close().await.unwrap();
    directory
}

#[tokio::test]
async fn locates_replaced_segment() {
    let (fixture, other) = (TestLog::new().await, other_log().await);
    let (files, others) = (fixture.files(), files(&log_path(other.path())));
    let (_, segments) = files.split_last().unwrap();
    for at in 1..segments.len() {
        let original = fs::read(&segments[at]).unwrap();
        for replacement in [&others[at], &segments[at - 1]] {
            fs::copy(replacement, &segments[at]).unwrap();
            let error = verify(&fixture.path(), None).unwrap_err();
            assert_location(&error, &segments[at], 0);
            assert!(matches!(error.kind, Damage::ReplacedSegment), "{error}");
        }
        fs::write(&segments[at], original).unwrap();
    }
}

#[tokio::test]
async fn anchor_detects_rewritten_log() {
    let (fixture, rewritten) = (TestLog::new().await, other_log().await);
    let path = log_path(rewritten.path());
    verify(&path, None).unwrap();
    let error = verify(&path, Some(fixture.head)).unwrap_err();
    assert_eq!(error.seq, RECORDS);
    assert!(matches!(error.kind, Damage::Rewritten), "{error}");
}

#[tokio::test]
async fn verifies_anchor_within_or_just_before_retained_range() {
    let fixture = TestLog::new().await;
    let files = fixture.files();
    let first_of_second = lines(&files[0]).len() as u64 + 1;
    let head_at = |file: &Path, at: usize| check(lines(file)[at].as_bytes()).unwrap().head();
    let before = head_at(&files[0], lines(&files[0]).len() - 1);
    let oldest = head_at(&files[0], 0);
    let middle = head_at(&files[1], 1);
    fs::remove_file(&files[0]).unwrap();
    for anchor in [before, middle, fixture.head] {
        let summary = verify(&fixture.path(), Some(anchor)).unwrap();
        assert_eq!(summary.first_seq, first_of_second);
    }
    let error = verify(&fixture.path(), Some(oldest)).unwrap_err();
    assert!(matches!(error.kind, Damage::HeadNotRetained), "{error}");
    let forged = Head { seq: before.seq, hash: fixture.head.hash };
    assert!(matches!(verify(&fixture.path(), Some(forged)).unwrap_err().kind, Damage::Rewritten));
}

#[tokio::test]
async fn rejects_missing_log() {
    let directory = tempfile::tempdir().unwrap();
    let error = verify(&directory.path().join("audit.jsonl"), None).unwrap_err();
    assert!(matches!(error.kind, Damage::NoLog), "{error}");
}

/// Regression: all records before the first file were assumed to be pruned. Deleting the oldest files, or replacing
/// the log with one that starts after the anchor, went undetected.
#[tokio::test]
async fn detects_unanchored_pruning() {
    let fixture = TestLog::new().await;
    let (path, head) = (fixture.path(), fixture.head);
    assert!(contains_head(&path, &head, 1).unwrap());
    let files = fixture.files();
    let second = lines(&files[0]).len() as u64 + 1;
    fs::write(&files[0], "").unwrap();
    assert!(!contains_head(&path, &head, 1).unwrap(), "an empty segment must not count as present");
    fs::remove_file(&files[0]).unwrap();
    assert!(!contains_head(&path, &head, 1).unwrap() && !contains_head(&path, &head, second - 1).unwrap());
    assert!(contains_head(&path, &head, second).unwrap(), "anchored pruning should be accepted");

    for file in &files[1..] {
        fs::remove_file(file).unwrap();
    }
    let forged = path.with_file_name("audit.jsonl.00000000000000000062");
    fs::copy(log_path(other_log().await.path()), forged).unwrap();
    assert!(!contains_head(&path, &head, 1).unwrap() && !contains_head(&path, &head, 62).unwrap());
}
