//! Parses versions 1 and 2 of the [PROXY protocol](https://www.haproxy.org/download/2.6/doc/proxy-protocol.txt) header.
//! Extensions of version 2 are skipped.
//!
//! The `ppp` crate departs from the specification in ways that matter here. It rejects a line that has arrived only up
//! to its last port, accepts signed ports, and parses the addresses that `UNKNOWN` and `LOCAL` tell a receiver to ignore.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::str::FromStr;

pub(crate) const V1_SIGNATURE: &[u8] = b"PROXY ";
pub(crate) const V2_SIGNATURE: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";
/// The longest line of version 1, including CRLF (section 2.1).
const V1_BYTES_MAX: usize = 107;
/// Version 2 could express 64 KiB, but senders must fit a header into one TCP segment (section 2).
pub(crate) const V2_BYTES_MAX: usize = 4_096;
/// The signature, the command, the transport and the length of the rest.
const V2_FIXED_BYTES: usize = 16;

/// The version in the upper four bits, and the command in the lower four (section 2.2).
const LOCAL: u8 = 0x20;
const PROXY: u8 = 0x21;
/// The address family in the upper four bits, and the protocol in the lower four.
const TCP_OVER_IPV4: u8 = 0x11;
const TCP_OVER_IPV6: u8 = 0x21;
const FAMILY_MAX: u8 = 3;
const PROTOCOL_MAX: u8 = 2;

/// What the first bytes of a connection are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Start {
    /// More bytes are needed to tell.
    Incomplete,
    NoHeader,
    /// A header of this length. It has no client if the connection is the sender's own, or was not TCP.
    Header {
        bytes: usize,
        client: Option<SocketAddr>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum HeaderError {
    #[error("it is longer than {0} bytes")]
    TooLong(usize),
    #[error("its version or command is unknown")]
    Command,
    #[error("its protocol or addresses are malformed")]
    Addresses,
}

pub(crate) fn parse(received: &[u8]) -> Result<Start, HeaderError> {
    if received.starts_with(V1_SIGNATURE) {
        parse_v1(received)
    } else if let Some(rest) = received.strip_prefix(V2_SIGNATURE) {
        parse_v2(rest)
    } else if V1_SIGNATURE.starts_with(received) || V2_SIGNATURE.starts_with(received) {
        Ok(Start::Incomplete)
    } else {
        Ok(Start::NoHeader)
    }
}

fn parse_v1(received: &[u8]) -> Result<Start, HeaderError> {
    let Some(end) = received.windows(2).take(V1_BYTES_MAX - 1).position(|pair| pair == b"\r\n") else {
        let may_end = received.len() < V1_BYTES_MAX;
        return may_end.then_some(Start::Incomplete).ok_or(HeaderError::TooLong(V1_BYTES_MAX));
    };
    let line = String::from_utf8_lossy(received.get(V1_SIGNATURE.len()..end).unwrap_or_default());
    let client = match line.split(' ').collect::<Vec<_>>().as_slice() {
        ["UNKNOWN", ..] => None,
        ["TCP4", fields @ ..] => Some(v1_source::<Ipv4Addr>(fields).ok_or(HeaderError::Addresses)?),
        ["TCP6", fields @ ..] => Some(v1_source::<Ipv6Addr>(fields).ok_or(HeaderError::Addresses)?),
        _ => return Err(HeaderError::Addresses),
    };
    Ok(Start::Header { bytes: end + 2, client })
}

fn v1_source<A: FromStr + Into<IpAddr>>(fields: &[&str]) -> Option<SocketAddr> {
    let [source, destination, source_port, destination_port] = fields else { return None };
    // The comparison rejects signs and leading zeros.
    let port = |text: &str| text.parse::<u16>().ok().filter(|port| port.to_string() == text);
    destination.parse::<A>().ok()?;
    port(destination_port)?;
    Some(SocketAddr::new(source.parse::<A>().ok()?.into(), port(source_port)?))
}

fn parse_v2(after_signature: &[u8]) -> Result<Start, HeaderError> {
    let Some((&[command, transport, high, low], rest)) = after_signature.split_first_chunk() else {
        return Ok(Start::Incomplete);
    };
    if command != LOCAL && command != PROXY {
        return Err(HeaderError::Command);
    }
    let length = usize::from(u16::from_be_bytes([high, low]));
    if V2_FIXED_BYTES + length > V2_BYTES_MAX {
        return Err(HeaderError::TooLong(V2_BYTES_MAX));
    }
    let Some(block) = rest.get(..length) else { return Ok(Start::Incomplete) };
    let client = match transport {
        _ if command == LOCAL => None,
        TCP_OVER_IPV4 => Some(v2_source::<4>(block).ok_or(HeaderError::Addresses)?),
        TCP_OVER_IPV6 => Some(v2_source::<16>(block).ok_or(HeaderError::Addresses)?),
        _ if transport >> 4 <= FAMILY_MAX && transport & 0x0f <= PROTOCOL_MAX => None,
        _ => return Err(HeaderError::Addresses),
    };
    Ok(Start::Header { bytes: V2_FIXED_BYTES + length, client })
}

/// The block starts with the source and destination addresses, followed by their ports.
fn v2_source<const ADDRESS_BYTES: usize>(block: &[u8]) -> Option<SocketAddr>
where
    IpAddr: From<[u8; ADDRESS_BYTES]>,
{
    let (source, rest) = block.split_first_chunk::<ADDRESS_BYTES>()?;
    let &[high, low, _, _] = rest.get(ADDRESS_BYTES..)?.first_chunk()?;
    Some(SocketAddr::new(IpAddr::from(*source), u16::from_be_bytes([high, low])))
}
