//! The settings that a recovery kit holds, in a form that can be compared and that reveals no secret.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf, absolute};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use hmac::{Hmac, KeyInit, Mac};
use hyperion_vault_core::host_port;
use hyperion_vault_core::text_file;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use x509_parser::extensions::GeneralName;
use zeroize::Zeroizing;

use super::agreement::{SHARED, normalized};
use super::environment::{Environment, parse_flag};
use super::settings_table::{
    self as table, Setting, Sharing, Values, is_for_unused_cloud, is_library_variable, shown,
};

/// The starts of the names of the settings that a kit omits, because a rebuild makes new keys.
pub const NOT_IN_KIT: [&str; 3] = ["VAULT_LOCAL_", "VAULT_CLUSTER_", "VAULT_RAFT_TLS_"];
/// They are changed for a while to find a fault, and a rebuild does not depend on them.
const NOT_COMPARED: [Setting; 2] = [table::LOG, table::LOG_FORMAT];
const NETWORKS: [Setting; 3] = [table::ALLOWED_IPS, table::METRICS_ALLOWED_IPS, table::TRUSTED_PROXIES];
/// Files that every renewal of a certificate replaces.
const RENEWED: [&str; 3] =
    [table::TLS_KEY.name, table::TRANSIT_CLIENT_CERT.name, table::TRANSIT_CLIENT_KEY.name];
/// Public values and generated keys, which a plain hash does not help to guess.
const HASHED: [&str; 8] = [
    table::TLS_CA_CERT.name,
    table::TLS_CLIENT_CA.name,
    table::ACME_ACCOUNT_KEY.name,
    table::ACME_CA_FILE.name,
    table::TRANSIT_CA_FILE.name,
    table::TARGET_CA_FILE.name,
    "AWS_ACCESS_KEY_ID",
    "AWS_CA_BUNDLE",
];
const MAC_CONTEXT: &[u8] = b"hyperion-vault kit summary 1\0";

/// By the name of the setting. A setting that has its default is left out.
pub type Summary = BTreeMap<String, Value>;

/// Nodes store and exchange it as JSON, so names of variants and fields must not change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Value {
    /// It may be printed.
    Text(String),
    Hash(String),
    /// A PIN or password could be guessed from a hash, so this is a MAC under the cluster secret that `key_id` names.
    Credential {
        key_id: String,
        mac: String,
    },
    /// Only that it is set.
    Present,
}

type LibraryVariables = Vec<(String, Zeroizing<String>)>;

/// Makes the [`Summary`] of a node or of a kit.
#[derive(Clone)]
pub struct KitSettings {
    at_start: Summary,
    /// They are read again each time, because they can be replaced while the server runs.
    files: BTreeMap<String, PathBuf>,
    cluster_secret: Option<Zeroizing<Vec<u8>>>,
    /// Whether the settings are like those that `server init` writes, so that there should be a kit.
    pub expects_kit: bool,
    /// Whether this is a test copy of a vault. It differs from the kit on purpose, and must not ask for a new one.
    pub is_copy: bool,
    /// All of `VAULT_TLS_NAMES`. Only a comparison with the peers tells which are this node's own.
    pub(crate) names: Vec<String>,
}

impl KitSettings {
    /// Unlike [`Settings::from_env`](super::Settings::from_env), this accepts incomplete settings.
    pub fn from_env(
        vars: impl Iterator<Item = (OsString, OsString)>,
        read_file: impl FnMut(&Path) -> io::Result<Zeroizing<Vec<u8>>>,
    ) -> KitSettings {
        let vars = Vec::from_iter(vars);
        let libraries = library_variables(&vars);
        KitSettings::read(&Environment::collect(vars.into_iter(), read_file), &libraries)
    }

