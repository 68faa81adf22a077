//! The DNS names and IP addresses (RFC 8738) that a client can order.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::problem::{Failure, Kind};
use crate::names::Names;

const NAME_BYTES_MAX: usize = 253;
const LABEL_BYTES_MAX: usize = 63;
const COMMON_NAME_BYTES_MAX: usize = 64;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "type", content = "value", rename_all = "snake_case")]
pub(super) enum Identifier {
    /// In lowercase.
    Dns(String),
    Ip(IpAddr),
}

impl Identifier {
    pub(super) fn parse(kind: &str, value: &str) -> Result<Identifier, Failure> {
        match kind {
            "ip" => value
                .parse()
                .map(Identifier::Ip)
                .map_err(|_| Kind::RejectedIdentifier.because("an IP address is invalid")),
            "dns"
                if value.len() <= NAME_BYTES_MAX
                    && is_host_name(value.strip_prefix("*.").unwrap_or(value)) =>
            {
                Ok(Identifier::Dns(value.to_ascii_lowercase()))
            }
            "dns" => Err(Kind::RejectedIdentifier.because(format!("not a valid host name: {value:?}"))),
            _ => Err(Kind::UnsupportedIdentifier.because("the type of an identifier must be dns or ip")),
        }
    }

    pub(super) fn is_wildcard(&self) -> bool {
        matches!(self, Identifier::Dns(name) if name.starts_with("*."))
    }

    pub(super) fn without_wildcard(&self) -> Identifier {
        match self {
            Identifier::Dns(name) => Identifier::Dns(name.trim_start_matches("*.").to_owned()),
            Identifier::Ip(_) => self.clone(),
        }
    }

    /// Returns the identifier as a URL spells it.
    pub(super) fn host(&self) -> String {
        match self {
            Identifier::Dns(name) => name.clone(),
            Identifier::Ip(IpAddr::V4(address)) => address.to_string(),
            Identifier::Ip(IpAddr::V6(address)) => format!("[{address}]"),
        }
    }
}

/// A URL would read a name such as `0x7f.1` as an address.
fn is_host_name(name: &str) -> bool {
    let is_label = |label: &str| {
        (1..=LABEL_BYTES_MAX).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
            && label.trim_matches('-') == label
    };
    name.split('.').all(is_label) && matches!(url::Host::parse(name), Ok(url::Host::Domain(_)))
}

/// Returns the names of a certificate. The common name is one of its DNS names, if possible `preferred`.
pub(super) fn names<'a>(identifiers: impl Iterator<Item = &'a Identifier>, preferred: &str) -> Names {
    let mut names = Names::default();
    for identifier in identifiers {
        match identifier {
            Identifier::Dns(name) => names.dns.push(name.clone()),
            Identifier::Ip(address) => names.ips.push(*address),
        }
    }
    let fitting = names.dns.iter().filter(|name| name.len() <= COMMON_NAME_BYTES_MAX);
    names.common_name =
        fitting.min_by_key(|name| !name.eq_ignore_ascii_case(preferred)).cloned().unwrap_or_default();
    names
}
