//! Opens and reads an audit log.
//!
//! The tests of `app` include this file by path, because `fixtures` cannot depend on `audit` without a cycle.

use std::path::{Path, PathBuf};

use hyperion_vault_audit::{AuditConfig, AuditLog, Query, Record, query};
use hyperion_vault_fixtures::clock::MockClock;

pub(crate) fn log_path(directory: &Path) -> PathBuf {
    directory.join("audit/audit.jsonl")
}

pub(crate) fn open(config: &AuditConfig) -> AuditLog {
    AuditLog::open(config.clone(), MockClock::new(), 1).unwrap()
}

/// Returns all records, oldest first.
pub(crate) fn records(path: &Path) -> Vec<Record> {
    let mut all = Vec::new();
    let mut filter = Query::default();
    loop {
        let page = query(path, &filter).unwrap();
        assert_eq!(page.unreadable, 0);
        all.extend(page.records);
        filter.before = page.next_before;
        if filter.before.is_none() {
            all.reverse();
            return all;
        }
    }
}
