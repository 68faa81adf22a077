//! Validates OIDC redirect URIs.

/// Loopback origins, without a port.
const LOOPBACK: [&str; 3] = ["http://localhost", "http://127.0.0.1", "http://[::1]"];

/// Returns whether `uri` is allowed. The port of a loopback URI is ignored, because native clients listen on any free
/// port (RFC 8252, section 7.3).
pub(super) fn is_allowed(allowed: &[String], uri: &str) -> bool {
    let own = without_port(uri);
    allowed.iter().any(|allowed| allowed == uri || (own.is_some() && without_port(allowed) == own))
}

/// Returns the host and path of a loopback URI. OAuth compares URIs as text, which the `url` crate would normalize.
fn without_port(uri: &str) -> Option<(&str, &str)> {
    let (host, rest) = LOOPBACK.iter().find_map(|host| Some((*host, uri.strip_prefix(host)?)))?;
    let (port, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let is_port = |port: &str| port.strip_prefix(':').is_some_and(|port| port.parse::<u16>().is_ok());
    (port.is_empty() || is_port(port)).then_some((host, path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn enforces_redirect_allowlist() {
        let allowed =
            ["https://vault.example/ui/signed-in", "http://localhost:8250/oidc/callback"].map(str::to_owned);
        for good in [
            "https://vault.example/ui/signed-in",
            "http://localhost:8250/oidc/callback",
            "http://localhost:49152/oidc/callback",
            "http://localhost/oidc/callback",
        ] {
            assert!(is_allowed(&allowed, good), "{good}");
        }
        for bad in [
            "",
            "https://vault.example/ui/signed-in/",
            "https://vault.example:8443/ui/signed-in",
            "https://attacker.example/ui/signed-in",
            "https://localhost:8250/oidc/callback",
            "http://127.0.0.1:8250/oidc/callback",
            "http://localhost:8250/other",
            "http://localhost:8250@attacker.example/oidc/callback",
            "http://localhost.attacker.example/oidc/callback",
        ] {
            assert!(!is_allowed(&allowed, bad), "{bad}");
        }
    }
}
