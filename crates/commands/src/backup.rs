//! Downloads and verifies backups.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader, IsTerminal, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use hyperion_vault_api::client::{Client, Download};
use hyperion_vault_api::time::rfc3339;
use hyperion_vault_backup_format::{FormatError, Verified, has_valid_checksum, read_all};
use hyperion_vault_core::state::content::ContentRecord;
use hyperion_vault_platform::private;
use tempfile::NamedTempFile;

use crate::failure::with_hint;
use crate::output::{bytes_bar, ignore_broken_pipe, report_error};
use crate::remote::{Remote, block_on};

/// A backup whose checksum is valid.
struct Summary {
    verified: Verified,
    /// The versions whose recovery copy opens with the same keys as the backup itself.
    recoverable_versions: u64,
}

/// Writes a backup to `file`, to standard output if that is `-`, or else to a file that the server names.
pub fn download(remote: &Remote, local: bool, file: Option<&Path>) -> anyhow::Result<()> {
    let client = remote.client()?;
    match file {
        Some(file) if file == Path::new("-") => block_on(print(&client, local)),
        file => block_on(save(&client, local, file)),
    }
}

/// Checks what needs no key, and prints a summary.
pub fn verify_without_identity(file: &Path) -> anyhow::Result<()> {
    ignore_broken_pipe(print_summary(file, &verify(file)?))
}

async fn print(client: &Client, local: bool) -> anyhow::Result<()> {
    let mut out = io::stdout().lock();
    if out.is_terminal() {
        bail!("refusing to write a backup to a terminal; specify a file or redirect standard output");
    }
    let mut download = client.backup(local).await.map_err(with_hint)?;
    while let Some(chunk) = download.chunk().await.map_err(with_hint)? {
        out.write_all(&chunk).context("standard output")?;
    }
    out.flush().context("standard output")
}

/// Downloads to a temporary file, which is renamed once it is synced and verified.
async fn save(client: &Client, local: bool, file: Option<&Path>) -> anyhow::Result<()> {
    let mut download = client.backup(local).await.map_err(with_hint)?;
    let name = download.file_name().unwrap_or("hyperion-vault.jsonl");
    let path = file.map_or_else(|| PathBuf::from(name), Path::to_owned);
    let mut partial = create_partial(&path)?;
    write_all(&mut download, partial.as_file_mut()).await?;
    match verify(partial.path()) {
        Ok(summary) => {
            persist(partial, &path)?;
            ignore_broken_pipe(print_summary(&path, &summary))
        }
        Err(error) => match error.downcast_ref::<FormatError>() {
            Some(reason @ (FormatError::Newer { .. } | FormatError::NewerLevel { .. })) => {
                keep_newer(partial, &path, reason)
            }
            _ => Err(error),
        },
    }
}

/// Keeps a backup whose records this version cannot read, so that upgrading a server does not stop a backup job.
fn keep_newer(partial: NamedTempFile, path: &Path, reason: &FormatError) -> anyhow::Result<()> {
    let checked = File::open(partial.path()).map(BufReader::new).and_then(has_valid_checksum);
    if !checked.with_context(|| path.display().to_string())? {
        bail!("{}: the download is truncated or damaged", path.display());
    }
    persist(partial, path)?;
    report_error(&format!("warning: saved the backup, but verified only its checksum: {reason}"));
    ignore_broken_pipe(writeln!(io::stdout(), "{}: saved", path.display()))
}

/// Creates a private temporary file next to `path`, which must not exist.
pub fn create_partial(path: &Path) -> anyhow::Result<NamedTempFile> {
    if path.exists() {
        bail!("{} already exists", path.display());
    }
    private::create_beside(path).with_context(|| path.display().to_string())
}

/// Syncs the file and renames it to `path`, without overwriting a file that was created in the meantime.
pub fn persist(partial: NamedTempFile, path: &Path) -> anyhow::Result<()> {
    private::persist_new(partial, path).with_context(|| path.display().to_string())
}

async fn write_all(download: &mut Download, file: &mut File) -> anyhow::Result<()> {
    let progress = bytes_bar(None);
    while let Some(chunk) = download.chunk().await.map_err(with_hint)? {
        file.write_all(&chunk)?;
        progress.inc(chunk.len() as u64);
    }
    progress.finish_and_clear();
    Ok(())
}

fn verify(file: &Path) -> anyhow::Result<Summary> {
    let opened = File::open(file).with_context(|| file.display().to_string())?;
    let mut copies = BTreeMap::<_, u64>::new();
    let read = read_all(BufReader::new(opened), |_, record| {
        if let ContentRecord::Version(stored) = record
            && let Some(copy) = &stored.version.sealed.recovery
        {
            *copies.entry(copy.recipients.0).or_default() += 1;
        }
        Ok::<(), FormatError>(())
    });
    let verified = read.with_context(|| file.display().to_string())?;
    // The ID differs for other recipients, and for copies that a restore brought from another cluster.
    let own = verified.header.integrity_key.recovery.as_ref().and_then(|copy| copies.get(&copy.recipients.0));
    Ok(Summary { recoverable_versions: own.copied().unwrap_or(0), verified })
}

fn print_summary(file: &Path, summary: &Summary) -> io::Result<()> {
    let Summary { verified, recoverable_versions } = summary;
    print_verified(file, verified)?;
    if verified.header.integrity_key.recovery.is_none() {
        return Ok(());
    }
    let versions = verified.header.counts.versions;
    let advice = if *recoverable_versions < versions {
        "take another backup once `kms status` shows that recovery is complete"
    } else {
        "test them with --identity"
    };
    writeln!(
        io::stdout(),
        "recovery  {recoverable_versions} of {versions} versions have a recovery copy; {advice}"
    )
}

pub fn print_verified(file: &Path, verified: &Verified) -> io::Result<()> {
    let header = &verified.header;
    let mut out = io::stdout().lock();
    let counts = header.counts;
    writeln!(out, "{}: OK", file.display())?;
    writeln!(out, "cluster   {}", hex::encode(header.cluster_id))?;
    writeln!(out, "created   {}, log index {}", rfc3339(header.time), header.log_index)?;
    writeln!(
        out,
        "contents  secrets: {}, versions: {}, roles: {}, tokens: {}",
        counts.secrets, counts.versions, counts.roles, counts.tokens
    )?;
    for key in &verified.trailer.kms_keys {
        writeln!(out, "requires  master key {} (versions: {})", key.key_id, key.versions)?;
    }
    Ok(())
}
