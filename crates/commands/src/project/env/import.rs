//! `env import`.

use std::collections::BTreeMap;

use clap::Args;
use hyperion_vault_api::client::Client;
use hyperion_vault_formats::keys::key_of;
use hyperion_vault_formats::mask::maskable_parts;
use hyperion_vault_formats::{Entries, Entry, Variables};
use serde::Serialize;

use super::impact::{Impact, read_layers};
use super::write::{Outcome, WriteOptions, read_with_expansion};
use crate::confirm::confirm;
use crate::failure::UsageError;
use crate::input::variable;
use crate::output::{self, or_dash, table};
use crate::project::environment::{are_equal, material_of};
use crate::project::{Project, restriction_warning, show_preview};
use crate::secret::{Change, FileArgs, check_limits, import_note};
use crate::sources::{Naming, Sources, Value};

/// Replace an environment's variables with those of a file.
///
/// Shows a preview without values and asks for confirmation. Reads the same formats as `secret import`. A value that
/// the environment already inherits stays inherited, and its layers are never changed. A value that `env export` got by
/// expanding a reference, or from another source of the project file, is not copied into the environment.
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

#[derive(PartialEq, Eq, Serialize)]
pub(super) struct Row {
    pub(super) name: String,
    pub(super) change: &'static str,
    pub(super) note: Option<String>,
}

#[derive(Serialize)]
pub(super) struct Report {
    #[serde(flatten)]
    pub(super) outcome: Outcome,
    pub(super) variables: Vec<Row>,
}

/// `outer` is another environment of the project, in whose `run` this command was started without `-e`.
pub(super) async fn run(
    client: &Client,
    project: &Project,
    outer: Option<&str>,
    args: &ImportArgs,
) -> anyhow::Result<()> {
    let WriteOptions { dry_run, format } = &args.options;
    let (file, mut remarks) = args.input.read_map()?;
    let map = project.editable_map()?;
    let (stored, expands) = read_with_expansion(client, project, &map).await?;
    let mut layers = read_layers(client, project).await?;
    layers.retain(|(name, _)| *name != map);
    let exported = Exported::read(client, project, &stored.entries, &layers).await;
    let (after, variables) = plan(&file, &stored.entries, &layers, &exported, args.merge, expands)?;
    check_limits(&map, &material_of(&after)?)?;
    // One merged line can equal the outer environment's by chance.
    let is_export = (!args.merge || file.iter().len() > 1)
        && file.iter().all(|(key, entry)| set_in_process(key, entry).is_some());
    if let Some(outer) = outer
        && let Some(name) =
            first_from_outer_run(client, (project, outer), (&stored.entries, &after), is_export).await
    {
        let message = format!(
            "this would store {outer}'s {name} in {map}, because the outer `run` selected {outer}; pass -e NAME to say \
             which one to change"
        );
        return Err(UsageError(message).into());
    }
    let mut warnings =
        Impact { client, project, map: &map, before: &stored.entries }.of_removal(&after).await;
    warnings.extend(copy_warnings(project, &map, &stored.entries, &layers, &after));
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

/// Returns a changed variable whose new value comes from the `outer` run. That is a sign of `env export | env import`,
/// which reads one environment and would write another. Values such as `true` count only if the file `is_export`.
async fn first_from_outer_run(
    client: &Client,
    (project, outer): (&Project, &str),
    (stored, after): (&Entries, &Entries),
    is_export: bool,
) -> Option<String> {
    let suspects = Vec::from_iter(after.iter().filter_map(|(key, entry)| {
        let is_changed = stored.get(key).is_none_or(|old| old.text() != entry.text());
        let counts = is_export || maskable_parts(entry.text().as_bytes()).next().is_some();
        Some((set_in_process(key, entry).filter(|_| is_changed && counts)?, entry))
    }));
    if suspects.is_empty() {
        return None;
    }
    // The script may have set the variable itself. If the outer environment cannot be read, that stays unknown.
    let exported =
        Exported::of(client, &Project { environment: Some(outer.to_owned()), ..project.clone() }).await;
    let mut suspects = suspects.into_iter();
    let found =
        suspects.find(|(name, entry)| exported.0.is_empty() || exported.source_of(name, entry).is_some());
    found.map(|(name, _)| name)
}

/// Returns the variable for `key` if this process has it with the same value.
fn set_in_process(key: &str, entry: &Entry) -> Option<String> {
    let name = Variables::default().for_key(key).ok()?;
    (variable(&name)? == entry.text()).then_some(name)
}

/// What `env export` prints, by variable, if that can differ from the stored values.
#[derive(Default)]
pub(super) struct Exported(BTreeMap<String, Value>);

impl Exported {
    /// An import must work while a reference is broken or a source is unreadable, so a failure gives no values.
    /// [`copy_warnings`] then names what the import copies.
    async fn read(
        client: &Client,
        project: &Project,
        stored: &Entries,
        layers: &[(String, Entries)],
    ) -> Self {
        let mut entries = layers.iter().map(|(_, layer)| layer).chain([stored]).flat_map(Entries::iter);
        if project.env.is_empty() && !entries.any(|(_, entry)| has_reference(entry)) {
            return Exported::default();
        }
        Exported::of(client, project).await
    }

    async fn of(client: &Client, project: &Project) -> Self {
        let exportable = Project { files: Vec::new(), leases: Vec::new(), ..project.clone() };
        let Ok(sources) = Sources::shared(&exportable) else { return Exported::default() };
        let snapshot = sources.read(client.clone(), Naming::Variables).await.ok();
        let values = snapshot.and_then(|snapshot| snapshot.values.ok()).unwrap_or_default();
        Exported(values.list.into_iter().map(|value| (value.name.clone(), value)).collect())
    }

    /// Returns where the variable gets this value from, if it already has it.
    fn source_of(&self, variable: &str, entry: &Entry) -> Option<&str> {
        self.0
            .get(variable)
            .filter(|value| *value.bytes == entry.text().as_bytes())
            .map(|value| &*value.source)
    }
}

fn has_reference(entry: &Entry) -> bool {
    entry.text().contains("${")
}

fn find_inherited<'a>(layers: &'a [(String, Entries)], key: &str) -> Option<(&'a String, &'a Entry)> {
    layers.iter().rev().find_map(|(name, layer)| Some((name, layer.get(key_of(layer, key)?)?)))
}

