//! The LDAP and Active Directory auth method.

mod account;
mod config;
mod directory;
mod groups;
mod routes;
mod servers;
mod session;
pub mod syntax;

use std::sync::Arc;

use async_trait::async_trait;
use hyperion_vault_auth::{
    Alias, AuthError, Credential, Declaration, Host, Method, Request, Response, Verb, Verified,
};
use hyperion_vault_core::auth::{MethodRole, UserMapping};
use hyperion_vault_core::service_token::TokenGrant;
use serde_json::json;

pub use directory::{Aliases, Connection, Directory, DirectoryError, Entry, Search, Tls};

use account::Account;
use config::Config;
use servers::Servers;
use session::{Outcome, Query};

/// The same error for an unknown, ambiguous or disabled user and for a wrong password.
const INVALID_CREDENTIALS: AuthError = AuthError::WrongCredentials("invalid username or password");
const PASSWORD_BYTES_MAX: usize = 1_024;
/// The token metadata key of [`Account::stamp`].
const STAMP: &str = "account_stamp";

pub struct LdapMethod {
    directory: Arc<dyn Directory>,
    servers: Servers,
}

impl LdapMethod {
    #[must_use]
    pub fn new(directory: Arc<dyn Directory>) -> LdapMethod {
        LdapMethod { directory, servers: Servers::default() }
    }

    async fn ask(
        &self,
        host: &dyn Host,
        config: &Config,
        name: &str,
        password: Option<&str>,
    ) -> Result<Outcome, AuthError> {
        if !syntax::is_username(name) {
            return Ok(Err("this is not a valid username"));
        }
        let query = Query { config, name, password, now: host.now()? };
        self.servers.ask(&*self.directory, host.mount(), query).await
    }

    /// Shows what a login of one user would find, without their password.
    async fn check(&self, host: &dyn Host, path: &str) -> Result<Response, AuthError> {
        let name = path.strip_prefix("check/").unwrap_or_default();
        let config = Config::load(host)?;
        let account = self.ask(host, &config, name, None).await?.map_err(AuthError::invalid)?;
        Response::json(&json!({"dn": account.dn, "alias": account.alias, "groups": account.groups}))
    }
}

#[async_trait]
impl Method for LdapMethod {
    fn declaration(&self) -> &'static Declaration {
        &routes::DECLARATION
    }

    async fn manage(&self, request: &mut Request<'_>) -> Result<Response, AuthError> {
        match (request.route.pattern, request.route.verb) {
            (config::PATH, Verb::Write) => config::write(request, &*self.directory).await,
            (config::PATH, _) => request
                .stored::<MethodRole>()?
                .map_or(Ok(Response::NotFound), |row| Config::decode(row)?.response()),
            _ => self.check(request.host, request.name.as_str()).await,
        }
    }

    async fn verify(&self, host: &dyn Host, credential: Credential<'_>) -> Result<Verified, AuthError> {
        let Credential::Password { name, password } = credential else { return Err(AuthError::undeclared()) };
        let config = Config::load(host)?;
        // A directory may read a password only up to a NUL, and accept an empty one as an anonymous bind.
        if password.len() > PASSWORD_BYTES_MAX || password.contains('\0') {
            return Err(INVALID_CREDENTIALS);
        }
        let account = self.ask(host, &config, name, Some(password.as_str())).await?;
        verified(config, account.map_err(|_| INVALID_CREDENTIALS)?)
    }

    async fn verify_again(&self, host: &dyn Host, grant: &TokenGrant) -> Result<Option<Verified>, AuthError> {
        let (config, name) =
            (Config::load(host)?, grant.metadata.get(UserMapping::USERNAME).unwrap_or_default());
        let refused = |reason: &str| AuthError::not_admitted("directory account changed", reason);
        let account = self.ask(host, &config, name, None).await?.map_err(refused)?;
        if grant.metadata.get(STAMP) != Some(account.stamp.as_str()) {
            return Err(refused("the account or its password was replaced; log in again"));
        }
        verified(config, account).map(Some)
    }
}

fn verified(config: Config, account: Account) -> Result<Verified, AuthError> {
    // Policy templates written for Vault find the username as `name`.
    let metadata =
        [(UserMapping::USERNAME, &account.username), ("name", &account.username), (STAMP, &account.stamp)];
    let metadata = metadata.map(|(key, value)| (key.to_owned(), value.clone())).into();
    Ok(Verified {
        role: config::row_name()?,
        subject: account.alias.clone(),
        alias: Alias { name: account.alias, has_metadata: true, is_person: true },
        display_name: Some(account.username),
        metadata,
        groups: Some(account.groups),
        token: config.token,
        ..Verified::default()
    })
}
