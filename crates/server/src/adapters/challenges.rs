//! The DNS lookups and HTTP requests of ACME challenges. The PKI engine decides where they may go.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures::future::BoxFuture;
use hickory_resolver::TokioResolver;
use hickory_resolver::config::{LookupIpStrategy, NameServerConfig, ResolveHosts, ResolverConfig};
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::RData;
use hyperion_vault_outbound::{self as outbound, Client, Route, Settings, Trusted};
use hyperion_vault_pki::{ChallengeNetwork, Fetched};
use reqwest::Method;
use reqwest::header::{LOCATION, USER_AGENT};

const DNS_TIMEOUT: Duration = Duration::from_secs(3);
/// Shared between a name's addresses, so that a dead one leaves time for the next.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(6);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

pub struct Challenges;

/// Each lookup has a new resolver, because a cached answer would hide a record that a client has just published.
fn resolver_at(server: Option<SocketAddr>) -> Result<TokioResolver, String> {
    let unusable = |error: NetError| {
        tracing::error!("failed to configure DNS for ACME challenges: {error}");
        "the vault has no usable DNS configuration: set dns_resolver in config/acme".to_owned()
    };
    let mut builder = match server {
        Some(address) => {
            let mut server = NameServerConfig::udp_and_tcp(address.ip());
            server.connections.iter_mut().for_each(|connection| connection.port = address.port());
            let config = ResolverConfig::from_name_servers(vec![server]);
            let mut builder = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
            builder.options_mut().use_hosts_file = ResolveHosts::Never;
            builder
        }
        None => TokioResolver::builder_tokio().map_err(unusable)?,
    };
    let options = builder.options_mut();
    (options.timeout, options.ip_strategy) = (DNS_TIMEOUT, LookupIpStrategy::Ipv4AndIpv6);
    builder.build().map_err(unusable)
}

fn lookup_failure(error: &NetError) -> String {
    if error.is_no_records_found() {
        "DNS has no such record"
    } else {
        "the DNS server failed or did not answer"
    }
    .to_owned()
}

/// The client reads this, so it says nothing about what listens at the address.
fn request_failure(error: outbound::Error) -> String {
    match error {
        outbound::Error::Request(error) if error.is_connect() => "the connection failed".to_owned(),
        outbound::Error::Request(_) => "the server sent no valid HTTP response".to_owned(),
        outbound::Error::Setup(_) | outbound::Error::TooLarge(_) | outbound::Error::GatewayPage(_) => {
            error.to_string()
        }
    }
}

impl ChallengeNetwork for Challenges {
    fn addresses<'a>(
        &'a self,
        name: &'a str,
        resolver: Option<SocketAddr>,
    ) -> BoxFuture<'a, Result<Vec<IpAddr>, String>> {
        Box::pin(async move {
            let found = resolver_at(resolver)?
                .lookup_ip(format!("{name}."))
                .await
                .map_err(|error| lookup_failure(&error))?;
            Ok(found.iter().collect())
        })
    }

    fn text_records<'a>(
        &'a self,
        name: &'a str,
        resolver: Option<SocketAddr>,
    ) -> BoxFuture<'a, Result<Vec<Vec<u8>>, String>> {
        Box::pin(async move {
            let found = resolver_at(resolver)?
                .txt_lookup(format!("{name}."))
                .await
                .map_err(|error| lookup_failure(&error))?;
            let texts = found.answers().iter().filter_map(|record| match &record.data {
                RData::TXT(text) => Some(text.txt_data.concat()),
                _ => None,
            });
            Ok(texts.collect())
        })
    }

    fn fetch<'a>(
        &'a self,
        url: &'a str,
        addresses: &'a [SocketAddr],
        body_bytes_max: usize,
    ) -> BoxFuture<'a, Result<Fetched, String>> {
        Box::pin(async move {
            let client = Client::new(Settings {
                connect_timeout: CONNECT_TIMEOUT,
                // A server that redirects to HTTPS may not have a valid certificate yet. The proof is in the body.
                trusted: Trusted::DangerAnyServer,
                route: Route::Addresses(addresses.to_vec()),
                ..Settings::new(Some(REQUEST_TIMEOUT))
            });
            let request = client.request(Method::GET, url).map_err(request_failure)?;
            let request = request.header(USER_AGENT, "hyperion-vault ACME validation");
            let response = client.send(request).await.map_err(|error| request_failure(error.into()))?;
            let status = response.status();
            if status.is_redirection()
                && let Some(Ok(location)) = response.headers().get(LOCATION).map(|value| value.to_str())
            {
                return Ok(Fetched::Redirect(location.to_owned()));
            }
            if !status.is_success() {
                return Err(format!("the server answered with status {}", status.as_u16()));
            }
            let reply = outbound::Reply::read(response, body_bytes_max).await.map_err(request_failure)?;
            Ok(Fetched::Body(reply.body.to_vec()))
        })
    }
}
