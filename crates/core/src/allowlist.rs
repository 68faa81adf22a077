//! IP allowlists for reads, tokens and trusted proxies.
//!
//! An allowlist is a comma-separated list of IPv4 and IPv6 addresses and CIDR networks. Blank entries are ignored. An
//! empty list denies all clients.
//!
//! An IPv4 client on an IPv6 socket appears as `::ffff:a.b.c.d` (RFC 4291 §2.5.5.2). Such addresses are converted to
//! IPv4 in both entries and lookups, so `::ffff:10.0.0.0/104` means `10.0.0.0/8`. Other IPv6 networks, including
//! `::/0`, never match an IPv4 client.

use std::net::IpAddr;

use ipnet::IpNet;

/// Maximum number of entries per allowlist.
pub const ALLOWLIST_ENTRIES_MAX: usize = 1_024;

/// Bits before the embedded IPv4 address in `::ffff:a.b.c.d`.
const MAPPED_PREFIX_BITS: u8 = 96;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AllowlistError {
    /// Contains the first invalid entry.
    #[error("{entry:?} is neither an IP address nor a network in CIDR notation")]
    Malformed { entry: String },
    #[error("must have at most {max} entries")]
    TooMany { max: usize },
}

/// A set of addresses and networks. The default is empty and denies all clients.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Allowlist {
    networks: Vec<IpNet>,
}

impl Allowlist {
    /// # Errors
    /// [`AllowlistError`] if an entry is malformed or there are more than [`ALLOWLIST_ENTRIES_MAX`].
    pub fn parse(text: &str) -> Result<Allowlist, AllowlistError> {
        let mut networks = Vec::new();
        for entry in text.split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
            if networks.len() == ALLOWLIST_ENTRIES_MAX {
                return Err(AllowlistError::TooMany { max: ALLOWLIST_ENTRIES_MAX });
            }
            let network = parse_network(entry);
            networks.push(network.ok_or_else(|| AllowlistError::Malformed { entry: entry.to_owned() })?);
        }
        Ok(Allowlist { networks })
    }

    /// Whether `client` is one of the addresses or in one of the networks.
    #[must_use]
    pub fn permits(&self, client: IpAddr) -> bool {
        let client = client.to_canonical();
        self.networks.iter().any(|network| network.contains(&client))
    }

    /// Whether each network of `other` lies within one network of this list.
    #[must_use]
    pub fn covers(&self, other: &Allowlist) -> bool {
        other.networks.iter().all(|inner| self.networks.iter().any(|outer| outer.contains(inner)))
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.networks.is_empty()
    }
}

fn parse_network(entry: &str) -> Option<IpNet> {
    match entry.split_once('/') {
        None => Some(IpNet::from(entry.parse::<IpAddr>().ok()?.to_canonical())),
        Some((address, prefix)) => canonical_network(address.parse().ok()?, parse_prefix_bits(prefix)?),
    }
}

/// Checks the digits explicitly because `u8::from_str` accepts `+8`.
fn parse_prefix_bits(text: &str) -> Option<u8> {
    if text.bytes().all(|byte| byte.is_ascii_digit()) { text.parse().ok() } else { None }
}

