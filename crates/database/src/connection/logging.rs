//! Finds out whether PostgreSQL logs the passwords of a connection that has `password_authentication=password`.

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_engine::{EngineError, PasswordLogging};
use hyperion_vault_sql::accounts::{Dialect, LogSetting};

use crate::Context;

pub(crate) async fn check(context: Context<'_>, name: &str) -> Result<PasswordLogging, EngineError> {
    let config = super::load(context.host, name)?.value;
    if !config.sends_plaintext || config.plugin()?.dialect != Dialect::Postgres {
        return Ok(PasswordLogging::Impossible);
    }
    let accounts = context.accounts()?;
    let logins = config.logins()?;
    Ok(match logins.call(|login| accounts.log_settings(login)).await {
        Ok(settings) if settings.is_empty() => PasswordLogging::Off,
        Ok(settings) => describe(&settings),
        Err(error) => PasswordLogging::Unknown {
            is_login_refused: error.fault == RotationFault::LoginRefused,
            cause: error.detail,
        },
    })
}

fn describe(settings: &[LogSetting]) -> PasswordLogging {
    let active = Vec::from_iter(settings.iter().map(|setting| setting.assignment.as_str())).join(" and ");
    let remedies = Vec::from_iter(settings.iter().map(|setting| setting.remedy.as_str())).join(" ");
    PasswordLogging::On {
        cause: format!(
            "with password_authentication=password, PostgreSQL receives new passwords in plaintext, and it logs \
             statements because of {active}"
        ),
        advice: format!(
            "Set password_authentication to scram-sha-256, also in Terraform if that manages the connection. If the \
             server refuses hashes, have a superuser run `{remedies}` instead. Then rotate the connection's password \
             and its static roles, and revoke its leases, because their passwords may be in the log."
        ),
        assignment: "password_authentication=scram-sha-256",
    }
}
