//! Backup files and their records.

use hyperion_vault_core::grant::GrantMac;
use hyperion_vault_core::state::content::ContentRecord;
use hyperion_vault_core::state::table::branch_keys::BranchKey;
use hyperion_vault_core::wrap::BranchKeyId;
use sha2::{Digest, Sha256};

use hyperion_vault_backup_format::{BackupWriter, Counts, FormatError, Header, read_all};

const RELEASED: [&[u8]; 17] = [
    include_bytes!("../../crates/cli/tests/released/a63a323/backup.jsonl"),
    include_bytes!("../../crates/cli/tests/released/53bdfd7/backup.jsonl"),
    include_bytes!("../../crates/cli/tests/released/9e2d066/backup.jsonl"),
    include_bytes!("../../crates/cli/tests/released/143b66b/backup.jsonl"),
    include_bytes!("../../crates/cli/tests/released/a866e8d/backup.jsonl"),
    include_bytes!("../../crates/cli/tests/released/a866e8d/rewound-backup.jsonl"),
    include_bytes!("../../crates/cli/tests/released/a0a28ef/backup.jsonl"),
    include_bytes!("../../crates/cli/tests/released/a0a28ef/team-backup.jsonl"),
    include_bytes!("../../crates/cli/tests/released/d2473c4/backup.jsonl"),
    include_bytes!("../../crates/cli/tests/released/d2473c4/team-backup.jsonl"),
    include_bytes!("../../crates/cli/tests/released/0f581a3/backup.jsonl"),
    include_bytes!("../../crates/cli/tests/released/0f581a3/team-backup.jsonl"),
    include_bytes!("../../crates/cli/tests/released/0f581a3/requests-backup.jsonl"),
    include_bytes!("../../crates/cli/tests/released/fc2dc0e/backup.jsonl"),
    include_bytes!("../../crates/cli/tests/released/fc2dc0e/team-backup.jsonl"),
    include_bytes!("../../crates/cli/tests/released/fc2dc0e/requests-backup.jsonl"),
    include_bytes!("../../crates/cli/tests/released/fc2dc0e/changes-backup.jsonl"),
];

/// Also decodes `input` as a bare record, because base64 hides the records of a file from the fuzzer's mutations.
pub fn check(input: &[u8]) -> bool {
    if let Ok(record) = ContentRecord::decode(input) {
        assert_eq!(ContentRecord::decode(&record.encode().unwrap()).unwrap(), record);
        return true;
    }
    let Ok((header, records)) = read(&with_checksum(input)) else { return false };
    assert_eq!(header.counts, count(&records));
    let mut file = write(&header, &records);
    let content = (header, records);
    assert_eq!(read(&file).unwrap(), content);
    let unterminated = file.strip_suffix(b"\n").unwrap();
    assert_eq!(read(unterminated).unwrap(), content);

    let bit = usize::from_le_bytes(*Sha256::digest(input).first_chunk().unwrap()) % (file.len() * 8);
    assert!(read(&file[..bit / 8 % unterminated.len()]).is_err(), "accepted a truncated file");
    file[bit / 8] ^= 1 << (bit % 8);
    assert!(read(&file).is_err(), "accepted a flipped bit");
    true
}

/// Splits the released backups into bare records, and into files of one secret or one other record.
pub fn seeds() -> Vec<Vec<u8>> {
    let mut seeds = Vec::new();
    for file in RELEASED {
        let (header, records) = read(file).unwrap();
        seeds.extend(records.iter().map(|record| record.encode().unwrap()));
        let parts =
            records.chunk_by(|_, next| matches!(next, ContentRecord::History(_) | ContentRecord::Version(_)));
        seeds.extend(parts.map(|part| write(&Header { counts: count(part), ..header.clone() }, part)));
        seeds.push(with_branch_key(header));
    }
    seeds
}

/// An empty file of format 4.
fn with_branch_key(header: Header) -> Vec<u8> {
    let key = BranchKey {
        id: BranchKeyId([7; 16]),
        kms_key_id: header.integrity_key.kms_key_id.clone(),
        wrapped: header.integrity_key.wrapped.clone(),
        wrapped_rotation_at: Some(header.time),
        created_at: header.time,
        is_retired: true,
    };
    write(&Header { counts: Counts::default(), branch_keys: vec![key], ..header }, &[])
}

fn with_checksum(input: &[u8]) -> Vec<u8> {
    const FIELD: &str = ",\"sha256\":\"";
    let Some((body, rest)) = str::from_utf8(input).ok().and_then(|text| text.rsplit_once(FIELD)) else {
        return input.to_vec();
    };
    let digest = hex::encode(Sha256::digest(body));
    [body, FIELD, &digest, rest.get(digest.len()..).unwrap_or_default()].concat().into()
}

fn count(records: &[ContentRecord]) -> Counts {
    let mut counts = Counts::default();
    for record in records {
        match record {
            ContentRecord::Secret(_) => counts.secrets += 1,
            ContentRecord::Version(_) => counts.versions += 1,
            ContentRecord::Role(_) => counts.roles += 1,
            ContentRecord::Token(_) => counts.tokens += 1,
            _ => {}
        }
    }
    counts
}

fn read(file: &[u8]) -> Result<(Header, Vec<ContentRecord>), FormatError> {
    let mut records = Vec::new();
    let verified = read_all::<FormatError>(file, |_, record| {
        records.push(record);
        Ok(())
    })?;
    Ok((verified.header, records))
}

fn write(header: &Header, records: &[ContentRecord]) -> Vec<u8> {
    let mut writer = BackupWriter::begin(Vec::new(), header).unwrap();
    for record in records {
        writer.record(record).unwrap();
    }
    writer.finish(|_| Ok(GrantMac::from_bytes([0; 32]))).unwrap()
}
