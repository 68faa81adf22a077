//! `hyperion-vault restore`: restores a cluster from a backup.

mod scheduled;

use std::io::{self, BufReader, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use clap::Args;
use futures::TryStreamExt;
use futures::future::LocalBoxFuture;
use hyperion_vault_api::backup::{AffectedKind, Difference, Names, RestorePlan, RestoredRotations};
use hyperion_vault_api::client::{BackupSource, Client, ClientError, RestoreOptions, Upload};
use hyperion_vault_backup_format::{BackupReader, FormatError};
use hyperion_vault_core::mount::BUILT_IN_MOUNT;
use indicatif::ProgressBar;
use tokio_util::io::ReaderStream;

use crate::confirm::confirm;
use crate::failure::with_hint;
use crate::insist::{AllowTokenlessReads, Insist};
use crate::output::{bytes_bar, ignore_broken_pipe, printable, report_error};
use crate::remote::{MountRemote, block_on};

const CONFIRMATION_WORD: &str = "restore";
/// Maximum number of names printed for each kind of change.
const NAMES_SHOWN: usize = 20;
/// The kinds whose removals are the leavers who can log in again. All of them are printed.
const LEAVERS: [&str; 2] = ["suspensions", "user deletions"];
const NO_CHANGE: &str = "nothing would change; if the backup was taken after the damage, name an earlier one from \
    `hyperion-vault restore --list`";
const HOW_TO_UNDO: &str = "to undo this, roll back to a version in `secret history`, or undelete a secret in `secret list --deleted`";

/// Replace the cluster's data with a backup.
///
/// The backup is fully verified and then applied atomically. A full restore loses the changes made since the backup. It keeps
/// the cluster's members and ID, and your own token. Revoked tokens stay revoked, people who were disabled or deleted stay out,
/// and users keep their current passwords. Tokens from logins are invalidated, which revokes their leases.
/// It is refused if it would give admin access back to someone who has lost it.
/// With --prefix, --secret or --mount, replaced values stay in the history, removed secrets can be undeleted, and destroyed versions
/// stay destroyed.
/// Shows a preview and asks for confirmation unless --yes is given. Requires an admin token.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault restore vault.jsonl --dry-run
  hyperion-vault restore vault.jsonl
  hyperion-vault restore vault.jsonl --prefix shop/ --yes
  hyperion-vault restore --scheduled latest --secret shop/db
  hyperion-vault restore --list
  hyperion-vault restore --scheduled latest")]
pub struct RestoreArgs {
    /// Backup file
    #[arg(value_name = "FILE", required_unless_present_any = ["scheduled", "list"])]
    file: Option<PathBuf>,
    /// Restore a backup straight from the server's backup directory or bucket: a name from --list, or `latest`
    #[arg(long, value_name = "NAME", conflicts_with = "file")]
    scheduled: Option<String>,
    /// List the scheduled backups, including those of other clusters, and restore nothing
    #[arg(long, conflicts_with_all = ["file", "scheduled", "prefix", "secret", "dry_run", "yes"])]
    list: bool,
    /// Restore only this folder, such as shop/ or /payroll/, and without the slash also the secret of that name; leave roles and tokens unchanged
    #[arg(long, value_name = "PREFIX")]
    prefix: Option<String>,
    /// Restore only the secret with exactly this name or full path
    #[arg(long, value_name = "NAME", conflicts_with_all = ["prefix", "revive_tokens"])]
    secret: Option<String>,
    /// Reactivate the tokens and people that were revoked, disabled or deleted after the backup, and roll back passwords, second
    /// factors and imported CRLs
    #[arg(long)]
    revive_tokens: bool,
    /// Give admin access back to the people, login roles and groups that have lost it since the backup
    #[arg(long, conflicts_with_all = ["prefix", "secret"])]
    restore_admins: bool,
    /// With --prefix, --secret or --mount, also bring back versions that were destroyed after the backup
    #[arg(long)]
    restore_destroyed: bool,
    /// Restore values even if their master key is unavailable
    #[arg(long)]
    unreadable: bool,
    /// Allow a backup from another cluster to replace existing secrets
    #[arg(long)]
    other_cluster: bool,
    /// Show what would change without restoring
    #[arg(long)]
    dry_run: bool,
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    insist: Insist,
    #[command(flatten)]
    tokenless: AllowTokenlessReads,
    #[command(flatten)]
    remote: MountRemote,
}

pub fn run(args: &RestoreArgs) -> anyhow::Result<()> {
    let client = args.tokenless.apply(&args.insist.apply(&args.remote.client()?));
    if args.list {
        return block_on(scheduled::list(&client));
    }
    crate::token_renewer::renew_until_exit(&args.remote.connection)?;
    let RestoreArgs { revive_tokens, unreadable, other_cluster, restore_admins, restore_destroyed, .. } =
        *args;
    block_on(async {
        let source = match (&args.file, &args.scheduled) {
            (Some(path), _) => Source::File(UploadedFile::open(path)?),
            (None, name) => {
                Source::Scheduled(scheduled::resolve(&client, name.as_deref().unwrap_or_default()).await?)
            }
        };
        let selected = args.secret.as_deref().or(args.prefix.as_deref());
        let at = client.locate(selected.unwrap_or_default()).await.map_err(with_hint)?;
        // The full path of a whole mount selects it as `--mount` does.
        let prefix = args.prefix.as_ref().filter(|_| at.root().is_empty() || !at.name().is_empty());
        let client = at.client().clone();
        let prefix = prefix.map(|_| at.name().to_owned());
        let secret = args.secret.as_ref().map(|_| at.name().to_owned());
        let options = RestoreOptions {
            prefix,
            secret,
            revive_tokens,
            unreadable,
            other_cluster,
            restore_admins,
            restore_destroyed,
        };
        let request = Request { source, options };
        let is_partial = selected.is_some() || client.mount() != BUILT_IN_MOUNT;
        preview(args, &request, is_partial, &client).await?;
        if args.dry_run {
            return Ok(());
        }
        let warning = if is_partial {
            "The secrets listed above will be set back to the backup."
        } else {
            "Changes made since the backup will be lost."
        };
        confirm(args.yes, warning, CONFIRMATION_WORD)?;
        let key_ids = request.restore(&client).await?;
        ignore_broken_pipe(print_restored(&request.source, args.secret.as_deref(), &key_ids))?;
        if is_partial {
            ignore_broken_pipe(writeln!(io::stdout(), "{HOW_TO_UNDO}"))?;
        }
        Ok(())
    })
}

/// Restores a whole backup. The server refuses if it has secrets or engines of another cluster.
///
/// The future is boxed so that it is compiled in this crate, and not again in the caller's.
pub fn into_empty_vault<'a>(client: &'a Client, file: &'a Path) -> LocalBoxFuture<'a, anyhow::Result<()>> {
    Box::pin(async move {
        let source = Source::File(UploadedFile::open(file)?);
        Request { source, options: RestoreOptions::default() }.restore(client).await.map(drop)
    })
}

/// Shows the preview unless `--yes` skips it, and points out a backup that was taken too late to repair anything.
async fn preview(
    args: &RestoreArgs,
    request: &Request,
    is_partial: bool,
    client: &Client,
) -> anyhow::Result<()> {
    let latest = match &request.source {
        Source::File(_) => None,
        Source::Scheduled(chosen) => chosen.latest.as_ref(),
    };
    let effects = if !args.yes || args.dry_run {
        let effects = request.effects(client).await?;
        ignore_broken_pipe(print_effects(&effects))?;
        Some(effects)
    } else if is_partial && args.scheduled.is_some() {
        Some(request.effects(client).await?)
    } else if latest.is_some_and(|latest| latest.own) {
        // A whole backup can be too large to preview. The restore itself reports any other error.
        request.effects(client).await.ok()
    } else {
        None
    };
    if effects.is_none_or(|effects| effects.kinds.iter().any(|kind| !kind.difference.is_empty())) {
        return Ok(());
    }
    if is_partial && latest.is_some() && !args.dry_run {
        bail!(NO_CHANGE);
    }
    report_error(&format!("warning: {NO_CHANGE}"));
    Ok(())
}

/// Where the backup comes from.
enum Source {
    File(UploadedFile),
    Scheduled(scheduled::Chosen),
}

/// What the preview and the restore send.
struct Request {
    source: Source,
    options: RestoreOptions,
}

impl Request {
    fn backup(&self) -> BackupSource<'_> {
        match &self.source {
            Source::File(file) => BackupSource::Upload(&*file.start_upload),
            Source::Scheduled(chosen) => BackupSource::Scheduled(&chosen.name),
        }
    }

    async fn effects(&self, client: &Client) -> anyhow::Result<RestorePlan> {
        self.finish(client.plan_restore(self.backup(), &self.options).await)
    }

    async fn restore(&self, client: &Client) -> anyhow::Result<Vec<String>> {
        self.finish(client.restore(self.backup(), &self.options).await)
    }

    fn finish<T>(&self, result: Result<T, ClientError>) -> anyhow::Result<T> {
        if let Source::File(file) = &self.source {
            file.progress.finish_and_clear();
        }
        result.map_err(with_hint)
    }
}

