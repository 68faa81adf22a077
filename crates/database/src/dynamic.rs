//! Dynamic accounts: creation under a lease, renewal and revocation.

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::DatabaseIdentifier;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_database_schema::settings::Role;
use hyperion_vault_engine::{
    EngineError, Host, LEASE_SETUP_MAX, Lease, LeaseLimits, NewLease, Response, SecretText, Transaction,
};
use hyperion_vault_sql::accounts::{CALL_SECONDS_MAX, Logins};
use serde::{Deserialize, Serialize};

use crate::calls::{START_WITHIN, failed, start_in_time};
use crate::input::{parse_statements, parse_username};
use crate::outside::outcome;
use crate::password::{generate_password, plaintext};
use crate::role;
use crate::username::{self, Username, reservation};
use crate::{Context, connection};

/// As in Vault, `{{expiration}}` is later than the end of the lease, to allow for differences between clocks.
const EXPIRATION_MARGIN: Seconds = Seconds::new(5);

/// Limits the attempts of a creation whose plaintext password was spent on a conflict with another client.
const CREATION_ATTEMPTS_MAX: u32 = 8;
const REPEAT_WITHIN: Seconds = Seconds::new(5);

// The host revokes a pending lease after this time, so its account must not appear later.
const _: () = assert!(START_WITHIN.get() + CALL_SECONDS_MAX <= LEASE_SETUP_MAX.get());

/// The data of a lease. It has a copy of the statements, because the role may change or be deleted.
#[derive(Serialize, Deserialize)]
struct LeasedAccount {
    username: String,
    role: String,
    renew_statements: Vec<String>,
    revocation_statements: Vec<String>,
}

#[derive(Serialize)]
struct Credentials<'a> {
    username: &'a str,
    password: &'a SecretText,
}

/// A new account, whose lease is pending.
pub(crate) struct Created {
    pub(crate) lease: Lease,
    pub(crate) logins: Logins,
    pub(crate) username: DatabaseIdentifier,
    pub(crate) password: SecretText,
    pub(crate) warnings: Vec<String>,
}

pub(crate) async fn issue(
    context: Context<'_>,
    name: &str,
    display_name: &str,
) -> Result<Response, EngineError> {
    let Created { username, password, warnings, .. } = create(context, name, display_name).await?;
    Ok(Response {
        warnings,
        ..Response::json(&Credentials { username: username.as_str(), password: &password })?
    })
}

pub(crate) async fn create(
    context: Context<'_>,
    name: &str,
    display_name: &str,
) -> Result<Created, EngineError> {
    let host = context.host;
    let accounts = context.accounts()?;
    let role =
        role::load(host, name)?.ok_or_else(|| EngineError::missing(format!("unknown role: {name}")))?;
    let config = connection::load_for_role(host, &role.db_name, name)?;
    let logins = config.value.logins()?;
    let (creation, rollback) = role::parse_statements(&role, logins.dialect())?;
    if creation.is_empty() {
        return Err(EngineError::Invalid(format!("role {name:?} has no creation_statements")));
    }
    let Username { name: username, is_unique } = username::generate(host, &config.value, name, display_name)?;
    let mut password = generate_password(host, &config.value.password_policy)?;
    let transaction = if is_unique {
        Transaction::default()
    } else {
        reservation::reserve(context, &config.name, &logins, &username).await?
    };

    let began_at = host.now();
    let lease =
        host.begin_lease(new_lease(name, role, username.as_str())?, config.require(transaction)).await?;
    let expires_at = valid_until(host, &lease);
    let mut attempts = 1;
    let created = loop {
        let plaintext = plaintext(&password);
        let create = |login| {
            start_in_time(
                host,
                began_at,
                accounts.create(login, &creation, &username, &plaintext, expires_at),
            )
        };
        let created = logins.call(create).await;
        let can_repeat = attempts < CREATION_ATTEMPTS_MAX && host.now() < began_at.plus(REPEAT_WITHIN);
        if !(can_repeat && created.as_ref().is_err_and(|error| error.is_contended && error.is_rolled_back)) {
            break created;
        }
        password = generate_password(host, &config.value.password_policy)?;
        attempts += 1;
    };
    // Only a creation shows whether a primary accepts writes. If there is none, the probe blames the connection instead.
    let concerns_role = created
        .as_ref()
        .err()
        .is_none_or(|error| !error.is_unanswered() || error.fault == RotationFault::NoPrimary);
    host.record_call(&config.name, concerns_role.then_some(name), outcome(&created));
    if created.as_ref().is_err_and(|error| !error.fault.is_unavailability()) {
        // MySQL keeps the effects of earlier statements. If this fails too, the pending lease removes the account.
        drop(logins.call(|login| accounts.revoke(login, &rollback, &username)).await);
    }
    let warnings = created.map_err(|error| failed("create the account", &error))?;
    if !is_unique {
        reservation::release(host, &username).await?;
    }
    Ok(Created { lease, logins, username, password, warnings })
}

