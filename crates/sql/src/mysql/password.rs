//! The default password change, for rotation targets and the database secrets engine.

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::DatabaseAccount;
use sha1::{Digest, Sha1};
use zeroize::Zeroizing;

use super::fault::{ACCOUNT_CHANGE_FAILED, INVALID_PASSWORD, MySqlError};
use super::session::{Session, account};
use crate::accounts::{Dialect, literal};
use crate::{DatabaseError, Login, password_text};

/// MySQL's error under `PASSWORD REQUIRE CURRENT`.
const MISSING_CURRENT_PASSWORD: u16 = 3892;

/// The error number does not tell: `ALTER USER` reports a refused hash like a missing account.
const REFUSES_HASHES: &str = "SELECT COUNT(*) FROM information_schema.PLUGINS \
     WHERE PLUGIN_TYPE = 'PASSWORD VALIDATION' AND PLUGIN_STATUS = 'ACTIVE' AND @@strict_password_validation";

/// Returns the `mysql_native_password` hash. It is not enough to log in with.
pub(super) fn native_hash(password: &str) -> String {
    let first = Zeroizing::new(<[u8; 20]>::from(Sha1::digest(password)));
    format!("*{}", hex::encode_upper(Sha1::digest(first.as_slice())))
}

/// Runs `hashed` in MariaDB, and `plain` in MySQL or if MariaDB insists on validating the password.
pub(super) async fn change_with(session: &mut Session, hashed: &str, plain: &str) -> Result<(), MySqlError> {
    if session.is_mariadb && hashed != plain {
        match session.change(hashed).await {
            // The plaintext would fail for the same reason, and the server may log failed statements.
            Err(error) if error.fault == RotationFault::NotPermitted => return Err(error),
            Err(error) if error.is_rejection() && refuses_hashes(session).await? => {
                tracing::warn!("{} refuses password hashes, so its logs may show the password", session.host);
            }
            changed => return changed,
        }
    }
    match session.change(plain).await {
        // MariaDB's `ALTER USER` gives its reason only among the warnings.
        Err(error) if error.code == Some(ACCOUNT_CHANGE_FAILED) => {
            let warnings = session.rows::<2>("SHOW WARNINGS").await?;
            let is_invalid = warnings.iter().any(|[_, code]| code.parse() == Ok(INVALID_PASSWORD));
            Err(if is_invalid { MySqlError::of_code(&session.host, INVALID_PASSWORD) } else { error })
        }
        changed => changed,
    }
}

async fn refuses_hashes(session: &mut Session) -> Result<bool, MySqlError> {
    Ok(session.rows(REFUSES_HASHES).await?.iter().any(|[count]| count != "0"))
}

/// Sets the password of the session's own account, which needs no privilege, or of every selected account.
pub(super) async fn set(
    session: &mut Session,
    login: &Login,
    selected: &DatabaseAccount,
    password: &str,
) -> Result<(), DatabaseError> {
    let hash = native_hash(password);
    let quoted = literal(Dialect::MySql, password);
    let user = &selected.username;
    if *user == login.username && selected.client_host.is_none() {
        let plain = Zeroizing::new(if session.is_mariadb {
            format!("SET PASSWORD = PASSWORD({})", *quoted)
        } else {
            format!("SET PASSWORD = {}", *quoted)
        });
        return match change_with(session, &format!("SET PASSWORD = '{hash}'"), &plain).await {
            Err(error) if error.code == Some(MISSING_CURRENT_PASSWORD) => {
                let current = literal(Dialect::MySql, password_text(&login.password)?);
                let replace = Zeroizing::new([plain.as_str(), " REPLACE ", current.as_str()].concat());
                Ok(session.change(&replace).await?)
            }
            changed => Ok(changed?),
        };
    }
    let hosts = selected_hosts(session, selected).await?.unwrap_or_else(|| assumed_hosts(selected));
    if hosts.is_empty() {
        return Err(
            MySqlError::new(&session.host, RotationFault::NoSuchRole, "the account does not exist").into()
        );
    }
    let alter = |secret: &str| {
        let clauses = hosts.iter().map(|host| format!("{} IDENTIFIED BY {secret}", account(user, host)));
        let clauses = Zeroizing::new(Zeroizing::new(clauses.collect::<Vec<_>>()).join(", "));
        Zeroizing::new(["ALTER USER ", &clauses].concat())
    };
    let changed = change_with(session, &alter(&format!("PASSWORD '{hash}'")), &alter(&quoted)).await;
    changed.map_err(|error| DatabaseError::from(error).needing("CREATE USER"))
}

/// Returns the client hosts of the selected accounts, or `None` if the session may not list them.
pub(super) async fn selected_hosts(
    session: &mut Session,
    selected: &DatabaseAccount,
) -> Result<Option<Vec<String>>, DatabaseError> {
    match session.account_hosts(&selected.username).await {
        Err(error) if error.fault == RotationFault::NotPermitted => Ok(None),
        hosts => Ok(Some(hosts?.into_iter().filter(|host| selected.covers(host)).collect())),
    }
}

/// Vault changes only the account at `%`, and needs no privilege to find it.
pub(super) fn assumed_hosts(selected: &DatabaseAccount) -> Vec<String> {
    vec![selected.client_host.clone().unwrap_or_else(|| "%".to_owned())]
}
