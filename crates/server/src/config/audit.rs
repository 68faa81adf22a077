//! The audit log's file, syncing and retention.

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;

use hyperion_vault_audit::{AuditConfig, AuditSync};

use super::environment::Environment;
use super::settings_table::{AUDIT_PATH, AUDIT_SEGMENT_BYTES, AUDIT_SEGMENTS_MAX, AUDIT_STDOUT, AUDIT_SYNC};
use super::storage::Storage;

/// Default path of the audit log, relative to the state directory.
const DEFAULT_PATH: &str = "audit/audit.jsonl";

/// Returns the audit log path configured by `vars`, ignoring invalid settings.
#[must_use]
pub fn audit_path(vars: impl Iterator<Item = (OsString, OsString)>) -> PathBuf {
    let mut env = Environment::collect(vars, |_| Err(io::ErrorKind::Unsupported.into()));
    let storage = Storage::read(&mut env);
    read_audit(&mut env, &storage).path
}

pub(super) fn read_audit(env: &mut Environment, storage: &Storage) -> AuditConfig {
    AuditConfig {
        path: env.path(&AUDIT_PATH).unwrap_or_else(|| storage.dir().join(DEFAULT_PATH)),
        sync: env.choice(&AUDIT_SYNC, |text| match text {
            "batch" => Some(AuditSync::Batch),
            "always" => Some(AuditSync::Always),
            _ => None,
        }),
        segment_bytes_max: env.number(&AUDIT_SEGMENT_BYTES),
        is_anchored: true,
        is_forwarded: env.flag(&AUDIT_STDOUT),
        segments_max: u32::try_from(env.number(&AUDIT_SEGMENTS_MAX)).unwrap_or(u32::MAX),
    }
}
