//! The URLs and `host:port` addresses of servers.

use hyperion_vault_core::host_port::{self, HostPort};
use hyperion_vault_core::server_url::{HTTP_SCHEMES, parse, parse_origin};

/// An accepted URL has no credentials, and an origin has the port that it shows. An address survives a round trip.
pub fn check(input: &[u8]) -> bool {
    let Ok(text) = str::from_utf8(input) else { return false };
    if let Ok(address) = text.parse::<HostPort>() {
        assert_eq!(address.to_string().parse::<HostPort>().unwrap().port, address.port);
    }
    if let Some(origin) = parse_origin(text, HTTP_SCHEMES) {
        let (_, port) = host_port::split(text.split_once("://").unwrap().1);
        assert!(port.is_none_or(|port| port.parse().ok() == origin.port_or_known_default()));
        assert_eq!((origin.path(), origin.query()), ("/", None));
    }
    let Some(url) = parse(text, HTTP_SCHEMES) else { return false };
    assert_eq!((url.username(), url.password(), url.fragment()), ("", None, None));
    true
}

pub fn seeds() -> Vec<Vec<u8>> {
    ["https://Vault.example:443", "http://[::1]:8200", "https://127.1/a?b=c"].map(Vec::from).into()
}
