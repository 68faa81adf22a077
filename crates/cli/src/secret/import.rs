//! `secret import`: secrets out of the files that people keep them in, and out of what other tools export.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use anyhow::{Context, bail};
use clap::{Args, ValueEnum};
use hyperion_vault_api::client::Client;
use hyperion_vault_api::history::{Material, PutOptions, SecretMaterial};
use hyperion_vault_api::secrets::Kind;
use hyperion_vault_api::text::SecretText;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_formats::limits::FILE_BYTES_MAX;
use hyperion_vault_formats::{
    Entries, Entry, InputFormat, LeftOut, OutputFormat, Tool, import as read_export,
};
use hyperion_vault_formats::{read, write};
use zeroize::Zeroizing;

use super::compare::{Change, Parts, compare};
use crate::confirm::confirm;
use crate::failure::{PRECONDITION_FAILED, advise};
use crate::input::{read_whole, shown};
use crate::output::{line, or_dash, table};
use crate::part::{VALUE, parts_of};

const DENIED: u16 = 403;
const NOT_FOUND: u16 = 404;
/// What nobody's own file has beside each other, and the tool that exports it.
const OF_TOOLS: [([&str; 2], &str); 2] =
    [(["lease_id", "data"], "vault"), (["encrypted", "items"], "bitwarden")];

/// Take over secrets from a file: a .env, JSON, YAML, properties of Java, or what another tool exported.
///
/// Shows first what would change, without any value, and asks. All entries of a file become one map, or with --each a secret
/// each. Variables such as $HOME are never expanded. What a map has already and the file hasn't is removed from it; `secret
/// history` has the version before.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault secret import .env --into app/staging
  hyperion-vault secret import application.properties --into shop --each --dry-run
  vault kv get -format=json secret/shop | hyperion-vault secret import - --from vault --into shop --yes
  hyperion-vault secret import bitwarden_export.json --from bitwarden --into team")]
pub(super) struct ImportArgs {
    /// The file; `-` is standard input
    file: PathBuf,
    /// The map that it becomes, or the folder that its secrets are put in
    #[arg(long, value_name = "NAME", required_unless_present = "from")]
    into: Option<String>,
    /// Make each entry a secret of its own
    #[arg(long)]
    each: bool,
    /// What it is written in [default: as its name and its content say]
    #[arg(long, value_enum, conflicts_with = "from")]
    format: Option<FormatArg>,
    /// The tool that exported it, unencrypted
    #[arg(long, value_enum, value_name = "TOOL")]
    from: Option<ToolArg>,
    /// Show what would change, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Don't ask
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
    /// export.data out of a .1pux, or .csv
    #[value(name = "1password")]
    OnePassword,
}

/// A secret that is to be.
struct Planned {
    secret: SecretMaterial,
    /// What a preview says of its parts, by their names.
    remarks: Vec<(String, String)>,
}

/// The same beside what there is.
struct Step {
    planned: Planned,
    /// A client conditional on the previewed version, or `None` if the secret is new.
    updater: Option<Client>,
    /// By the name of the part; none where what is there can't be read.
    changes: Option<Vec<(String, Change)>>,
}

pub(super) async fn import(client: &Client, args: &ImportArgs) -> anyhow::Result<()> {
    let file = || shown(&args.file);
    let bytes = read_whole(&args.file, FILE_BYTES_MAX as u64)?;
    let (planned, left_out) = plan(args, &bytes).with_context(file)?;
    if planned.is_empty() {
        bail!("{} holds no secret", file());
    }
    let steps = compare_with_vault(client, args.into.as_deref().unwrap_or_default(), planned).await?;
    line(&preview(&steps))?;
    for left in left_out {
        let field = left.field.map(|field| format!("#{field}")).unwrap_or_default();
        line(&format!("left out: {}{field}: {}", left.path, left.reason.as_str()))?;
    }
    let steps: Vec<_> = steps.into_iter().filter(Step::changes_something).collect();
    if steps.is_empty() {
        return line("all of it is there already");
    }
    if args.dry_run {
        return line("nothing was changed");
    }
    let count = steps.len();
    let secrets = if count == 1 { "1 secret is".to_owned() } else { format!("{count} secrets are") };
    confirm(args.yes, &format!("{secrets} to be written."), "yes")?;
    for (number, step) in steps.iter().enumerate() {
        let name = &step.planned.secret.name;
        let so_far =
            || format!("{name}; {number} of {count} are written, and the same command goes on from there");
        step.carry_out(client).await.with_context(so_far)?;
    }
    line(&format!("{secrets} written"))
}

