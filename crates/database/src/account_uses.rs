//! Finds what else depends on the password of an account, in this mount and through the host's registry.

use hyperion_vault_core::target::DatabaseAccount;
use hyperion_vault_engine::{AccountUse, EngineError, Host};

use crate::connection;
use crate::static_role::claims;

pub(crate) fn by_connection(name: &str) -> AccountUse {
    AccountUse { item: format!("connection {name:?}"), rotates: false }
}

pub(crate) fn by_static_role(name: &str) -> AccountUse {
    AccountUse { item: format!("static role {name:?}"), rotates: true }
}

pub(crate) fn in_mount(host: &dyn Host, account: &DatabaseAccount) -> Result<Vec<AccountUse>, EngineError> {
    let mut uses = Vec::new();
    for (config, server) in connection::on_server(host, account)? {
        uses.extend((server.login().username == account.username).then(|| by_connection(&config.name)));
        uses.extend(
            claims::owners(host, (&config.name, &server), account)?.iter().map(|role| by_static_role(role)),
        );
    }
    Ok(uses)
}

/// Returns every use in the vault other than `own`.
pub(crate) async fn others(
    host: &dyn Host,
    account: &DatabaseAccount,
    own: &AccountUse,
) -> Result<Vec<AccountUse>, EngineError> {
    let mut uses = in_mount(host, account)?;
    uses.retain(|found| found != own);
    uses.extend(host.other_account_uses(account).await?);
    Ok(uses)
}

/// Describes the stored uses that conflict with `own`. Two items that only log in do not.
pub(crate) async fn warnings(host: &dyn Host, account: &DatabaseAccount, own: &AccountUse) -> Vec<String> {
    let describe = |other: AccountUse| {
        format!(
            "{} uses the same account, so a rotation by one invalidates the other's password; remove one of them",
            other.item
        )
    };
    match others(host, account, own).await {
        Ok(uses) => uses.into_iter().filter(|other| other.rotates || own.rotates).map(describe).collect(),
        Err(error) => {
            tracing::warn!("failed to find other uses of a database account: {error}");
            vec!["other uses of this account could not be checked; see the server's log".to_owned()]
        }
    }
}

/// Explains why a static role cannot manage an account.
pub(crate) fn refusal(AccountUse { item, rotates }: &AccountUse) -> EngineError {
    EngineError::Invalid(match rotates {
        true => format!("{item} already manages this account"),
        false => format!(
            "a static role cannot manage the account of {item}; use rotate-root for a connection's account"
        ),
    })
}
