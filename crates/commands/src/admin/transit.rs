//! `hyperion-vault transit`: encrypts and signs with keys that stay on the server.

mod key;

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, bail, ensure};
use clap::{Args, Subcommand};
use hyperion_vault_admin::{KeyUse, SignatureScheme, Transit};
use hyperion_vault_core::limits::VALUE_BYTES_MAX;
use hyperion_vault_core::text_file;
use serde_json::json;
use zeroize::Zeroizing;

use super::administer;
use crate::input::{display_name, read_bytes};
use crate::output::{self, Format, TERMINAL_REFUSAL, printable, secret_line};
use crate::remote::Remote;
use crate::value_input::{self, InputMode};

const DATA_BYTES_MAX: u64 = VALUE_BYTES_MAX as u64;
/// Allows for base64 and UTF-16.
const ENCODED_BYTES_MAX: u64 = 3 * DATA_BYTES_MAX;
/// Starts every ciphertext and signature.
const VERSION_PREFIX: &str = "vault:v";
const STANDARD_INPUT: &str = "-";
const EMPTY_INPUT_HINT: &str = "to use empty data, pass - as the file";

/// Encrypt, decrypt and sign with keys that stay on the server
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault mount create transit --type transit
  hyperion-vault transit key create orders
  hyperion-vault transit encrypt orders card.txt > card.enc")]
pub struct TransitArgs {
    #[command(subcommand)]
    command: TransitCommand,
    /// Path of the Transit mount
    #[arg(long, value_name = "PATH", default_value = "transit", global = true)]
    mount: String,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Subcommand)]
enum TransitCommand {
    Key(key::KeyArgs),
    Encrypt(Encrypt),
    Decrypt(Decrypt),
    Rewrap(Rewrap),
    Sign(Sign),
    Verify(Verify),
}

#[derive(Args)]
struct Operation {
    /// Name of the key
    key: String,
    /// Input file [default: standard input or a prompt]
    file: Option<PathBuf>,
    /// Context of a derived key, such as a tenant's ID. It is not secret
    #[arg(long, value_name = "TEXT")]
    context: Option<String>,
    #[command(flatten)]
    format: Format,
}

#[derive(Args)]
struct Version {
    /// Version of the key to use [default: the latest]
    #[arg(long, value_name = "NUMBER")]
    key_version: Option<u64>,
}

#[derive(Args)]
struct AssociatedData {
    /// Text that is authenticated but not encrypted. Decryption needs the same text
    #[arg(long, value_name = "TEXT")]
    associated_data: Option<String>,
}

#[derive(Args)]
struct Scheme {
    /// Hash algorithm, such as sha2-384 [default: sha2-256]
    #[arg(long, value_name = "NAME")]
    hash: Option<String>,
    /// The input is the binary digest of the data, as from `openssl dgst -sha256 -binary`
    #[arg(long)]
    prehashed: bool,
    /// Padding of an RSA signature [default: pss]
    #[arg(long, value_parser = ["pss", "pkcs1v15"])]
    padding: Option<String>,
}

/// Encrypt up to 1 MiB and print the ciphertext.
///
/// Every byte of the input is encrypted, including a final newline. If the key does not exist and the token has
/// `create` on the route, the server creates it.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault transit encrypt orders card.txt > card.enc
  gzip < report.csv | hyperion-vault transit encrypt tenants --context acme > report.enc")]
struct Encrypt {
    #[command(flatten)]
    operation: Operation,
    #[command(flatten)]
    associated: AssociatedData,
    #[command(flatten)]
    version: Version,
}

/// Decrypt a ciphertext and print the original bytes.
///
/// With --json, the plaintext is in base64.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault transit decrypt orders card.enc > card.txt")]
struct Decrypt {
    #[command(flatten)]
    operation: Operation,
    #[command(flatten)]
    associated: AssociatedData,
    /// Allow printing the plaintext to a terminal
    #[arg(long)]
    reveal: bool,
}

/// Encrypt a ciphertext again with the latest key version, without revealing the plaintext.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault transit rewrap orders card.enc > card.new")]
struct Rewrap {
    #[command(flatten)]
    operation: Operation,
    #[command(flatten)]
    associated: AssociatedData,
    #[command(flatten)]
    version: Version,
}

/// Sign up to 1 MiB, or the digest of a larger file, and print the signature.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault transit sign releases manifest.json > manifest.sig
  openssl dgst -sha256 -binary image.iso | hyperion-vault transit sign releases --prehashed > image.sig")]
struct Sign {
    #[command(flatten)]
    operation: Operation,
    #[command(flatten)]
    scheme: Scheme,
    #[command(flatten)]
    version: Version,
}

/// Verify a signature.
///
/// Exits with 0 if it is valid, and with 1 if not. Pass the same options as to `transit sign`.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault transit verify releases manifest.json --signature-file manifest.sig")]
struct Verify {
    #[command(flatten)]
    operation: Operation,
    /// File that contains the signature
    #[arg(long, value_name = "FILE")]
    signature_file: PathBuf,
    #[command(flatten)]
    scheme: Scheme,
}

