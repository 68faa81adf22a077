//! `server init --kit`: rebuilds a lost vault from its recovery kit and a backup.
//!
//! The backup is always converted with the recovery key, so it does not matter which master keys it was written under.

use std::io::{self, Write};
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, ensure};
use hyperion_vault_admin::Admin;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::text::SecretText;
use hyperion_vault_api::time::parse_rfc3339;
use hyperion_vault_backup_format::BackupName;
use hyperion_vault_commands::duration::format_secs;
use hyperion_vault_commands::failure::with_hint;
use hyperion_vault_commands::output::line;
use hyperion_vault_core::ports::Clock;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_platform::environment::environment;
use hyperion_vault_platform::{SystemClock, private};
use hyperion_vault_server::config::settings_table as table;
use zeroize::Zeroizing;

use super::args::InitArgs;
use super::draft::Draft;
use super::layout::{Layout, absolute};
use super::{bundle, cloud, kit};
use crate::backup_recover::{LATEST, read_identity};

/// Entries of the draft's memo. The backup is an absolute path, or a name in the destination.
const KEY: &str = "recovery-key";
const BACKUP: &str = "backup";
/// The plan's note about the backup, and the warning in it.
const NOTE: &str = "backup-note";
const WARNING: &str = "backup-warning";
/// A backup that is older than this many intervals of the schedule, and than an hour, is probably not the last one.
const INTERVALS_MAX: u64 = 3;
const HOUR_SECS: u64 = 3_600;
const DAY_SECS: u64 = 24 * HOUR_SECS;
const SETUP_SETTINGS: [(&str, &str); 3] = [
    // A backup from before the recovery copies are complete would be the latest, and the kit would not open it.
    (table::BACKUP_READ_ONLY.name, "true"),
    (table::KMS_REWRAP_MAX_PER_SEC.name, "0"),
    (table::API_COMPAT.name, "true"),
];

pub(super) fn draft(args: &InitArgs, layout: &Layout, draft: &mut Draft) -> anyhow::Result<()> {
    ensure!(args.backup.is_some(), "the kit holds no data; add --backup FILE or --backup latest");
    let mut kit = bundle::read(args.kit.as_deref().context("--kit is required")?)?;
    let key = kit.recovery_key.take().context("this is a join file, for --join, and not a recovery kit")?;
    let key = args.identity.as_deref().map(read_identity).transpose()?.map_or(key, SecretText::new);
    // An earlier release left the names out of a kit that was written on a joined node.
    let has_issuer = kit.files.contains_key(table::TLS_CA_CERT.name)
        || kit.settings.contains_key(table::ACME_DIRECTORY.name);
    if has_issuer && !kit.files.contains_key(table::TLS_CERT.name) {
        kit.settings.entry(table::TLS_NAMES.name.to_owned()).or_insert_with(|| kit.name.clone());
    }
    draft.memo.insert(kit::USED.to_owned(), SecretText::new(kit.to_text("")?));
    if args.name.as_ref().is_some_and(|name| *name != kit.name) {
        bundle::remove(&mut kit, &[table::TLS_NAMES.name]);
    }
    if args.master_key.is_some() {
        bundle::remove(&mut kit, &bundle::MASTER_KEY);
    }
    bundle::unpack(kit, args, layout, draft)?;
    draft.setup_settings.extend(SETUP_SETTINGS.map(|(name, value)| (name.to_owned(), value.to_owned())));
    draft.notes.push(
        "The kit lacks later changes to the settings. Check those above, especially VAULT_ALLOWED_IPS."
            .to_owned(),
    );
    draft.memo.insert(KEY.to_owned(), key);
    Ok(())
}

