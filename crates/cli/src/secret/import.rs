//! `secret import`: imports configuration files and exports from other tools.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use anyhow::{Context, anyhow, bail};
use clap::{Args, ValueEnum};
use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_api::history::{Material, PutOptions, SecretMaterial};
use hyperion_vault_api::secrets::Kind;
use hyperion_vault_api::text::SecretText;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_formats::limits::FILE_BYTES_MAX;
use hyperion_vault_formats::{
    Entries, Entry, InputFormat, OutputFormat, SkippedItem, Tool, import as read_export,
};
use hyperion_vault_formats::{read, write};
use zeroize::Zeroizing;

use super::compare::{Change, Fields, compare};
use crate::bulk::{self, BulkError};
use crate::confirm::confirm;
use crate::failure::{PRECONDITION_FAILED, with_hint};
use crate::field::{VALUE, all_fields};
use crate::input::{display_name, read_bytes};
use crate::output::{count_bar, line, or_dash, table};

const DENIED: u16 = 403;
const NOT_FOUND: u16 = 404;
const CONFLICT: u16 = 409;
/// Pairs of top-level keys that identify another tool's export.
const TOOL_SIGNATURES: [([&str; 2], &str); 2] =
    [(["lease_id", "data"], "vault"), (["encrypted", "items"], "bitwarden")];

/// Import secrets from .env, JSON, YAML or Java properties files, or from another tool's export.
///
/// Shows a preview without values and asks for confirmation. The file becomes one map, or one secret per entry with
/// --each. Variables such as $HOME are not expanded. An existing map is replaced, so keys missing from the file are
/// removed. Secrets are written concurrently. One that changed after the preview is not overwritten, and stops
/// the import.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault secret import .env --into app/staging
  hyperion-vault secret import application.properties --into shop --each --dry-run
  vault kv get -format=json secret/shop | hyperion-vault secret import - --from vault --into shop --yes
  hyperion-vault secret import bitwarden_export.json --from bitwarden --into team")]
pub(super) struct ImportArgs {
    /// File to import, or `-` for standard input
    file: PathBuf,
    /// Destination map or folder
    #[arg(long, value_name = "NAME", required_unless_present = "from")]
    into: Option<String>,
    /// Store each entry as a separate secret
    #[arg(long)]
    each: bool,
    /// Input format [default: detected from the file name and content]
    #[arg(long, value_enum, conflicts_with = "from")]
    format: Option<FormatArg>,
    /// Tool that produced the unencrypted export
    #[arg(long, value_enum, value_name = "TOOL")]
    from: Option<ToolArg>,
    /// Show what would change without importing
    #[arg(long)]
    dry_run: bool,
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
}

#[derive(Clone, Copy, ValueEnum)]
enum FormatArg {
    Env,
    Json,
    Yaml,
    Properties,
}

#[derive(Clone, Copy, ValueEnum)]
enum ToolArg {
    /// HashiCorp Vault or OpenBao: `vault kv get -format=json`
    Vault,
    /// `infisical export --format=json`
    Infisical,
    /// `doppler secrets download --no-file --format json`
    Doppler,
    /// The unencrypted .json or .csv
    Bitwarden,
    /// `pass show NAME`
    Pass,
    /// export.data from a .1pux archive, or .csv
    #[value(name = "1password")]
    OnePassword,
}

/// A secret parsed from the input.
struct PlannedSecret {
    secret: SecretMaterial,
    /// Preview notes by field name.
    warnings: Vec<(String, String)>,
}

/// A planned secret and how it differs from the stored one.
struct Step {
    planned: PlannedSecret,
    /// A client conditional on the previewed version, or `None` if the secret is new.
    updater: Option<Client>,
    /// Changes by field name, or `None` if the token cannot read the stored secret.
    changes: Option<Vec<(String, Change)>>,
}

/// The current state of a secret that is about to be imported.
enum Stored {
    Missing,
    /// The secret exists, but its current version is deleted.
    Deleted {
        version: u64,
    },
    /// The token cannot read it.
    Denied {
        version: u64,
    },
    Value(Box<SecretMaterial>),
}

pub(super) async fn import(client: &Client, args: &ImportArgs) -> anyhow::Result<()> {
    let file = || display_name(&args.file);
    let bytes = read_bytes(&args.file, FILE_BYTES_MAX as u64)?;
    let (planned, skipped) = plan(args, &bytes).with_context(file)?;
    if planned.is_empty() {
        bail!("no secrets found in {}", file());
    }
    let steps = compare_with_vault(client, args.into.as_deref().unwrap_or_default(), planned).await?;
    line(&preview(&steps))?;
    for item in skipped {
        let field = item.field.map(|field| format!("#{field}")).unwrap_or_default();
        line(&format!("skipped: {}{field}: {}", item.path, item.reason.as_str()))?;
    }
    let steps: Vec<_> = steps.into_iter().filter(Step::has_changes).collect();
    if steps.is_empty() {
        return line("already up to date");
    }
    if args.dry_run {
        return line("nothing was changed");
    }
    let count = steps.len();
    let secrets = if count == 1 { "1 secret".to_owned() } else { format!("{count} secrets") };
    confirm(args.yes, &format!("{secrets} will be written."), "yes")?;
    let progress = count_bar(count as u64, "secrets");
    let written =
        bulk::run(&steps, async |step| step.apply(client).await.inspect(|()| progress.inc(1))).await;
    progress.finish_and_clear();
    if let Err(BulkError { item: step, error, succeeded }) = written {
        let name = &step.planned.secret.name;
        return Err(step.explain(error).context(format!(
            "failed to import {name} ({succeeded} of {count} written; rerun the command to resume)"
        )));
    }
    line(&format!("imported {secrets}"))
}

