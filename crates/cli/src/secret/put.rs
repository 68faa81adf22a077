//! `secret put`: a value for a secret, and the secret if there is none.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use clap::{Args, ValueEnum};
use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_api::history::{Material, PutOptions};
use hyperion_vault_api::rotation::{GeneratorInfo, TargetInfo};
use hyperion_vault_api::secrets::{
    CreateSecretRequest, Format as SecretFormat, Kind, SecretMetadata, UpdateSecretRequest,
};
use hyperion_vault_api::text::SecretText;
use hyperion_vault_core::limits::VALUE_BYTES_MAX;
use hyperion_vault_formats::{Entries, OutputFormat, write};
use zeroize::Zeroizing;

use super::precondition::Precondition;
use super::{described, extent, kind_name, metadata, print_change, print_changed};
use crate::duration::parse_secs;
use crate::failure::{advise, in_typed_words};
use crate::input::{read_text, read_whole};
use crate::material;
use crate::output::Format;

/// A target names a few hosts and roles.
const TARGET_FILE_BYTES_MAX: u64 = 1 << 16;
/// What the vault answers to a value for a secret that has a username and a password.
const INVALID: u16 = 400;
const NOT_FOUND: u16 = 404;
const CONFLICT: u16 = 409;
/// What to do where the pipe holds nothing.
const IF_EMPTY: &str = "for an empty value give --value-file /dev/null, and to keep the value --keep-value";

/// Create a secret, or give it a new value.
///
/// The value comes from a pipe, a file or a prompt without echo, never from an argument. One line's end at its end is left
/// off. With --username it is a password, and so it is for a secret that has a username. An automatic secret makes its own
/// unless --value-file is given.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault secret put shop/api-key
  pwgen 32 1 | hyperion-vault secret put shop/db --username shop --grace 1h
  hyperion-vault secret put app/staging --field DB_PASSWORD
  hyperion-vault secret put shop/cert --value-file cert.pem
  hyperion-vault secret put shop/keystore --value-file store.p12 --binary
  hyperion-vault secret put shop/queue --kind automatic --rotate-every 30d --grace 1d
  hyperion-vault secret put shop/db --kind automatic --rotate-every 1d --username shop --target target.json")]
pub(super) struct PutArgs {
    /// Its name, such as shop/db
    name: String,
    /// Who changes it: people, or the vault on a schedule. A secret that is there stays of its kind
    #[arg(long, value_enum)]
    kind: Option<KindArg>,
    /// A username, to which the value is the password
    #[arg(long)]
    username: Option<String>,
    /// Where the value is read from; `-` is standard input
    #[arg(long, value_name = "FILE")]
    value_file: Option<PathBuf>,
    /// Take it byte for byte: a line's end at its end and a byte-order mark before it too
    #[arg(long)]
    exact: bool,
    /// Give this member of a map another value, and leave the others as they are
    #[arg(long, value_name = "NAME", conflicts_with_all = ["binary", "keep_value", "username", "kind", "description", "rotate_every", "grace", "target", "generator", "applied"])]
    field: Option<String>,
    /// Take bytes that are no text, such as a keystore
    #[arg(long, conflicts_with_all = ["exact", "keep_value", "username", "kind", "rotate_every", "grace", "target", "generator", "applied"])]
    binary: bool,
    /// What it is, for people
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// How often the vault changes it, such as 12h or 30d
    #[arg(long, value_name = "TIME", value_parser = parse_secs)]
    rotate_every: Option<u64>,
    /// How long the superseded version stays valid, such as 15m or 1h
    #[arg(long, value_name = "TIME", value_parser = parse_secs)]
    grace: Option<u64>,
    /// Where rotations apply the new password: a file with the target as JSON, see docs/rotation.md. The value is the
    /// password that the database has
    #[arg(long, value_name = "FILE")]
    target: Option<PathBuf>,
    /// How a value is generated, such as 24 characters, or 24 out of some: 24:abcdef0123456789
    #[arg(long, value_name = "LENGTH[:ALPHABET]", value_parser = parse_generator)]
    generator: Option<GeneratorInfo>,
    /// Characters of which every generated value has at least one, such as 0123456789; several are allowed, and '' is none
    /// [default: what the secret's generator requires already]
    #[arg(long, value_name = "CHARACTERS", requires = "generator", allow_hyphen_values = true)]
    require: Vec<String>,
    /// Tell the vault a password that the target has already
    #[arg(long)]
    applied: bool,
    /// Change what is given, and keep the value of a secret that is there
    #[arg(long, conflicts_with_all = ["value_file", "exact", "username"])]
    keep_value: bool,
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    precondition: Precondition,
}

