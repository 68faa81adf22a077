//! The options of `server init`.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::key_mode::{self, KeyMode};

/// Set up a production vault on this machine.
///
/// Asks for what the options leave open, checks the machine, shows its plan, and writes the ordinary settings file. As
/// root under systemd, it leaves a running service. Otherwise it prepares a directory and prints the command that starts
/// the server. Running it again continues an interrupted setup, and never replaces data. With --change, it
/// gives a node that is set up other names, networks, certificates, a key mode or another place for its backups, or begins a move to a
/// master key at Google Cloud or Azure.
#[derive(Args, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
#[command(after_help = "Examples:
  hyperion-vault server init
  hyperion-vault server init --name vault.example.com --master-key aws --kms-key alias/hyperion-vault --key-mode branch
  hyperion-vault server init --master-key azure --kms-key https://example.vault.azure.net/keys/master
  hyperion-vault server init --name vault-2.example.com --join node-2.join
  hyperion-vault server init --change --allow 10.0.0.0/8,192.168.7.0/24
  hyperion-vault server init --kit hyperion-vault-kit.txt --backup latest")]
pub(crate) struct InitArgs {
    /// DNS name or IP address at which clients reach this machine
    #[arg(long, value_name = "HOST", value_parser = parse_host)]
    pub(crate) name: Option<String>,
    /// Port of the API, or HOST:PORT to listen on one interface [default: 8200]
    #[arg(long, value_name = "PORT")]
    pub(crate) listen: Option<String>,
    /// Address at which other nodes reach this one [default: the name, with port 8300]
    #[arg(long, value_name = "HOST:PORT", conflicts_with = "join")]
    pub(crate) node_address: Option<String>,
    /// Prepare this directory instead of a service [default without root or systemd: hyperion-vault-server]
    #[arg(long, value_name = "DIR")]
    #[serde(skip)]
    pub(crate) dir: Option<PathBuf>,

    /// Where the master key is kept
    #[arg(long, value_name = "KIND", conflicts_with = "join")]
    pub(crate) master_key: Option<MasterKey>,
    /// The master key's ID, ARN or alias (aws), its resource name (gcp), URL (azure) or label (pkcs11), or MOUNT/NAME (transit)
    #[arg(long, value_name = "KEY", conflicts_with = "join")]
    pub(crate) kms_key: Option<String>,
    #[arg(long, value_name = "MODE", conflicts_with = "join", help = key_mode::help())]
    pub(crate) key_mode: Option<KeyMode>,
    /// File with the HSM's PIN, the Transit token, Google's credentials or an Azure client secret, which is copied
    #[arg(long, value_name = "FILE")]
    pub(crate) kms_secret_file: Option<PathBuf>,
    /// Address of the server with the Transit engine
    #[arg(long, value_name = "URL")]
    pub(crate) transit_address: Option<String>,
    /// The HSM's PKCS#11 library
    #[arg(long, value_name = "FILE")]
    pub(crate) hsm_module: Option<String>,
    /// Label of the HSM's token
    #[arg(long, value_name = "LABEL")]
    pub(crate) hsm_token_label: Option<String>,
    /// Device or directory that the HSM's library uses; the service gets access to it and joins its group (repeatable)
    #[arg(long, value_name = "PATH")]
    pub(crate) hsm_device: Vec<PathBuf>,

    /// Where the HTTPS certificate comes from
    #[arg(long, value_name = "KIND")]
    pub(crate) tls: Option<Tls>,
    /// PEM file with your own certificate chain, which is copied
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_cert: Option<PathBuf>,
    /// PEM file with its private key, which is copied
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_key: Option<PathBuf>,
    /// Another domain or network that the private CA may certify, for later nodes (repeatable)
    #[arg(long, value_name = "DOMAIN|CIDR")]
    pub(crate) ca_scope: Vec<String>,
    #[command(flatten)]
    #[serde(flatten)]
    pub(crate) acme: super::acme::AcmeArgs,

    /// Networks from which secrets may be read with a token, or `any`
    #[arg(long, value_name = "CIDR,...", value_parser = super::answers::parse_networks)]
    pub(crate) allow: Option<String>,
    /// Destination of daily backups: a directory's full path, s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, the URL of an Azure
    /// container, or `local` for the data directory
    #[arg(long, value_name = "PLACE", value_parser = super::answers::parse_place_option)]
    pub(crate) backup_to: Option<String>,
    /// Where to write the recovery kit [default: hyperion-vault-kit.txt]
    #[arg(long, value_name = "FILE", conflicts_with = "join")]
    pub(crate) save_kit: Option<PathBuf>,
    /// Username of the first admin
    #[arg(long, value_name = "NAME", value_parser = parse_admin, conflicts_with_all = ["join", "kit"])]
    pub(crate) admin: Option<String>,
    /// Another line for the settings file, such as AWS_REGION=eu-west-1; not for secrets (repeatable)
    #[arg(long, value_name = "NAME=VALUE")]
    pub(crate) set: Vec<String>,
    /// Leave out a setting of the join file or kit, or remove one with --change (repeatable)
    #[arg(long, value_name = "NAME", conflicts_with = "admin")]
    pub(crate) unset: Vec<String>,

