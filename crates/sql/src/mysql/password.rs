//! The default password change, for rotation targets and the database secrets engine.

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::DatabaseIdentifier;
use sha1::{Digest, Sha1};
use zeroize::Zeroizing;

use super::fault::MySqlError;
use super::session::{Session, account};
use crate::accounts::{Dialect, literal};
use crate::{DatabaseError, Login};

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
            Err(error) if error.is_rejection() && refuses_hashes(session).await? => {
                tracing::warn!("{} refuses password hashes, so its logs may show the password", session.host);
            }
            changed => return changed,
        }
    }
    session.change(plain).await
}

async fn refuses_hashes(session: &mut Session) -> Result<bool, MySqlError> {
    Ok(session.rows(REFUSES_HASHES).await?.iter().any(|[count]| count != "0"))
}

/// Sets the password of the session's own account, which needs no privilege, or of every account named `user`.
pub(super) async fn set(
    session: &mut Session,
    login: &Login,
    user: &DatabaseIdentifier,
    password: &str,
) -> Result<(), DatabaseError> {
    let (hash, quoted) = (native_hash(password), literal(Dialect::MySql, password));
    if *user == login.username {
        let plain = Zeroizing::new(if session.is_mariadb {
            format!("SET PASSWORD = PASSWORD({})", *quoted)
        } else {
            format!("SET PASSWORD = {}", *quoted)
        });
        return Ok(change_with(session, &format!("SET PASSWORD = '{hash}'"), &plain).await?);
    }
    let hosts = match session.account_hosts(user).await {
        // Vault changes only this account, and needs no privilege to find it.
        Err(error) if error.fault == RotationFault::NotPermitted => vec!["%".to_owned()],
        hosts => hosts?,
    };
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
    Ok(change_with(session, &alter(&format!("PASSWORD '{hash}'")), &alter(&quoted)).await?)
}