    pub(super) fn read(env: &Environment, libraries: &LibraryVariables) -> KitSettings {
        let mut kit = KitSettings {
            at_start: Summary::new(),
            files: BTreeMap::new(),
            names: host_names(text_of(env, &table::TLS_NAMES).unwrap_or_default()).collect(),
            cluster_secret: env.bytes(&table::CLUSTER_SECRET).map(|secret| Zeroizing::new(secret.to_vec())),
            expects_kit: text_of(env, &table::FORM_CLUSTER).and_then(parse_flag) == Some(false)
                && text_of(env, &table::RECOVERY_RECIPIENTS).is_some_and(|list| !list.is_empty()),
            is_copy: text_of(env, &table::BACKUP_READ_ONLY).and_then(parse_flag) == Some(true),
        };
        let is_used = |setting: &Setting| !is_for_unused_cloud(setting.name, |user| env.is_set(user));
        for setting in table::TABLE.iter().copied().filter(|setting| is_compared(setting) && is_used(setting))
        {
            let Some(text) = text_of(env, setting) else { continue };
            if setting.is_secret() {
                kit.add(setting.name, text);
                kit.files.extend(env.file_of(setting).map(|path| (setting.name.to_owned(), path)));
                continue;
            }
            let text = portable(env, setting, text);
            if text != setting.default.value().map(|text| portable(env, setting, text)).unwrap_or_default() {
                kit.add(setting.name, &text);
            }
        }
        for (name, text) in libraries {
            kit.add(name, text);
        }
        kit
    }

    fn add(&mut self, name: &str, text: &str) {
        // The CA's certificate stands for its key.
        let value = if RENEWED.contains(&name) || name == table::TLS_CA_KEY.name {
            Value::Present
        } else if Sharing::of(name) == Sharing::File {
            self.files.insert(name.to_owned(), text.into());
            Value::Present
        } else if shown(name, text) == text {
            Value::Text(text.to_owned())
        } else {
            self.conceal(name, text)
        };
        self.at_start.insert(name.to_owned(), value);
    }

    /// A file that cannot be read keeps what was known about it at the start.
    pub fn summary(&self, mut read_file: impl FnMut(&Path) -> io::Result<Zeroizing<Vec<u8>>>) -> Summary {
        let mut summary = self.at_start.clone();
        for (name, path) in &self.files {
            if let Some(text) = read_file(path).ok().and_then(|bytes| text_file::decode(&bytes).ok()) {
                summary.insert(name.clone(), self.conceal(name, &text));
            }
        }
        summary
    }

    fn conceal(&self, name: &str, content: &str) -> Value {
        let content = text_file::without_mark(content).trim();
        if name == table::TLS_CERT.name {
            return hash(&certified_names(content).unwrap_or_default());
        }
        if HASHED.contains(&name) {
            return hash(content);
        }
        let macs = self.mac("", "").zip(self.mac(name, content));
        macs.map_or(Value::Present, |(key_id, mac)| Value::Credential { key_id, mac })
    }

    fn mac(&self, name: &str, content: &str) -> Option<String> {
        let mut mac = Hmac::<Sha256>::new_from_slice(self.cluster_secret.as_ref()?).ok()?;
        for part in [MAC_CONTEXT, name.as_bytes(), b"\0", content.as_bytes()] {
            mac.update(part);
        }
        Some(STANDARD_NO_PAD.encode(mac.finalize().into_bytes()))
    }
}

/// Whether every node must match the kit. Other settings can differ from node to node, so one match is enough.
pub(crate) fn must_agree(name: &str) -> bool {
    // The nodes agree only on whether these are set.
    let may_differ = [table::TLS_CERT.name, table::BACKUP_DIR.name, table::AUDIT_DEVICE_DIR.name];
    !may_differ.contains(&name) && SHARED.iter().any(|setting| setting.name == name)
}

pub(super) fn library_variables(vars: &[(OsString, OsString)]) -> LibraryVariables {
    let texts = vars.iter().filter_map(|(name, value)| name.to_str().zip(value.to_str()));
    let known = texts.filter(|(name, value)| is_library_variable(name) && !value.is_empty());
    known.map(|(name, value)| (name.to_owned(), Zeroizing::new(value.to_owned()))).collect()
}