    /// Join a cluster with the file from `cluster add --join-file`, or - for standard input
    #[arg(long, value_name = "FILE", conflicts_with = "kit")]
    pub(crate) join: Option<PathBuf>,
    /// Rebuild a lost vault from this recovery kit and a backup
    #[arg(long, value_name = "FILE")]
    pub(crate) kit: Option<PathBuf>,
    /// A kit or age key file with the current recovery key: for --kit, or for --save-kit on a node that is set up
    #[arg(long, value_name = "FILE", conflicts_with_all = ["join", "admin", "new_link"])]
    pub(crate) identity: Option<PathBuf>,
    /// The backup to rebuild from: a file, or `latest` in the kit's destination
    #[arg(long, value_name = "FILE", requires = "kit")]
    pub(crate) backup: Option<PathBuf>,
    /// Replace the first admin's link, if it was lost or has expired; restarts the service
    #[arg(long, conflicts_with_all = ["join", "kit"])]
    #[serde(skip)]
    pub(crate) new_link: bool,
    /// With --new-link, also remove the admin's password and second factor, so that they can choose new ones
    #[arg(long, requires = "new_link")]
    #[serde(skip)]
    pub(crate) reset_login: bool,
    /// Apply the other options, or your edits of vault.env, to a node that is set up; goes back if it does not start
    #[arg(long, conflicts_with_all = ["new_link", "identity"])]
    #[serde(skip)]
    pub(crate) change: bool,
    /// With --change, replace the private CA; every client then needs the new fingerprint
    #[arg(long, requires = "change")]
    #[serde(skip)]
    pub(crate) new_ca: bool,

    /// Run the checks and show the plan, but change nothing
    #[arg(long)]
    #[serde(skip)]
    pub(crate) dry_run: bool,
    /// Skip the confirmation prompt
    #[arg(long)]
    #[serde(skip)]
    pub(crate) yes: bool,
}

impl InitArgs {
    pub(crate) fn is_new_vault(&self) -> bool {
        self.join.is_none() && self.kit.is_none()
    }

    /// The given options that describe the node, by name.
    pub(super) fn given(&self) -> anyhow::Result<Map<String, Value>> {
        let absent = serde_json::to_value(InitArgs::default())?;
        let mut options: Map<String, Value> = serde_json::from_value(serde_json::to_value(self)?)?;
        options.retain(|option, value| absent.get(option) != Some(&*value));
        Ok(options)
    }

    /// The given options that `is_wanted` selects by name.
    pub(super) fn only(&self, is_wanted: impl Fn(&str) -> bool) -> anyhow::Result<InitArgs> {
        let mut options = self.given()?;
        options.retain(|option, _| is_wanted(option));
        Ok(serde_json::from_value(options.into())?)
    }

    /// The settings in --set and --unset.
    pub(super) fn named_settings(&self) -> impl Iterator<Item = &str> {
        self.set.iter().chain(&self.unset).filter_map(|text| text.split('=').next())
    }
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum MasterKey {
    /// AWS KMS
    Aws,
    /// Google Cloud KMS
    Gcp,
    /// Azure Key Vault or Managed HSM
    Azure,
    /// A hardware security module (HSM)
    Pkcs11,
    /// The Transit engine of OpenBao or Vault
    Transit,
    /// A key file: anyone who gets this machine's disk, or a snapshot of it, can read every secret
    File,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Tls {
    /// Let's Encrypt or another ACME service; the server renews the certificate
    Acme,
    /// A new certificate authority, which clients recognize by its fingerprint
    PrivateCa,
    /// A certificate that you have, and renew yourself
    Own,
}

pub(super) fn parse_host(text: &str) -> Result<String, String> {
    if let Ok(address) = text.trim_matches(['[', ']']).parse::<IpAddr>() {
        let reason = "must be an address that clients can connect to";
        return if address.is_unspecified() { Err(reason.to_owned()) } else { Ok(address.to_string()) };
    }
    let name = text.strip_suffix('.').unwrap_or(text);
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.trim_matches('-') == label
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    let is_numeric =
        name.rsplit('.').next().is_some_and(|last| last.bytes().all(|byte| byte.is_ascii_digit()));
    if name.len() > 253 || is_numeric || !name.split('.').all(is_label) {
        return Err("must be a DNS name or an IP address, without a scheme or port".to_owned());
    }
    Ok(name.to_ascii_lowercase())
}

pub(super) fn parse_admin(text: &str) -> Result<String, String> {
    let is_valid = text.len() <= 64
        && text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-@".contains(&byte));
    let reason = "must be up to 64 letters, digits and ._-@, and start with a letter or digit";
    if is_valid { Ok(text.to_ascii_lowercase()) } else { Err(reason.to_owned()) }
}