/// Opens the whole backup before anything is changed, and settles which one `latest` is.
pub(super) fn check(args: &InitArgs, layout: &Layout, draft: &mut Draft) -> anyhow::Result<()> {
    let given = args.backup.as_deref().context("--backup is required")?;
    let name = given
        .to_str()
        .filter(|name| *name == LATEST || (BackupName::parse(name).is_some() && !given.exists()));
    ensure!(
        name.is_some() || !given.is_dir(),
        "--backup names a directory; name a file in it, or keep using it with `--backup-to DIRECTORY --backup latest`"
    );
    kit::check_key(memo(draft, KEY)?, draft)?;
    let backup = name.map_or_else(|| absolute(given), |name| Ok(name.to_owned()))?;
    let summary = recover(layout, draft, &backup, None).context("cannot rebuild from this --backup")?;
    let (backup, details) =
        summary.split_once(": OK\n").context("`backup recover` did not name the backup")?;
    add_note(backup, details, draft)?;
    draft.memo.insert(BACKUP.to_owned(), SecretText::new(Zeroizing::new(backup.to_owned())));
    let Some(path) = &args.save_kit else { return Ok(()) };
    let key = Zeroizing::new(memo(draft, KEY)?.to_owned());
    kit::compose(path, key, layout, draft)
}

/// Describes the backup in the plan, in place of the one that an earlier run chose.
fn add_note(backup: &str, details: &str, draft: &mut Draft) -> anyhow::Result<()> {
    let created = details.lines().find_map(|line| line.strip_prefix("created")?.trim().split(',').next());
    let created = created
        .and_then(|time| parse_rfc3339(time).ok())
        .context("`backup recover` did not date the backup")?;
    let interval_secs = draft
        .get(table::BACKUP_INTERVAL_SECS.name)
        .map_or(Some(DAY_SECS), |text| table::BACKUP_INTERVAL_SECS.parse_number(text));
    let now = SystemClock.now();
    let warning = age_warning(created, now, interval_secs.context(table::BACKUP_INTERVAL_SECS.name)?);
    let mut lines = vec![format!("Restore {backup}, which the kit opens:")];
    lines.extend(details.lines().take(3).map(|detail| format!("      {detail}")));
    lines.push(format!("The backup is {} old.", span(now.ms_since(created) / 1_000)));
    if !is_rehearsal(draft) {
        lines.push(
            "Take over database accounts and notifications. The old nodes must not be running.".to_owned(),
        );
    }
    lines.extend(warning.clone());
    let earlier = draft.memo.insert(NOTE.to_owned(), SecretText::new(Zeroizing::new(lines.join("\n"))));
    draft.notes.retain(|note| earlier.as_ref().is_none_or(|earlier| earlier.expose() != note));
    draft.notes.push(lines.join("\n"));
    draft.memo.remove(WARNING);
    draft.memo.extend(warning.map(|text| (WARNING.to_owned(), SecretText::new(Zeroizing::new(text)))));
    Ok(())
}

fn age_warning(created: Timestamp, now: Timestamp, interval_secs: u64) -> Option<String> {
    let ahead_secs = created.ms_since(now) / 1_000;
    if ahead_secs > HOUR_SECS {
        return Some(format!(
            "Warning: this backup is dated {} in the future, so its real age is unknown. Check this machine's clock.",
            span(ahead_secs)
        ));
    }
    let age_secs = now.ms_since(created) / 1_000;
    (age_secs > interval_secs.saturating_mul(INTERVALS_MAX).max(HOUR_SECS)).then(|| {
        format!(
            "Warning: this backup is {} old, although one is due every {}. It lacks every later write and revocation.\n\
             If the backups have moved, the kit is outdated: rebuild with their new place in --backup-to, and with the \
             current networks in --allow.",
            span(age_secs),
            format_secs(interval_secs)
        )
    })
}

fn span(secs: u64) -> String {
    hyperion_vault_core::duration::roughly(std::time::Duration::from_secs(secs))
}

