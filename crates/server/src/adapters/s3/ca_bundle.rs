//! Applies `AWS_CA_BUNDLE` to S3. The library's own HTTP client cannot trust a self-signed server.

use std::time::Duration;

use hyperion_vault_app::backup::StoreError;
use hyperion_vault_kms::client_for_ca_bundle;
use jiff::SignedDuration;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::client::{HttpClient, HttpConnector};
use object_store::{ClientConfigKey, ClientOptions};
use reqwest::{Client, NoProxy, Proxy};

/// Applies if the library reports a timeout that can't be parsed.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(30);

/// Keeps the library's timeouts and proxy. Its own TLS options take precedence over the bundle.
pub(super) fn apply(settings: AmazonS3Builder) -> Result<AmazonS3Builder, StoreError> {
    let option = |key| settings.get_config_value(&AmazonS3ConfigKey::Client(key));
    if option(ClientConfigKey::AllowInvalidCertificates).is_some_and(|value| value != "false")
        || option(ClientConfigKey::ProxyCaCertificate).is_some()
    {
        return Ok(settings);
    }
    let timeout = |key| {
        option(key).and_then(|text| text.parse().ok()).map_or(TIMEOUT_DEFAULT, SignedDuration::unsigned_abs)
    };
    let mut builder = Client::builder()
        .timeout(timeout(ClientConfigKey::Timeout))
        .connect_timeout(timeout(ClientConfigKey::ConnectTimeout));
    if let Some(url) = option(ClientConfigKey::ProxyUrl) {
        let excluded = option(ClientConfigKey::ProxyExcludes).and_then(|hosts| NoProxy::from_string(&hosts));
        let proxy = Proxy::all(url).map_err(|_| StoreError::of("AWS_PROXY_URL is not a valid URL"))?;
        builder = builder.proxy(proxy.no_proxy(excluded));
    }
    Ok(match client_for_ca_bundle(builder).map_err(StoreError::of)? {
        Some(client) => settings.with_http_connector(Connector(client)),
        None => settings,
    })
}

#[derive(Debug)]
struct Connector(Client);

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.0.clone()))
    }
}
