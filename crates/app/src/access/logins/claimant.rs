//! Names the person in the audit record of a failed login.

use hyperion_vault_audit::{AuditContext, Claimant};
use hyperion_vault_core::auth::{AuthName, SettingKind};
use hyperion_vault_core::identity::IdentityKind;
use hyperion_vault_core::state::table::identities::UniqueKey;

use super::{Logins, MountedAuthMethod};
use crate::access::identity::IdentityReader;
use crate::error::AppError;

impl Logins {
    pub(super) fn audit_claimant(&self, mounted: &MountedAuthMethod, name: &str, audit: &mut AuditContext) {
        match self.claimant(mounted, name) {
            Ok(Some(claimant)) => audit.set_claimant(claimant),
            Ok(None) => {}
            Err(error) => tracing::debug!(%error, "failed to look up the user of a refused login"),
        }
    }

    /// Returns `None` for a name that the vault does not know, which may be a password in the wrong field.
    fn claimant(&self, mounted: &MountedAuthMethod, name: &str) -> Result<Option<Claimant>, AppError> {
        let login = |name: &str| format!("{}/{name}", mounted.name());
        let mount_accessor = &mounted.mount().api_accessor();
        let view = self.replica.view();
        let key = UniqueKey::AliasName { mount_accessor, name };
        if let Some(found) = IdentityReader::new(&view, &self.grants).find(IdentityKind::Entity, key)?
            && let Some(alias) = found.identity.alias_at(mount_accessor)
        {
            return Ok(Some(Claimant {
                is_token: false,
                login: login(&alias.logged_name()),
                entity_id: Some(found.identity.id.to_string()),
            }));
        }
        let Ok(name) = AuthName::parse(&name.to_lowercase()) else { return Ok(None) };
        for kind in [SettingKind::User, SettingKind::UserMapping] {
            if self.settings.get(mounted.name(), kind, &name)?.is_some() {
                return Ok(Some(Claimant { login: login(name.as_str()), entity_id: None, is_token: false }));
            }
        }
        Ok(None)
    }
}