/// All secrets that a file makes, and what it has beside them.
fn plan(args: &ImportArgs, bytes: &[u8]) -> anyhow::Result<(Vec<Planned>, Vec<LeftOut>)> {
    let into = args.into.as_deref().unwrap_or_default().trim_end_matches('/');
    let (found, left_out) = match args.from {
        Some(tool) => {
            let export = read_export(tool.into(), bytes)?;
            (export.secrets.into_iter().map(|secret| (secret.path, secret.fields)).collect(), export.left_out)
        }
        None => {
            let of_name = InputFormat::of_file(&args.file.to_string_lossy());
            let format = args.format.map(InputFormat::from).or(of_name);
            let entries = read(bytes, format)?;
            let of_tool = OF_TOOLS.iter().find(|(keys, _)| keys.iter().all(|key| entries.get(key).is_some()));
            if let Some((_, tool)) = of_tool.filter(|_| args.format.is_none()) {
                bail!("is an export, which --from {tool} takes apart; --format json takes it as it is");
            }
            (vec![(String::new(), entries)], Vec::new())
        }
    };
    let mut planned = Vec::new();
    for (path, entries) in found.iter().filter(|(_, entries)| !entries.is_empty()) {
        let name = joined(into, path);
        if args.each {
            for (key, entry) in entries.iter() {
                planned.push(of_entry(joined(&name, key), entry)?);
            }
        } else if name.is_empty() {
            bail!("the export doesn't say what its secret is called: give --into");
        } else {
            planned.push(of_entries(name, entries)?);
        }
    }
    let mut names = BTreeSet::new();
    if let Some(twice) = planned.iter().find(|planned| !names.insert(planned.secret.name.as_str())) {
        bail!("{} would be written twice", twice.secret.name);
    }
    Ok((planned, left_out))
}

fn joined(folder: &str, name: &str) -> String {
    match (folder, name) {
        ("", name) => name.to_owned(),
        (folder, "") => folder.to_owned(),
        (folder, name) => format!("{folder}/{name}"),
    }
}

fn of_entries(name: String, entries: &Entries) -> anyhow::Result<Planned> {
    let json = write(entries, OutputFormat::Json)?.text;
    let remarks = entries.iter().map(|(key, entry)| (key.to_owned(), remarks(entry)));
    Planned::new(name, Material::Map(SecretText::new(json)), remarks.collect())
}

fn of_entry(name: String, entry: &Entry) -> anyhow::Result<Planned> {
    let text = SecretText::new(Zeroizing::new(entry.text().to_owned()));
    Planned::new(name, Material::Text(text), vec![(VALUE.to_owned(), remarks(entry))])
}

fn remarks(entry: &Entry) -> String {
    let remarks: Vec<_> = entry.remarks().iter().map(|remark| remark.as_str()).collect();
    match entry.line() {
        Some(line) if !remarks.is_empty() => format!("line {line} {}", remarks.join(", ")),
        _ => remarks.join(", "),
    }
}

impl Planned {
    fn new(name: String, material: Material, remarks: Vec<(String, String)>) -> anyhow::Result<Planned> {
        SecretName::parse(&name).with_context(|| format!("{name:?} is no name of a secret"))?;
        let secret = SecretMaterial::new(name, Kind::Manual, 0, material, Timestamp::from_unix_ms(0));
        Ok(Planned { secret, remarks })
    }
}