/// Converts a network within the IPv4-mapped range to IPv4. A wider network stays IPv6.
fn canonical_network(address: IpAddr, prefix_bits: u8) -> Option<IpNet> {
    match (address, address.to_canonical()) {
        (IpAddr::V6(_), mapped @ IpAddr::V4(_)) if prefix_bits >= MAPPED_PREFIX_BITS => {
            IpNet::new(mapped, prefix_bits - MAPPED_PREFIX_BITS).ok()
        }
        _ => IpNet::new(address, prefix_bits).ok(),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::net::{Ipv4Addr, Ipv6Addr};

    use proptest::prelude::*;

    use super::*;

    fn permits(list: &str, client: &str) -> bool {
        Allowlist::parse(list).unwrap().permits(client.parse().unwrap())
    }

    fn malformed(entry: &str) -> AllowlistError {
        AllowlistError::Malformed { entry: entry.to_owned() }
    }

    #[test]
    fn covers_only_subnets() {
        let outer = Allowlist::parse("10.0.0.0/16, 192.0.2.1").unwrap();
        let covers = |inner| outer.covers(&Allowlist::parse(inner).unwrap());
        assert!(covers("10.0.0.0/16") && covers("10.0.1.0/24, 192.0.2.1/32"));
        assert!(!covers("10.0.0.0/8") && !covers("10.0.1.0/24, 192.0.2.2") && !covers("::/0"));
    }

    #[test]
    fn empty_list_denies_all() {
        for list in ["", "  ", ",", " , ,"] {
            assert!(Allowlist::parse(list).unwrap().is_empty(), "{list:?}");
            assert!(!permits(list, "127.0.0.1"), "{list:?}");
            assert!(!permits(list, "::1"), "{list:?}");
        }
        assert!(!Allowlist::parse("::1").unwrap().is_empty());
        assert!(!Allowlist::default().permits(Ipv4Addr::LOCALHOST.into()));
    }

    #[test]
    fn address_matches_only_itself() {
        assert!(permits("10.0.0.7", "10.0.0.7"));
        assert!(!permits("10.0.0.7", "10.0.0.8"));
        assert!(permits("2001:db8::7", "2001:db8:0::7"));
        assert!(!permits("2001:db8::7", "2001:db8::8"));
    }

    #[test]
    fn network_matches_full_range() {
        assert!(permits("10.1.0.0/16", "10.1.0.0"));
        assert!(permits("10.1.0.0/16", "10.1.255.255"));
        assert!(!permits("10.1.0.0/16", "10.2.0.0"));
        assert!(permits("2001:db8::/32", "2001:db8:ffff::1"));
        assert!(!permits("2001:db8::/32", "2001:db9::1"));
        assert!(permits("0.0.0.0/0", "203.0.113.9"));
    }

    #[test]
    fn ignores_host_bits() {
        assert!(permits("10.1.2.3/16", "10.1.99.99"));
    }

    #[test]
    fn parses_multiple_entries_with_whitespace() {
        let list = " 192.0.2.1 ,\t2001:db8::/64,10.0.0.0/8, ";
        for client in ["192.0.2.1", "2001:db8::beef", "10.200.0.1"] {
            assert!(permits(list, client), "{client}");
        }
        assert!(!permits(list, "192.0.2.2"));
    }

    #[test]
    fn treats_mapped_addresses_as_ipv4() {
        assert!(permits("10.0.0.0/8", "::ffff:10.1.2.3"));
        assert!(permits("::ffff:10.1.2.3", "10.1.2.3"));
        assert!(permits("::ffff:10.0.0.0/104", "10.1.2.3"));
        assert!(!permits("::ffff:10.0.0.0/104", "11.0.0.1"));
        assert!(permits("::ffff:0:0/96", "203.0.113.9"));
    }

    #[test]
    fn ipv6_network_excludes_ipv4_clients() {
        for client in ["10.1.2.3", "::ffff:10.1.2.3"] {
            assert!(!permits("::/0", client));
            assert!(!permits("::ffff:0:0/95", client));
        }
        assert!(permits("::/0", "2001:db8::1"));
        assert!(!permits("0.0.0.0/0", "2001:db8::1"));
    }

    #[test]
    fn reports_malformed_entry() {
        for entry in [
            "localhost",
            "10.0.0",
            "10.0.0.256",
            "010.0.0.1",
            "10.0.0.0/33",
            "10.0.0.0/+8",
            "10.0.0.0/",
            "10.0.0.0/8/8",
            "10.0.0.0/-1",
            "10.0.0.0 /8",
            "::/129",
            "::1%eth0",
            "[::1]",
            "*",
            "10.0.0.1 10.0.0.2",
        ] {
            let list = format!("192.0.2.1, {entry}, 192.0.2.2");
            assert_eq!(Allowlist::parse(&list), Err(malformed(entry)), "{entry}");
        }
    }

    #[test]
    fn limits_entry_count() {
        let full = vec!["10.0.0.1"; ALLOWLIST_ENTRIES_MAX].join(",");
        assert!(Allowlist::parse(&full).is_ok());
        let over = format!("{full},10.0.0.1");
        assert_eq!(Allowlist::parse(&over), Err(AllowlistError::TooMany { max: ALLOWLIST_ENTRIES_MAX }));
    }

    proptest! {
        #[test]
        fn ipv4_network_matches_by_prefix(
            network: u32, client: u32, bits in 0u8..=32,
        ) {
            let mask = u32::MAX.checked_shl(32 - u32::from(bits)).unwrap_or(0);
            let list = Allowlist::parse(&format!("{}/{bits}", Ipv4Addr::from(network))).unwrap();
            prop_assert_eq!(list.permits(Ipv4Addr::from(client).into()), network & mask == client & mask);
            prop_assert!(list.permits(Ipv4Addr::from(network).to_ipv6_mapped().into()));
        }

        #[test]
        fn ipv6_network_matches_by_prefix(
            network: u128, client: u128, bits in 0u8..=128,
        ) {
            let mask = u128::MAX.checked_shl(128 - u32::from(bits)).unwrap_or(0);
            let list = Allowlist::parse(&format!("{}/{bits}", Ipv6Addr::from(network))).unwrap();
            let near = (network & mask) | (client & !mask);
            prop_assert_eq!(list.permits(Ipv6Addr::from(client).into()), network & mask == client & mask);
            prop_assert!(list.permits(Ipv6Addr::from(near).into()));
        }

        #[test]
        fn parse_never_panics(text in ".{0,64}") {
            let _ = Allowlist::parse(&text);
        }
    }
}
