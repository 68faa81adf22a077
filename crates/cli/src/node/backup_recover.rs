//! `backup recover` and `backup verify --identity`: opens a backup with an offline recovery key.

use std::io::{BufRead, BufReader, BufWriter};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use clap::Args;
use hyperion_vault_app::operations::backup::{RecoveryReport, Unrecoverable, recover, verify_recoverable};
use hyperion_vault_core::text_file;
use hyperion_vault_crypto::EncryptionContext;
use hyperion_vault_dns::repeat_after_slow_lookup;
use hyperion_vault_kms::{Identities, PRIVATE_KEY_PREFIX};
use hyperion_vault_platform::hardening::harden_process;
use hyperion_vault_server::recovery::back_up_node;
use hyperion_vault_server::server::current_provider;
use indicatif::ProgressBar;

use super::{read_settings, state_file_in};
use crate::backup::{create_partial, persist, print_verified};
use crate::backup_file;
use crate::input::{display_name, read_bytes};
use crate::output::{bytes_bar, ignore_broken_pipe, line, printable};
use crate::remote::block_on;

const IDENTITY_FILE_BYTES_MAX: u64 = 64 * 1024;
/// The start of an encrypted identity file, whose remainder is not text.
const AGE_HEADER: &str = "age-encryption.org/v1";

/// Convert a backup or a stopped node's data to another KMS with a recovery key, after its own KMS was lost.
///
/// Decrypts the data keys with the private key and wraps them with the KMS in the server settings in the environment.
/// Restore the output into a vault that uses that KMS. No vault is contacted, and no value is written unencrypted.
#[derive(Args)]
#[command(after_help = "Example:
  VAULT_KMS_KEY_ID=alias/new hyperion-vault backup recover vault.jsonl --identity recovery.key --output new.jsonl")]
pub(crate) struct RecoverArgs {
    /// Backup file
    #[arg(value_name = "FILE", required_unless_present = "data_dir")]
    file: Option<PathBuf>,
    /// Read a stopped node's data directory instead, without changing it; VAULT_DB_PATH also applies
    #[arg(long, value_name = "DIR", conflicts_with = "file")]
    data_dir: Option<PathBuf>,
    /// File with an age private key, or `-` for standard input; may be repeated
    #[arg(long, short, value_name = "FILE", required = true)]
    identity: Vec<PathBuf>,
    /// The converted backup; must not exist
    #[arg(long, short, value_name = "FILE")]
    output: PathBuf,
    /// Write the output even if some versions cannot be recovered
    #[arg(long)]
    partial: bool,
}

pub(crate) fn verify(file: &Path, identity_files: &[PathBuf]) -> anyhow::Result<()> {
    let identities = read_identities(identity_files)?;
    let (input, progress) = open(file)?;
    let report = verify_recoverable(input, &identities);
    progress.finish_and_clear();
    let report = report.with_context(|| file.display().to_string())?;
    if report.unrecoverable.count > 0 {
        bail!("{}: {}", file.display(), describe_unrecoverable(&report));
    }
    ignore_broken_pipe(print_verified(file, &report.verified))?;
    let versions = report.verified.header.counts.versions;
    line(&format!("recovery  authenticated; all {versions} versions were decrypted without the KMS"))
}

pub(crate) fn run(args: &RecoverArgs) -> anyhow::Result<()> {
    let identities = read_identities(&args.identity)?;
    let (settings, _) = read_settings(None).context("the new KMS is taken from the server settings")?;
    if !settings.keys.is_persistent() {
        bail!("VAULT_LOCAL_MASTER_KEY is not set, so no vault could read the recovered backup");
    }
    let kms = current_provider(settings.keys);
    let partial = create_partial(&args.output)?;
    let source =
        args.file.as_ref().or(args.data_dir.as_ref()).context("specify a backup file or --data-dir")?;
    let (input, progress) = match &args.data_dir {
        Some(directory) => {
            // The open file outlives its name.
            let backup = create_partial(&args.output)?;
            back_up_node(&state_file_in(directory), &identities, BufWriter::new(backup.as_file()))?;
            open(backup.path())?
        }
        None => open(source)?,
    };
    let report = block_on(async {
        // The input can be read only once, so a probe waits for the name servers. The recovery reports any failure.
        let probe = EncryptionContext::for_probe();
        let _ = repeat_after_slow_lookup(|| kms.generate_data_key(&probe)).await;
        Ok(recover(input, &identities, &*kms, BufWriter::new(partial.as_file())).await?)
    });
    progress.finish_and_clear();
    let report = report.with_context(|| source.display().to_string())?;
    let versions = report.verified.header.counts.versions;
    let lost = report.unrecoverable.count;
    if lost > 0 && !args.partial {
        let unrecoverable = describe_unrecoverable(&report);
        bail!(
            "nothing was written; add another --identity, or pass --partial to recover the rest: {unrecoverable}"
        );
    }
    persist(partial, &args.output)?;
    let output = args.output.display();
    let flag = if lost > 0 { " --unreadable" } else { "" };
    if lost > 0 {
        line(&describe_unrecoverable(&report))?;
    }
    line(&format!("recovered {} of {versions} versions into {output}", versions - lost))?;
    line(&format!("next: hyperion-vault restore {output}{flag}"))
}

fn read_identities(files: &[PathBuf]) -> anyhow::Result<Identities> {
    // Harden the process before loading any secret.
    harden_process()?;
    let mut identities = Identities::default();
    for file in files {
        // An error about the file would print its name.
        if file.to_string_lossy().to_ascii_uppercase().contains(PRIVATE_KEY_PREFIX) {
            bail!(
                "--identity takes the name of a file, not the private key; pass the key on standard input with `--identity -`"
            );
        }
        let bytes = read_bytes(file, IDENTITY_FILE_BYTES_MAX)?;
        let text = if bytes.starts_with(AGE_HEADER.as_bytes()) { AGE_HEADER.as_bytes() } else { &bytes };
        let text = text_file::decode(text).with_context(|| display_name(file))?;
        identities.add_file(&text).with_context(|| display_name(file))?;
    }
    Ok(identities)
}

fn open(file: &Path) -> anyhow::Result<(impl BufRead + use<>, ProgressBar)> {
    let opened = backup_file::open(file).with_context(|| file.display().to_string())?;
    let progress = bytes_bar(opened.metadata().ok().map(|metadata| metadata.len()));
    Ok((BufReader::new(progress.wrap_read(opened)), progress))
}

fn describe_unrecoverable(report: &RecoveryReport) -> String {
    let Unrecoverable { count, examples } = &report.unrecoverable;
    let versions = report.verified.header.counts.versions;
    let mut lines = vec![format!("{count} of {versions} versions cannot be recovered")];
    lines.extend(examples.iter().map(|example| printable(example)));
    lines.extend(
        count
            .checked_sub(examples.len() as u64)
            .filter(|more| *more > 0)
            .map(|more| format!("and {more} more")),
    );
    lines.join("\n  ")
}
