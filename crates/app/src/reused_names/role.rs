//! Keeps a new role from passing to the holders of a deleted one.

use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::state::Refusal;
use hyperion_vault_core::state::table::{deleted_roles, roles};

use super::{Name, References};
use crate::error::AppError;
use crate::state::replica::Replica;

/// Checks that a role can be created with this name. Only an admin may see the error.
///
/// A name may be assigned in advance. That is certain only for the holders that are newer than the last deletion of such a
/// role, or than the list of deletions.
///
/// # Errors
/// [`AppError::Conflict`] if the role exists, or with the other holders.
pub async fn check_role_name(replica: &Replica, name: &RoleName) -> Result<(), AppError> {
    let view = &replica.view();
    if roles::get(&**view, name)?.is_some() {
        return Err(Refusal::RoleExists.into());
    }
    let deleted_at = deleted_roles::get(&**view, name)?;
    let created_by = deleted_at.or(deleted_roles::complete_since(&**view)?);
    let mut found = References { shows_names: true, ..References::default() };
    found.add_holders(view, &Name::Role(name.clone()), replica.now(view)?, usize::MAX, created_by).await?;
    let Some(holders) = found.describe() else { return Ok(()) };
    let verb = if deleted_at.is_some() { "still hold" } else { "may still hold" };
    Err(AppError::Conflict(format!(
        "the new role would pass to those that {verb} a deleted role named {name}: {holders}; choose another name, or \
         first take the role from them and revoke their tokens"
    )))
}