/// Names the new values that may be copies of other secrets, because the export has since been edited or is out of date.
fn copy_warnings(
    project: &Project,
    map: &str,
    stored: &Entries,
    layers: &[(String, Entries)],
    after: &Entries,
) -> Vec<String> {
    let is_new = |(key, entry): &(&str, &Entry)| stored.get(key).is_none_or(|old| old.text() != entry.text());
    let warning = |(key, entry): (&str, &Entry)| {
        let name = Variables::default().for_key(key).ok()?;
        if let Some(given) = project.env.iter().find(|given| given.name == name) {
            return Some(format!(
                "{name} will be stored in {map}, although the project file takes it from {}",
                given.secret
            ));
        }
        let old = stored.get(key).or_else(|| find_inherited(layers, key).map(|(_, old)| old))?;
        (has_reference(old) && !has_reference(entry)).then(|| {
            format!(
                "{name} will lose its references, and may then hold copies of other secrets; to keep them, edit the \
                 output of `env export --stored`"
            )
        })
    };
    after.iter().filter(is_new).filter_map(warning).collect()
}

/// Returns the new map and its preview. Stored keys keep their spelling, and unchanged values their type.
pub(super) fn plan(
    file: &Entries,
    stored: &Entries,
    layers: &[(String, Entries)],
    exported: &Exported,
    merge: bool,
    expands: bool,
) -> anyhow::Result<(Entries, Vec<Row>)> {
    let inherited = |key: &str| find_inherited(layers, key);
    let mut after = Entries::default();
    let mut rows = Vec::new();
    let mut variables = Variables::default();
    for (key, entry) in file.iter() {
        let name = variables.for_key(key)?;
        anyhow::ensure!(!entry.is_base64() && !entry.text().contains('\0'), "{name} is not text");
        let key = key_of(stored, key).unwrap_or(key);
        let (change, kept, origin) = match (stored.get(key), inherited(key), exported.source_of(&name, entry))
        {
            (Some(old), ..) if old.text() == entry.text() => (Change::Same.as_str(), Some(old), None),
            (None, Some((layer, old)), _) if old.text() == entry.text() => {
                ("inherited", None, Some(format!("from {layer}")))
            }
            (old, _, Some(source)) => {
                (Change::Same.as_str(), old, Some(format!("not copied; it gets this value through {source}")))
            }
            (Some(_), _, None) => (Change::Changed.as_str(), Some(entry), None),
            (None, layer, None) => {
                (Change::New.as_str(), Some(entry), layer.map(|(layer, _)| format!("overrides {layer}")))
            }
        };
        kept.map(|entry| after.insert_copy(key, entry)).transpose()?;
        let warnings = Some(import_note(entry, None, expands)).filter(|note| !note.is_empty());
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
