//! The port through which the LDAP method reaches a directory server. The method enforces all deadlines.

use std::collections::BTreeMap;

use futures::future::BoxFuture;

pub trait Directory: Send + Sync {
    /// Says why no connection could use these settings.
    fn check_tls(&self, tls: Tls<'_>) -> Result<(), String>;

    /// Whether `filter` has the syntax of RFC 4515.
    fn is_filter(&self, filter: &str) -> bool;

    /// Counts a refusal of the vault's own service account, for the alert.
    fn count_refusal(&self) {}

    /// Waits a few seconds at most for the lookup of the server's name, so that `connect` need not.
    fn look_up<'a>(&'a self, _url: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }

    fn connect<'a>(
        &'a self,
        url: &'a str,
        tls: Tls<'a>,
    ) -> BoxFuture<'a, Result<Box<dyn Connection>, DirectoryError>>;
}

/// Dropping a connection closes it.
pub trait Connection: Send {
    /// A simple bind, which is anonymous if both arguments are empty.
    fn bind<'a>(&'a mut self, name: &'a str, password: &'a str) -> BoxFuture<'a, Result<(), DirectoryError>>;

    /// Returns all matching entries or fails. Referrals are not followed.
    fn search<'a>(&'a mut self, search: Search<'a>) -> BoxFuture<'a, Result<Vec<Entry>, DirectoryError>>;
}

/// Certificates and keys are in PEM, and empty if they are not configured.
#[derive(Clone, Copy)]
pub struct Tls<'a> {
    pub uses_starttls: bool,
    pub requires_version_1_3: bool,
    pub danger_skips_verification: bool,
    pub ca: &'a str,
    pub client_certificate: &'a str,
    pub client_key: &'a str,
}

#[derive(Clone, Copy)]
pub struct Search<'a> {
    pub base: &'a str,
    /// Otherwise only the base entry can match.
    pub is_subtree: bool,
    pub filter: &'a str,
    pub attributes: &'a [&'a str],
    pub aliases: Aliases,
    pub page_size: Option<i32>,
    pub entries_max: usize,
}

/// When a search follows alias entries.
#[derive(Clone, Copy)]
pub enum Aliases {
    Never,
    Finding,
    Searching,
    Always,
}

#[derive(Debug, Clone, Default)]
pub struct Entry {
    pub dn: String,
    /// By name in lower case.
    pub attributes: BTreeMap<String, Vec<Vec<u8>>>,
}

impl Entry {
    pub(super) fn values(&self, attribute: &str) -> &[Vec<u8>] {
        self.attributes.get(&attribute.to_ascii_lowercase()).map_or(&[], Vec::as_slice)
    }

    pub(super) fn texts<'a>(&'a self, attribute: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        self.values(attribute).iter().filter_map(|value| str::from_utf8(value).ok())
    }
}

/// Messages reach clients that have not logged in, so they quote nothing that the server sent.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    /// The network or TLS failed, or the response is not LDAP.
    #[error("{0}")]
    Connection(String),
    /// A result code of RFC 4511 other than success.
    #[error("{} (LDAP result {})", meaning(*.0), .0)]
    Refused(u32),
    #[error("too many entries match")]
    TooManyEntries,
}

impl DirectoryError {
    /// Whether a bind failed because of its name, its password or the state of its account.
    pub(super) fn rejects_credentials(&self) -> bool {
        matches!(self, DirectoryError::Refused(19 | 32 | 34 | 48 | 49 | 50 | 53))
    }
}

const fn meaning(code: u32) -> &'static str {
    match code {
        1 | 48 | 50 => "the server denies access",
        3 => "the server's time limit was reached",
        4 | 11 => "the server's size limit was reached; set max_page_size",
        8 | 13 => "the server requires TLS; use ldaps:// or starttls",
        10 => "another server holds this DN",
        32 => "the DN does not exist or is not readable",
        34 => "the DN is invalid",
        49 => "the credentials are wrong",
        51 | 52 => "the server is busy or shutting down",
        _ => "the server refused",
    }
}
