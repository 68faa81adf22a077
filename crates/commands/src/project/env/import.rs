//! `env import`.

use clap::Args;
use hyperion_vault_api::client::Client;
use hyperion_vault_formats::keys::key_of;
use hyperion_vault_formats::{Entries, Variables};
use serde::Serialize;

use super::impact::{Impact, read_layers};
use super::write::{Outcome, WriteOptions, read_stored};
use crate::confirm::confirm;
use crate::output::{self, or_dash, table};
use crate::project::environment::{are_equal, material_of};
use crate::project::{Project, restriction_warning, show_preview};
use crate::secret::{Change, FileArgs, check_limits, import_note};

/// Replace an environment's variables with those of a file.
///
/// Shows a preview without values and asks for confirmation. Reads the same formats as `secret import`. A value that
/// the environment already inherits stays inherited, and its layers are never changed.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault env import -e staging staging.env --dry-run
  hyperion-vault env import new-keys.json --merge")]
pub(super) struct ImportArgs {
    #[command(flatten)]
    input: FileArgs,
    /// Keep the variables that are missing from the file
    #[arg(long)]
    merge: bool,
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    options: WriteOptions,
}

#[derive(Serialize)]
struct Row {
    name: String,
    change: &'static str,
    note: Option<String>,
}

#[derive(Serialize)]
struct Report {
    #[serde(flatten)]
    outcome: Outcome,
    variables: Vec<Row>,
}

pub(super) async fn run(client: &Client, project: &Project, args: &ImportArgs) -> anyhow::Result<()> {
    let WriteOptions { dry_run, format } = &args.options;
    let (file, mut remarks) = args.input.read_map()?;
    let map = project.editable_map()?;
    let stored = read_stored(client, &map).await?;
    let mut layers = read_layers(client, project).await?;
    layers.retain(|(name, _)| *name != map);
    let (after, variables) = plan(&file, &stored.entries, &layers, args.merge)?;
    check_limits(&map, &material_of(&after)?)?;
    let warnings = Impact { client, project, map: &map, before: &stored.entries }.of_removal(&after).await;
    remarks.extend(warnings.iter().map(|warning| format!("warning: {warning}")));
    remarks.extend(file.iter().filter_map(|(key, entry)| restriction_warning(&map, key, entry.text())));

    let is_same = are_equal(&after, &stored.entries);
    let will_write = !is_same && !*dry_run;
    let rows =
        variables.iter().map(|row| [row.name.clone(), row.change.to_owned(), or_dash(row.note.as_ref())]);
    show_preview(format, will_write && !args.yes, &table(["VARIABLE", "CHANGE", "NOTE"], rows), &remarks)?;
    let mut outcome = Outcome { warnings, ..args.options.outcome(&map) };
    if will_write {
        confirm(args.yes, &format!("{map} will be changed."), "yes")?;
        outcome.version = Some(stored.replace(client, &after).await?);
    }
    output::print(format, &Report { outcome, variables }, |report| match report.outcome.version {
        Some(version) => format!("updated {map} (version {version})"),
        None if is_same => "already up to date".to_owned(),
        None => "nothing was changed".to_owned(),
    })
}

/// Returns the new map and its preview. Stored keys keep their spelling, and unchanged values their type.
fn plan(
    file: &Entries,
    stored: &Entries,
    layers: &[(String, Entries)],
    merge: bool,
) -> anyhow::Result<(Entries, Vec<Row>)> {
    let inherited = |key: &str| {
        layers.iter().rev().find_map(|(name, layer)| Some((name, layer.get(key_of(layer, key)?)?)))
    };
    let mut after = Entries::default();
    let mut rows = Vec::new();
    let mut variables = Variables::default();
    for (key, entry) in file.iter() {
        let name = variables.for_key(key)?;
        anyhow::ensure!(!entry.is_base64() && !entry.text().contains('\0'), "{name} is not text");
        let key = key_of(stored, key).unwrap_or(key);
        let (change, kept, origin) = match (stored.get(key), inherited(key)) {
            (Some(old), _) if old.text() == entry.text() => (Change::Same.as_str(), Some(old), None),
            (Some(_), _) => (Change::Changed.as_str(), Some(entry), None),
            (None, Some((layer, old))) if old.text() == entry.text() => {
                ("inherited", None, Some(format!("from {layer}")))
            }
            (None, layer) => {
                (Change::New.as_str(), Some(entry), layer.map(|(layer, _)| format!("overrides {layer}")))
            }
        };
        kept.map(|entry| after.insert_copy(key, entry)).transpose()?;
        let warnings = Some(import_note(entry, None)).filter(|note| !note.is_empty());
        let note = origin.into_iter().chain(warnings).reduce(|one, other| format!("{one}; {other}"));
        rows.push(Row { name, change, note });
    }
    if merge {
        let mut merged = stored.clone();
        merged.overlay(after)?;
        return Ok((merged, rows));
    }
    for (key, _) in stored.iter().filter(|(key, _)| after.get(key).is_none()) {
        let note = inherited(key).map(|(layer, _)| format!("now inherited from {layer}"));
        rows.push(Row { name: key.to_owned(), change: Change::Removed.as_str(), note });
    }
    Ok((after, rows))
}
