//! Decides which addresses an HTTP challenge may connect to. A client chooses them through DNS and redirects.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use hyperion_vault_engine::EngineError;
use ipnet::IpNet;

const fn v4(octets: [u8; 4], prefix: u8) -> IpNet {
    IpNet::new_assert(IpAddr::V4(Ipv4Addr::from_octets(octets)), prefix)
}

const fn v6(segments: [u16; 8], prefix: u8) -> IpNet {
    IpNet::new_assert(IpAddr::V6(Ipv6Addr::from_segments(segments)), prefix)
}

/// Private networks are absent, because that is where the clients of a private CA are.
const RESTRICTED: [IpNet; 13] = [
    // This host, loopback, link-local, and multicast up to broadcast.
    v4([0, 0, 0, 0], 8),
    v4([127, 0, 0, 0], 8),
    v4([169, 254, 0, 0], 16),
    v4([224, 0, 0, 0], 3),
    v6([0; 8], 96),
    v6([0xfe80, 0, 0, 0, 0, 0, 0, 0], 10),
    v6([0xff00, 0, 0, 0, 0, 0, 0, 0], 8),
    // Local NAT64 (RFC 8215), in which the position of the IPv4 address is unknown.
    v6([0x64, 0xff9b, 1, 0, 0, 0, 0, 0], 48),
    // Metadata services of clouds that are not link-local.
    v4([100, 100, 100, 200], 32),
    v4([168, 63, 129, 16], 32),
    v4([192, 0, 0, 192], 32),
    v6([0xfd00, 0xec2, 0, 0, 0, 0, 0, 0], 32),
    v6([0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254], 128),
];

pub(super) struct AddressGuard {
    permitted: Vec<IpNet>,
    excluded: Vec<IpNet>,
}

impl AddressGuard {
    pub(super) fn parse(permitted: &[String], excluded: &[String]) -> Result<AddressGuard, EngineError> {
        Ok(AddressGuard {
            permitted: parse_ranges(permitted, "challenge_permitted_ip_ranges")?,
            excluded: parse_ranges(excluded, "challenge_excluded_ip_ranges")?,
        })
    }

    /// A restricted address needs a permitted range within its restricted one, so `0.0.0.0/0` does not open loopback.
    pub(super) fn allows(&self, address: IpAddr) -> bool {
        let target = destination(address);
        if self.excluded.iter().any(|range| range.contains(&address) || range.contains(&target)) {
            return false;
        }
        let mut permitting = self.permitted.iter().filter(|range| range.contains(&target));
        match RESTRICTED.iter().find(|range| range.contains(&target)) {
            Some(restricted) => permitting.any(|range| restricted.contains(range)),
            None => self.permitted.is_empty() || permitting.next().is_some(),
        }
    }
}

/// Returns the IPv4 address behind a mapped, NAT64 or 6to4 address.
fn destination(address: IpAddr) -> IpAddr {
    let IpAddr::V6(inner) = address else { return address };
    match inner.segments() {
        [0, 0, 0, 0, 0, 0xffff, high, low]
        | [0x64, 0xff9b, 0, 0, 0, 0, high, low]
        | [0x2002, high, low, ..] => Ipv4Addr::from_bits((u32::from(high) << 16) | u32::from(low)).into(),
        _ => address,
    }
}

fn parse_ranges(ranges: &[String], field: &str) -> Result<Vec<IpNet>, EngineError> {
    let parsed =
        ranges.iter().map(|text| text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from)));
    parsed.collect::<Option<_>>().ok_or_else(|| {
        EngineError::Invalid(format!("{field} must list addresses or ranges such as 10.0.0.0/8"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allows(permitted: &str, excluded: &str, address: &str) -> bool {
        let list = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        AddressGuard::parse(&list(permitted), &list(excluded)).unwrap().allows(address.parse().unwrap())
    }

    #[test]
    fn refuses_local_addresses_in_every_spelling() {
        let refused = "127.0.0.1 127.255.0.9 0.0.0.0 169.254.169.254 224.0.0.1 255.255.255.255 100.100.100.200 :: ::1 \
            ::127.0.0.1 ::ffff:127.0.0.1 ::ffff:169.254.0.1 64:ff9b::a9fe:1 2002:7f00:1::1 fe80::1 febf::1 ff02::1 fd00:ec2::254";
        for permitted in ["", "0.0.0.0/0 ::/0"] {
            for address in refused.split_whitespace() {
                assert!(!allows(permitted, "", address), "{address}");
            }
            for address in
                ["10.1.2.3", "192.168.0.1", "192.0.2.1", "fd12::1", "2001:db8::1", "::ffff:10.0.0.1"]
            {
                assert!(allows(permitted, "", address), "{address}");
            }
        }
    }

    #[test]
    fn permitted_ranges_are_exclusive_and_exclusions_win() {
        assert!(allows("127.0.0.1 ::1", "", "127.0.0.1") && allows("127.0.0.1 ::1", "", "::1"));
        assert!(!allows("127.0.0.1", "", "127.0.0.2") && !allows("127.0.0.1", "", "10.0.0.1"));
        assert!(
            !allows("10.0.0.0/8", "10.1.0.0/16", "10.1.0.1")
                && allows("10.0.0.0/8", "10.1.0.0/16", "10.2.0.1")
        );
        assert!(!allows("", "10.0.0.0/8", "::ffff:10.0.0.1"));
    }
}