/// Only what is there is read.
async fn compare_with_vault(client: &Client, into: &str, planned: Vec<Planned>) -> anyhow::Result<Vec<Step>> {
    let there = client.list_secrets(into.trim_end_matches('/')).await.map_err(advise)?;
    let there: BTreeMap<_, _> = there.into_iter().map(|secret| (secret.name, secret.version)).collect();
    let mut steps = Vec::new();
    for planned in planned {
        let mut updater = there.get(&planned.secret.name).map(|version| client.if_version(*version));
        let known = match &mut updater {
            Some(updater) => known_parts(updater, &planned.secret).await?,
            None => Some(Parts::new()),
        };
        let parts: Parts = parts_of(&planned.secret)?.into_iter().collect();
        let owned = |(name, change): (&str, Change)| (name.to_owned(), change);
        let changes = known.map(|known| compare(&known, &parts).into_iter().map(owned).collect());
        steps.push(Step { planned, updater, changes });
    }
    Ok(steps)
}

/// None where the token may write and not read.
async fn known_parts(client: &mut Client, planned: &SecretMaterial) -> anyhow::Result<Option<Parts>> {
    let name = &planned.name;
    match client.read_material(name, None).await {
        Ok(known) if what_it_is(&known.material) != what_it_is(&planned.material) => bail!(
            "{name} is {} and stays so, and the file has {} for it: give another name, or move it by `secret mv`; nothing \
             was changed",
            what_it_is(&known.material),
            what_it_is(&planned.material)
        ),
        Ok(known) => {
            *client = client.if_unchanged(&known);
            Ok(Some(parts_of(&known)?.into_iter().collect()))
        }
        Err(error) if error.status() == Some(DENIED) => Ok(None),
        // Its value was deleted and the name kept, as Vault's clients delete it.
        Err(error) if error.status() == Some(NOT_FOUND) => Ok(Some(Parts::new())),
        Err(error) => Err(advise(error).context(name.to_owned())),
    }
}

/// What a secret stays for as long as it is there.
fn what_it_is(material: &Material) -> &'static str {
    match material {
        Material::Map(_) => "a map",
        Material::UserPass { .. } => "a username with a password",
        _ => "a single value",
    }
}

impl Step {
    fn changes_something(&self) -> bool {
        let all_same =
            |changes: &Vec<(String, Change)>| changes.iter().all(|(_, change)| *change == Change::Same);
        self.updater.is_none() || !self.changes.as_ref().is_some_and(all_same)
    }

    async fn carry_out(&self, client: &Client) -> anyhow::Result<()> {
        let SecretMaterial { name, material, .. } = &self.planned.secret;
        let options = PutOptions::default();
        let result = match &self.updater {
            Some(updater) => updater.update_material(name, Some(material), &options).await.map(drop),
            None => client.create_material(name, material, &options).await.map(drop),
        };
        if result.as_ref().is_err_and(|error| error.status() == Some(PRECONDITION_FAILED)) {
            bail!("the secret changed after the preview and was not overwritten");
        }
        result.map_err(advise)
    }
}

fn preview(steps: &[Step]) -> String {
    let rows = steps.iter().flat_map(|step| {
        let (name, remarks) = (&step.planned.secret.name, &step.planned.remarks);
        let remark = move |part: &str| {
            let remark = remarks.iter().find(|(known, _)| known == part).map(|(_, remark)| remark);
            or_dash(remark.filter(|remark| !remark.is_empty()))
        };
        let row =
            move |part: &str, change: &str| [name.clone(), part.to_owned(), change.to_owned(), remark(part)];
        match &step.changes {
            Some(changes) => {
                changes.iter().map(|(part, change)| row(part, change.as_str())).collect::<Vec<_>>()
            }
            None => remarks.iter().map(|(part, _)| row(part, "replaced")).collect(),
        }
    });
    table(["SECRET", "PART", "IS", "REMARK"], rows)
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
