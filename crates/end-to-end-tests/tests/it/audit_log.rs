//! Helpers for reading the audit log from disk.

use std::path::Path;

use serde_json::Value;

use crate::vault::Vault;

/// Returns the complete records in the server's active audit file, oldest first.
pub(crate) fn records(vault: &Vault) -> Vec<Value> {
    records_at(&vault.audit_path())
}

/// Returns the records in an audit file, oldest first, ignoring a partially written last line.
pub(crate) fn records_at(path: &Path) -> Vec<Value> {
    let text = std::fs::read_to_string(path).unwrap();
    let whole = text.rsplit_once('\n').map_or("", |(whole, _)| whole);
    whole.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Keeps only the records of client requests, dropping those of background work.
pub(crate) fn request_records(records: Vec<Value>) -> Vec<Value> {
    records.into_iter().filter(|record| !record["client"].is_null()).collect()
}

/// Returns the record for `request_id`, asserting that there is exactly one.
#[track_caller]
pub(crate) fn find_record(vault: &Vault, request_id: &str) -> Value {
    let mut found: Vec<_> =
        records(vault).into_iter().filter(|record| record["request_id"] == request_id).collect();
    assert_eq!(found.len(), 1, "{request_id}: {found:?}");
    found.remove(0)
}

/// Removes the hash chain fields, which the API omits.
pub(crate) fn without_chain_fields(record: &Value) -> Value {
    let mut shown = record.as_object().unwrap().clone();
    shown.retain(|member, _| member != "prev" && member != "hash");
    Value::Object(shown)
}
