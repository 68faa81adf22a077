//! Recognizes the hosts that only this machine can reach.

use std::net::IpAddr;

use hyperion_vault_core::{host_port, server_url};
use reqwest::Url;

/// The metadata service and the EKS agent have their IPv6 addresses in this /32.
const EC2_NETWORK: [u16; 2] = [0xfd00, 0xec2];

/// Whether the URL names this machine. A connection to the unspecified address reaches it too.
#[must_use]
pub fn is_loopback(url: &Url) -> bool {
    host_port::is_loopback(server_url::host(url).trim_end_matches('.'))
        || address(url).is_some_and(|address| address.is_unspecified())
}

/// Whether the host would mean another machine at a proxy, as loopback and metadata services do.
pub(crate) fn is_local(url: &Url) -> bool {
    let is_link_local = |address| match address {
        IpAddr::V4(address) => address.is_link_local(),
        IpAddr::V6(address) => {
            address.is_unicast_link_local() || address.segments().starts_with(&EC2_NETWORK)
        }
    };
    is_loopback(url)
        || url.domain().is_some_and(|name| name.trim_end_matches('.').ends_with(".localhost"))
        || address(url).is_some_and(is_link_local)
}

pub(crate) fn address(url: &Url) -> Option<IpAddr> {
    let address: IpAddr = server_url::host(url).parse().ok()?;
    Some(address.to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// This only parses. Nothing is sent.
    #[test]
    fn recognizes_every_form_of_a_local_host() {
        let is_local = |host| is_local(&Url::parse(&format!("http://{host}/")).unwrap());
        for host in ["LOCALHOST", "localhost.", "a.localhost", "127.8.0.1:80", "127.1", "0.0.0.0", "[::1]"] {
            assert!(is_local(host), "{host}");
        }
        for host in ["[::ffff:127.0.0.1]", "169.254.170.2", "[fd00:ec2::254]", "[fe80::1]"] {
            assert!(is_local(host), "{host}");
        }
        for host in ["localhost.example", "127.0.0.1.example", "127.0.0.1@a.example", "10.0.0.1", "[fd00::1]"]
        {
            assert!(!is_local(host), "{host}");
        }
    }
}
