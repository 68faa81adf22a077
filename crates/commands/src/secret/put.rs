//! `secret put`: creates or updates a secret.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use clap::{Args, ValueEnum};
use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_api::history::Material;
use hyperion_vault_api::rotation::{GeneratorInfo, TargetInfo};
use hyperion_vault_api::secrets::{Format as SecretFormat, Kind, SecretMetadata, UpdateSecretRequest};
use hyperion_vault_api::text::SecretText;
use hyperion_vault_core::limits::VALUE_BYTES_MAX;
use hyperion_vault_core::shell::ShellCommand;

use super::fields::{FieldArgs, Outcome};
use super::precondition::Precondition;
use super::{find_secret, input_mode, kind_name, print_change, print_changed};
use crate::duration::parse_secs;
use crate::failure::{use_flag_names, with_hint};
use crate::http_status::{CONFLICT, INVALID};
use crate::input::{read_bytes, read_text};
use crate::insist::Insist;
use crate::output::{Format, report_error};
use crate::value_input;

const TARGET_FILE_BYTES_MAX: u64 = 1 << 16;
/// The status for invalid input, including `value` sent to a username/password secret.
const EMPTY_INPUT_HINT: &str =
    "pass --value-file /dev/null for an empty value, or --keep-value to keep the current one";

/// Create or update a secret.
///
/// The value is read from a pipe, a file or a hidden prompt, never from an argument. The newline after a single line is
/// removed; multi-line text keeps it.
/// If the secret has a username, the value is its password. With --kind automatic the value is generated, unless
/// --value-file, --target or --applied is given. Use --if-version 0 to avoid overwriting an existing secret.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault secret put shop/api-key
  pwgen 32 1 | hyperion-vault secret put shop/db --username shop --grace 1h
  hyperion-vault secret put app/staging --field DB_PASSWORD
  hyperion-vault secret put app/staging --field-file TLS_CERT=cert.pem --field-file TLS_KEY=key.pem --remove-field OLD
  hyperion-vault secret put shop/cert --value-file cert.pem
  hyperion-vault secret put shop/keystore --value-file store.p12 --binary
  hyperion-vault secret put shop/queue --kind automatic --rotate-every 30d --grace 1d
  hyperion-vault secret put shop/db --kind automatic --rotate-every 1d --username shop --target target.json")]
pub(super) struct PutArgs {
    /// Secret name, such as shop/db, or full path, such as /payroll/key
    name: String,
    /// Whether the secret is updated manually or rotated on a schedule; `secret set` changes this later
    #[arg(long, value_enum)]
    kind: Option<KindArg>,
    /// Username to store; the value becomes the password
    #[arg(long)]
    username: Option<String>,
    /// Read the value from this file, or `-` for standard input
    #[arg(long, value_name = "FILE")]
    value_file: Option<PathBuf>,
    /// Keep a trailing newline and a byte-order mark in the value
    #[arg(long)]
    exact: bool,
    #[command(flatten)]
    fields: FieldArgs,
    #[command(flatten)]
    insist: Insist,
    /// Replace the map of an environment that has layers or references, with its stored form from `secret get --stored`
    #[arg(long)]
    stored: bool,
    /// Store binary data, such as a keystore
    #[arg(long, conflicts_with_all = ["exact", "keep_value", "username", "kind", "rotate_every", "grace", "target", "generator", "applied"])]
    binary: bool,
    /// Description of the secret
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// Rotation interval, such as 12h or 30d
    #[arg(long, value_name = "TIME", value_parser = parse_secs)]
    rotate_every: Option<u64>,
    /// How long the superseded version stays valid, such as 15m or 1h
    #[arg(long, value_name = "TIME", value_parser = parse_secs)]
    grace: Option<u64>,
    /// JSON file describing the database to update on rotation (see docs/guides/rotation.md); the value must be its current
    /// password
    #[arg(long, value_name = "FILE")]
    target: Option<PathBuf>,
    /// Length and optional alphabet of generated values, such as 24 or 24:abcdef0123456789
    #[arg(long, value_name = "LENGTH[:ALPHABET]", value_parser = parse_generator)]
    generator: Option<GeneratorInfo>,
    /// Require at least one of these characters in generated values (repeatable; '' clears) [default: the current
    /// requirements]
    #[arg(long, value_name = "CHARACTERS", requires = "generator", allow_hyphen_values = true)]
    require: Vec<String>,
    /// Store a password that is already set on the target, without applying it
    #[arg(long)]
    applied: bool,
    /// Update only the settings of an existing secret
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

const SINGLE_ROLE_GRACE: &str = "warning: the database rejects an old password immediately, also in its grace period; \
    alternate between two roles to keep the previous login working";

/// Tries an update first and falls back to creating the secret.
pub(super) async fn put(client: &Client, args: &PutArgs) -> anyhow::Result<()> {
    let client = &args.insist.apply(&args.precondition.apply(client));
    if args.binary {
        return put_bytes(client, args).await;
    }
    if !args.fields.is_empty() {
        return put_fields(client, args).await;
    }
    let client = &client.clone().reading_stored(args.stored);
    // Validate the generator before prompting for a value.
    let generator = resolve_generator(client, args).await?;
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
        is_applied: args.applied,
        ..UpdateSecretRequest::default()
    };
    if args.grace > Some(0) && request.target.iter().flatten().any(|target| target.roles.is_none()) {
        report_error(SINGLE_ROLE_GRACE);
    }
    let is_supplied = request.value.is_some() || request.password.is_some();
    let may_create = !args.keep_value && args.precondition.allows_create();
    let is_new = match args.kind {
        Some(kind) => !exists(client, &args.name, kind.into()).await? && may_create,
        None => false,
    };
    let rejection = match is_new {
        true => None,
        false => match update(client, args, &mut request).await {
            Ok(changed) => {
                if is_supplied && changed.kind == Kind::Automatic && changed.target.is_none() {
                    warn_of_replacement(&args.name);
                }
                return print_update(client, &args.format, &changed).await;
            }
            // A create-only token gets 403 whether or not the secret exists.
            Err(rejection) if matches!(rejection.status(), Some(403 | 404)) && may_create => Some(rejection),
            Err(rejection) => return Err(with_hint(rejection)),
        },
    };
    request.kind = args.kind.map(Kind::from);
    match (client.create_secret(&request.into_create(&args.name)).await, rejection) {
        (Ok(_), _) => {
            if is_supplied && args.rotate_every.is_some() && args.target.is_none() {
                warn_of_replacement(&args.name);
            }
            print_change(client, &args.name, &args.format, &format!("created {}", args.name)).await
        }
        (Err(error), Some(rejection)) if error.status() == Some(403) && rejection.status() == Some(403) => {
            Err(with_hint(error).context(format!("cannot update or create {}", args.name)))
        }
        (Err(error), Some(rejection)) if error.status() == Some(CONFLICT) => Err(with_hint(rejection)),
        (Err(error), _) => Err(with_hint(error)),
    }
}

