//! Creating, updating and deleting connections, without stranding the accounts that they manage.

use hyperion_vault_core::shell::ShellCommand;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_database_schema::settings::{ConnectionChange, ConnectionUrl};
use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::{EngineError, Host, Inputs, Response, SecretText, Transaction};
use hyperion_vault_sql::accounts::{Connection, Dialect};

use super::{CONNECTIONS_MAX, Config, on_server, own_account};
use crate::input::{self, update};
use crate::password::generate_password;
use crate::static_role::claims;
use crate::store::{CONNECTIONS, Stored};
use crate::{Context, account_uses, rotation, username};

const ALLOWED_ROLES_MAX: usize = 1_000;

const PLAINTEXT_WARNING: &str = "with password_authentication=password, the database receives new passwords in \
    plaintext and may log them; use scram-sha-256 unless it refuses hashes";
const CERTIFICATE_ADVICE: &str = "log in with a password instead of a client certificate";
const CLOUD_ADVICE: &str = "log in with a password instead of a cloud identity";
const SCHEDULE_ADVICE: &str = "call rotate-root to rotate the connection's password";
const UNSUPPORTED: [(&str, &str); 12] = [
    ("tls_certificate", CERTIFICATE_ADVICE),
    ("tls_certificate_key", CERTIFICATE_ADVICE),
    ("private_key", CERTIFICATE_ADVICE),
    ("auth_type", CLOUD_ADVICE),
    ("service_account_json", CLOUD_ADVICE),
    ("use_private_ip", CLOUD_ADVICE),
    ("use_psc", CLOUD_ADVICE),
    ("self_managed", "the connection needs an account of its own"),
    ("skip_static_role_import_rotation", "creating a static role always rotates its password"),
    ("rotation_period", SCHEDULE_ADVICE),
    ("rotation_schedule", SCHEDULE_ADVICE),
    ("rotation_window", SCHEDULE_ADVICE),
];

pub(crate) async fn write(
    context: Context<'_>,
    name: &str,
    fields: &Fields<'_>,
) -> Result<Response, EngineError> {
    let host = context.host;
    input::check_name("a connection name", name)?;
    input::refuse_unsupported(fields, &UNSUPPORTED)?;
    let change = ConnectionChange::default().updated(fields)?;
    let pins_plugin = fields.text("plugin_version")?.is_some_and(|version| !version.is_empty());
    let is_same_server = change.same_server;
    let must_verify = change.verify_connection;
    let (mut config, before) = load_or_create(host, name, !change.password.is_empty()).await?;
    let sent_plaintext = config.value.sends_plaintext;
    config.value.apply(change, host.now());
    config.value.apply_details(fields)?;
    let after = config.value.validate(host)?;
    let mut transaction = claims::require_unchanged(host, name, Transaction::default())?;
    if let Some(before) = &before {
        transaction = check_server(host, name, (before, &after), is_same_server, transaction)?;
        if before.login().username != after.login().username || after.has_literal_password() {
            config.value.credential.pending = None;
            config.value.credential.forget_earlier_passwords();
        }
    }
    let has_same_account = before.as_ref().is_some_and(|before| {
        before.login().username == after.login().username
            && (is_same_server || own_account(before).is_on(after.hosts()))
    });
    if !has_same_account {
        config.value.credential.begin_account(host.now());
    }
    check_accounts(host, name, &after)?;
    if must_verify {
        let accounts = context.accounts()?;
        let logins = config.value.logins()?;
        let verified = logins.call(|login| accounts.verify_connection(login)).await;
        verified
            .map_err(|error| EngineError::Invalid(format!("error verifying connection: {}", error.detail)))?;
    }
    config.save(host, transaction).await?;
    let mut warnings =
        account_uses::warnings(host, &own_account(&after), &account_uses::by_connection(name)).await;
    if config.value.sends_plaintext && !sent_plaintext && after.dialect() == Dialect::Postgres {
        warnings.push(PLAINTEXT_WARNING.to_owned());
    }
    warnings
        .extend(pins_plugin.then(|| "plugin_version is ignored, because plugins are built in".to_owned()));
    let response = Response { warnings, ..Response::empty() };
    Ok(match after.has_literal_password() {
true => response.with_warning(
            "Password found in connection_url, use a templated url to enable root rotation and prevent read access to password information.",
        ),
        false => response,
    })
}

pub(crate) async fn delete(host: &dyn Host, name: &str) -> Result<Response, EngineError> {
    let Some(config) = rotation::load_idle::<Config>(host, name).await? else { return Ok(Response::empty()) };
    if let Some(usage) = usage(host, name)? {
        return Err(EngineError::Invalid(format!("cannot delete connection {name:?}: {usage}")));
    }
    config.delete(host, claims::forget_connection(host, name)?.require_unleased(name)).await?;
    Ok(Response::empty())
}

