//! Configures the Raft node's listen address and transport security.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::sync::Arc;

use hyperion_vault_core::host_port::HostPort;
use hyperion_vault_core::ports::{Clock, Entropy};
use hyperion_vault_raft::tls::{NodeTls, TlsError, TransportSecurity};
use hyperion_vault_raft::{NodeConfig, RANDOM_ID_BYTES};

use crate::config::{PeerSecurity, Settings};

/// Builds the Raft configuration from the settings.
///
/// # Errors
/// Fails if the TLS identity cannot be loaded or derived.
pub(super) fn node_config(
    settings: &Settings,
    clock: Arc<dyn Clock>,
    entropy: &dyn Entropy,
) -> Result<NodeConfig, TlsError> {
    let mut random = [0; RANDOM_ID_BYTES];
    entropy.fill(&mut random);
    let node = &settings.node;
    let mut config = NodeConfig::new(node.id, random);
    config.forms_cluster = node.forms_cluster;
    if let Some(level) = node.feature_level_override {
        config.feature_level = level;
    }
    // Without an address or peer credentials, the node runs standalone.
    let (Some(address), Some(security)) = (node.own_address(), &settings.peer_security) else {
        return Ok(config);
    };
    config.address = address.to_string();
    config.listen = Some(listen(address));
    config.peers = node.peers.iter().map(|(id, address)| (*id, address.to_string())).collect();
    config.peers = super::known_members::read(settings).unwrap_or(config.peers);
    config.security = transport_security(security, node.id, clock)?;
    Ok(config)
}

/// Uses the wildcard address if the host is a DNS name, because it may not resolve to a local interface.
fn listen(own: &HostPort) -> SocketAddr {
    match own.host.parse::<IpAddr>() {
        Ok(address) => SocketAddr::new(address, own.port),
        Err(_) => SocketAddr::new(wildcard_address(), own.port),
    }
}

/// Prefers a dual-stack IPv6 socket, and falls back to IPv4 if the kernel lacks IPv6.
fn wildcard_address() -> IpAddr {
    match TcpListener::bind((Ipv6Addr::UNSPECIFIED, 0)) {
        Ok(_) => Ipv6Addr::UNSPECIFIED.into(),
        Err(_) => Ipv4Addr::UNSPECIFIED.into(),
    }
}

fn transport_security(
    security: &PeerSecurity,
    node_id: u64,
    clock: Arc<dyn Clock>,
) -> Result<TransportSecurity, TlsError> {
    let tls = match security {
        PeerSecurity::Plain => return Ok(TransportSecurity::Plain),
        PeerSecurity::Files(files) => NodeTls::from_files(files.clone(), node_id, clock)?,
        PeerSecurity::Secret(secret) | PeerSecurity::MasterKey(secret) => {
            NodeTls::derived(secret, node_id, clock)?
        }
    };
    Ok(TransportSecurity::Tls(Arc::new(tls)))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::panic)]
mod tests {
    use std::ffi::OsString;

    use hyperion_vault_fixtures::clock::MockClock;

    use super::*;
    use hyperion_vault_platform::OsEntropy;

    /// Builds the configuration for `vars` in local KMS mode.
    fn config(vars: &[(&str, &str)]) -> NodeConfig {
        let basic = [
            ("VAULT_KMS_MODE", "local"),
            ("VAULT_LOCAL_MASTER_KEY", "AwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwM="),
        ];
        let vars =
            basic.iter().chain(vars).map(|(name, value)| (OsString::from(name), OsString::from(value)));
        let no_files = |_: &std::path::Path| Err(std::io::ErrorKind::NotFound.into());
        let settings = Settings::from_env(vars, no_files).unwrap_or_else(|errors| panic!("{errors:?}")).0;
        node_config(&settings, MockClock::new(), &OsEntropy).unwrap()
    }

    #[test]
    fn standalone_node_does_not_listen() {
        let config = config(&[]);
        assert_eq!((config.listen, config.address.as_str(), config.peers.len()), (None, "", 0));
    }

    #[test]
    fn listens_on_own_ip_or_wildcard_address() {
        let peers = ("VAULT_PEERS", "1=127.0.0.1:8301,2=vault-2.internal:8302,3=[::1]:8303");
        let listen = |id| config(&[peers, ("NODE_ID", id)]).listen.unwrap();
        assert_eq!(listen("1").to_string(), "127.0.0.1:8301");
        assert_eq!(listen("3").to_string(), "[::1]:8303");
        let everywhere = listen("2");
        assert!(everywhere.ip().is_unspecified() && everywhere.port() == 8302, "{everywhere}");
    }

    #[test]
    fn peer_tls_is_enabled_by_default() {
        let peers = ("VAULT_PEERS", "1=127.0.0.1:8301,2=127.0.0.1:8302");
        for vars in [&[peers][..], &[peers, ("VAULT_CLUSTER_SECRET", "sixteen-bytes-ok")]] {
            assert!(matches!(config(vars).security, TransportSecurity::Tls(_)));
        }
        assert!(matches!(config(&[peers, ("VAULT_RAFT_TLS", "off")]).security, TransportSecurity::Plain));
    }

    #[test]
    fn applies_feature_level_override() {
        assert_eq!(config(&[("HYPERION_VAULT_PRETEND_FEATURE_LEVEL", "1")]).feature_level, 1);
    }
}
