//! `hyperion-vault backup`: downloads and verifies backups.

use std::fs::File;
use std::io::{self, BufReader, IsTerminal, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use clap::{Args, Subcommand};
use hyperion_vault_api::client::{Client, Download};
use hyperion_vault_api::time::rfc3339;
use hyperion_vault_app::backup::format::{FormatError, Verified, read_all};
use indicatif::{ProgressBar, ProgressStyle};

use crate::backup_file::{self, StripCarriageReturns};
use crate::failure::with_hint;
use crate::output::ignore_broken_pipe;
use crate::remote::{Remote, block_on};

/// File name prefix for incomplete downloads.
const PARTIAL_PREFIX: &str = ".hyperion-vault-";

/// Write a backup of the whole vault to a file, or verify one.
///
/// A backup is a consistent snapshot of the replicated data, including secrets, versions, roles and tokens. Values stay
/// encrypted and cannot be read without the master key, but names are visible, so treat the file as sensitive. The file
/// is verified after it is written. Requires an admin token.
#[derive(Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:
  hyperion-vault backup vault.jsonl
  hyperion-vault backup - | age -r age1... > vault.jsonl.age
  hyperion-vault backup verify vault.jsonl"
)]
pub(crate) struct BackupArgs {
    #[command(subcommand)]
    command: Option<BackupCommand>,
    /// Output file, or `-` for standard output [default: a timestamped file in the current directory]
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
    /// Back up the responding node's local state; works without a quorum, but may miss recent writes
    #[arg(long)]
    local: bool,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Subcommand)]
enum BackupCommand {
    Verify(VerifyArgs),
}

/// Verify a backup file offline.
///
/// Detects corrupt, truncated, missing and reordered records. To also check that the backup is authentic, use `restore
/// --dry-run`.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault backup verify vault.jsonl")]
struct VerifyArgs {
    /// Backup file
    #[arg(value_name = "FILE")]
    file: PathBuf,
}

pub(crate) fn run(args: &BackupArgs) -> anyhow::Result<()> {
    if let Some(BackupCommand::Verify(VerifyArgs { file })) = &args.command {
        return ignore_broken_pipe(print_verified(file, &verify(file)?));
    }
    let client = args.remote.client()?;
    match args.file.as_deref() {
        Some(file) if file == Path::new("-") => block_on(print(&client, args.local)),
        file => {
            let (file, verified) = block_on(save(&client, args.local, file))?;
            ignore_broken_pipe(print_verified(&file, &verified))
        }
    }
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
async fn save(client: &Client, local: bool, file: Option<&Path>) -> anyhow::Result<(PathBuf, Verified)> {
    let mut download = client.backup(local).await.map_err(with_hint)?;
    let name = download.file_name().unwrap_or("hyperion-vault.jsonl");
    let path = file.map_or_else(|| PathBuf::from(name), Path::to_owned);
    if path.exists() {
        bail!("{} already exists", path.display());
    }
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let partial = tempfile::Builder::new().prefix(PARTIAL_PREFIX).tempfile_in(directory);
    let mut partial = partial.with_context(|| directory.display().to_string())?;
    write_all(&mut download, partial.as_file_mut()).await?;
    partial.as_file().sync_all().with_context(|| path.display().to_string())?;
    let verified = verify(partial.path())?;
    // Do not overwrite a file that was created during the download.
    partial.persist_noclobber(&path).with_context(|| path.display().to_string())?;
    let synced = File::open(directory).and_then(|directory| directory.sync_all());
    synced.with_context(|| directory.display().to_string())?;
    Ok((path, verified))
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

/// Creates a progress bar, which is only drawn on a terminal.
pub(crate) fn bytes_bar(total_bytes: Option<u64>) -> ProgressBar {
    let (bar, template) = match total_bytes {
        Some(bytes) => (ProgressBar::new(bytes), "{bar:40} {bytes}/{total_bytes} {bytes_per_sec} {eta}"),
        None => (ProgressBar::new_spinner(), "{spinner} {bytes} {bytes_per_sec}"),
    };
    bar.with_style(ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar()))
}

fn verify(file: &Path) -> anyhow::Result<Verified> {
    let opened = backup_file::open(file).with_context(|| file.display().to_string())?;
    let read = read_all(BufReader::new(StripCarriageReturns(opened)), |_, _| Ok::<(), FormatError>(()));
    read.with_context(|| file.display().to_string())
}

fn print_verified(file: &Path, verified: &Verified) -> io::Result<()> {
    let (header, mut out) = (&verified.header, io::stdout().lock());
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
