//! The recovery kit: the recovery key, and the settings and files that a rebuild needs.
//!
//! It omits the local master key and the cluster secret. A rebuild makes new ones, so replacing them never outdates a kit.

use std::io::{BufReader, Seek, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use hyperion_vault_api::client::Client;
use hyperion_vault_api::text::SecretText;
use hyperion_vault_app::problem::Code;
use hyperion_vault_app_operations::backup::verify_recoverable;
use hyperion_vault_backup_format::bundle::{BUNDLE_BYTES_MAX, Bundle};
use hyperion_vault_kms::{Identities, Recipients, generate_recovery_key};
use hyperion_vault_server::config::settings_table::{
    BACKUP_DIR, BACKUP_READ_ONLY, BACKUP_S3_URL, DATA_DIR, RECOVERY_RECIPIENTS, TLS_NAMES,
};
use rustix::fs::{Access, access};
use tokio::time::{Instant, sleep};
use zeroize::Zeroizing;

use super::args::InitArgs;
use super::bundle;
use super::draft::Draft;
use super::layout::{Layout, absolute};
use super::record::{Record, Stage};
use crate::backup::{create_partial, persist};
use crate::failure::with_hint;
use crate::input::read_text;
use crate::node::backup_recover::read_identity;
use crate::output::{line, printable};

const PATH_DEFAULT: &str = "hyperion-vault-kit.txt";
/// Entries of the draft's memo.
const TEXT: &str = "kit";
pub(super) const PATH: &str = "kit-path";
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const FAILURE_WAIT: Duration = Duration::from_secs(10);
/// How long the server may make no progress.
const STALL_MAX: Duration = Duration::from_secs(120);

/// Gives a new vault its recovery key.
pub(super) fn draft(args: &InitArgs, layout: &Layout, draft: &mut Draft) -> anyhow::Result<()> {
    let (key, recipient) = generate_recovery_key();
    let others = draft.get(RECOVERY_RECIPIENTS.name).filter(|others| !others.is_empty());
    let recipients = others.map_or(recipient.clone(), |others| format!("{recipient},{others}"));
    draft.set(RECOVERY_RECIPIENTS.name, recipients);
    compose(args.save_kit.as_deref().unwrap_or(Path::new(PATH_DEFAULT)), key, layout, draft)
}

/// Whether the options ask only for a new kit.
pub(super) fn is_update(args: &InitArgs) -> anyhow::Result<bool> {
    let is_alone =
        args.given()?.keys().all(|option| ["identity", "save-kit", "name"].contains(&option.as_str()));
    ensure!(
        is_alone || args.identity.is_none(),
        "a new kit takes its settings from vault.env; omit the other options"
    );
    Ok(args.identity.is_some())
}

/// Writes a kit with this node's current settings, and changes nothing else.
pub(super) fn update(args: &InitArgs, layout: &Layout) -> anyhow::Result<()> {
    let record = Record::read(layout)?.filter(|record| record.stage == Stage::Finished);
    let mut draft = record.context("`server init` has set up no node here; use sudo or --dir")?.draft;
    let key = read_identity(args.identity.as_deref().context("--identity is required")?)?;
    check_key(&key, &draft)?;
    // A node that joined has the vault's name first, and then its own.
    let shared = draft.get(TLS_NAMES.name).and_then(|names| names.split(',').next()).map(str::to_owned);
    if let Some(name) = args.name.clone().or(shared).filter(|name| *name != draft.name) {
        draft.remove(&[TLS_NAMES.name]);
        draft.name = name;
    }
    compose(args.save_kit.as_deref().unwrap_or(Path::new(PATH_DEFAULT)), key, layout, &mut draft)?;
    if args.dry_run {
        return line("The key is this vault's. This was a dry run, so no kit was written.");
    }
    save(&draft)?;
    line(&advice(&draft))
}

/// Checks that the key will open the backups that are taken with these settings.
pub(super) fn check_key(key: &str, draft: &Draft) -> anyhow::Result<()> {
    let mut identities = Identities::default();
    identities.add_file(key).context("the recovery key")?;
    let recipients = Recipients::parse(draft.get(RECOVERY_RECIPIENTS.name).unwrap_or_default());
    let probe =
        recipients.context(RECOVERY_RECIPIENTS.name)?.and_then(|recipients| recipients.encrypt(b"probe"));
    ensure!(
        probe.is_some_and(|probe| identities.decrypt(&probe).is_some()),
        "this recovery key would not open new backups; list its public key in VAULT_RECOVERY_RECIPIENTS in vault.env"
    );
    Ok(())
}

pub(super) fn compose(
    path: &Path,
    key: Zeroizing<String>,
    layout: &Layout,
    draft: &mut Draft,
) -> anyhow::Result<()> {
    ensure!(path != Path::new("-"), "--save-kit takes the name of a file");
    let path = absolute(path)?;
    ensure!(
        Path::new(&path).symlink_metadata().is_err(),
        "{path} exists, and may be another vault's recovery kit; name a new file with --save-kit"
    );
    if let Some(parent) = Path::new(&path).parent().filter(|parent| *parent != layout.config) {
        access(parent.join("."), Access::WRITE_OK).with_context(|| {
            format!("cannot write the recovery kit to {path}; name another file with --save-kit")
        })?;
    }
    let mut kit = Bundle { recovery_key: Some(SecretText::new(key)), ..bundle::pack(layout, draft)? };
    bundle::remove(&mut kit, &["VAULT_LOCAL_", "VAULT_CLUSTER_", "VAULT_RAFT_TLS_"]);
    let text = kit.to_text(&instructions(draft))?;
    draft.notes.push(format!("Write the recovery kit to {path}."));
    draft.memo.insert(TEXT.to_owned(), SecretText::new(text));
    draft.memo.insert(PATH.to_owned(), SecretText::new(Zeroizing::new(path)));
    Ok(())
}

fn instructions(draft: &Draft) -> String {
    let address = draft.address();
    let places =
        Vec::from_iter(bundle::BACKUP_PLACES.iter().filter_map(|place| draft.get(place))).join(" and ");
    format!(
        "hyperion-vault recovery kit for {address}

Keep this file off the vault's machines and apart from its backups, for example in a password manager.
It is not encrypted. Whoever has it and a backup can read every secret.
It holds the recovery key and the vault's settings, but no data. Backups go to {places}.

To test a backup:

  hyperion-vault backup verify BACKUP_FILE --identity THIS_FILE

To rebuild the vault, install hyperion-vault on an empty machine, point the vault's name at it, and run:

  hyperion-vault server init --kit THIS_FILE --backup BACKUP_FILE

If that machine can read the backups' destination, write `latest` instead of BACKUP_FILE.
If the KMS key is gone, choose another with --master-key.
"
    )
}

/// Writes the kit, if the draft has one. This precedes the first use of its recipient.
pub(super) fn save(draft: &Draft) -> anyhow::Result<()> {
    let (Some(path), Some(text)) = (draft.memo.get(PATH), draft.memo.get(TEXT)) else { return Ok(()) };
    let path = Path::new(path.expose());
    if read_text(path, BUNDLE_BYTES_MAX).is_ok_and(|saved| saved.as_str() == text.expose()) {
        return Ok(());
    }
    let mut partial = create_partial(path).context("cannot write the recovery kit")?;
    partial.write_all(text.expose().as_bytes()).with_context(|| path.display().to_string())?;
    persist(partial, path)
}

/// Takes a backup, opens it with the saved kit, and checks that scheduled backups reach their destination.
pub(super) async fn prove(client: &Client, layout: &Layout, draft: &Draft) -> anyhow::Result<()> {
    let path = draft.memo.get(PATH).context("this setup has no recovery kit")?;
    let key = bundle::read(Path::new(path.expose()))?.recovery_key.context("the kit has no recovery key")?;
    let mut identities = Identities::default();
    identities.add_file(key.expose())?;
    wait_for_copies(client).await?;
    let mut file = tempfile::tempfile_in(&layout.config)?;
    let mut download = client.backup(false).await.map_err(with_hint)?;
    while let Some(chunk) = download.chunk().await.map_err(with_hint)? {
        file.write_all(&chunk)?;
    }
    file.rewind()?;
    let report =
        verify_recoverable(BufReader::new(file), &identities).context("the kit does not open a backup")?;
    ensure!(report.unrecoverable.count == 0, "the kit does not open every value in a backup");
    if !matches!(draft.get(BACKUP_READ_ONLY.name), Some("true" | "1")) {
        wait_for_destination(client).await?;
    }
    line("Took a backup, and opened it with the recovery kit.")
}

/// Waits until the recovery key covers every value.
pub(super) async fn wait_for_copies(client: &Client) -> anyhow::Result<()> {
    let mut covered = 0;
    let mut progressed_at = Instant::now();
    loop {
        let coverage = client.kms_status().await.map_err(with_hint)?.recovery;
        if coverage.complete {
            return Ok(());
        }
        if coverage.covered_versions > covered {
            covered = coverage.covered_versions;
            progressed_at = Instant::now();
        }
        ensure!(
            progressed_at.elapsed() < STALL_MAX,
            "the recovery key covers only {covered} of {} versions; check the KMS",
            coverage.total_versions
        );
        sleep(POLL_INTERVAL).await;
    }
}

async fn wait_for_destination(client: &Client) -> anyhow::Result<()> {
    let started_at = Instant::now();
    while started_at.elapsed() < STALL_MAX {
        let listing = client.scheduled_backups().await.map_err(with_hint)?;
        let problems = client.problems().await.map_err(with_hint)?.problems;
        let failing = problems.iter().find(|problem| problem.code == Code::BackupFailing.as_str());
        if let Some(cause) = listing.errors.first().or(failing.map(|problem| &problem.cause)) {
            // The problem of an earlier run is listed until this one has stored a backup.
            if !listing.errors.is_empty() || started_at.elapsed() > FAILURE_WAIT {
                bail!("the first scheduled backup failed: {}", printable(cause));
            }
        } else if listing.backups.iter().any(|backup| backup.own) {
            return Ok(());
        } else if !listing.backups.is_empty() {
            return line(
                "The destination holds another vault's backups, so this one's begin with its first secret.",
            );
        }
        sleep(POLL_INTERVAL).await;
    }
    bail!("no scheduled backup reached its destination within {} s", STALL_MAX.as_secs())
}

/// What is left for the operator to do.
pub(super) fn advice(draft: &Draft) -> String {
    let kit = draft.memo.get(PATH).map(|path| {
        format!(
            "Move the recovery kit off this machine, for example into a password manager. With a backup, it reveals \
             every secret:\n  {}",
            path.expose()
        )
    });
    let directory = draft.get(BACKUP_DIR.name).filter(|_| draft.get(BACKUP_S3_URL.name).is_none());
    let backups = directory.map(|directory| {
        let device = |path: &str| Path::new(path).ancestors().find_map(|at| at.metadata().ok()).map(|found| found.dev());
        let is_local = device(directory) == device(draft.get(DATA_DIR.name).unwrap_or("/var/lib"));
        let doubt = if is_local { "" } else { ", unless that is a network volume" };
        format!(
            "Backups are still on this machine, in {directory}{doubt}.\nThe kit cannot rebuild the vault without one: \
             copy them elsewhere every day, or set VAULT_BACKUP_S3_URL."
        )
    });
    Vec::from_iter(kit.into_iter().chain(backups)).join("\n\n")
}