#[derive(Clone, Copy, ValueEnum)]
enum KindArg {
    Manual,
    Automatic,
}

/// Gives a secret that is there a new value, and creates one that isn't.
pub(super) async fn put(client: &Client, args: &PutArgs) -> anyhow::Result<()> {
    let client = &args.precondition.apply(client);
    if args.binary {
        return put_bytes(client, args).await;
    }
    if let Some(field) = &args.field {
        return put_member(client, args, field).await;
    }
    // Before somebody types a value for nothing.
    let generator = generator_of(client, args).await?;
    let value = read_value(args)?;
    let (value, password) = if args.username.is_some() { (None, value) } else { (value, None) };
    let mut request = UpdateSecretRequest {
        value,
        username: args.username.as_ref().map(|username| SecretText::new(username.clone().into())),
        password,
        description: args.description.clone(),
        rotation_interval_secs: args.rotate_every,
        grace_period_secs: args.grace,
        target: args.target.as_deref().map(read_target).transpose()?.map(Some),
        generator: generator.map(Some),
    };
    let may_create = !args.keep_value && args.precondition.allows_create();
    let is_new = match args.kind {
        Some(kind) => !is_there(client, &args.name, kind.into()).await? && may_create,
        None => false,
    };
    let refused = match is_new {
        true => None,
        false => match update(client, args, &mut request).await {
            Ok(changed) => return print_update(client, &args.format, &changed).await,
            // Who may only create is refused whether or not it is there.
            Err(refused) if matches!(refused.status(), Some(403 | 404)) && may_create => Some(refused),
            Err(refused) => return Err(advise(refused)),
        },
    };
    match (client.create_secret(&creation(args, request)).await, refused) {
        (Ok(_), _) => print_change(client, &args.name, &args.format, "is created").await,
        (Err(error), Some(refused)) if error.status() == Some(CONFLICT) => Err(advise(refused)),
        (Err(error), _) => Err(advise(error)),
    }
}

/// A map of this one member where there is none.
async fn put_member(client: &Client, args: &PutArgs, field: &str) -> anyhow::Result<()> {
    let value = material::read("Value", args.value_file.as_deref(), extent(args.exact), true, IF_EMPTY)?;
    let mut entries = Entries::default();
    entries.insert(field, Zeroizing::new(value.expose().to_owned())).with_context(|| format!("{field:?}"))?;
    let member = SecretText::new(write(&entries, OutputFormat::Json)?.text);
    let refused = match patch(client, &args.name, &member).await {
        Ok(changed) => return print_update(client, &args.format, &changed).await,
        Err(refused) if refused.status() == Some(CONFLICT) => refused,
        Err(refused) if refused.status() == Some(NOT_FOUND) && args.precondition.allows_create() => refused,
        Err(refused) => return Err(advise(refused)),
    };
    let (material, options) = (Material::Map(member), PutOptions::default());
    if refused.status() == Some(CONFLICT) {
        // Its value was deleted and the name kept, as Vault's clients delete it: there is nothing that the member could join.
        let Some(deleted) = described(client, &args.name).await?.filter(|secret| !secret.is_readable())
        else {
            return Err(advise(refused));
        };
        let version = args.precondition.or_version(deleted.metadata.version);
        let changed = client.if_version(version).update_material(&args.name, Some(&material), &options).await;
        return print_update(client, &args.format, &changed.map_err(advise)?).await;
    }
    match client.create_material(&args.name, &material, &options).await {
        Ok(_) => print_change(client, &args.name, &args.format, "is created").await,
        Err(error) if error.status() == Some(CONFLICT) => Err(advise(refused)),
        Err(error) => Err(advise(error)),
    }
}

