//! Connects to LDAP servers.

mod ber;
pub(crate) mod insecure;
mod transport;

use std::io;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, OnceLock};

use futures::FutureExt;
use futures::future::BoxFuture;
use hyperion_vault_auth_methods::ldap::{Aliases, Connection, Directory, DirectoryError, Entry, Search, Tls};
use hyperion_vault_trust::{Identity, client_config_with_versions, parse_certificates, system_certificates};
use ldap3::adapters::{Adapter, EntriesOnly, PagedResults};
use ldap3::{
    DerefAliases, Ldap, LdapConnAsync, LdapConnSettings, LdapError, Scope, SearchEntry, SearchOptions,
    StdStream,
};
use prometheus_client::metrics::counter::Counter;
use reqwest::Url;
use rustls::ClientConfig;
use rustls::pki_types::CertificateDer;
use tokio::net::UnixStream;
use tokio::task::JoinSet;

#[derive(Default)]
pub struct LdapDirectory {
    system_certificates: OnceLock<Vec<CertificateDer<'static>>>,
    refusals: Counter,
}

impl LdapDirectory {
    #[must_use]
    pub fn new(refusals: Counter) -> LdapDirectory {
        LdapDirectory { refusals, ..LdapDirectory::default() }
    }

    fn tls_config(&self, tls: Tls<'_>) -> Result<ClientConfig, String> {
        if tls.danger_skips_verification {
            return insecure::config().map_err(|error| error.to_string());
        }
        let trusted = match tls.ca {
            "" => self.system_certificates.get_or_init(system_certificates).clone(),
            pem => parse_certificates(pem.as_bytes()).map_err(|error| format!("certificate: {error}"))?,
        };
        let identity = has_identity(tls)
            .then(|| Identity::parse(tls.client_certificate.as_bytes(), tls.client_key.as_bytes()));
        let identity =
            identity.transpose().map_err(|error| format!("client_tls_cert and client_tls_key: {error}"))?;
        let newest = [&rustls::version::TLS13];
        let versions = if tls.requires_version_1_3 { &newest[..] } else { rustls::DEFAULT_VERSIONS };
        client_config_with_versions(Some(trusted), identity, versions).map_err(|error| error.to_string())
    }
}

fn has_identity(tls: Tls<'_>) -> bool {
    !tls.client_certificate.is_empty() || !tls.client_key.is_empty()
}

impl Directory for LdapDirectory {
    fn check_tls(&self, tls: Tls<'_>) -> Result<(), String> {
        if tls.danger_skips_verification && (has_identity(tls) || tls.requires_version_1_3) {
            return Err("insecure_tls cannot be combined with a client certificate or tls13".to_owned());
        }
        if tls.ca.is_empty() && !has_identity(tls) {
            Ok(())
        } else {
            self.tls_config(Tls { danger_skips_verification: false, ..tls }).map(drop)
        }
    }

    fn is_filter(&self, filter: &str) -> bool {
        ldap3::parse_filter(filter).is_ok()
    }

    fn count_refusal(&self) {
        self.refusals.inc();
    }

    fn look_up<'a>(&'a self, url: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if let Ok(url) = Url::parse(url) {
                // `connect` reports a failure.
                let _ = transport::resolve(&url).await;
            }
        })
    }

    fn connect<'a>(
        &'a self,
        url: &'a str,
        tls: Tls<'a>,
    ) -> BoxFuture<'a, Result<Box<dyn Connection>, DirectoryError>> {
        Box::pin(async move {
            let tls = (tls.uses_starttls || url.starts_with("ldaps:")).then(|| self.tls_config(tls));
            let tls = tls.transpose().map_err(DirectoryError::Connection)?;
            match LdapConnection::open(url, tls).await {
                Ok(connection) => Ok(Box::new(connection) as Box<dyn Connection>),
                Err(error) => Err(DirectoryError::Connection(error.to_string())),
            }
        })
    }
}

struct LdapConnection {
    ldap: Ldap,
    /// Why the relay ended. It is set before `ldap3` sees its socket close.
    failure: Arc<OnceLock<String>>,
    /// They own the sockets, and are aborted on drop.
    _tasks: JoinSet<()>,
}

