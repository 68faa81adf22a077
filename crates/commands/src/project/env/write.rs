//! `env set`, `env unset`, `env mv` and `env edit`.

use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, ensure};
use clap::Args;
use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_api::secrets::UpdateSecretRequest;
use hyperion_vault_api::text::SecretText;
use hyperion_vault_core::history::CustomMetadata;
use hyperion_vault_core::mount::BUILT_IN_MOUNT;
use hyperion_vault_core::shell::ShellCommand;
use hyperion_vault_core::vendor_expiry;
use hyperion_vault_formats::keys::{self, RenameError, Renamed, key_of};
use hyperion_vault_formats::{Entries, OutputFormat, write};
use parking_lot::Mutex;
use serde::Serialize;
use serde_json::{Map, Value};
use zeroize::Zeroizing;

use super::check_name;
use super::impact::{Impact, read_layers, report, report_and_confirm};
use crate::failure::{keep_for_hint, with_hint};
use crate::http_status::NOT_FOUND;
use crate::output::{self, Format, printable, report_error};
use crate::project::environment::Stored;
use crate::project::{Personal, Project, restriction_warning};
use crate::secret::{edit_variables, patch_map};
use crate::value_input::{self, InputMode};

const EMPTY_INPUT_HINT: &str = "pass --value-file /dev/null for an empty value";

/// Set a variable from a hidden prompt, a pipe or a file
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault env set -e prod API_KEY
  echo localhost | hyperion-vault env set DB_HOST --personal")]
pub(super) struct SetArgs {
    #[command(flatten)]
    variable: Variable,
    /// Read the value from this file, or `-` for standard input
    #[arg(long, value_name = "FILE")]
    value_file: Option<PathBuf>,
}

/// Remove a variable.
///
/// Warns if another variable refers to it, and on a terminal asks before it goes on. An inherited value is never removed.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault env unset DB_HOST --personal")]
pub(super) struct UnsetArgs {
    #[command(flatten)]
    variable: Variable,
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
}

/// Rename a variable.
///
/// The references to it in the same environment, its expiry date and your personal override follow. Warns about other
/// layers and environments that use the old name, and on a terminal asks before it goes on.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault env mv -e prod DB_HOST PG_HOST")]
pub(super) struct MoveArgs {
    #[command(flatten)]
    variable: Variable,
    /// New name
    to: String,
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
}

#[derive(Args)]
struct Variable {
    /// Variable name
    name: String,
    /// Change only your own override, which stays on this machine and outside the repository
    #[arg(long)]
    personal: bool,
    #[command(flatten)]
    options: WriteOptions,
}

#[derive(Args)]
pub(crate) struct WriteOptions {
    /// Only show what would change
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(super) format: Format,
}

/// The output of `--json`.
#[derive(Serialize)]
pub(crate) struct Outcome {
    pub(super) secret: String,
    pub(super) dry_run: bool,
    /// `None` if the vault was not changed.
    pub(crate) version: Option<u64>,
    pub(super) warnings: Vec<String>,
}

impl WriteOptions {
    pub(crate) fn outcome(&self, map: &str) -> Outcome {
        Outcome { secret: map.to_owned(), dry_run: self.dry_run, version: None, warnings: Vec::new() }
    }

    /// Prints `planned` after a dry run, and otherwise `done`.
    pub(crate) fn print(&self, outcome: &Outcome, planned: &str, done: &str) -> anyhow::Result<()> {
        output::print(&self.format, outcome, |_| match self.dry_run {
            true => format!("{}\nnothing was changed", printable(planned)),
            false => printable(done),
        })
    }

    fn print_update(&self, outcome: &Outcome, planned: &str) -> anyhow::Result<()> {
        let Outcome { secret, version, .. } = outcome;
        self.print(outcome, planned, &format!("updated {secret} (version {})", version.unwrap_or_default()))
    }
}

/// A mistyped environment is an error, and is never created.
pub(super) async fn read_stored(client: &Client, map: &str) -> anyhow::Result<Stored> {
    let error = match client.read_secret(map, None).await {
        Ok(secret) => return Stored::new(secret),
        Err(error) => error,
    };
    let is_folder = error.status() == Some(NOT_FOUND)
        && client.list_secrets(&format!("{map}/"), "").await.is_ok_and(|inside| !inside.is_empty());
    Err(with_hint(error).context(match is_folder {
        true => {
            let mount = Some(client.mount()).filter(|mount| *mount != BUILT_IN_MOUNT);
            let command =
                ShellCommand::new("secret put").arg(format_args!("{map}/NAME")).options("--mount", mount);
            format!("{map} is a folder, not a map (change it with `{command}`)")
        }
        false => map.to_owned(),
    }))
}

/// Also returns whether the project file or the project's record expands references.
pub(super) async fn read_with_expansion(
    client: &Client,
    project: &Project,
    map: &str,
) -> anyhow::Result<(Stored, bool)> {
    let expands = Arc::new(AtomicBool::new(project.expands()));
    let flag = Arc::clone(&expands);
    let asking = client.clone().on_environment(move |found| {
        flag.fetch_or(found.is_ok_and(|record| record.expand), Ordering::Relaxed);
    });
    let stored = read_stored(&asking, map).await?;
    Ok((stored, expands.load(Ordering::Relaxed)))
}

