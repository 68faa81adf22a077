//! Chooses a proxy from the environment. `NO_PROXY` accepts the forms of both curl and Go.

use std::net::IpAddr;

use hyperion_vault_core::host_port;
use ipnet::IpNet;
use reqwest::{ClientBuilder, Proxy, Url};
use tower::BoxError;
use tower::util::MapErrLayer;

use crate::Error;
use crate::address::address;

/// A connection failed at or behind a proxy.
#[derive(Debug, thiserror::Error)]
#[error("through the proxy {authority}")]
pub(crate) struct ProxyError {
    /// Without the proxy's password.
    authority: String,
    source: BoxError,
}

/// Sends the requests to the server of `url` through its proxy, if it has one.
pub(crate) fn from_environment(builder: ClientBuilder, url: &Url) -> Result<ClientBuilder, Error> {
    let Some(proxy) = select(url, variable)? else { return Ok(builder.no_proxy()) };
    let port = proxy.port_or_known_default().unwrap_or_default();
    let authority = format!("{}:{port}", proxy.host_str().unwrap_or_default());
    let name = move |source: BoxError| BoxError::from(ProxyError { authority: authority.clone(), source });
    Ok(builder.proxy(Proxy::all(proxy)?).connector_layer(MapErrLayer::new(name)))
}

/// Returns the proxy that [`from_environment`] uses.
pub(crate) fn in_environment(url: &Url) -> Result<Option<Url>, Error> {
    select(url, variable)
}

#[expect(
    clippy::disallowed_methods,
    reason = "programs that embed the Rust client configure proxies this way"
)]
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

fn select(url: &Url, variable: impl Fn(&str) -> Option<String>) -> Result<Option<Url>, Error> {
    let either_case = |name: &str| {
        let values = [name.to_owned(), name.to_lowercase()].into_iter().filter_map(|name| variable(&name));
        values.map(|value| value.trim().to_owned()).find(|value| !value.is_empty())
    };
    let own = if url.scheme() == "https" { "HTTPS_PROXY" } else { "HTTP_PROXY" };
    let found = [own, "ALL_PROXY"].into_iter().find_map(|name| Some((name, either_case(name)?)));
    let Some((name, text)) = found else { return Ok(None) };
    let excluded = either_case("NO_PROXY").unwrap_or_default().to_lowercase();
    if excluded.split([',', ' ']).any(|entry| excludes(entry, url)) {
        return Ok(None);
    }
    let text = if text.contains("://") { text } else { format!("http://{text}") };
    // The value may hold a password.
    let invalid =
        || Error::Setup(format!("{name} must be an http:// or https:// URL; SOCKS is not supported"));
    let proxy = Url::parse(&text).ok().filter(|proxy| matches!(proxy.scheme(), "http" | "https"));
    proxy.map(Some).ok_or_else(invalid)
}

/// An entry is `*`, a network, or an address or domain with an optional port. A domain includes its subdomains.
fn excludes(entry: &str, url: &Url) -> bool {
    if let Ok(network) = entry.parse::<IpNet>() {
        return address(url).is_some_and(|address| network.contains(&address));
    }
    let (host, port) = host_port::split(entry);
    if port.is_some_and(|port| port.parse::<u16>().ok() != url.port_or_known_default()) {
        return false;
    }
    if let Ok(excluded) = host.parse::<IpAddr>() {
        return address(url) == Some(excluded);
    }
    let domain = host.trim_start_matches('*').trim_matches('.');
    let below = url.domain().and_then(|name| name.trim_end_matches('.').strip_suffix(domain));
    host == "*" || (!domain.is_empty() && below.is_some_and(|below| below.is_empty() || below.ends_with('.')))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(url: &str, variables: &[(&str, &str)]) -> Result<Option<String>, String> {
        let variable =
            |name: &str| variables.iter().find(|(set, _)| *set == name).map(|(_, value)| (*value).to_owned());
        let proxy = select(&Url::parse(url).unwrap(), variable).map_err(|error| error.to_string())?;
        Ok(proxy.map(|proxy| proxy.to_string()))
    }

    /// Regression test: several of Go's forms were ignored. This only parses.
    #[test]
    fn understands_the_usual_exclusions() {
        for (entry, direct, proxied) in [
            ("corp.example", "a.corp.example", "xcorp.example"),
            (".Corp.Example", "corp.example", "corp.example.org"),
            ("*.corp.example", "a.b.corp.example", "example"),
            ("corp.example:8443", "corp.example:8443", "corp.example"),
            ("a.example, 10.0.0.0/8,", "10.1.2.3", "11.1.2.3"),
            ("10.0.0.1:443", "10.0.0.1", "10.0.0.1:6443"),
            ("fd00::1", "[fd00::1]:8200", "[fd00::2]"),
            ("[fd00::1]:8200", "[fd00::1]:8200", "[fd00::1]"),
        ] {
            let uses_proxy = |host, excluded| {
                let variables = [("HTTPS_PROXY", "proxy:3128"), ("no_proxy", excluded)];
                selected(&format!("https://{host}"), &variables).unwrap().is_some()
            };
            assert_eq!([direct, proxied].map(|host| uses_proxy(host, entry)), [false, true], "{entry}");
            assert!(!uses_proxy(proxied, "*"));
        }
    }

    #[test]
    fn takes_the_first_variable_that_has_a_value() {
        let variables =
            [("HTTPS_PROXY", ""), ("https_proxy", "b:1"), ("ALL_PROXY", "socks5://user:password@c")];
        assert_eq!(selected("https://a", &variables), Ok(Some("http://b:1/".to_owned())));
        let error = selected("http://a", &variables).unwrap_err();
        assert!(error.starts_with("ALL_PROXY") && !error.contains("password"), "{error}");
    }
}
