//! `transit key`: creates, rotates and deletes Transit keys.

use anyhow::bail;
use clap::{Args, Subcommand};
use hyperion_vault_admin::{KeySettings, NewKey, Transit};
use serde_json::json;

use crate::admin::{Confirmation, NOTHING_TO_CHANGE, details, report_name, say};
use crate::duration::parse_secs;
use crate::output::{self, Format, printable};

const LEADING_FIELDS: [&str; 4] = ["name", "type", "latest_version", "min_decryption_version"];

/// Create, rotate and delete keys
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault transit key create orders")]
pub(super) struct KeyArgs {
    #[command(subcommand)]
    command: KeyCommand,
}

#[derive(Subcommand)]
enum KeyCommand {
    Create(CreateKey),
    List(ListKeys),
    Show(ShowKey),
    Rotate(RotateKey),
    Config(ConfigureKey),
    Delete(DeleteKey),
}

/// Create a key.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault transit key create orders --rotate-every 90d
  hyperion-vault transit key create releases --type ecdsa-p256")]
struct CreateKey {
    /// Name of the key
    name: String,
    /// Key type, such as chacha20-poly1305, ed25519, ecdsa-p256 or rsa-3072
    #[arg(long = "type", value_name = "TYPE", default_value = "aes256-gcm96")]
    key_type: String,
    /// Derive a separate key for each --context
    #[arg(long)]
    derived: bool,
    /// Give equal plaintexts in one context equal ciphertexts; implies --derived
    #[arg(long)]
    convergent: bool,
    /// Size of a key of type hmac
    #[arg(long, value_name = "BYTES")]
    key_size: Option<u64>,
    #[command(flatten)]
    settings: Settings,
    #[command(flatten)]
    format: Format,
}

#[derive(Args)]
struct Settings {
    /// Allow exporting the key. This cannot be undone
    #[arg(long)]
    exportable: bool,
    /// Allow a plaintext backup of an exportable key. This cannot be undone
    #[arg(long)]
    allow_plaintext_backup: bool,
    /// Rotate the key at this interval, such as 90d; 0 turns that off
    #[arg(long, value_name = "TIME", value_parser = parse_secs)]
    rotate_every: Option<u64>,
}

/// List the names of the keys.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault transit key list")]
struct ListKeys {
    #[command(flatten)]
    format: Format,
}

/// Show a key's type, versions and settings.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault transit key show orders
  hyperion-vault transit key show releases --public-key > releases.pem")]
struct ShowKey {
    /// Name of the key
    name: String,
    /// Print only the public key of the latest version
    #[arg(long, conflicts_with = "json")]
    public_key: bool,
    #[command(flatten)]
    format: Format,
}

/// Add a key version, which new ciphertexts and signatures then use.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault transit key rotate orders")]
struct RotateKey {
    /// Name of the key
    name: String,
    #[command(flatten)]
    format: Format,
}

/// Change a key's settings.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault transit key config orders --min-decryption-version 2")]
struct ConfigureKey {
    /// Name of the key
    name: String,
    /// Oldest version that may decrypt or verify
    #[arg(long, value_name = "NUMBER")]
    min_decryption_version: Option<u64>,
    /// Oldest version that may encrypt or sign; 0 sets no limit
    #[arg(long, value_name = "NUMBER")]
    min_encryption_version: Option<u64>,
    /// Allow deleting the key
    #[arg(long, value_name = "BOOL")]
    deletion_allowed: Option<bool>,
    #[command(flatten)]
    settings: Settings,
    #[command(flatten)]
    format: Format,
}

/// Permanently delete a key, after which its ciphertexts cannot be decrypted.
///
/// Allow it first with `transit key config NAME --deletion-allowed true`.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault transit key delete orders --yes")]
struct DeleteKey {
    /// Name of the key
    name: String,
    #[command(flatten)]
    confirmation: Confirmation,
}

pub(super) async fn run(transit: &Transit<'_>, args: &KeyArgs) -> anyhow::Result<()> {
    match &args.command {
        KeyCommand::Create(args) => create(transit, args).await,
        KeyCommand::List(args) => details::list_names(&args.format, "NAME", &transit.keys().await?),
        KeyCommand::Show(args) if args.public_key => {
            details::print_text(&format!("{}\n", transit.public_key(&args.name).await?.trim_end()))
        }
        KeyCommand::Show(args) => {
            details::show(&args.format, &transit.key(&args.name).await?, &LEADING_FIELDS)
        }
        KeyCommand::Rotate(RotateKey { name, format }) => {
            let version = transit.rotate_key(name).await?;
            let suffix = version.map(|version| format!(" to version {version}")).unwrap_or_default();
            let result = json!({"name": name, "version": version});
            output::print(format, &result, |_| printable(&format!("rotated key {name}{suffix}")))
        }
        KeyCommand::Config(args) => configure(transit, args).await,
        KeyCommand::Delete(DeleteKey { name, confirmation }) => {
            let warning =
                format!("The key {name} will be deleted. Its ciphertexts can then never be decrypted.");
            confirmation.require(&warning, name)?;
            transit.delete_key(name).await?;
            say(&format!("deleted key {name}"))
        }
    }
}

async fn create(transit: &Transit<'_>, args: &CreateKey) -> anyhow::Result<()> {
    let new = NewKey {
        key_type: args.key_type.clone(),
        is_derived: args.derived,
        is_convergent: args.convergent,
        size_bytes: args.key_size,
    };
    transit.create_key(&args.name, &new, &args.settings.change()).await?;
    report_name(&args.format, "created key", &args.name)
}

async fn configure(transit: &Transit<'_>, args: &ConfigureKey) -> anyhow::Result<()> {
    let settings = KeySettings {
        min_decryption_version: args.min_decryption_version,
        min_encryption_version: args.min_encryption_version,
        deletion_allowed: args.deletion_allowed,
        ..args.settings.change()
    };
    if settings == KeySettings::default() {
        bail!(NOTHING_TO_CHANGE);
    }
    transit.configure_key(&args.name, &settings).await?;
    report_name(&args.format, "updated key", &args.name)
}

impl Settings {
    fn change(&self) -> KeySettings {
        KeySettings {
            exportable: self.exportable,
            allow_plaintext_backup: self.allow_plaintext_backup,
            rotation_period_secs: self.rotate_every,
            ..KeySettings::default()
        }
    }
}
