//! One conversation with one server: find the user, check their password, and collect their groups.

use std::fmt::Display;

use hyperion_vault_core::time::Timestamp;

use super::account::{self, Account};
use super::config::{Config, Settings};
use super::directory::{Aliases, Connection, Directory, DirectoryError, Entry, Search};
use super::groups;
use super::syntax::{escape, render_filter};

const NO_USER: &str = "the directory has no such user";
const WRONG_PASSWORD: Stop = Stop::Refused("the password is wrong");
const NEEDS_SERVICE_ACCOUNT: Stop =
    Stop::Refused("an anonymous search does not find the user; set binddn and bindpass");

/// The account, or why it cannot log in.
pub(super) type Outcome = Result<Account, &'static str>;

pub(super) enum Stop {
    /// The directory's verdict on the user.
    Refused(&'static str),
    /// This server gave no verdict.
    Failed(String),
}

pub(super) fn failed(step: &str, cause: impl Display) -> Stop {
    Stop::Failed(format!("{step}: {cause}"))
}

#[derive(Clone, Copy)]
pub(super) struct Query<'a> {
    pub config: &'a Config,
    pub name: &'a str,
    /// `None` to only look the user up.
    pub password: Option<&'a str>,
    pub now: Timestamp,
}

pub(super) struct Session<'a> {
    connection: Box<dyn Connection>,
    query: Query<'a>,
    settings: &'a Settings,
}

impl Settings {
    /// A search below `base` that expects at most one entry.
    pub(super) fn search<'a>(&self, base: &'a str, filter: &'a str, attributes: &'a [&'a str]) -> Search<'a> {
        let aliases = self.aliases().unwrap_or(Aliases::Never);
        Search { base, is_subtree: true, filter, attributes, aliases, page_size: None, entries_max: 1 }
    }

    /// Whether users bind with a name that follows from their username, and search for themselves.
    fn binds_directly(&self) -> bool {
        self.binddn.is_empty() && !self.discoverdn
    }

    fn direct_name(&self, username: &str) -> String {
        match self.upndomain.as_str() {
            "" => format!("{}={},{}", self.userattr, escape(username.as_bytes()), self.userdn),
            domain => format!("{username}@{domain}"),
        }
    }

    fn user_filter(&self, username: &str) -> Result<String, String> {
        let filter = |attribute: &str, name: &str| {
            render_filter(&self.userfilter, &[("UserAttr", attribute), ("Username", name)])
        };
        if self.upndomain.is_empty() {
            return filter(&self.userattr, username);
        }
        let principal = filter("userPrincipalName", &self.direct_name(username))?;
        if self.enable_samaccountname_login {
            return Ok(format!("(|{principal}{})", filter("sAMAccountName", username)?));
        }
        Ok(principal)
    }
}

impl<'a> Session<'a> {
    /// Connects and binds, which shows that the server answers.
    pub(super) async fn open(
        directory: &dyn Directory,
        url: &str,
        query: Query<'a>,
    ) -> Result<Session<'a>, Stop> {
        let settings = &query.config.settings;
        if !settings.binddn.is_empty() && query.config.bindpass.is_empty() {
            return Err(Stop::Failed("binddn is set without bindpass".to_owned()));
        }
        let connection = directory.connect(url, query.config.tls()).await;
        let connection = connection.map_err(|error| failed("cannot connect", error))?;
        let mut session = Session { connection, query, settings };
        match query.password.filter(|_| settings.binds_directly()) {
            Some(password) => session.bind_user(&settings.direct_name(query.name), password).await?,
            None => session.bind_searcher().await?,
        }
        Ok(session)
    }