pub(super) fn run(args: &TransitArgs) -> anyhow::Result<ExitCode> {
    administer(&args.remote, async |admin| {
        let transit = admin.transit(&args.mount)?;
        match &args.command {
            TransitCommand::Key(args) => key::run(&transit, args).await?,
            TransitCommand::Encrypt(args) => encrypt(&transit, args).await?,
            TransitCommand::Decrypt(args) => decrypt(&transit, args).await?,
            TransitCommand::Rewrap(args) => rewrap(&transit, args).await?,
            TransitCommand::Sign(args) => sign(&transit, args).await?,
            TransitCommand::Verify(args) => return verify(&transit, args).await,
        }
        Ok(ExitCode::SUCCESS)
    })
}

async fn encrypt(transit: &Transit<'_>, args: &Encrypt) -> anyhow::Result<()> {
    let Encrypt { operation, associated, version } = args;
    let plaintext = operation.read("Plaintext", DATA_BYTES_MAX)?;
    let encrypted =
        transit.encrypt(operation.key(version.key_version), &plaintext, associated.bytes()).await?;
    output::print(&operation.format, &encrypted, |encrypted| printable(&encrypted.ciphertext))
}

async fn decrypt(transit: &Transit<'_>, args: &Decrypt) -> anyhow::Result<()> {
    let Decrypt { operation, associated, reveal } = args;
    if io::stdout().is_terminal() && !reveal {
        bail!(TERMINAL_REFUSAL);
    }
    let plaintext =
        transit.decrypt(operation.key(None), &operation.ciphertext()?, associated.bytes()).await?;
    match operation.format.json {
        true => secret_line(&plaintext.to_json()),
        false => output::secret(&plaintext.to_bytes()?),
    }
}

async fn rewrap(transit: &Transit<'_>, args: &Rewrap) -> anyhow::Result<()> {
    let Rewrap { operation, associated, version } = args;
    let key = operation.key(version.key_version);
    let encrypted = transit.rewrap(key, &operation.ciphertext()?, associated.bytes()).await?;
    output::print(&operation.format, &encrypted, |encrypted| printable(&encrypted.ciphertext))
}

async fn sign(transit: &Transit<'_>, args: &Sign) -> anyhow::Result<()> {
    let Sign { operation, scheme, version } = args;
    let input = operation.read("Data", DATA_BYTES_MAX)?;
    let signed = transit.sign(operation.key(version.key_version), &input, scheme.options()).await?;
    output::print(&operation.format, &signed, |signed| printable(&signed.signature))
}

async fn verify(transit: &Transit<'_>, args: &Verify) -> anyhow::Result<ExitCode> {
    let Verify { operation, signature_file, scheme } = args;
    let reads_stdin = |path: &Path| path == Path::new(STANDARD_INPUT);
    ensure!(
        !(reads_stdin(signature_file) && operation.file.as_deref().is_none_or(reads_stdin)),
        "the data and the signature cannot both come from standard input"
    );
    let signature = versioned_text(&read_bytes(signature_file, ENCODED_BYTES_MAX)?)
        .with_context(|| format!("{} does not contain a signature", display_name(signature_file)))?;
    let input = operation.read("Data", DATA_BYTES_MAX)?;
    let is_valid = transit.verify(operation.key(None), &input, &signature, scheme.options()).await?;
    let verdict = if is_valid { "the signature is valid" } else { "the signature is not valid" };
    output::print(&operation.format, &json!({"valid": is_valid}), |_| verdict.to_owned())?;
    Ok(if is_valid { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

impl Operation {
    fn key(&self, version: Option<u64>) -> KeyUse<'_> {
        KeyUse { name: &self.key, context: self.context.as_deref().map(str::as_bytes), version }
    }

    fn read(&self, label: &str, bytes_max: u64) -> anyhow::Result<Zeroizing<Vec<u8>>> {
        match self.file.as_deref() {
            // The error omits the name, which may be the data itself.
            Some(path) if path != Path::new(STANDARD_INPUT) && !path.exists() => {
                bail!(
                    "the input file does not exist; data comes from a file or standard input, never from an argument"
                )
            }
            Some(path) => read_bytes(path, bytes_max),
            None if io::stdin().is_terminal() => {
                let text = value_input::read(label, None, InputMode::Exact, false, EMPTY_INPUT_HINT)?;
                Ok(Zeroizing::new(text.expose().as_bytes().to_vec()))
            }
            None => {
                let bytes = read_bytes(Path::new(STANDARD_INPUT), bytes_max)?;
                // An empty pipe usually means that the producing command failed.
                ensure!(!bytes.is_empty(), "standard input is empty; {EMPTY_INPUT_HINT}");
                Ok(bytes)
            }
        }
    }

    fn ciphertext(&self) -> anyhow::Result<String> {
        versioned_text(&self.read("Ciphertext", ENCODED_BYTES_MAX)?).context("the input is not a ciphertext")
    }
}

/// Parses a ciphertext or signature. Anything else may be plaintext, and is not sent.
fn versioned_text(bytes: &[u8]) -> anyhow::Result<String> {
    let text = text_file::decode(bytes).ok();
    let line = text.as_ref().map(|text| text.trim());
    let line = line.filter(|line| line.starts_with(VERSION_PREFIX) && !line.contains(char::is_whitespace));
    line.map(str::to_owned).with_context(|| format!("expected one line that starts with {VERSION_PREFIX}"))
}

impl AssociatedData {
    fn bytes(&self) -> Option<&[u8]> {
        self.associated_data.as_deref().map(str::as_bytes)
    }
}

impl Scheme {
    fn options(&self) -> SignatureScheme<'_> {
        SignatureScheme {
            hash: self.hash.as_deref(),
            is_prehashed: self.prehashed,
            padding: self.padding.as_deref(),
        }
    }
}