impl LdapConnection {
    /// `ldap3` accepts no stream other than a socket, so it reaches the relay through a socket pair.
    async fn open(url: &str, tls: Option<ClientConfig>) -> io::Result<LdapConnection> {
        let server = transport::open(url, tls).await?;
        let (mut ours, theirs) = UnixStream::pair()?;
        let settings = LdapConnSettings::new().set_std_stream(StdStream::Unix(theirs.into_std()?));
        let (driver, ldap) =
            LdapConnAsync::with_settings(settings, "ldapi:///").await.map_err(io::Error::other)?;
        let mut tasks = JoinSet::new();
        let failure = Arc::new(OnceLock::<String>::new());
        let reported = Arc::clone(&failure);
        tasks.spawn(driver.drive().map(drop));
        tasks.spawn(async move {
            let ended = transport::relay(server, &mut ours).await;
            if let Err(error) = ended {
                reported.get_or_init(|| error.to_string());
            }
        });
        Ok(LdapConnection { ldap, failure, _tasks: tasks })
    }
}

impl Connection for LdapConnection {
    fn bind<'a>(&'a mut self, name: &'a str, password: &'a str) -> BoxFuture<'a, Result<(), DirectoryError>> {
        Box::pin(async move {
            let ldap = &mut self.ldap;
            guarded(&self.failure, async { ldap.simple_bind(name, password).await?.success().map(drop) })
                .await
        })
    }

    fn search<'a>(&'a mut self, search: Search<'a>) -> BoxFuture<'a, Result<Vec<Entry>, DirectoryError>> {
        Box::pin(async move {
            guarded(&self.failure, entries(&mut self.ldap, search).boxed())
                .await?
                .ok_or(DirectoryError::TooManyEntries)
        })
    }
}

/// Returns `None` if there are too many.
async fn entries(ldap: &mut Ldap, search: Search<'_>) -> Result<Option<Vec<Entry>>, LdapError> {
    let mut adapters: Vec<Box<dyn Adapter<'static, String, Vec<String>>>> =
        vec![Box::new(EntriesOnly::new())];
    if let Some(size) = search.page_size {
        adapters.push(Box::new(PagedResults::new(size)));
    }
    ldap.with_search_options(SearchOptions::new().deref(match search.aliases {
        Aliases::Never => DerefAliases::Never,
        Aliases::Finding => DerefAliases::Finding,
        Aliases::Searching => DerefAliases::Searching,
        Aliases::Always => DerefAliases::Always,
    }));
    let scope = if search.is_subtree { Scope::Subtree } else { Scope::Base };
    let attributes = Vec::from_iter(search.attributes.iter().map(ToString::to_string));
    let mut stream =
        ldap.streaming_search_with(adapters, search.base, scope, search.filter, attributes).await?;
    let mut entries = Vec::new();
    while let Some(found) = stream.next().await? {
        if entries.len() == search.entries_max {
            return Ok(None);
        }
        entries.push(entry(SearchEntry::construct(found)));
    }
    stream.finish().await.success()?;
    Ok(Some(entries))
}

fn entry(found: SearchEntry) -> Entry {
    let texts = found
        .attrs
        .into_iter()
        .map(|(name, texts)| (name, Vec::from_iter(texts.into_iter().map(String::into_bytes))));
    let attributes = texts.chain(found.bin_attrs).map(|(name, values)| (name.to_ascii_lowercase(), values));
    Entry { dn: found.dn, attributes: attributes.collect() }
}

/// `ldap3` panics on some malformed responses.
async fn guarded<T>(
    failure: &OnceLock<String>,
    operation: impl Future<Output = Result<T, LdapError>>,
) -> Result<T, DirectoryError> {
    let cause = match AssertUnwindSafe(operation).catch_unwind().await {
        Ok(Ok(value)) => return Ok(value),
        Ok(Err(LdapError::LdapResult { result })) => return Err(DirectoryError::Refused(result.rc)),
        Ok(Err(LdapError::Io { source })) => source.to_string(),
        Ok(Err(LdapError::OpSend { .. } | LdapError::ResultRecv { .. } | LdapError::EndOfStream))
        | Err(_) => transport::CLOSED.to_owned(),
        Ok(Err(other)) => other.to_string(),
    };
    Err(DirectoryError::Connection(failure.get().cloned().unwrap_or(cause)))
}