pub(super) async fn set(client: &Client, project: &Project, args: &SetArgs) -> anyhow::Result<()> {
    let Variable { name, personal, options } = &args.variable;
    check_name(name)?;
    // Fail before the prompt if there is nowhere to store the value.
    let map = project.editable_map()?;
    if !personal && io::stdin().is_terminal() {
        read_stored(client, &map).await?;
    }
    let value = value_input::read(name, args.value_file.as_deref(), InputMode::Text, true, EMPTY_INPUT_HINT)?;
    let value = value.expose();
    ensure!(!value.contains('\0'), "a variable cannot contain a NUL byte");
    if *personal {
        project.identify_environments(client, !options.dry_run).await?;
        let mut entries = keys::without(&project.personal()?, name);
        entries.insert(name, Zeroizing::new(value.to_owned()))?;
        return save_personal(project, &args.variable, entries, ["set", "set"]);
    }
    let (stored, expands) = read_with_expansion(client, project, &map).await?;
    let mut patch = Entries::default();
    patch.insert(key_of(&stored.entries, name).unwrap_or(name), Zeroizing::new(value.to_owned()))?;
    let mut outcome = Outcome { warnings: precedence_warnings(project, name)?, ..options.outcome(&map) };
    if !options.dry_run {
        let patch = SecretText::new(write(&patch, OutputFormat::Json)?.text);
        outcome.version = Some(patch_map(client, &map, &patch).await.map_err(with_hint)?.version);
    }
    if expands && value.contains("${") {
        let warning =
            "this project expands ${...}, and an invalid reference stops `run`; check with `env list`";
        outcome.warnings.push(warning.to_owned());
    }
    options.print_update(&outcome, &format!("set {name} in {map}"))?;
    restriction_warning(&map, name, value).iter().for_each(|warning| report_error(warning));
    report(&outcome.warnings);
    Ok(())
}

pub(super) async fn unset(client: &Client, project: &Project, args: &UnsetArgs) -> anyhow::Result<()> {
    let Variable { name, personal, options } = &args.variable;
    check_name(name)?;
    if *personal {
        project.identify_environments(client, false).await?;
        let entries = keys::without(&personal_with(project, name)?, name);
        return save_personal(project, &args.variable, entries, ["remove", "removed"]);
    }
    let stored = read_with(client, project, name).await?;
    let map = stored.name();
    let mut after = stored.entries.clone();
    let mut patch = Map::new();
    while let Some(key) = key_of(&after, name).map(str::to_owned) {
        after = keys::without(&after, &key);
        patch.insert(key, Value::Null);
    }
    let impact = Impact { client, project, map, before: &stored.entries };
    let mut outcome = options.outcome(map);
    let asks = io::stdin().is_terminal() && !args.yes && !options.dry_run;
    if asks {
        outcome.warnings = impact.of_removal(&after).await;
        report_and_confirm(&outcome.warnings, false)?;
    }
    if !options.dry_run {
        let patch = SecretText::new(Zeroizing::new(Value::Object(patch).to_string()));
        // The name may have passed to another environment while the prompt was open.
        let client = &if asks { stored.if_unchanged(client) } else { client.clone() };
        outcome.version = Some(patch_map(client, map, &patch).await.map_err(with_hint)?.version);
    }
    // A script's token may have just enough uses for the change itself.
    if !asks {
        outcome.warnings = impact.of_removal(&after).await;
        report(&outcome.warnings);
    }
    report(&precedence_warnings(project, name)?);
    options.print_update(&outcome, &format!("remove {name} from {map}"))
}

pub(super) async fn rename(client: &Client, project: &Project, args: &MoveArgs) -> anyhow::Result<()> {
    let MoveArgs { variable: Variable { name, personal, options }, to, yes } = args;
    check_name(name)?;
    check_name(to)?;
    let map = project.editable_map()?;
    project.identify_environments(client, false).await?;
    if *personal {
        let renamed = keys::rename(client.mount(), "", &personal_with(project, name)?, name, to)?;
        return save_personal(project, &args.variable, renamed.entries, ["rename", "renamed"]);
    }
    let stored = read_with(client, project, name).await?;
    let renamed =
        keys::rename(client.mount(), &map, &stored.entries, name, to).with_context(|| map.clone())?;
    let overrides = match keys::rename(client.mount(), &map, &project.personal()?, name, to) {
        Err(RenameError::Missing(_)) => None,
        result => Some(result.context("your personal overrides")?.entries),
    };
    let warnings = Impact { client, project, map: &map, before: &stored.entries }.of_rename(&renamed).await;
    let value = renamed.entries.get(to).map_or("", |entry| entry.text());
    restriction_warning(&map, to, value).iter().for_each(|warning| report_error(warning));
    if project.name.is_some() {
        report_error(&format!(
            "note: programs, jobs and other people's personal overrides must change {name} themselves"
        ));
    }
    report_and_confirm(&warnings, *yes || options.dry_run)?;
    let mut change = format!("{name} to {to} in {map}");
    let also = renamed
        .updated
        .iter()
        .map(String::as_str)
        .chain(overrides.as_ref().map(|_| "your personal overrides"));
    let also = Vec::from_iter(also).join(", ");
    change.extend((!also.is_empty()).then(|| format!(", and also in {also}")));
    let mut outcome = Outcome { warnings, ..options.outcome(&map) };
    if !options.dry_run {
        // The server's reminder about expiry dates is meant for new values.
        let quiet = client.clone().on_notice(|notice| {
            keep_for_hint(notice);
        });
        outcome.version = Some(stored.replace(&quiet, &renamed.entries).await?);
        overrides.map(|entries| replace_personal(project, entries)).transpose()?;
        if let Err(error) = move_expiry_date(client, &map, &renamed).await {
            report(&[format!("an expiry date of {name} stays under that name: {error}")]);
        }
    }
    let version = outcome.version.unwrap_or_default();
    options.print(&outcome, &format!("rename {change}"), &format!("renamed {change} (version {version})"))
}