/// Also returns the address and account of an existing connection.
async fn load_or_create(
    host: &dyn Host,
    name: &str,
    sets_password: bool,
) -> Result<(Stored<Config>, Option<Connection>), EngineError> {
    let set_at = Stored::<Config>::load(host, name)?.map(|config| config.value.credential.set_at);
    if let Some(config) = rotation::load_idle::<Config>(host, name).await? {
        if sets_password && set_at != Some(config.value.credential.set_at) {
            return Err(EngineError::invalid(
                "the password was rotated while this request waited; send it again without the password",
            ));
        }
        let before = config.value.current()?;
        return Ok((config, Some(before)));
    }
    if host.list(&CONNECTIONS, "", None, CONNECTIONS_MAX)?.len() >= CONNECTIONS_MAX {
        return Err(EngineError::Invalid(format!("a mount can have at most {CONNECTIONS_MAX} connections")));
    }
    Ok((Stored::new(name, Config::default()), None))
}

/// Describes the accounts that depend on a connection, and how to release them.
fn usage(host: &dyn Host, name: &str) -> Result<Option<String>, EngineError> {
    if let Some(role) = claims::first_role(host, name)? {
        return Ok(Some(format!("static role {role:?} uses it; delete its static roles first")));
    }
    let revoke = ShellCommand::new("lease revoke --prefix").operands([&host.mount().path]);
    let advice = format!("it has leases; revoke them first, or those of every connection with `{revoke}`");
    Ok(host.is_leased(name)?.then_some(advice))
}

/// On another server, revocation would find no account and report success, leaving the real one behind.
fn check_server(
    host: &dyn Host,
    name: &str,
    (before, after): (&Connection, &Connection),
    is_same_server: bool,
    transaction: Transaction,
) -> Result<Transaction, EngineError> {
    let has_same_hosts = before.hosts().len() == after.hosts().len()
        && before.hosts().iter().all(|address| after.hosts().contains(address));
    if before.dialect() == after.dialect() && (has_same_hosts || is_same_server) {
        return Ok(transaction);
    }
    match usage(host, name)? {
        Some(usage) => Err(EngineError::Invalid(format!(
            "cannot point connection {name:?} at another server: {usage}. If only the server's address has changed, set same_server=true"
        ))),
        None => Ok(transaction.require_unleased(name)),
    }
}

/// Keeps the account of a connection apart from the accounts of static roles on the same server.
fn check_accounts(host: &dyn Host, name: &str, server: &Connection) -> Result<(), EngineError> {
    let mut neighbors = on_server(host, &own_account(server))?;
    neighbors.retain(|(config, _)| config.name != name);
    let others = neighbors.iter().map(|(config, other)| ((config.name.as_str(), other), server));
    let own = neighbors.iter().map(|(_, other)| other).chain([server]).map(|user| ((name, server), user));
    for (connection, user) in others.chain(own) {
        if let Some(role) = claims::owners(host, connection, &own_account(user))?.first() {
            let username = user.login().username.as_str();
            return Err(EngineError::Invalid(format!(
                "a connection cannot use the account {username:?}, because static role {role:?} rotates its password"
            )));
        }
    }
    Ok(())
}

impl Config {
    /// Applies the fields that are present and keeps the other settings.
    fn apply(&mut self, change: ConnectionChange, now: Timestamp) {
        update(&mut self.plugin_name, change.plugin_name);
        update(&mut self.password_policy, change.password_policy);
        update(&mut self.allowed_roles, change.allowed_roles);
        update(&mut self.root_rotation_statements, change.root_rotation_statements.map(|sql| sql.0));
        if let Some(ConnectionUrl(url)) = change.connection_url {
            let url = SecretText::from(url.as_str().to_owned());
            // A client that writes back the settings it has read must not replace the password with its mask.
            let shown = self.plugin().map(|plugin| super::redact_url(plugin.dialect, self.url.expose()));
            if shown.as_deref() != Ok(url.expose()) {
                self.url = url;
            }
        }
        if !change.password.is_empty() {
            self.credential.supply_password(SecretText::from(change.password.as_str().to_owned()), now);
            self.credential.forget_earlier_passwords();
        }
    }

    fn apply_details(&mut self, fields: &Fields<'_>) -> Result<(), EngineError> {
        self.sends_plaintext = match fields.text("password_authentication")?.as_deref() {
            None => self.sends_plaintext,
            Some("password") => true,
            Some("" | "scram-sha-256") => false,
            Some(_) => {
                return Err(EngineError::invalid(
                    "password_authentication must be password or scram-sha-256",
                ));
            }
        };
        fields.signed_seconds("max_connection_lifetime")?;
        self.details = std::mem::take(&mut self.details).updated(fields)?;
        Ok(())
    }

    fn validate(&self, host: &dyn Host) -> Result<Connection, EngineError> {
        let plugin = self.plugin()?;
        if self.url.expose().is_empty() {
            return Err(EngineError::invalid("connection_url cannot be empty"));
        }
        if self.allowed_roles.len() > ALLOWED_ROLES_MAX {
            return Err(EngineError::Invalid(format!(
                "allowed_roles must have at most {ALLOWED_ROLES_MAX} entries"
            )));
        }
        input::parse_statements(plugin.dialect, "root_rotation_statements", &self.root_rotation_statements)?;
        username::generate(host, self, "role", "token")?;
        generate_password(host, &self.password_policy)?;
        self.current()
    }
}
