//! Warns of DNS records with which Let's Encrypt may fail to validate a name.
//!
//! It ignores private addresses, and tries only one address of each IP version. Neither stops the setup, because this
//! machine may see other records than the public does.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use hyperion_vault_server::config::settings_table::{ACME_DIRECTORY, TLS_NAMES};

use crate::init::draft::Draft;

pub(crate) async fn warnings(draft: &Draft) -> Vec<String> {
    let mut warnings = Vec::new();
    if !draft.get(ACME_DIRECTORY.name).is_some_and(is_lets_encrypt) {
        return warnings;
    }
    for (position, name) in draft.get(TLS_NAMES.name).unwrap_or_default().split(',').enumerate() {
        let name = name.trim();
        warnings.extend(match hyperion_vault_dns::resolve_current(name, 0).await {
            Ok(found) => warning(name, position == 0, &found.iter().map(SocketAddr::ip).collect()),
            Err(error) => Some(format!("Let's Encrypt needs a DNS record for {name} ({error})")),
        });
    }
    warnings
}

/// Includes its staging service.
pub(super) fn is_lets_encrypt(directory: &str) -> bool {
    directory.split('/').nth(2).is_some_and(|host| host.ends_with(".api.letsencrypt.org"))
}

/// Whether the service would connect to this address.
pub(crate) fn can_reach(directory: &str, address: IpAddr) -> bool {
    !is_lets_encrypt(directory) || !is_private(address)
}

fn warning(name: &str, is_shared: bool, addresses: &BTreeSet<IpAddr>) -> Option<String> {
    let public: Vec<_> = addresses.iter().filter(|address| !is_private(**address)).collect();
    if public.is_empty() {
        // Debian gives a machine's own name a loopback address, which says nothing about the DNS.
        let address = addresses.iter().find(|address| !address.is_loopback())?;
        let remedy =
            if is_shared { "use --tls private-ca" } else { "pass the vault's shared name as --name" };
        return Some(format!(
            "{name} has the private address {address} here, and Let's Encrypt connects only to public ones. \
             Unless the public DNS has another, {remedy}"
        ));
    }
    let ipv4_count = public.iter().filter(|address| address.is_ipv4()).count();
    (ipv4_count > 1 || public.len() - ipv4_count > 1).then(|| {
        format!(
            "{name} has several addresses, and Let's Encrypt does not try them all. Remove the record of any node \
             that is not running"
        )
    })
}

fn is_private(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(address) => {
            // RFC 6598, which overlay networks use.
            let is_carrier_nat = matches!(address.octets(), [100, 64..=127, ..]);
            is_carrier_nat || address.is_private() || address.is_loopback() || address.is_link_local()
        }
        IpAddr::V6(address) => {
            address.is_unique_local() || address.is_loopback() || address.is_unicast_link_local()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warning_for(addresses: &str) -> Option<String> {
        warning("vault.example.com", true, &addresses.split(' ').map(|text| text.parse().unwrap()).collect())
    }

    #[test]
    fn one_public_address_of_each_version_is_expected() {
        for usable in ["192.0.2.1", "192.0.2.1 2001:db8::1", "192.0.2.1 10.0.0.1", "127.0.1.1"] {
            assert_eq!(warning_for(usable), None, "{usable}");
        }
        for private in ["10.0.0.1", "100.64.0.1", "fd00::1 192.168.0.1"] {
            assert!(warning_for(private).unwrap().ends_with("--tls private-ca"), "{private}");
        }
        for several in ["192.0.2.1 192.0.2.2", "2001:db8::1 2001:db8::2"] {
            assert!(warning_for(several).unwrap().contains("several addresses"), "{several}");
        }
    }

    #[tokio::test]
    async fn every_name_is_checked_but_only_for_lets_encrypt() {
        let mut draft = Draft::default();
        draft.set(TLS_NAMES.name, "192.0.2.1, 10.0.0.2");
        draft.set(ACME_DIRECTORY.name, "https://ca.internal/directory");
        assert!(warnings(&draft).await.is_empty());
        draft.set(ACME_DIRECTORY.name, "https://acme-staging-v02.api.letsencrypt.org/directory");
        let warnings = warnings(&draft).await;
        assert!(matches!(warnings.as_slice(), [only] if only.ends_with("--name")), "{warnings:?}");
    }
}
