//! What the connection's user may do to a role, and how it gets the privileges that a revocation needs.

use hyperion_vault_core::target::DatabaseIdentifier;

use super::accounts::connect;
use super::fault::PostgresError;
use super::session::Session;
use crate::DatabaseError;
use crate::accounts::{Endpoint, Inspection};

pub(super) const MANAGE_ROLE: &str = "CREATEROLE, and from version 16 the ADMIN OPTION on the account";
pub(super) const SINCE_16: &str = "current_setting('server_version_num')::int >= 160000";

/// Returns the condition that the session can switch to the role with this OID.
pub(super) fn can_set_role(oid: &str) -> String {
    format!("pg_has_role(session_user, {oid}, CASE WHEN {SINCE_16} THEN 'SET' ELSE 'MEMBER' END)")
}

/// Switches to a role that may alter `role`, preferably the current one. `CREATEROLE` is not inherited, so some
/// administrators have it only after `SET ROLE`. Returns `false` if there is none.
pub(super) async fn act_as_manager(
    session: &mut Session,
    role: &DatabaseIdentifier,
) -> Result<bool, PostgresError> {
    let query = format!(
        "SELECT m.rolname::text FROM pg_roles m, pg_roles r WHERE r.rolname = $1 AND m.oid <> r.oid AND CASE \
           WHEN NOT (m.rolsuper OR m.rolcreaterole) OR NOT {} THEN false \
           ELSE m.rolsuper OR NOT {SINCE_16} OR pg_has_role(m.oid, r.oid, 'MEMBER WITH ADMIN OPTION') END \
         ORDER BY m.rolname <> current_user, m.rolsuper, m.rolname LIMIT 1",
        can_set_role("m.oid")
    );
    session.acting_role = session.texts(&query, role).await?.pop();
    let switch = session.restore_role();
    session.execute(&switch).await?;
    Ok(session.acting_role.is_some())
}

/// Returns the statements that give an administrator who is not a superuser the role's privileges, which ending its
/// sessions and reassigning its objects require. Memberships cannot be circular, so all statements but the last revoke
/// one that leads back.
pub(super) async fn join_statements(
    session: &mut Session,
    role: &DatabaseIdentifier,
) -> Result<Vec<String>, PostgresError> {
    let query = format!(
        "SELECT statement FROM pg_roles r, LATERAL ( \
           SELECT 1 AS step, format('REVOKE %s FROM %I', m.roleid::regrole, r.rolname) AS statement \
           FROM pg_auth_members m WHERE m.member = r.oid AND pg_has_role(m.roleid, current_user, 'MEMBER') \
           UNION ALL SELECT 2, format('GRANT %I TO %I', r.rolname, current_user) \
             || CASE WHEN {SINCE_16} THEN ' WITH INHERIT TRUE' ELSE '' END \
         ) steps WHERE r.rolname = $1 AND NOT pg_has_role(r.oid, 'USAGE') ORDER BY step"
    );
    session.texts(&query, role).await
}

/// Lets `statements` use the privileges of the role that the administrator has joined. Before version 16, a `NOINHERIT`
/// administrator gets them only by changing that attribute, which the same transaction undoes.
pub(super) async fn inheriting(
    session: &mut Session,
    role: &DatabaseIdentifier,
    statements: String,
) -> Result<String, PostgresError> {
    let condition = format!(
        "NOT {SINCE_16} AND NOT pg_has_role(oid, 'USAGE') \
         AND (SELECT NOT a.rolinherit FROM pg_roles a WHERE a.rolname = current_user)"
    );
    Ok(match session.role_is(role, &condition).await? {
        true => format!("ALTER ROLE CURRENT_USER INHERIT; {statements}; ALTER ROLE CURRENT_USER NOINHERIT"),
        false => statements,
    })
}

pub(crate) async fn inspect(
    endpoint: Endpoint<'_>,
    role: &DatabaseIdentifier,
) -> Result<Inspection, DatabaseError> {
    let mut session = connect(endpoint).await?;
    let inspection = inspect_in(&mut session, role).await;
    session.close().await;
    Ok(inspection?)
}

async fn inspect_in(session: &mut Session, role: &DatabaseIdentifier) -> Result<Inspection, PostgresError> {
    let mut inspection =
        Inspection { exists: Some(session.role_is(role, "true").await?), ..Inspection::default() };
    let has =
        |attribute: &str| format!("(SELECT a.{attribute} FROM pg_roles a WHERE a.rolname = current_user)");
    for (privilege, is_lacking) in [
        ("SUPERUSER", format!("rolsuper OR (rolreplication AND NOT {SINCE_16})")),
        ("CREATEROLE", format!("NOT {}", has("rolcreaterole"))),
        (
            "the ADMIN OPTION on the account",
            format!("{SINCE_16} AND NOT pg_has_role(oid, 'MEMBER WITH ADMIN OPTION')"),
        ),
    ] {
        let condition = format!("rolname <> session_user AND NOT {} AND ({is_lacking})", has("rolsuper"));
        if session.role_is(role, &condition).await? {
            inspection.missing_privileges.push(privilege);
        }
    }
    Ok(inspection)
}