pub(crate) fn lease_username(lease: &Lease) -> Option<String> {
    Some(lease.decode::<LeasedAccount>().ok()?.username)
}

fn new_lease(name: &str, role: Role, username: &str) -> Result<NewLease, EngineError> {
    let account = LeasedAccount {
        username: username.to_owned(),
        role: name.to_owned(),
        renew_statements: role.renew_statements.0,
        revocation_statements: role.revocation_statements.0,
    };
    NewLease::new(&role.db_name, role.default_ttl.seconds(), role.max_ttl.seconds(), &account)
}

/// Deleting a role or changing its lifetimes also applies to the leases that it has issued.
pub(crate) fn renewal_limits(host: &dyn Host, lease: &Lease) -> Result<LeaseLimits, EngineError> {
    let name = lease.decode::<LeasedAccount>()?.role;
    let role = role::load(host, &name)?.ok_or_else(|| {
        EngineError::Invalid(format!("error during renew: could not find role with name {name:?}"))
    })?;
    Ok(LeaseLimits { ttl: role.default_ttl.seconds(), max_ttl: role.max_ttl.seconds() })
}

/// Returns when the database should refuse the account. It goes by its own clock, even if cluster time is ahead.
fn valid_until(host: &dyn Host, lease: &Lease) -> Timestamp {
    let ahead_ms = host.now().ms_since(host.present_time());
    lease.expires_at.minus_ms(ahead_ms).plus(EXPIRATION_MARGIN)
}

pub(crate) async fn renew(context: Context<'_>, lease: &Lease) -> Result<(), EngineError> {
    let accounts = context.accounts()?;
    let account = lease.decode::<LeasedAccount>()?;
    let logins = connection::load(context.host, &lease.resource)?.value.logins()?;
    let statements = parse_statements(logins.dialect(), "renew_statements", &account.renew_statements)?;
    let username = parse_username(&account.username)?;
    let expires_at = valid_until(context.host, lease);
    let extended = logins.call(|login| accounts.extend(login, &statements, &username, expires_at)).await;
    // In MySQL, a renewal can succeed without a call.
    if extended.is_err() {
        context.host.record_call(&lease.resource, None, outcome(&extended));
    }
    extended.map_err(|error| failed("extend the account", &error))
}

/// Returns warnings about steps that failed without preventing the revocation.
pub(crate) async fn revoke(context: Context<'_>, lease: &Lease) -> Result<Vec<String>, EngineError> {
    let accounts = context.accounts()?;
    let account = lease.decode::<LeasedAccount>()?;
    let logins = connection::load(context.host, &lease.resource)?.value.logins()?;
    let statements =
        parse_statements(logins.dialect(), "revocation_statements", &account.revocation_statements)?;
    let username = parse_username(&account.username)?;
    let revoked = logins.call(|login| accounts.revoke(login, &statements, &username)).await;
    context.host.record_call(&lease.resource, None, outcome(&revoked));
    revoked.map_err(|error| {
        let failure = failed(&format!("remove the account {:?}", account.username), &error);
        match error.fault {
            RotationFault::Refused
            | RotationFault::PasswordRefused
            | RotationFault::NotPermitted
            | RotationFault::TimedOut => EngineError::Unfinished(failure.to_string()),
            _ => failure,
        }
    })
}