pub(super) fn warn_of_replacement(name: &str) {
    let command = ShellCommand::new("secret set").arg(name).literal("--no-rotation");
    report_error(&format!(
        "warning: rotation will replace this value with a random one; if another service issued it, run \
         `{command}`"
    ));
}

async fn put_fields(client: &Client, args: &PutArgs) -> anyhow::Result<()> {
    let patch = args.fields.read_patch(args.value_file.as_deref(), input_mode(args.exact))?;
    match args.fields.apply(client, &args.name, patch, &args.precondition).await? {
        Outcome::Updated(changed) => print_update(client, &args.format, &changed).await,
        Outcome::Created => {
            print_change(client, &args.name, &args.format, &format!("created {}", args.name)).await
        }
    }
}

async fn put_bytes(client: &Client, args: &PutArgs) -> anyhow::Result<()> {
    if args.value_file.is_none() && io::stdin().is_terminal() {
        bail!("--binary requires piped input or --value-file");
    }
    let bytes = read_bytes(args.value_file.as_deref().unwrap_or(Path::new("-")), VALUE_BYTES_MAX as u64)?;
    if args.value_file.is_none() && bytes.is_empty() {
        bail!("standard input is empty, so nothing was changed; {EMPTY_INPUT_HINT}");
    }
    let request =
        UpdateSecretRequest { description: args.description.clone(), ..UpdateSecretRequest::default() };
    let request = request.with_value(&Material::Bytes(bytes));
    let rejection = match client.update_secret(&args.name, &request).await {
        Ok(changed) => return print_update(client, &args.format, &changed).await,
        Err(rejection)
            if matches!(rejection.status(), Some(403 | 404)) && args.precondition.allows_create() =>
        {
            rejection
        }
        Err(rejection) => return Err(with_hint(rejection)),
    };
    match client.create_secret(&request.into_create(&args.name)).await {
        Ok(_) => print_change(client, &args.name, &args.format, &format!("created {}", args.name)).await,
        Err(error) if error.status() == Some(CONFLICT) => Err(with_hint(rejection)),
        Err(error) => Err(with_hint(error)),
    }
}

/// Updates the secret, resending the value as a password if the secret has a username.
async fn update(
    client: &Client,
    args: &PutArgs,
    request: &mut UpdateSecretRequest,
) -> Result<SecretMetadata, ClientError> {
    let changed = client.update_secret(&args.name, request).await;
    match &changed {
        Err(rejection) if rejection.status() == Some(INVALID) && request.value.is_some() => {}
        _ => return changed,
    }
    let is_userpass = find_secret(client, &args.name)
        .await
        .is_ok_and(|secret| secret.is_some_and(|secret| secret.format == SecretFormat::UserPass));
    if !is_userpass {
        return changed;
    }
    request.password = request.value.take();
    client.update_secret(&args.name, request).await
}

