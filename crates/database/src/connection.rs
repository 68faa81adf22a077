//! Connections: the address of a database server and the account that manages its users.

pub(crate) mod logging;
pub(crate) mod plugin;
pub(crate) mod root;
pub(crate) mod write;

use hyperion_vault_core::target::DatabaseAccount;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_database_schema::settings::Details;
use hyperion_vault_engine::{EngineError, Host, PAGE_ROWS_MAX, Response, SecretText, Table, Versioned, glob};
use hyperion_vault_sql::accounts::{Connection, ConnectionText, Logins, redact_url};
use serde::{Deserialize, Serialize};
use serde_json::json;

use self::plugin::Plugin;
use crate::Context;
use crate::calls::failed;
use crate::outside::outcome;
use crate::rotation::Credential;
use crate::store::{CONNECTION_VERSIONS, CONNECTIONS, Record, Stored};

/// The connections of a mount fit into one page, because some checks compare all of them.
const CONNECTIONS_MAX: usize = PAGE_ROWS_MAX;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Config {
    plugin_name: String,
    url: SecretText,
    pub(crate) details: Details,
    allowed_roles: Vec<String>,
    root_rotation_statements: Vec<String>,
    /// Empty for the default passwords.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) password_policy: String,
    /// Set by a write of `password_authentication=password`. Earlier releases stored that value without effect, so
    /// `details` can't decide.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    sends_plaintext: bool,
    credential: Credential,
}

impl Versioned for Config {
    const INDEX: &'static Table = &CONNECTIONS;
    const VERSIONS: &'static Table = &CONNECTION_VERSIONS;
    const IS_LARGE: bool = true;

    fn set_at(&self) -> Timestamp {
        self.credential.set_at
    }

    fn deadline(&self) -> Option<Timestamp> {
        self.credential.deadline(self.due_at())
    }
}

impl Record for Config {
    fn credential(&self) -> &Credential {
        &self.credential
    }

    fn credential_mut(&mut self) -> &mut Credential {
        &mut self.credential
    }
}

impl Config {
    pub(crate) fn plugin(&self) -> Result<&'static Plugin, EngineError> {
        Plugin::named(&self.plugin_name)
    }

    pub(crate) fn logins(&self) -> Result<Logins, EngineError> {
        let pending = self.credential.pending.as_ref().map(|pending| &pending.password);
        let earlier = self.credential.earlier_passwords();
        let fallbacks = pending.into_iter().chain(earlier).map(|password| self.parse(Some(password)));
        Ok(Logins { current: self.current()?, fallbacks: fallbacks.collect::<Result<_, _>>()? })
    }

    pub(crate) fn current(&self) -> Result<Connection, EngineError> {
        self.parse(self.credential.password.as_ref())
    }

    fn parse(&self, password: Option<&SecretText>) -> Result<Connection, EngineError> {
        let details = &self.details;
        let text = ConnectionText {
            url: self.url.expose(),
            username: details.username.as_deref().unwrap_or_default(),
            password: password.map_or("", SecretText::expose),
            tls_ca: details.tls_ca.as_deref().unwrap_or_default(),
            tls_server_name: details.tls_server_name.as_deref().unwrap_or_default(),
            tls_skip_verify: details.tls_skip_verify.unwrap_or_default(),
            tls_skip_host_name: details.tls_skip_host_name.unwrap_or_default(),
            sends_plaintext: self.sends_plaintext,
        };
        Connection::parse(self.plugin()?.dialect, &text)
            .map_err(|error| EngineError::Invalid(error.to_string()))
    }
}

pub(crate) fn load(host: &dyn Host, name: &str) -> Result<Stored<Config>, EngineError> {
    Stored::load(host, name)?.ok_or_else(|| unknown(name))
}

fn unknown(name: &str) -> EngineError {
    EngineError::Invalid(format!("failed to find entry for connection with name: {name:?}"))
}