fn print_restored(source: &Source, secret: Option<&str>, key_ids: &[String]) -> io::Result<()> {
    let mut out = io::stdout().lock();
    let part = secret.map(|name| format!("{} from ", printable(name))).unwrap_or_default();
    match source {
        Source::File(file) => writeln!(out, "restored {part}{}", file.path.display())?,
        Source::Scheduled(chosen) => writeln!(out, "restored {part}{}", printable(&chosen.name))?,
    }
    key_ids.iter().try_for_each(|key_id| writeln!(out, "the restored values require master key {key_id}"))
}

fn print_effects(effects: &RestorePlan) -> io::Result<()> {
    let mut out = io::stdout().lock();
    print_plan(&mut out, effects)?;
    for AffectedKind { kind, difference, consequence } in &effects.kinds {
        print_difference(&mut out, kind, difference)?;
        consequence.iter().try_for_each(|consequence| writeln!(out, "  WARNING: {consequence}"))?;
    }
    print_rotations(&mut out, &effects.rotations)
}

fn print_plan(out: &mut impl Write, plan: &RestorePlan) -> io::Result<()> {
    let backup = &plan.backup;
    writeln!(out, "backup of cluster {}, {}", backup.cluster_id, backup.time)?;
    for key in &plan.kms_keys {
        let usable = match key.usable {
            Some(true) => "available",
            Some(false) => "UNAVAILABLE to this cluster",
            None => "not checked",
        };
        writeln!(out, "master key {}, {} versions: {usable}", key.key_id, key.versions)?;
    }
    Ok(())
}

