//! Authentication and encryption between nodes.

use hyperion_vault_api::text::SecretText;
use hyperion_vault_raft::tls::{CLUSTER_SECRET_BYTES_MIN, ClusterSecret, PkiFiles};

use super::environment::Environment;
use super::error::Warning;
use super::keys::{Keys, KmsMode};
use super::node::Node;
use super::settings_table::{
    CLUSTER_SECRET, LOCAL_MASTER_KEY, LOCAL_PREVIOUS_KEYS, RAFT_TLS, RAFT_TLS_CA, RAFT_TLS_CERT,
    RAFT_TLS_KEY, Setting,
};

/// How peer connections are secured. Does not implement `Debug`, because it may contain a secret.
pub enum PeerSecurity {
    /// No TLS. The network must be trusted.
    Plain,
    /// Certificates are derived from the configured cluster secret.
    Secret(SecretText),
    /// Certificates are derived from a secret that is itself derived from the local master key.
    MasterKey(ClusterSecret),
    /// Certificates are issued by the operator's CA.
    Files(PkiFiles),
}

impl PeerSecurity {
    /// Returns `None` if TLS is on but no peer credentials are configured.
    pub(super) fn read(env: &mut Environment, node: &Node, keys: &Keys) -> Option<PeerSecurity> {
        let tls = env.choice(&RAFT_TLS, Tls::parse);
        let (secret, files) = (read_secret(env), read_files(env));
        if env.is_set(&CLUSTER_SECRET) && env.is_set(&RAFT_TLS_CERT) {
            env.reject(&CLUSTER_SECRET, format!("set together with {}; set only one", RAFT_TLS_CERT.name));
        }
        let configured = FILES.iter().any(|file| env.is_set(file)) || env.is_set(&CLUSTER_SECRET);
        let local = matches!(keys.mode, KmsMode::Local { .. });
        let master_key = local && env.is_set(&LOCAL_MASTER_KEY);
        if node.has_others() && tls == Tls::On && !configured && !master_key {
            env.reject(&CLUSTER_SECRET, missing_credentials_message(local));
        } else if node.has_others() && local && !master_key {
            let reason = "not set, but all nodes need the same master key to decrypt secrets";
            env.reject(&LOCAL_MASTER_KEY, reason);
        }
        match (tls, secret, files) {
            (Tls::Off, ..) => {
                if !node.is_loopback() {
                    env.warn(Warning::PlainRaft);
                }
                Some(PeerSecurity::Plain)
            }
            (Tls::On, _, Some(files)) => Some(PeerSecurity::Files(files)),
            (Tls::On, Some(secret), None) => Some(PeerSecurity::Secret(secret)),
            (Tls::On, None, None) if master_key => {
                if node.has_others() && env.is_set(&LOCAL_PREVIOUS_KEYS) {
                    env.warn(Warning::ClusterSecretChanged);
                }
                from_master_key(keys)
            }
            (Tls::On, None, None) => {
                if !node.peers.is_empty() && !node.has_others() {
                    env.warn(Warning::NoPeerCredentials);
                }
                None
            }
        }
    }
}

#[derive(Default, Clone, Copy, PartialEq, Eq)]
enum Tls {
    #[default]
    On,
    Off,
}

impl Tls {
    fn parse(word: &str) -> Option<Tls> {
        match word {
            "on" => Some(Tls::On),
            "off" => Some(Tls::Off),
            _ => None,
        }
    }
}

const FILES: [&Setting; 3] = [&RAFT_TLS_CERT, &RAFT_TLS_KEY, &RAFT_TLS_CA];

/// Returns `None` unless a valid local master key is configured.
fn from_master_key(keys: &Keys) -> Option<PeerSecurity> {
    let KmsMode::Local { master_key, .. } = &keys.mode else { return None };
    let secret = ClusterSecret::from_bytes(master_key.as_ref()?.cluster_secret());
    Some(PeerSecurity::MasterKey(secret))
}

fn read_secret(env: &mut Environment) -> Option<SecretText> {
    // Keep the exact bytes, because older nodes derive their certificates from them.
    let secret = env.raw_secret(&CLUSTER_SECRET)?;
    if secret.expose().len() < CLUSTER_SECRET_BYTES_MIN {
        env.reject(&CLUSTER_SECRET, format!("is shorter than {CLUSTER_SECRET_BYTES_MIN} bytes"));
    }
    Some(secret)
}

/// An incomplete set of files is an error and never falls back to derived certificates.
fn read_files(env: &mut Environment) -> Option<PkiFiles> {
    let [certificate, key, ca] = FILES.map(|file| env.path(file));
    if let Some(configured) = FILES.iter().find(|file| env.is_set(file)) {
        for missing in FILES {
            if !env.is_set(missing) {
                env.reject(missing, format!("required when {} is set", configured.name));
            }
        }
    }
    Some(PkiFiles { certificate: certificate?, key: key?, ca: ca? })
}

fn missing_credentials_message(local: bool) -> String {
    let derived = match local {
        true => format!("or {}, from which it is derived; ", LOCAL_MASTER_KEY.name),
        false => String::new(),
    };
    format!(
        "not set, but nodes must authenticate each other: set it to the same value on every node; {derived}or \
         {}, {} and {}; or {}=off on a trusted network",
        RAFT_TLS_CERT.name, RAFT_TLS_KEY.name, RAFT_TLS_CA.name, RAFT_TLS.name
    )
}
