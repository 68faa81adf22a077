//! The names of the files in a backup destination.

use hyperion_vault_backup_format::BackupName;

pub fn check(input: &[u8]) -> bool {
    let Some(name) = std::str::from_utf8(input).ok().and_then(BackupName::parse) else { return false };
    assert_eq!(name.to_string().as_bytes(), input, "retention would remove another file");
    true
}

pub fn seeds() -> Vec<Vec<u8>> {
    let name =
        |label| format!("hyperion-vault-abababab-20241004T000000Z-{label}{:020}.jsonl", 7).into_bytes();
    vec![name(""), name("cdcdcdcd-restore-")]
}