pub(super) async fn restore(client: &Client, layout: &Layout, draft: &Draft) -> anyhow::Result<()> {
    let backup = memo(draft, BACKUP)?;
    let work = layout.state_file(&draft.settings).with_extension("rebuild");
    remove(&work)?;
    // A restore is atomic. If an interrupted run completed it, repeating it could undo later writes.
    if client.kms_status().await.map_err(with_hint)?.recovery.total_versions == 0 {
        private::create_dir_all(&work).with_context(|| work.display().to_string())?;
        let converted = work.join("backup.jsonl");
        recover(layout, draft, backup, Some(&converted))?;
        hyperion_vault_commands::restore::into_empty_vault(client, &converted).await?;
        remove(&work)?;
    }
    kit::wait_for_copies(client).await?;
    if !is_rehearsal(draft) {
        Admin::new(client.clone(), |_| {}).resume_leases().await?;
    }
    line(&format!(
        "Restored {backup}. The kit also opens future backups: remove it from this machine, and keep it."
    ))?;
    // With --yes, nobody has read the plan.
    let Some(warning) = draft.memo.get(WARNING) else { return Ok(()) };
    line(&format!("{}\n--change restores no data. {}.", warning.expose(), layout.how_to_start_over()))
}

fn is_rehearsal(draft: &Draft) -> bool {
    draft.flag(table::ROTATION_ENABLED.name) == Some(false)
}

fn memo<'a>(draft: &'a Draft, entry: &str) -> anyhow::Result<&'a str> {
    Ok(draft.memo.get(entry).with_context(|| format!("the saved setup lacks its {entry}"))?.expose())
}

fn remove(directory: &Path) -> anyhow::Result<()> {
    match std::fs::remove_dir_all(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.with_context(|| directory.display().to_string()),
    }
}

/// Runs `backup recover` and returns what it prints. It is a child process because the AWS libraries take their
/// settings from the environment. Without `output`, it only opens the backup.
fn recover(layout: &Layout, draft: &Draft, backup: &str, output: Option<&Path>) -> anyhow::Result<String> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["backup", "recover", "--identity", "-"]);
    command.args(Path::new(backup).is_relative().then_some("--scheduled")).arg(backup);
    command.env_clear().envs(environment().filter(|(name, _)| !name.to_string_lossy().starts_with("VAULT_")));
    match output {
        Some(output) => command.arg("--output").arg(output),
        None => command.arg("--dry-run").env(table::KMS_MODE.name, "local"),
    };
    let is_needed = |name: &str| {
        cloud::is_for_access(name)
            || bundle::is_among(name, &bundle::BACKUP_PLACES)
            || (output.is_some() && bundle::is_among(name, &bundle::MASTER_KEY))
    };
    let mut copies = Vec::new();
    for (name, value) in draft.settings.iter().filter(|(name, _)| is_needed(name)) {
        command.env(name, value);
        // During the checks, a file such as the bucket's credentials exists only in the draft.
        if output.is_none() && draft.sharing(name) == table::Sharing::File {
            let mut copy = tempfile::NamedTempFile::new()?;
            copy.write_all(draft.read(layout, Path::new(value))?.as_bytes())?;
            command.env(name, copy.path());
            copies.push(copy);
        }
    }
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let key = memo(draft, KEY)?;
    let mut child = command.spawn().context("cannot run `backup recover`")?;
    // A child that does not read the key has failed, and says why.
    let _ = child.stdin.take().map(|mut input| input.write_all(key.as_bytes()));
    let done = child.wait_with_output()?;
    let error = String::from_utf8_lossy(&done.stderr);
    ensure!(done.status.code().is_some(), "`backup recover` ended with {}", done.status);
    ensure!(done.status.success(), "{}", error.trim().trim_start_matches("hyperion-vault: "));
    Ok(String::from_utf8_lossy(&done.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warns_about_an_age_that_the_schedule_does_not_explain() {
        let hour = |hours: u64| Timestamp::from_unix_ms(hours * HOUR_SECS * 1_000);
        assert_eq!(age_warning(hour(0), hour(72), DAY_SECS), None);
        assert_eq!(age_warning(hour(0), hour(1), 1), None);
        assert!(age_warning(hour(0), hour(73), DAY_SECS).unwrap().contains("3 days old"));
        assert!(age_warning(hour(0), hour(4), HOUR_SECS).unwrap().contains("4 hours old"));
        assert!(age_warning(hour(48), hour(0), DAY_SECS).unwrap().contains("2 days in the future"));
    }
}
