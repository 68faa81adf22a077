//! Validates the request's host name to prevent DNS rebinding.
//!
//! A malicious page can point its own domain at the vault and read secrets through a browser on an allowed address.
//! Such requests carry the page's host name. IP literals cannot be rebound, so they are always accepted.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::http::HeaderMap;
use axum::http::header::HOST;
use axum::http::uri::Authority;
use hyperion_vault_http::tls::ReloadableTls;

/// Host names accepted in addition to `localhost` and those in the TLS certificate.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AllowedHosts {
    /// Lowercase names. A leading `*.` matches one label.
    pub names: Vec<String>,
    /// Whether tokenless reads with any other host name are rejected.
    pub are_enforced: bool,
}

/// All host names that this server accepts.
pub struct HostNames {
    allowed: AllowedHosts,
    tls: Option<Arc<ReloadableTls>>,
    was_warned: AtomicBool,
}

impl HostNames {
    #[must_use]
    pub fn new(allowed: AllowedHosts, tls: Option<Arc<ReloadableTls>>) -> HostNames {
        HostNames { allowed, tls, was_warned: AtomicBool::new(false) }
    }

    /// Whether the request target and every `Host` header permit tokenless access.
    pub(crate) fn allows_request(&self, target: Option<&Authority>, headers: &HeaderMap) -> bool {
        let from_target = target.map(Authority::host);
        let from_headers = headers.get_all(HOST).iter().map(|value| parse_host(value.as_bytes()));
        let mut hosts = from_target.map(strip_brackets).into_iter().chain(from_headers);
        let Some(foreign) = hosts.find(|name| !self.is_allowed(name)) else { return true };
        if !self.allowed.are_enforced {
            self.warn_unenforced(foreign);
        }
        !self.allowed.are_enforced
    }

    fn is_allowed(&self, name: &str) -> bool {
        let name = name.strip_suffix('.').unwrap_or(name);
        let is_in_certificate = || {
            self.tls.as_ref().is_some_and(|tls| tls.has_dns_name(|pattern| matches_pattern(pattern, name)))
        };
        name.is_empty()
            || name.parse::<IpAddr>().is_ok()
            || name.eq_ignore_ascii_case("localhost")
            || self.allowed.names.iter().any(|pattern| matches_pattern(pattern, name))
            || is_in_certificate()
    }

    /// Warns once that host names are not enforced.
    fn warn_unenforced(&self, name: &str) {
        // With TLS, the browser verifies the name against the certificate.
        if self.tls.is_none() && !self.was_warned.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                host = ?name.chars().take(64).collect::<String>(),
                "tokenless reads are served for any host name, so a web page could read secrets through a browser on an \
                 allowed address (DNS rebinding); list this server's names in VAULT_ALLOWED_HOSTS"
            );
        }
    }
}

/// Strips the port from a `Host` value. Invalid UTF-8 yields a name that matches nothing.
fn parse_host(value: &[u8]) -> &str {
    let Ok(text) = std::str::from_utf8(value) else { return "\u{fffd}" };
    let text = text.trim();
    let is_port = |port: &str| port.bytes().all(|byte| byte.is_ascii_digit());
    match text.rsplit_once(':') {
        Some((host, port)) if is_port(port) => strip_brackets(host),
        _ => strip_brackets(text),
    }
}

/// Removes the brackets around an IPv6 literal (RFC 3986, section 3.2.2).
fn strip_brackets(host: &str) -> &str {
    host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host)
}

/// Matches `name` against a pattern whose first label may be `*`.
fn matches_pattern(pattern: &str, name: &str) -> bool {
    match pattern.strip_prefix("*.") {
        Some(parent) => name.split_once('.').is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(parent)),
        None => pattern.eq_ignore_ascii_case(name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn accepts(names: &[&str], name: &str) -> bool {
        let names = names.iter().map(|name| (*name).to_owned()).collect();
        HostNames::new(AllowedHosts { names, are_enforced: true }, None)
            .is_allowed(parse_host(name.as_bytes()))
    }

    #[test]
    fn accepts_only_ips_localhost_and_configured_names() {
        for name in
            ["127.0.0.1", "127.0.0.1:8200", "192.0.2.7:80", "[::1]:8200", "[2001:db8::1]", "localhost", ""]
        {
            assert!(accepts(&[], name), "{name}");
        }
        let names = ["vault.example.com", "*.svc"];
        for name in ["vault.example.com", "VAULT.example.com.:8200", "a.svc:8200", "LocalHost:1"] {
            assert!(accepts(&names, name), "{name}");
        }
        for name in [
            "attacker.example",
            "example.com",
            "a.vault.example.com",
            "svc",
            "a.b.svc",
            "localhost.attacker.example",
            "127.0.0.1.attacker.example:8200",
            "127.0.0.1:8200:attacker",
            "\u{fffd}",
        ] {
            assert!(!accepts(&names, name), "{name}");
        }
    }
}
