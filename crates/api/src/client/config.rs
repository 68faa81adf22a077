//! Client configuration.

use std::time::Duration;

use hyperion_vault_core::server_url::{self, HTTP_SCHEMES};
use hyperion_vault_outbound::{Client, Route, Settings, Trusted};
use hyperion_vault_trust::{Identity, PinnedCa, parse_certificates};
use reqwest::header::HeaderValue;
use zeroize::Zeroizing;

use crate::text::SecretText;

/// Shorter than the response timeout, so that a connect timeout can be told apart from an unknown outcome.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);

/// Addresses, credentials and TLS settings for a cluster.
pub struct ClientConfig {
    /// Node addresses, as `http://host:port` or `https://host:port`. Proxy environment variables apply only to HTTPS,
    /// and never to loopback.
    pub addresses: Vec<String>,
    pub token: Option<SecretText>,
    /// PEM CA certificates used to verify the server. Defaults to the system's.
    pub authorities: Option<Vec<u8>>,
    /// PEM client certificate and private key for mutual TLS.
    pub identity: Option<Zeroizing<Vec<u8>>>,
    /// Total time for which a request is retried.
    pub try_for: Duration,
}

/// An invalid client configuration.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error("no server address configured")]
    NoAddress,
    #[error("invalid address {0:?}; expected a URL such as https://vault.example:8200")]
    Address(String),
    #[error("the token contains an invalid character")]
    Token,
    #[error("invalid CA certificates: {0}")]
    Authorities(String),
    #[error("invalid client certificate or key: {0}")]
    Identity(String),
    #[error("failed to set up TLS: {0}")]
    Tls(String),
}

impl ClientConfig {
    pub(super) fn build(
        self,
        pin: Option<PinnedCa>,
    ) -> Result<(Client, Vec<String>, Option<HeaderValue>), ConfigError> {
        if self.addresses.is_empty() {
            return Err(ConfigError::NoAddress);
        }
        let addresses: Vec<_> =
            self.addresses.iter().map(|address| parse_address(address)).collect::<Result<_, _>>()?;
        if let Some(plain) =
            addresses.iter().find(|address| pin.is_some() && !address.starts_with("https://"))
        {
            return Err(ConfigError::Tls(format!("a CA fingerprint needs an https:// address, not {plain}")));
        }
        let authorization = self.token.as_ref().map(authorization).transpose()?;
        let trusted = self.authorities.as_deref().map(parse_certificates).transpose();
        let trusted = trusted.map_err(|error| ConfigError::Authorities(error.to_string()))?;
        let identity = self.identity.as_ref().map(|pem| Identity::parse(pem, pem)).transpose();
        let identity = identity.map_err(|error| ConfigError::Identity(error.to_string()))?;
        let http = Client::new(Settings {
            // Each kind of request has its own deadline.
            timeout: None,
            connect_timeout: CONNECT_TIMEOUT,
            trusted: pin.map(Trusted::Pinned).or(trusted.map(Trusted::Only)).unwrap_or(Trusted::System),
            identity,
            offers_http2: true,
            route: Route::EnvironmentIfEncrypted,
        });
        if addresses.iter().any(|address| address.starts_with("https://")) {
            http.check_tls().map_err(|error| ConfigError::Tls(error.to_string()))?;
        }
        Ok((http, addresses, authorization))
    }
}

fn parse_address(text: &str) -> Result<String, ConfigError> {
    let address = text.trim().trim_end_matches('/');
    match server_url::parse_origin(address, HTTP_SCHEMES) {
        Some(_) => Ok(address.to_owned()),
        None => Err(ConfigError::Address(server_url::without_credentials(text))),
    }
}

pub(super) fn authorization(token: &SecretText) -> Result<HeaderValue, ConfigError> {
    let text = Zeroizing::new(format!("Bearer {}", token.expose().trim()));
    let mut value = HeaderValue::from_str(&text).map_err(|_| ConfigError::Token)?;
    value.set_sensitive(true);
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_an_address_as_typed_and_shows_no_password() {
        for address in ["https://Vault.example:443", "http://[::1]:8200", "http://127.1"] {
            assert_eq!(parse_address(&format!("{address}/")).unwrap(), address);
        }
        for address in
            ["https://ada:hunter2@a", "ada:hunter2@a", "https://ada:b/hunter2@a", "https://a?hunter2"]
        {
            let error = parse_address(address).unwrap_err().to_string();
            assert!(error.starts_with("invalid address") && !error.contains("hunter2"), "{error}");
        }
    }

    #[test]
    fn rejects_ca_file_without_certificates() {
        for file in [
            b"".as_slice(),
            b"-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n",
            b"\x30\x82\x01",
        ] {
            let config = ClientConfig {
                addresses: vec!["https://vault.example".to_owned()],
                token: None,
                authorities: Some(file.to_vec()),
                identity: None,
                try_for: Duration::ZERO,
            };
            let refused = config.build(None).map(drop).map_err(|error| error.to_string());
            assert!(
                refused.as_ref().is_err_and(|last_error| last_error.contains("no certificate")),
                "{refused:?}"
            );
        }
    }

    #[test]
    fn validates_addresses() {
        for text in ["http://a:1", "https://[::1]:8200/", " https://vault.example "] {
            assert!(parse_address(text).is_ok(), "{text}");
        }
        for text in ["", "vault:8200", "ftp://a", "http://", "http://user@a", "http://a/path", "http://a b"] {
            assert!(parse_address(text).is_err(), "{text}");
        }
    }
}