/// Parses the input into secrets and skipped items.
fn plan(args: &ImportArgs, bytes: &[u8]) -> anyhow::Result<(Vec<PlannedSecret>, Vec<SkippedItem>)> {
    let into = args.into.as_deref().unwrap_or_default().trim_end_matches('/');
    let (found, skipped) = match args.from {
        Some(tool) => {
            let export = read_export(tool.into(), bytes)?;
            (export.secrets.into_iter().map(|secret| (secret.path, secret.fields)).collect(), export.skipped)
        }
        None => {
            let from_name = InputFormat::from_file_name(&args.file.to_string_lossy());
            let format = args.format.map(InputFormat::from).or(from_name);
            let entries = read(bytes, format)?;
            let detected =
                TOOL_SIGNATURES.iter().find(|(keys, _)| keys.iter().all(|key| entries.get(key).is_some()));
            if let Some((_, tool)) = detected.filter(|_| args.format.is_none()) {
                bail!(
                    "this looks like another tool's export; pass --from {tool}, or --format json to import it as plain JSON"
                );
            }
            (vec![(String::new(), entries)], Vec::new())
        }
    };
    let mut planned = Vec::new();
    for (path, entries) in found.iter().filter(|(_, entries)| !entries.is_empty()) {
        let name = join_path(into, path);
        if args.each {
            for (key, entry) in entries.iter() {
                planned.push(plan_value(join_path(&name, key), entry)?);
            }
        } else if name.is_empty() {
            bail!("the export does not include a secret name; pass --into");
        } else {
            planned.push(plan_map(name, entries)?);
        }
    }
    let mut names = BTreeSet::new();
    if let Some(duplicate) = planned.iter().find(|planned| !names.insert(planned.secret.name.as_str())) {
        bail!("{} would be written twice", duplicate.secret.name);
    }
    Ok((planned, skipped))
}

fn join_path(folder: &str, name: &str) -> String {
    match (folder, name) {
        ("", name) => name.to_owned(),
        (folder, "") => folder.to_owned(),
        (folder, name) => format!("{folder}/{name}"),
    }
}

fn plan_map(name: String, entries: &Entries) -> anyhow::Result<PlannedSecret> {
    let json = write(entries, OutputFormat::Json)?.text;
    let warnings = entries.iter().map(|(key, entry)| (key.to_owned(), warnings(entry)));
    PlannedSecret::new(name, Material::Map(SecretText::new(json)), warnings.collect())
}

fn plan_value(name: String, entry: &Entry) -> anyhow::Result<PlannedSecret> {
    let text = SecretText::new(Zeroizing::new(entry.text().to_owned()));
    PlannedSecret::new(name, Material::Text(text), vec![(VALUE.to_owned(), warnings(entry))])
}

fn warnings(entry: &Entry) -> String {
    let warnings: Vec<_> = entry.warnings().iter().map(|warning| warning.as_str()).collect();
    match entry.line() {
        Some(line) if !warnings.is_empty() => format!("line {line} {}", warnings.join(", ")),
        _ => warnings.join(", "),
    }
}

impl PlannedSecret {
    fn new(
        name: String,
        material: Material,
        warnings: Vec<(String, String)>,
    ) -> anyhow::Result<PlannedSecret> {
        SecretName::parse(&name).with_context(|| format!("invalid secret name {name:?}"))?;
        let secret = SecretMaterial::new(name, Kind::Manual, 0, material, Timestamp::from_unix_ms(0));
        Ok(PlannedSecret { secret, warnings })
    }
}