fn print_rotations(out: &mut impl Write, rotations: &RestoredRotations) -> io::Result<()> {
    let RestoredRotations { secrets, overdue, .. } = rotations;
    if let Some(first_at) = &rotations.first_at {
        writeln!(
            out,
            "rotations: {secrets} rescheduled ({overdue} overdue); the first is due at {first_at}"
        )?;
    }
    rotations.warnings.iter().try_for_each(|warning| writeln!(out, "WARNING: {warning}"))
}

fn print_difference(out: &mut impl Write, kind: &str, difference: &Difference) -> io::Result<()> {
    let Difference { added, changed, removed } = difference;
    writeln!(out, "{kind}: {} added, {} changed, {} removed", added.count, changed.count, removed.count)?;
    let shown_max = if LEAVERS.contains(&kind) { usize::MAX } else { NAMES_SHOWN };
    for (sign, Names { count, names }) in [('+', added), ('~', changed), ('-', removed)] {
        for name in names.iter().take(shown_max) {
            writeln!(out, "  {sign} {}", printable(name))?;
        }
        let shown = names.len().min(shown_max) as u64;
        if *count > shown {
            writeln!(out, "  {sign} and {} more", count - shown)?;
        }
    }
    Ok(())
}

/// A backup file that is reopened for each upload attempt.
struct UploadedFile {
    path: PathBuf,
    progress: ProgressBar,
    /// Opens the file again for each attempt.
    start_upload: Box<dyn Fn() -> Upload + Send + Sync>,
}

impl UploadedFile {
    fn open(path: &Path) -> anyhow::Result<UploadedFile> {
        let file = std::fs::File::open(path).with_context(|| path.display().to_string())?;
        let length = file.metadata().with_context(|| path.display().to_string())?.len();
        // The server checks the rest, but cannot name the file.
        if let Err(error @ (FormatError::Utf16 | FormatError::Foreign)) =
            BackupReader::begin(BufReader::new(file))
        {
            bail!("{}: {error}", path.display());
        }
        let progress = bytes_bar(Some(length));
        let path = path.to_owned();
        Ok(UploadedFile {
            path: path.clone(),
            progress: progress.clone(),
            start_upload: Box::new(move || upload(path.clone(), progress.clone())),
        })
    }
}

fn upload(path: PathBuf, progress: ProgressBar) -> Upload {
    progress.reset();
    let opened = tokio::fs::File::open(path);
    let chunks = futures::stream::once(opened).map_ok(ReaderStream::new).try_flatten();
    Box::pin(chunks.inspect_ok(move |chunk| {
        progress.inc(chunk.len() as u64);
        // Makes room for the server's progress.
        if Some(progress.position()) == progress.length() {
            progress.finish_and_clear();
        }
    }))
}