/// A patch is atomic, so it is only made conditional if the secret requires that. Otherwise concurrent patches to
/// different keys would conflict.
async fn patch(client: &Client, name: &str, patch: &SecretText) -> Result<SecretMetadata, ClientError> {
    let result = client.patch_map(name, patch).await;
    if !result.as_ref().is_err_and(requires_version) {
        return result;
    }
    let listed = client.list_secrets(name).await?.into_iter().find(|secret| secret.name == name);
    let conditional = match listed {
        Some(secret) => client.if_version(secret.version),
        None => match client.read_material(name, None).await {
            Ok(secret) => client.if_unchanged(&secret),
            Err(error) if matches!(error.status(), Some(403 | 404)) => return result,
            Err(error) => return Err(error),
        },
    };
    conditional.patch_map(name, patch).await
}

fn requires_version(error: &ClientError) -> bool {
    matches!(error, ClientError::Refused { status: INVALID, message, .. } if message.contains("cas_required"))
}

async fn put_bytes(client: &Client, args: &PutArgs) -> anyhow::Result<()> {
    if args.value_file.is_none() && io::stdin().is_terminal() {
        bail!("bytes come from a pipe or from --value-file");
    }
    let bytes = read_whole(args.value_file.as_deref().unwrap_or(Path::new("-")), VALUE_BYTES_MAX as u64)?;
    if args.value_file.is_none() && bytes.is_empty() {
        bail!("standard input holds nothing, and nothing was changed; {IF_EMPTY}");
    }
    let options = PutOptions::default();
    let options = args.description.iter().fold(options, |options, text| options.description(text));
    let material = Material::Bytes(bytes);
    let refused = match client.update_material(&args.name, Some(&material), &options).await {
        Ok(changed) => return print_update(client, &args.format, &changed).await,
        Err(refused) if matches!(refused.status(), Some(403 | 404)) && args.precondition.allows_create() => {
            refused
        }
        Err(refused) => return Err(advise(refused)),
    };
    match client.create_material(&args.name, &material, &options).await {
        Ok(_) => print_change(client, &args.name, &args.format, "is created").await,
        Err(error) if error.status() == Some(CONFLICT) => Err(advise(refused)),
        Err(error) => Err(advise(error)),
    }
}

/// A value for a secret that has a username is its new password.
async fn update(
    client: &Client,
    args: &PutArgs,
    request: &mut UpdateSecretRequest,
) -> Result<SecretMetadata, ClientError> {
    let changed = client.update_secret(&args.name, request, args.applied).await;
    match &changed {
        Err(refused) if refused.status() == Some(INVALID) && request.value.is_some() => {}
        _ => return changed,
    }
    let is_userpass = metadata(client, &args.name)
        .await
        .is_ok_and(|secret| secret.is_some_and(|secret| secret.format == SecretFormat::UserPass));
    if !is_userpass {
        return changed;
    }
    request.password = request.value.take();
    client.update_secret(&args.name, request, args.applied).await
}

async fn print_update(client: &Client, format: &Format, changed: &SecretMetadata) -> anyhow::Result<()> {
    let what = format!("{} is at version {}", changed.name, changed.version);
    print_changed(client, changed, format, what).await
}

/// Whether there is such a secret; one of another kind is refused, since it would stay as it is.
async fn is_there(client: &Client, name: &str, kind: Kind) -> anyhow::Result<bool> {
    let Some(secret) = metadata(client, name).await? else { return Ok(false) };
    if secret.kind != kind {
        bail!("{name} is {} and stays so; nothing was changed", kind_name(secret.kind));
    }
    Ok(true)
}

