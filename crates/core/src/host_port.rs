//! Unresolved `host:port` addresses.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

/// A host (a name or an address, IPv6 without its brackets) and a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostPort {
    pub host: String,
    pub port: u16,
}

/// An error parsing `host:port`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HostPortError {
    #[error("has no port; expected host:port")]
    NoPort,
    #[error("has no valid host; expected host:port")]
    NoHost,
    #[error("has a port that is not a number from 0 to 65535")]
    BadPort,
    #[error("needs its IPv6 address in brackets: [address]:port")]
    NoBrackets,
}

impl FromStr for HostPort {
    type Err = HostPortError;

    fn from_str(text: &str) -> Result<HostPort, HostPortError> {
        let (host, port) = split(text);
        let is_bare_ipv6 = host.contains(':') && !text.starts_with('[');
        let port =
            port.ok_or(if is_bare_ipv6 { HostPortError::NoBrackets } else { HostPortError::NoPort })?;
        if host.is_empty() || host.contains(char::is_whitespace) {
            return Err(HostPortError::NoHost);
        }
        // Digits only: `u16::from_str` would also take `+80`.
        let digits = port.bytes().all(|byte| byte.is_ascii_digit());
        let port = port.parse().ok().filter(|_| digits).ok_or(HostPortError::BadPort)?;
        Ok(HostPort { host: host.to_owned(), port })
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// Splits `host[:port]` without validating either. An IPv6 address loses its brackets, and without them has no port.
#[must_use]
pub fn split(text: &str) -> (&str, Option<&str>) {
    let is_host = |host: &str| !host.contains(':') || (host.starts_with('[') && host.ends_with(']'));
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if is_host(host) => (host, Some(port)),
        _ => (text, None),
    };
    (host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host), port)
}

/// Whether the host is `localhost` or a loopback address, without brackets. Resolves no names.
#[must_use]
pub fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host.parse::<IpAddr>().is_ok_and(|address| address.to_canonical().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_hosts_and_addresses() {
        for (text, host, port) in [
            ("vault.example:8200", "vault.example", 8200),
            ("127.0.0.1:0", "127.0.0.1", 0),
            ("[::1]:65535", "::1", 65535),
        ] {
            let parsed: HostPort = text.parse().unwrap();
            assert_eq!((parsed.host.as_str(), parsed.port), (host, port));
            assert_eq!(parsed.to_string(), text);
        }
    }

    #[test]
    fn the_port_is_optional_in_a_split() {
        assert_eq!(["a", "[::1]", "::1"].map(split), [("a", None), ("::1", None), ("::1", None)]);
        assert_eq!(["a:", "[::1]:80"].map(split), [("a", Some("")), ("::1", Some("80"))]);
    }

    #[test]
    fn listening_on_every_interface_is_not_loopback() {
        assert_eq!(["LocalHost", "127.8.0.1", "::1", "::ffff:127.0.0.1"].map(is_loopback), [true; 4]);
        assert_eq!(["0.0.0.0", "::", "localhost.example", "127.0.0.1.example"].map(is_loopback), [false; 4]);
    }

    #[test]
    fn reports_parse_errors() {
        for (text, error) in [
            ("8200", HostPortError::NoPort),
            (":8200", HostPortError::NoHost),
            ("[]:8200", HostPortError::NoHost),
            ("a b:8200", HostPortError::NoHost),
            ("host:65536", HostPortError::BadPort),
            ("host:+80", HostPortError::BadPort),
            ("host:", HostPortError::BadPort),
            ("::1:8200", HostPortError::NoBrackets),
        ] {
            assert_eq!(text.parse::<HostPort>(), Err(error), "{text}");
        }
    }
}