/// Loads a connection on behalf of a role, which its `allowed_roles` must match.
pub(crate) fn load_for_role(host: &dyn Host, name: &str, role: &str) -> Result<Stored<Config>, EngineError> {
    let config = load(host, name)?;
    if config.value.allowed_roles.iter().any(|pattern| glob::matches(pattern, role)) {
        return Ok(config);
    }
    Err(EngineError::Invalid(format!(
        "{role:?} is not an allowed role: add it to allowed_roles of connection {name:?}"
    )))
}

/// Returns the mount's connections to the server of `account`.
pub(crate) fn on_server(
    host: &dyn Host,
    account: &DatabaseAccount,
) -> Result<Vec<(Stored<Config>, Connection)>, EngineError> {
    let mut found = Vec::new();
    for name in host.list(&CONNECTIONS, "", None, CONNECTIONS_MAX)? {
        let config = load(host, &name)?;
        let server = config.value.current()?;
        if account.is_on(server.hosts()) {
            found.push((config, server));
        }
    }
    Ok(found)
}

/// Describes each connection that names a password policy, together with that name.
pub(crate) fn password_policies(host: &dyn Host) -> Result<Vec<(String, String)>, EngineError> {
    let mut found = Vec::new();
    for name in host.list(&CONNECTIONS, "", None, CONNECTIONS_MAX)? {
        let policy = load(host, &name)?.value.password_policy;
        found.extend((!policy.is_empty()).then(|| (format!("connection {name:?}"), policy)));
    }
    Ok(found)
}

/// Returns the account that a connection logs in with.
pub(crate) fn own_account(server: &Connection) -> DatabaseAccount {
    server.account(&server.login().username)
}

pub(crate) async fn verify(context: Context<'_>, name: &str, logins: &Logins) -> Result<(), EngineError> {
    let accounts = context.accounts()?;
    let verified = logins.call(|login| accounts.verify_connection(login)).await;
    context.host.record_call(name, None, outcome(&verified));
    verified.map_err(|error| failed("connect", &error))
}

pub(crate) fn read(host: &dyn Host, name: &str) -> Result<Response, EngineError> {
    let config = Stored::<Config>::load(host, name)?.ok_or(EngineError::NotFound)?.value;
    let mut details = json!(config.details);
    if let Some(details) = details.as_object_mut() {
        details.retain(|_, value| !value.is_null());
        let url = redact_url(config.plugin()?.dialect, config.url.expose());
        details.insert("connection_url".to_owned(), url.into());
    }
    let response = Response::json(&json!({
        "allowed_roles": config.allowed_roles,
        "connection_details": details,
        "password_policy": config.password_policy,
        "plugin_name": config.plugin_name,
        "plugin_version": "",
        "root_credentials_rotate_statements": config.root_rotation_statements,
    }))?;
    Ok(match config.credential.pending {
        Some(_) => response.with_warning("a rotation of this connection's password has not finished"),
        None => response,
    })
}

/// There is no pool to reset, so this only tests the connection.
pub(crate) async fn reset(context: Context<'_>, name: &str) -> Result<Response, EngineError> {
    let logins = load(context.host, name)?.value.logins()?;
    verify(context, name, &logins).await?;
    Ok(Response::empty())
}

/// Plugins are built in and keep no connections open, so this only reports the connections that use one.
pub(crate) fn reload(host: &dyn Host, plugin_name: &str) -> Result<Response, EngineError> {
    let mut names = Vec::new();
    for name in host.list(&CONNECTIONS, "", None, CONNECTIONS_MAX)? {
        if load(host, &name)?.value.plugin_name == plugin_name {
            names.push(name);
        }
    }
    let response = Response::json(&json!({"connections": names, "count": names.len()}))?;
    Ok(match names.is_empty() {
        true => response.with_warning(format!("no connections were found with plugin_name {plugin_name:?}")),
        false => response,
    })
}