fn creation(args: &PutArgs, request: UpdateSecretRequest) -> CreateSecretRequest {
    let UpdateSecretRequest { value, username, password, description, target, generator, .. } = request;
    CreateSecretRequest {
        name: args.name.clone(),
        kind: args.kind.map_or(Kind::Manual, Kind::from),
        value,
        username,
        password,
        description,
        rotation_interval_secs: args.rotate_every,
        grace_period_secs: args.grace,
        target: target.flatten(),
        generator: generator.flatten(),
    }
}

fn read_value(args: &PutArgs) -> anyhow::Result<Option<SecretText>> {
    // What a target has, the vault can't make up.
    let is_given = args.value_file.is_some() || args.target.is_some() || args.applied;
    let is_generated = matches!(args.kind, Some(KindArg::Automatic)) && !is_given;
    if is_generated || args.keep_value {
        return material::expect_none().map(|()| None);
    }
    let what = if args.username.is_some() { "Password" } else { "Value" };
    material::read(what, args.value_file.as_deref(), extent(args.exact), true, IF_EMPTY).map(Some)
}

fn read_target(path: &Path) -> anyhow::Result<TargetInfo> {
    let text = read_text(path, TARGET_FILE_BYTES_MAX)?;
    serde_json::from_str(&text).with_context(|| format!("{}: no target", path.display()))
}

fn parse_generator(text: &str) -> Result<GeneratorInfo, String> {
    let (length, alphabet) = text.split_once(':').map_or((text, None), |(length, rest)| (length, Some(rest)));
    let length = length.parse().map_err(|_| "must begin with a number of characters")?;
    let generator = GeneratorInfo::new(length, alphabet.map(str::to_owned));
    generator.parse().map_err(|error| error.to_string())?;
    Ok(generator)
}

/// The generator that is asked for. What the secret's own requires of every value stays, unless it is given anew.
async fn generator_of(client: &Client, args: &PutArgs) -> anyhow::Result<Option<GeneratorInfo>> {
    let Some(generator) = args.generator.clone() else { return Ok(None) };
    if !args.require.is_empty() {
        let sets = args.require.iter().map(String::as_str).filter(|set| !set.is_empty());
        let generator = generator.requiring(sets);
        if let Err(error) = generator.parse() {
            bail!("{}; nothing was changed", in_typed_words(&error.to_string()));
        }
        return Ok(Some(generator));
    }
    match metadata(client, &args.name).await?.and_then(|secret| secret.generator) {
        Some(known) => requiring_as(&known, generator).map(Some),
        None => Ok(Some(generator)),
    }
}

fn requiring_as(known: &GeneratorInfo, generator: GeneratorInfo) -> anyhow::Result<GeneratorInfo> {
    let known = known.parse().context("the generator that the secret has")?;
    let generator = generator.requiring(known.required());
    if generator.parse().is_err() {
        let sets = known.required().collect::<Vec<_>>().join(" and of ");
        bail!(
            "every value of the secret has at least one character of {sets}, and --generator leaves no room for that; \
             nothing was changed; give the alphabet too, or what is required from now on by --require, with '' for nothing"
        );
    }
    Ok(generator)
}

impl From<KindArg> for Kind {
    fn from(kind: KindArg) -> Kind {
        match kind {
            KindArg::Manual => Kind::Manual,
            KindArg::Automatic => Kind::Automatic,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `--generator 24` dropped without a word what the secret's generator required.
    #[test]
    fn another_length_keeps_what_a_generator_requires_or_is_refused() {
        let (alphabet, sets) = ("abcdefghijkmnpqrstuvwxyz23456789!#%", ["23456789", "!#%"]);
        let of_length = |length| GeneratorInfo::new(length, Some(alphabet.to_owned()));
        let known = of_length(20).requiring(sets);
        assert_eq!(requiring_as(&known, of_length(24)).unwrap(), of_length(24).requiring(sets));
        // The alphabet of every value has no `!`.
        let refusal = requiring_as(&known, GeneratorInfo::new(24, None)).unwrap_err().to_string();
        assert!(refusal.contains("of 23456789 and of !#%") && refusal.contains("--require"), "{refusal}");
        assert_eq!(requiring_as(&of_length(20), of_length(24)).unwrap(), of_length(24));
    }
}