    pub(super) async fn account(mut self) -> Result<Account, Stop> {
        let (Query { name, password, now, .. }, settings) = (self.query, self.settings);
        let entry = self.find_user().await?;
        let username = account::spelling(&entry, &settings.userattr, name).ok_or(Stop::Refused(NO_USER))?;
        if account::is_disabled(&entry, now) {
            return Err(Stop::Refused("the account is disabled or has expired"));
        }
        // After a direct bind too, because the search may have found another entry.
        if let Some(password) = password {
            self.bind_user(&entry.dn, password).await?;
            if !settings.binddn.is_empty() {
                self.bind_searcher().await?;
            }
        }
        let alias = if settings.username_as_alias { username.clone() } else { self.alias(&entry).await? };
        if settings.anonymous_group_search {
            self.connection.bind("", "").await.map_err(|error| failed("cannot bind anonymously", error))?;
        }
        let groups = groups::find(&mut *self.connection, settings, &entry.dn, &username).await?;
        Ok(Account { stamp: account::stamp(&entry), dn: entry.dn, username, alias, groups })
    }

    async fn bind_user(&mut self, name: &str, password: &str) -> Result<(), Stop> {
        self.connection.bind(name, password).await.map_err(|error| match error.rejects_credentials() {
            true => WRONG_PASSWORD,
            false => failed("cannot check the password", error),
        })
    }

    async fn bind_searcher(&mut self) -> Result<(), Stop> {
        let (password, step) = match self.settings.binddn.is_empty() {
            true => ("", "cannot bind anonymously"),
            false => (self.query.config.bindpass.as_str(), "cannot bind with binddn and bindpass"),
        };
        match self.connection.bind(&self.settings.binddn, password).await {
            Err(error) if error.rejects_credentials() && self.settings.binds_directly() => {
                Err(NEEDS_SERVICE_ACCOUNT)
            }
            result => result.map_err(|error| failed(step, error)),
        }
    }

    async fn find_user(&mut self) -> Result<Entry, Stop> {
        let (settings, name) = (self.settings, self.query.name);
        let filter = settings.user_filter(name).map_err(|rule| failed("userfilter", rule))?;
        let (attributes, own_dn) = (account::attributes(&settings.userattr), settings.direct_name(name));
        let mut search = settings.search(&settings.userdn, &filter, &attributes);
        if settings.binds_directly() && settings.upndomain.is_empty() {
            (search.base, search.is_subtree) = (&own_dn, false);
        }
        let is_anonymous = settings.binds_directly() && self.query.password.is_none();
        // Binding to an empty DN would be anonymous.
        let found = self
            .connection
            .search(search)
            .await
            .map(|mut found| found.pop().filter(|entry| !entry.dn.is_empty()));
        match found {
            Ok(Some(entry)) => Ok(entry),
            Ok(None) | Err(DirectoryError::Refused(_)) if is_anonymous => Err(NEEDS_SERVICE_ACCOUNT),
            Ok(None) => Err(Stop::Refused(NO_USER)),
            Err(DirectoryError::TooManyEntries) => Err(Stop::Refused("several users have this name")),
            Err(error) => Err(failed("cannot search userdn", error)),
        }
    }

    /// The alias selects the entity, so it must be the same for all names of one user, and differ between users.
    async fn alias(&mut self, entry: &Entry) -> Result<String, Stop> {
        let settings = self.settings;
        let alias = entry.texts(&settings.userattr).next();
        let alias = alias.ok_or(Stop::Refused("the user's entry has no readable value for userattr"))?;
        if settings.upndomain.is_empty() && alias.eq_ignore_ascii_case(self.query.name) {
            return Ok(alias.to_owned());
        }
        let filter = format!("({}={})", settings.userattr, escape(alias.as_bytes()));
        match self.connection.search(settings.search(&settings.userdn, &filter, &["1.1"])).await {
            Ok(_) => Ok(alias.to_owned()),
            Err(DirectoryError::TooManyEntries) => {
                Err(Stop::Refused("another entry has the same value for userattr"))
            }
            Err(error) => Err(failed("cannot search userdn", error)),
        }
    }
}
