//! Builds the command that revokes one of a project's tokens or deletes one of its CI logins.

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::ports::View;
use hyperion_vault_core::project_credential::{CredentialRow, ProjectCredential};
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::{DeleteClusterSetting, RevokeToken};
use hyperion_vault_core::state::table::{cluster_settings, tokens};

/// Returns `None` if the credential has already been revoked or deleted.
pub fn revocation(view: &View, credential: &ProjectCredential) -> Result<Option<Command>, AppError> {
    Ok(match credential.row.clone() {
        CredentialRow::Token(name) => tokens::get(&**view, &name)?
            .filter(|token| token.revoked_at.is_none())
            .map(|_| Command::RevokeToken(RevokeToken { name })),
        CredentialRow::LoginRole { mount, kind, name } => {
            cluster_settings::get(&**view, &mount, kind, &name)?
                .map(|_| Command::DeleteClusterSetting(DeleteClusterSetting { mount, kind, name }))
        }
    })
}