/// Lists the destination first, so that only existing secrets are read.
async fn compare_with_vault(
    client: &Client,
    into: &str,
    planned: Vec<PlannedSecret>,
) -> anyhow::Result<Vec<Step>> {
    let existing = client.list_secrets(into.trim_end_matches('/')).await.map_err(with_hint)?;
    let existing: BTreeMap<_, _> = existing.into_iter().map(|secret| (secret.name, secret.version)).collect();
    let read = bulk::run(&planned, async |planned| match existing.get(&planned.secret.name) {
        Some(version) => read_stored(client, &planned.secret.name, *version).await,
        None => Ok(Stored::Missing),
    });
    let read =
        read.await.map_err(|failed| with_hint(failed.error).context(failed.item.secret.name.clone()))?;
    let mut steps = Vec::new();
    for (planned, stored) in planned.into_iter().zip(read) {
        let (updater, stored) = match stored {
            Stored::Missing => (None, Some(Fields::new())),
            Stored::Deleted { version } => (Some(client.if_version(version)), Some(Fields::new())),
            Stored::Denied { version } => (Some(client.if_version(version)), None),
            Stored::Value(stored) => {
                (Some(client.if_unchanged(&stored)), Some(replaced_fields(&stored, &planned.secret)?))
            }
        };
        let parts: Fields = all_fields(&planned.secret)?.into_iter().collect();
        let owned = |(name, change): (&str, Change)| (name.to_owned(), change);
        let changes = stored.map(|stored| compare(&stored, &parts).into_iter().map(owned).collect());
        steps.push(Step { planned, updater, changes });
    }
    Ok(steps)
}

async fn read_stored(client: &Client, name: &str, version: u64) -> Result<Stored, ClientError> {
    match client.read_material(name, None).await {
        Ok(stored) => Ok(Stored::Value(Box::new(stored))),
        Err(error) if error.status() == Some(DENIED) => Ok(Stored::Denied { version }),
        Err(error) if error.status() == Some(NOT_FOUND) => Ok(Stored::Deleted { version }),
        Err(error) => Err(error),
    }
}

/// Returns the fields of `stored`, or an error if `planned` has another format.
fn replaced_fields(stored: &SecretMaterial, planned: &SecretMaterial) -> anyhow::Result<Fields> {
    let (stored_format, planned_format) = (format_name(&stored.material), format_name(&planned.material));
    if stored_format != planned_format {
        bail!(
            "{} is {stored_format} and cannot be replaced by {planned_format}; choose another name or rename it with \
             `secret mv` (nothing was changed)",
            planned.name
        );
    }
    Ok(all_fields(stored)?.into_iter().collect())
}

/// Describes the secret's format, which cannot change after creation.
fn format_name(material: &Material) -> &'static str {
    match material {
        Material::Map(_) => "a map",
        Material::UserPass { .. } => "a username with a password",
        _ => "a single value",
    }
}

impl Step {
    fn has_changes(&self) -> bool {
        let all_same =
            |changes: &Vec<(String, Change)>| changes.iter().all(|(_, change)| *change == Change::Same);
        self.updater.is_none() || !self.changes.as_ref().is_some_and(all_same)
    }

    async fn apply(&self, client: &Client) -> Result<(), ClientError> {
        let SecretMaterial { name, material, .. } = &self.planned.secret;
        let options = PutOptions::default();
        match &self.updater {
            Some(updater) => updater.update_material(name, Some(material), &options).await.map(drop),
            None => client.create_material(name, material, &options).await.map(drop),
        }
    }

    fn explain(&self, error: ClientError) -> anyhow::Error {
        match error.status() {
            Some(PRECONDITION_FAILED) => {
                anyhow!("the secret changed after the preview and was not overwritten")
            }
            Some(CONFLICT) if self.updater.is_none() => anyhow!(
                "the secret already exists and was not overwritten; either it was created after the preview, or the \
                 token needs `list` on its folder in secret/metadata"
            ),
            _ => with_hint(error),
        }
    }
}

fn preview(steps: &[Step]) -> String {
    let rows = steps.iter().flat_map(|step| {
        let (name, warnings) = (&step.planned.secret.name, &step.planned.warnings);
        let warning = move |part: &str| {
            let warning = warnings.iter().find(|(stored, _)| stored == part).map(|(_, warning)| warning);
            or_dash(warning.filter(|warning| !warning.is_empty()))
        };
        let row =
            move |part: &str, change: &str| [name.clone(), part.to_owned(), change.to_owned(), warning(part)];
        match &step.changes {
            Some(changes) => {
                changes.iter().map(|(part, change)| row(part, change.as_str())).collect::<Vec<_>>()
            }
            None => warnings.iter().map(|(part, _)| row(part, "replaced")).collect(),
        }
    });
    table(["SECRET", "FIELD", "CHANGE", "NOTE"], rows)
}

impl From<FormatArg> for InputFormat {
    fn from(format: FormatArg) -> InputFormat {
        match format {
            FormatArg::Env => InputFormat::Env,
            FormatArg::Json => InputFormat::Json,
            FormatArg::Yaml => InputFormat::Yaml,
            FormatArg::Properties => InputFormat::Properties,
        }
    }
}

impl From<ToolArg> for Tool {
    fn from(tool: ToolArg) -> Tool {
        match tool {
            ToolArg::Vault => Tool::Vault,
            ToolArg::Infisical => Tool::Infisical,
            ToolArg::Doppler => Tool::Doppler,
            ToolArg::Bitwarden => Tool::Bitwarden,
            ToolArg::Pass => Tool::Pass,
            ToolArg::OnePassword => Tool::OnePassword,
        }
    }
}