async fn print_update(client: &Client, format: &Format, changed: &SecretMetadata) -> anyhow::Result<()> {
    let label = format!("updated {} (version {})", changed.name, changed.version);
    print_changed(client, changed, format, label).await
}

/// Returns whether the secret exists. Fails if its kind differs, so that no value is rotated by accident.
async fn exists(client: &Client, name: &str, kind: Kind) -> anyhow::Result<bool> {
    let Some(secret) = find_secret(client, name).await? else { return Ok(false) };
    if secret.kind != kind {
        bail!(
            "{name} is {}; to change that, run `secret set` with --rotate-every or --no-rotation",
            kind_name(secret.kind)
        );
    }
    Ok(true)
}

fn read_value(args: &PutArgs) -> anyhow::Result<Option<SecretText>> {
    // A target's existing password cannot be generated.
    let is_given = args.value_file.is_some() || args.target.is_some() || args.applied;
    let is_generated = matches!(args.kind, Some(KindArg::Automatic)) && !is_given;
    if is_generated || args.keep_value {
        return value_input::expect_none().map(|()| None);
    }
    let label = if args.username.is_some() { "Password" } else { "Value" };
    value_input::read(label, args.value_file.as_deref(), input_mode(args.exact), true, EMPTY_INPUT_HINT)
        .map(Some)
}

fn read_target(path: &Path) -> anyhow::Result<TargetInfo> {
    let text = read_text(path, TARGET_FILE_BYTES_MAX)?;
    let target = serde_json::from_str(&text).map_err(|error| {
        hyperion_vault_core::syntax::JsonFault::find(text.as_bytes(), &error)
            .map_or_else(|| error.into(), anyhow::Error::new)
    });
    target.with_context(|| format!("{}: invalid rotation target", path.display()))
}

fn parse_generator(text: &str) -> Result<GeneratorInfo, String> {
    let (length, alphabet) = text.split_once(':').map_or((text, None), |(length, rest)| (length, Some(rest)));
    let length = length.parse().map_err(|_| "must start with a length, such as 24")?;
    let generator = GeneratorInfo::new(length, alphabet.map(str::to_owned));
    generator.parse().map_err(|error| error.to_string())?;
    Ok(generator)
}

/// Builds the requested generator, keeping the existing character requirements unless `--require` is given.
async fn resolve_generator(client: &Client, args: &PutArgs) -> anyhow::Result<Option<GeneratorInfo>> {
    let Some(generator) = args.generator.clone() else { return Ok(None) };
    if !args.require.is_empty() {
        let sets = args.require.iter().map(String::as_str).filter(|set| !set.is_empty());
        let generator = generator.requiring(sets);
        if let Err(error) = generator.parse() {
            bail!("{}; nothing was changed", use_flag_names(&error.to_string()));
        }
        return Ok(Some(generator));
    }
    match find_secret(client, &args.name).await?.and_then(|secret| secret.generator) {
        Some(current) => inherit_requirements(&current, generator).map(Some),
        None => Ok(Some(generator)),
    }
}

fn inherit_requirements(current: &GeneratorInfo, generator: GeneratorInfo) -> anyhow::Result<GeneratorInfo> {
    let current = current.parse().context("the secret's current generator is invalid")?;
    let generator = generator.requiring(current.required());
    if generator.parse().is_err() {
        let sets = current.required().collect::<Vec<_>>().join(", ");
        bail!(
            "--generator cannot satisfy the secret's required character sets ({sets}); include them in the \
             alphabet or replace them with --require ('' clears them)"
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

    /// Regression test: `--generator 24` silently dropped the character requirements.
    #[test]
    fn new_generator_keeps_requirements() {
        let (alphabet, sets) = ("abcdefghijkmnpqrstuvwxyz23456789!#%", ["23456789", "!#%"]);
        let with_length = |length| GeneratorInfo::new(length, Some(alphabet.to_owned()));
        let current = with_length(20).requiring(sets);
        assert_eq!(inherit_requirements(&current, with_length(24)).unwrap(), with_length(24).requiring(sets));
        // The default alphabet has no `!`.
        let refusal = inherit_requirements(&current, GeneratorInfo::new(24, None)).unwrap_err().to_string();
        assert!(refusal.contains("(23456789, !#%)") && refusal.contains("--require"), "{refusal}");
        assert_eq!(inherit_requirements(&with_length(20), with_length(24)).unwrap(), with_length(24));
    }
}