fn is_compared(setting: &Setting) -> bool {
    Sharing::of(setting.name) != Sharing::Nothing
        && !NOT_COMPARED.contains(setting)
        && !NOT_IN_KIT.iter().any(|prefix| setting.name.starts_with(prefix))
}

fn text_of<'a>(env: &'a Environment, setting: &Setting) -> Option<&'a str> {
    std::str::from_utf8(env.bytes(setting)?).ok()
}

fn hash(content: &str) -> Value {
    Value::Hash(STANDARD_NO_PAD.encode(Sha256::digest(content)))
}

/// Leaves out the spelling, and the part of a value that belongs to one machine.
fn portable(env: &Environment, setting: &Setting, text: &str) -> String {
    match setting.values {
        _ if *setting == table::BACKUP_DIR => backup_directory(env, text).unwrap_or_else(|_| text.to_owned()),
        _ if Sharing::of(setting.name) == Sharing::Port => listener(text),
        _ if [table::TLS_NAMES, table::TLS_CA_NAMES].contains(setting) => vault_names(env, text),
        _ if NETWORKS.contains(setting) => normalized(
            setting,
            &Vec::from_iter(text.split(',').map(str::trim).map(without_host_prefix)).join(","),
        ),
        Values::Path => text.to_owned(),
        Values::Number { .. } | Values::Words(_) | Values::Text(_) | Values::List(_) | Values::Secret => {
            normalized(setting, text)
        }
    }
}

fn without_host_prefix(network: &str) -> &str {
    network.strip_suffix(if network.contains(':') { "/128" } else { "/32" }).unwrap_or(network)
}

fn backup_directory(env: &Environment, text: &str) -> io::Result<String> {
    let directory = PathBuf::from_iter(absolute(text)?.components());
    Ok(match directory.strip_prefix(absolute(text_of(env, &table::DATA_DIR).unwrap_or("."))?) {
        Ok(inside) => format!("(data directory)/{}", inside.display()),
        Err(_) => directory.display().to_string(),
    })
}

/// Whether another machine can listen at the same address.
#[must_use]
pub fn is_portable_listener(address: &str) -> bool {
    address.starts_with("localhost:")
        || address.parse::<SocketAddr>().is_ok_and(|at| at.ip().is_unspecified() || at.ip().is_loopback())
}

fn listener(address: &str) -> String {
    let own = host_port::split(address).1.filter(|_| !is_portable_listener(address));
    own.map_or_else(|| address.to_owned(), |port| format!("(one interface):{port}"))
}

/// The first name is the vault's. On a node with peers, the others are its own.
fn vault_names(env: &Environment, text: &str) -> String {
    let peers = text_of(env, &table::PEERS).unwrap_or_default().to_ascii_lowercase();
    let mut names = host_names(text);
    let first = names.next();
    let others = names.filter(|name| !peers.contains(',') && !peers.contains(&format!("={name}:")));
    Vec::from_iter(first.into_iter().chain(BTreeSet::from_iter(others))).join(",")
}

fn host_names(list: &str) -> impl Iterator<Item = String> {
    list.split(',').map(|name| name.trim().to_ascii_lowercase()).filter(|name| !name.is_empty())
}

/// What a renewal leaves unchanged.
fn certified_names(pem: &str) -> Option<String> {
    let leaf = CertificateDer::from_pem_slice(pem.as_bytes()).ok()?;
    let (_, parsed) = x509_parser::parse_x509_certificate(&leaf).ok()?;
    let extension = parsed.subject_alternative_name().ok()??;
    let names = extension.value.general_names.iter().filter_map(|name| match name {
        GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
        GeneralName::IPAddress(bytes) => Some(STANDARD_NO_PAD.encode(bytes)),
        _ => None,
    });
    Some(Vec::from_iter(BTreeSet::from_iter(names)).join(","))
}
