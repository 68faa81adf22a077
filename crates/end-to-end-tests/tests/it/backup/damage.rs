//! Corrupt or forged backups are rejected without changing the state.

use hyperion_vault_api::backup::BACKUP_MEDIA_TYPE;
use reqwest::Method;
use sha2::{Digest, Sha256};

use super::{backup, content, put, refusal, restore};
use crate::vault::Vault;

/// Length of the checksum suffix on the last line. See the `backup-format` crate.
const CHECKSUM_BYTES: usize = ",\"sha256\":\"\"}\n".len() + 64;

async fn populated_vault() -> Vault {
    let vault = Vault::start(&[]);
    for name in ["a", "b", "c"] {
        put(&vault, name, "one").await;
        put(&vault, name, "two").await;
    }
    vault
}

/// Recomputes the checksum, which requires no key.
fn with_checksum(file: &str) -> String {
    let end = file.len() - CHECKSUM_BYTES;
    format!("{},\"sha256\":\"{}\"}}\n", &file[..end], hex::encode(Sha256::digest(&file.as_bytes()[..end])))
}

#[tokio::test]
async fn rejects_flipped_bytes() {
    let vault = populated_vault().await;
    let (before, file) = (content(&vault).await, backup(&vault).await);
    let (first, last) = (file.find('\n').unwrap(), file[..file.len() - 1].rfind('\n').unwrap());
    let between = (first + 1..last).step_by(97);
    for at in (0..=first).chain(between).chain(last..file.len()) {
        let mut flipped = file.clone().into_bytes();
        flipped[at] ^= 1;
        refusal(restore(&vault, "", flipped).await, 400).await;
    }
    assert_eq!(content(&vault).await, before);
}

#[tokio::test]
async fn rejects_structural_corruption() {
    let vault = populated_vault().await;
    let file = backup(&vault).await;
    put(&vault, "a", "three").await;
    let (before, other) = (content(&vault).await, backup(&vault).await);
    let (lines, others): (Vec<&str>, Vec<&str>) = (file.lines().collect(), other.lines().collect());
    let joined = |lines: &[&str]| lines.join("\n") + "\n";
    let mut reordered = lines.clone();
    reordered.swap(5, 6);
    let mut repeated = lines.clone();
    repeated.insert(5, lines[5]);
    let spliced = [&lines[..lines.len() / 2], &others[lines.len() / 2..]].concat();
    let last = lines.len() - 1;
    for (damaged, reason) in [
        (String::new(), "not a backup"),
        ("\n".to_owned(), "not a backup"),
        (joined(&lines[..last]), "truncated"),
        (file[..file.len() - 2].to_owned(), "unreadable trailer"),
        (file[..file.len() / 2].to_owned(), "line"),
        (format!("{file}\n"), "after the trailer"),
        (format!("{file}{file}"), "after the trailer"),
        (joined(&reordered), "order"),
        (joined(&repeated), "order"),
        (joined(&spliced), "line"),
        (joined(&[&lines[..5], &lines[6..]].concat()), "line"),
        (file.replacen("_backup\":3", "_backup\":5", 1), "format 5"),
        (file.replacen("\"feature_level\":", "\"feature_level\":9", 1), "feature level"),
        (format!("{}\n{}\n", lines[0].trim_end(), "x".repeat(2 << 20)), "line 2: the line is longer than"),
    ] {
        let message = refusal(restore(&vault, "", damaged).await, 400).await;
        assert!(message.contains(reason), "{reason}: {message}");
    }
    assert_eq!(content(&vault).await, before);
    // A file that lacks only its final newline is complete.
    assert_eq!(restore(&vault, "", file.trim_end().to_owned()).await.status(), 204);
}

/// Git and mail clients convert line endings, and PowerShell writes UTF-16.
#[tokio::test]
async fn accepts_crlf_and_rejects_utf_16() {
    let vault = populated_vault().await;
    let (before, file) = (content(&vault).await, backup(&vault).await);
    put(&vault, "a", "later").await;
    let converted = format!("\u{feff}{}", file.replace('\n', "\r\n"));
    let utf_16: Vec<u8> = converted.encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert!(refusal(restore(&vault, "", utf_16).await, 400).await.contains("UTF-16"));
    assert_eq!(restore(&vault, "", converted).await.status(), 204);
    assert_eq!(content(&vault).await, before);
}

/// Anyone can recompute the checksum, so only the MAC authenticates a backup.
#[tokio::test]
async fn rejects_forgery_with_valid_checksum() {
    let vault = populated_vault().await;
    let (before, file) = (content(&vault).await, backup(&vault).await);
    // Drop the record of the used bootstrap token and adjust the record count.
    let kept: Vec<&str> = file.lines().filter(|line| !line.contains(r#""type":"bootstrap""#)).collect();
    let records = format!("\"records\":{}", kept.len() - 2);
    let forged = kept.join("\n").replacen(&format!("\"records\":{}", kept.len() - 1), &records, 1) + "\n";
    let message = refusal(restore(&vault, "", with_checksum(&forged)).await, 400).await;
    assert!(message.contains("modified or forged"), "{message}");
    // Substitute another cluster's header, including its key.
    let other_cluster = populated_vault().await;
    let theirs = backup(&other_cluster).await;
    let swapped = [theirs.lines().next().unwrap(), file.split_once('\n').unwrap().1].join("\n");
    let message = refusal(restore(&vault, "", with_checksum(&swapped)).await, 400).await;
    assert!(message.contains("modified or forged"), "{message}");
    assert_eq!(content(&vault).await, before);
}

#[tokio::test]
async fn rejects_wrong_media_type_and_aborted_upload() {
    let vault = populated_vault().await;
    let (before, file) = (content(&vault).await, backup(&vault).await);
    let typed = vault.admin(Method::POST, "/v1/restore").header("content-type", "application/json");
    let message = refusal(typed.body(file.clone()).send().await.unwrap(), 415).await;
    assert!(message.contains(BACKUP_MEDIA_TYPE), "{message}");
    let half = file[..file.len() / 2].to_owned();
    let chunks = futures::stream::iter([Ok(half), Err(std::io::Error::other("gone"))]);
    let request = vault.admin(Method::POST, "/v1/restore").header("content-type", BACKUP_MEDIA_TYPE);
    assert!(request.body(reqwest::Body::wrap_stream(chunks)).send().await.is_err());
    assert_eq!(content(&vault).await, before);
    let files: Vec<_> =
        std::fs::read_dir(vault.data_dir()).unwrap().map(|file| file.unwrap().file_name()).collect();
    assert!(
        files.iter().all(|name| !name.to_string_lossy().contains("tmp")),
        "temporary files remain: {files:?}"
    );
}
