//! Keeps a pool of connections for each server.
//!
//! After the failover of a NAT gateway or firewall, open connections get neither a response nor a reset, while new ones
//! work. Trying the pooled connections one timeout at a time would take minutes, so one silent call discards them all.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hyperion_vault_trust::{client_config, system_certificates};
use parking_lot::{Mutex, MutexGuard};
use reqwest::redirect::Policy;
use reqwest::{ClientBuilder, Method, RequestBuilder, Response, Url};
use rustls::ClientConfig;
use tokio::time::Instant;

use crate::address::is_local;
use crate::reply::cause;
use crate::resolver::{Resolver, rotated};
use crate::{Error, Reply, Route, Settings, Trusted, proxy};

/// Web application firewalls block requests without one.
const USER_AGENT: &str = concat!("hyperion-vault/", env!("CARGO_PKG_VERSION"));
/// A call that ends sooner says nothing about its connection.
const SILENCE_MIN: Duration = Duration::from_millis(500);
/// AWS has about 40 regions.
const POOLS_MAX: usize = 64;

/// Clones share their connections.
#[derive(Clone)]
pub struct Client(Arc<Shared>);

struct Shared {
    settings: Settings,
    /// Built on first use, because plain HTTP must work on a system without CA certificates.
    tls: OnceLock<ClientConfig>,
    /// By origin.
    pools: Mutex<HashMap<String, Pool>>,
    /// The calls of [`Client::prefer_next_address`], by origin.
    turns: Mutex<HashMap<String, usize>>,
}

struct Pool {
    http: reqwest::Client,
    created_at: Instant,
}

impl Client {
    /// Reads no file and opens no connection.
    #[must_use]
    pub fn new(settings: Settings) -> Client {
        Client(Arc::new(Shared {
            settings,
            tls: OnceLock::new(),
            pools: Mutex::default(),
            turns: Mutex::default(),
        }))
    }

    /// Reports now what would fail every HTTPS request.
    pub fn check_tls(&self) -> Result<(), Error> {
        self.tls().map(drop)
    }

    /// Begins a request for [`Client::fetch`] or [`Client::send`].
    pub fn request(&self, method: Method, url: &str) -> Result<RequestBuilder, Error> {
        let url = parse(url)?;
        Ok(self.pool(&url)?.request(method, url))
    }

    /// Waits for the first lookup of the server's name, or of its proxy's. Every request does this before its timeouts start,
    /// so only a caller with a deadline of its own needs to. A failure is left for the request to report.
    pub async fn look_up(&self, url: &str) {
        if let Ok(url) = parse(url) {
            self.look_up_first_hop(&url).await;
        }
    }

    /// Makes later requests start with another address of a configured server's name. Otherwise they move on only if TCP fails.
    pub fn prefer_next_address(&self, url: &str) {
        let Some(url) = parse(url).ok().filter(|url| url.domain().is_some()) else { return };
        *self.0.turns.lock().entry(origin(&url)).or_default() += 1;
        self.pools().remove(&origin(&url));
    }

    /// Returns the whole response, whatever its status.
    pub async fn fetch(&self, request: RequestBuilder, bytes_max: usize) -> Result<Reply, Error> {
        let (http, request) = request.build_split();
        let request = request?;
        let watch = self.begin(request.url()).await;
        watch.over(async { Reply::read(http.execute(request).await?, bytes_max).await }).await
    }

    /// Returns after the headers. The caller must limit the body.
    pub async fn send(&self, request: RequestBuilder) -> reqwest::Result<Response> {
        let (http, request) = request.build_split();
        let request = request?;
        let watch = self.begin(request.url()).await;
        watch.over(http.execute(request)).await
    }

    /// Lets a library make its own request to the server of `url`.
    pub async fn lend<T, E, F>(
        &self,
        url: &str,
        call: impl FnOnce(reqwest::Client) -> F,
    ) -> Result<Result<T, E>, Error>
    where
        F: Future<Output = Result<T, E>>,
    {
        let url = parse(url)?;
        let http = self.pool(&url)?;
        let watch = self.begin(&url).await;
        Ok(watch.over(call(http)).await)
    }

    /// Returns the configuration for the server of `url`, for a library that needs a blocking client.
    pub fn builder_for(&self, url: &str) -> Result<ClientBuilder, Error> {
        self.builder(&parse(url)?)
    }

    fn builder(&self, url: &Url) -> Result<ClientBuilder, Error> {
        let settings = &self.0.settings;
        let is_encrypted = url.scheme() == "https";
        let turn = self.0.turns.lock().get(&origin(url)).copied().unwrap_or(0);
        // A redirect could send a token to another host.
        let mut builder = reqwest::Client::builder()
            .user_agent(USER_AGENT)
            .redirect(Policy::none())
            .dns_resolver(Resolver::within(settings.connect_timeout, turn))
            .connect_timeout(settings.connect_timeout);
        if let Some(timeout) = settings.timeout {
            builder = builder.timeout(timeout);
        }
        if !settings.offers_http2 {
            builder = builder.http1_only();
        }
        builder = match &settings.route {
            Route::Addresses(addresses) => builder
                .no_proxy()
                .resolve_to_addrs(url.host_str().unwrap_or_default(), &rotated(addresses.clone(), turn)),
            _ if is_local(url) => builder.no_proxy(),
            Route::EnvironmentIfEncrypted if !is_encrypted => builder.no_proxy(),
            Route::Environment | Route::EnvironmentIfEncrypted => proxy::from_environment(builder, url)?,
            Route::Proxy(proxy) => builder.proxy(proxy.as_ref().clone()),
        };
        Ok(match settings.trusted {
            Trusted::DangerAnyServer => builder.tls_danger_accept_invalid_certs(true),
            _ if is_encrypted => builder.tls_backend_preconfigured(self.tls()?.clone()),
            _ => builder.tls_certs_only([]),
        })
    }