/// This is a request of its own, because it needs permission to write metadata.
async fn move_expiry_date(
    client: &Client,
    map: &str,
    Renamed { from, to, .. }: &Renamed,
) -> Result<(), ClientError> {
    let listed = client.list_secrets(map, "").await?;
    let own = listed.iter().filter(|secret| secret.name == map).flat_map(|secret| &secret.custom_metadata);
    let metadata = CustomMetadata::parse(own.map(|(key, text)| (key.as_str(), text.as_str())));
    let Some((_, date)) = metadata.iter().flat_map(vendor_expiry::dates).find(|(key, _)| key == from) else {
        return Ok(());
    };
    let dates = [(from.to_string(), None), (to.to_string(), Some(date.to_string()))];
    let request = UpdateSecretRequest { expires: Some(dates.into()), ..UpdateSecretRequest::default() };
    client.update_secret(map, &request).await.map(drop)
}

pub(super) async fn edit(client: &Client, project: &Project) -> anyhow::Result<()> {
    let map = project.editable_map()?;
    let unreviewed = Mutex::new(None::<(Entries, Entries)>);
    let review = async |before: &Entries, after: &Entries| {
        // A script's token may have just enough uses for the change itself.
        if !io::stdin().is_terminal() {
            *unreviewed.lock() = Some((before.clone(), after.clone()));
            return anyhow::Ok(());
        }
        report_and_confirm(&Impact { client, project, map: &map, before }.of_removal(after).await, false)
    };
    edit_variables(client, &map, review).await?;
    if let Some((before, after)) = unreviewed.into_inner() {
        report(&Impact { client, project, map: &map, before: &before }.of_removal(&after).await);
    }
    Ok(())
}

/// Reads the environment's own map, which must have the variable.
async fn read_with(client: &Client, project: &Project, name: &str) -> anyhow::Result<Stored> {
    let map = project.editable_map()?;
    let stored = read_stored(client, &map).await?;
    if key_of(&stored.entries, name).is_some() {
        return Ok(stored);
    }
    // The layers only improve the message.
    let layers = read_layers(client, project).await.unwrap_or_default();
    Err(match layers.iter().rfind(|(_, layer)| key_of(layer, name).is_some()) {
        Some((layer, _)) => {
            anyhow::anyhow!("{map} has no variable {name} of its own; it inherits it from {layer}")
        }
        None => anyhow::anyhow!("{map} has no variable {name}; to change your own override, add --personal"),
    })
}

pub(super) fn precedence_warnings(project: &Project, name: &str) -> anyhow::Result<Vec<String>> {
    let mut warnings = Vec::new();
    if project.env.iter().chain(&project.files).any(|given| given.name == name) {
        warnings.push(format!("the project file takes {name} from another source, which takes precedence"));
    }
    if project.personal()?.get(name).is_some() {
        warnings.push(format!("on this machine, your personal {name} still takes precedence"));
    }
    Ok(warnings)
}

fn personal_with(project: &Project, name: &str) -> anyhow::Result<Entries> {
    let map = project.environment()?.map();
    Some(project.personal()?)
        .filter(|entries| entries.get(name).is_some())
        .with_context(|| format!("you have no personal {name} for {map}"))
}

/// Takes the verb for a dry run and for a change that was made.
fn save_personal(
    project: &Project,
    variable: &Variable,
    entries: Entries,
    verbs: [&str; 2],
) -> anyhow::Result<()> {
    let Variable { name, options, .. } = variable;
    let map = project.environment()?.map();
    if !options.dry_run {
        replace_personal(project, entries)?;
    }
    let [planned, done] = verbs.map(|verb| format!("{verb} your personal {name} for {map}"));
    options.print(&options.outcome(&map), &planned, &done)
}

fn replace_personal(project: &Project, entries: Entries) -> anyhow::Result<()> {
    let mut personal = Personal::read(project, &project.environment()?)?;
    personal.entries = entries;
    personal.save()
}
