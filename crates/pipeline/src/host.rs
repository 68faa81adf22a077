//! Validates the request's host name to prevent DNS rebinding.
//!
//! A malicious page can point its own domain at the vault and read secrets through a browser on an allowed address.
//! Such requests carry the page's host name. IP literals cannot be rebound, so they are always accepted.

use std::net::IpAddr;
use std::sync::Arc;

use axum::http::HeaderMap;
use axum::http::header::{ACCEPT_LANGUAGE, HOST};
use axum::http::uri::Authority;
use hyperion_vault_core::host_port;
use hyperion_vault_http::tls::ReloadableTls;

use crate::Call;

/// Host names accepted in addition to `localhost` and those in the TLS certificate.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AllowedHosts {
    /// Lowercase names. A leading `*.` matches one label.
    pub names: Vec<String>,
    /// Whether any other host name is rejected for every client, and not only for a browser's tokenless requests.
    pub are_enforced: bool,
}

/// All host names that this server accepts.
pub struct HostNames {
    allowed: AllowedHosts,
    tls: Option<Arc<ReloadableTls>>,
}

impl HostNames {
    #[must_use]
    pub fn new(allowed: AllowedHosts, tls: Option<Arc<ReloadableTls>>) -> HostNames {
        HostNames { allowed, tls }
    }

    /// Whether the web UI may be served under the request's host name.
    pub(crate) fn allows_request(&self, target: Option<&Authority>, headers: &HeaderMap) -> bool {
        !self.allowed.are_enforced || self.knows_names(target, headers)
    }

    /// Whether the request target and every `Host` header name this server.
    fn knows_names(&self, target: Option<&Authority>, headers: &HeaderMap) -> bool {
        let from_target = target.map(|authority| host_port::split(authority.host()).0);
        let from_headers = headers.get_all(HOST).iter().map(|value| parse_host(value.as_bytes()));
        from_target.into_iter().chain(from_headers).all(|name| self.is_allowed(name))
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
}

impl Call {
    /// Whether the request's host name permits access by address alone.
    pub(crate) fn allows_access_by_address(&self) -> bool {
        let hosts = &self.guard.hosts;
        // With TLS, the browser verifies the name against the certificate.
        let is_checked =
            hosts.allowed.are_enforced || (hosts.tls.is_none() && is_from_insecure_page(&self.headers));
        !is_checked || hosts.knows_names(self.authority.as_ref(), &self.headers)
    }
}

/// Whether a browser may have sent the request for a page that it loaded over plain HTTP.
///
/// Under the Fetch standard, a page can change `Accept-Language` but not remove it, and cannot set `Sec-Fetch-Mode`, which
/// browsers send only to HTTPS and loopback names. Most other clients send neither, and Node.js sends both.
fn is_from_insecure_page(headers: &HeaderMap) -> bool {
    headers.contains_key(ACCEPT_LANGUAGE) && !headers.contains_key("sec-fetch-mode")
}

/// Strips the port from a `Host` value. Invalid UTF-8 yields a name that matches nothing.
fn parse_host(value: &[u8]) -> &str {
    let Ok(text) = std::str::from_utf8(value) else { return "\u{fffd}" };
    let text = text.trim();
    let (host, port) = host_port::split(text);
    if port.is_none_or(|port| port.bytes().all(|byte| byte.is_ascii_digit())) { host } else { text }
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
