//! Finds out whether a change of a login role, user or mapping has made running tokens unrenewable.

use hyperion_vault_core::auth::{AuthName, ClusterSetting, Group, SettingKind};
use hyperion_vault_core::service_token::TokenGrant;
use hyperion_vault_core::state::login_role;
use hyperion_vault_core::state::table::cluster_settings;
use hyperion_vault_core::state::token_index::TokenProfile;

use crate::access::identity::IdentityReader;
use crate::access::logins::host::MountHost;
use crate::access::logins::{Logins, MountedAuthMethod};
use crate::access::service_tokens::warn_of_stopped_renewals;
use crate::error::AppError;
use crate::ports::View;

impl Logins {
    /// Returns a warning if the row has changed since `before` in a way that stops the renewal of a running token.
    pub(in crate::access::logins) async fn stopped_renewals(
        &self,
        mounted: &MountedAuthMethod,
        (kind, name): (SettingKind, &AuthName),
        before: &View,
    ) -> Option<String> {
        let after = self.replica.view();
        let read = |view: &View| self.row_in(view, mounted, (kind, name)).ok().flatten();
        let (old, new) = (read(before), read(&after));
        let is_mapping = matches!(kind, SettingKind::Group | SettingKind::UserMapping);
        if (old.is_none() && !is_mapping) || old == new {
            return None;
        }
        let has_same_rights = rights_in(old.clone()) == rights_in(new.clone());
        let method = self.implementation(mounted.method()).ok()?;
        let host = MountHost::new(self, mounted.name());
        // A renewal compares a token with the bindings of its login role.
        let may_be_bound =
            mounted.method().role_kind().is_some_and(|(own, _)| own == kind && own != SettingKind::User);
        if has_same_rights && !may_be_bound {
            return None;
        }
        let is_login =
            |token: &TokenProfile| token.is_login && token.login_mount().as_ref() == Some(mounted.name());
        let check = |token: &TokenGrant| {
            let Some(login) = self.login_behind(token)? else { return Ok(None) };
            let Some((role_kind, role)) = login_role(&login, mounted.method()) else { return Ok(None) };
            if !is_mapping && (role_kind, &role) != (kind, name) {
                return Ok(None);
            }
            if let Some((old, new)) = old.as_ref().zip(new.as_ref()).filter(|_| !is_mapping)
                && let Some(reason) = method.newly_refuses(&host, old, new, &login)?
            {
                return Ok(Some(reason));
            }
            if has_same_rights {
                return Ok(None);
            }
            let refusal = |view: &View| self.refusal_in(view, mounted, (role_kind, &role), &login);
            match refusal(&after)? {
                Some(reason) if refusal(before)?.is_none() => Ok(Some(reason)),
                _ => Ok(None),
            }
        };
        warn_of_stopped_renewals(&self.replica, &is_login, &check).await
    }

    fn refusal_in(
        &self,
        view: &View,
        mounted: &MountedAuthMethod,
        role: (SettingKind, &AuthName),
        login: &TokenGrant,
    ) -> Result<Option<String>, AppError> {
        // The tokens of a deleted role have ended.
        let Some(role) = self.row_in(view, mounted, role)? else { return Ok(None) };
        match self.compare_with_state(IdentityReader::new(view, &self.grants), (mounted, &role), login) {
            Err(AppError::Invalid(reason)) => Ok(Some(reason)),
            change => Ok(change?.map(|change| change.to_string())),
        }
    }

    fn row_in(
        &self,
        view: &View,
        mounted: &MountedAuthMethod,
        (kind, name): (SettingKind, &AuthName),
    ) -> Result<Option<ClusterSetting>, AppError> {
        let stored = cluster_settings::get(&**view, mounted.name(), kind, name)?;
        Ok(self.grants.verified(stored)?.map(|stored| stored.setting))
    }
}

/// Returns the parts of a row on which a login's rights depend: its own, its groups, and whether it reads groups.
fn rights_in(row: Option<ClusterSetting>) -> (Group, Vec<AuthName>, bool) {
    match row {
        None => Default::default(),
        Some(ClusterSetting::Group(group)) => (group, Vec::new(), false),
        Some(ClusterSetting::UserMapping(user)) => (user.rights, user.groups, false),
        Some(other) => {
            let token = other.token_settings().cloned().unwrap_or_default();
            (
                Group { policies: token.policies, roles: token.roles, policy_roles: None },
                Vec::new(),
                other.has_groups(),
            )
        }
    }
}