    fn tls(&self) -> Result<&ClientConfig, Error> {
        if let Some(tls) = self.0.tls.get() {
            return Ok(tls);
        }
        let settings = &self.0.settings;
        let identity = settings.identity.clone();
        let tls = match &settings.trusted {
            Trusted::System | Trusted::DangerAnyServer => client_config(None, identity),
            Trusted::SystemAnd(added) => {
                client_config(Some([added.clone(), system_certificates()].concat()), identity)
            }
            Trusted::Only(certificates) => client_config(Some(certificates.clone()), identity),
            Trusted::Pinned(ca) => ca.client_config(identity),
        };
        let mut tls = tls.map_err(|error| Error::Setup(error.to_string()))?;
        if settings.offers_http2 {
            tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        }
        Ok(self.0.tls.get_or_init(|| tls))
    }

    fn pool(&self, url: &Url) -> Result<reqwest::Client, Error> {
        let origin = origin(url);
        let mut pools = self.pools();
        if let Some(pool) = pools.get(&origin) {
            return Ok(pool.http.clone());
        }
        let http = self.builder(url)?.build().map_err(|error| Error::Setup(cause(&error)))?;
        if pools.len() >= POOLS_MAX {
            pools.clear();
        }
        pools.insert(origin, Pool { http: http.clone(), created_at: Instant::now() });
        Ok(http)
    }

    fn pools(&self) -> MutexGuard<'_, HashMap<String, Pool>> {
        self.0.pools.lock()
    }

    async fn look_up_first_hop(&self, url: &Url) {
        let proxy = match &self.0.settings.route {
            Route::Addresses(_) => return,
            _ if is_local(url) => Ok(None),
            Route::EnvironmentIfEncrypted if url.scheme() != "https" => Ok(None),
            Route::Environment | Route::EnvironmentIfEncrypted => proxy::in_environment(url),
            // Only the library knows whether this proxy applies. A retry finds the lookup finished.
            Route::Proxy(_) => return,
        };
        if let Ok(proxy) = proxy
            && let Some(name) = proxy.as_ref().unwrap_or(url).domain()
        {
            hyperion_vault_dns::prepare(name).await;
        }
    }

    async fn begin(&self, url: &Url) -> SilenceWatch<'_> {
        self.look_up_first_hop(url).await;
        SilenceWatch { client: self, origin: origin(url), began_at: Instant::now(), is_answered: false }
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Client")
    }
}

/// Discards the server's connections if a call fails, or is abandoned, after [`SILENCE_MIN`].
struct SilenceWatch<'a> {
    client: &'a Client,
    origin: String,
    began_at: Instant,
    is_answered: bool,
}

impl SilenceWatch<'_> {
    async fn over<T, E>(mut self, call: impl Future<Output = Result<T, E>>) -> Result<T, E> {
        let result = call.await;
        self.is_answered = result.is_ok();
        result
    }
}

impl Drop for SilenceWatch<'_> {
    fn drop(&mut self) {
        if !self.is_answered && self.began_at.elapsed() >= SILENCE_MIN {
            // A pool that is newer than the call has already replaced the silent one.
            let mut pools = self.client.pools();
            pools.retain(|origin, pool| *origin != self.origin || pool.created_at > self.began_at);
        }
    }
}

fn parse(url: &str) -> Result<Url, Error> {
    Url::parse(url).map_err(|error| Error::Setup(format!("the URL is invalid: {error}")))
}

fn origin(url: &Url) -> String {
    url.origin().ascii_serialization()
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::{SocketAddr, TcpListener};

    use super::*;

    /// Answers every request, and keeps the connection open.
    fn serve() -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let answer = move || {
            for stream in listener.incoming().flatten() {
                for _ in BufReader::new(&stream).lines().map_while(Result::ok).filter(String::is_empty) {
                    (&stream).write_all(b"HTTP/1.1 503 Unavailable\r\ncontent-length: 0\r\n\r\n").unwrap();
                }
            }
        };
        std::thread::Builder::new().spawn(answer).unwrap();
        address
    }

    #[tokio::test]
    async fn visits_every_address_of_a_name() {
        const URL: &str = "http://localhost";
        let mut addresses = vec![serve(), serve(), serve()];
        addresses.sort_unstable();
        let client =
            Client::new(Settings { route: Route::Addresses(addresses.clone()), ..Settings::new(None) });
        for address in addresses {
            let response = client.send(client.request(Method::GET, URL).unwrap()).await.unwrap();
            assert_eq!(response.remote_addr(), Some(address));
            client.prefer_next_address(URL);
        }
    }
}
