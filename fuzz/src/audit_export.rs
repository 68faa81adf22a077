//! The file that `audit export` writes and `audit verify` reads.

use hyperion_vault_audit::{Hash, Record, seal};
use hyperion_vault_audit_format::export::{EXPORT_FORMAT, ExportLine, FileKind, file_kind, verify_export};
use serde_json::json;
use sha2::{Digest, Sha256};

pub fn check(input: &[u8]) -> bool {
    let kind = file_kind(input).unwrap();
    let Ok(export) = verify_export(input) else { return false };
    assert!(!export.nodes.is_empty() || !export.missing.is_empty(), "an export of nothing is complete");
    // The fuzzer cannot compute hashes, so whatever verifies is a seed with other line endings or another encoding.
    assert_eq!(export, verify_export(seed().as_bytes()).unwrap(), "a modified export verifies");
    assert_eq!(kind, FileKind::Export);
    true
}

fn seed() -> String {
    let time = |day: u64| format!("2026-03-0{day}T00:00:00.000Z");
    let line = |line: &ExportLine| serde_json::to_string(line).unwrap() + "\n";
    let start = ExportLine::Start { format: EXPORT_FORMAT, since: time(3), until: time(4), nodes: vec![1] };
    let mut file = (line(&start) + &line(&ExportLine::Node { node: 1, first: 2, last: 4 })).into_bytes();
    let mut prev = Hash::from_bytes([7; 32]);
    for seq in 2..=4 {
        let record = json!({"v": 1, "seq": seq, "time": time(seq), "node": 1, "request_id": "", "actor": "ada",
            "action": "secret.read", "outcome": "ok"});
        let record: Record = serde_json::from_value(record).unwrap();
        prev = seal(&record, &prev, &mut file).unwrap().hash;
    }
    let end = line(&ExportLine::End { sha256: hex::encode(Sha256::digest(&file)) });
    String::from_utf8(file).unwrap() + &end
}

pub fn seeds() -> Vec<Vec<u8>> {
    let windows = format!("\u{feff}{}", seed().replace('\n', "\r\n"));
    let utf_16 = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    vec![seed().into_bytes(), windows.into_bytes(), utf_16]
}
