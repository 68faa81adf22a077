//! Reserves logins with an admin role to admins.
//!
//! An admin role is equivalent to the `root` policy. The right to manage an auth method is therefore not enough to assign
//! one, or to control who can log in with one.

use hyperion_vault_core::auth::{AuthKind, AuthName, AuthSetting, JwtRole, MethodSetting, SettingName};
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::state::table::roles;

use super::AuthSettings;
use crate::error::AppError;

impl AuthSettings {
    /// Checks that the caller may change or delete a stored setting, or obtain its credentials.
    pub(crate) fn check_manageable<S: MethodSetting>(
        &self,
        name: &SettingName<S>,
        caller: &Principal,
    ) -> Result<(), AppError> {
        // Checked first, so that an admin can delete a row that fails verification.
        if caller.authorize_admin().is_ok() {
            return Ok(());
        }
        let stored = self.get(name.mount(), S::KIND, name.name())?;
        stored.map_or(Ok(()), |stored| self.reject_admin_login(name.mount(), &stored))
    }

    /// Checks that the caller may replace `old` with `new`.
    pub(super) fn check_replaceable(
        &self,
        mount: &AuthName,
        old: Option<&AuthSetting>,
        new: &AuthSetting,
        caller: &Principal,
    ) -> Result<(), AppError> {
        if caller.authorize_admin().is_ok() {
            return Ok(());
        }
        let old_roles = old.map(AuthSetting::roles).unwrap_or_default();
        for role in new.roles().iter().filter(|role| !old_roles.contains(role)) {
            // A missing role could be created as an admin role later.
            if self.is_admin_role(role)? != Some(false) {
                return Err(AppError::Denied {
                    message: "permission denied: only an admin can assign an admin role or a role that does not exist",
                });
            }
        }
        old.into_iter().chain([new]).try_for_each(|setting| self.reject_admin_login(mount, setting))
    }

    fn reject_admin_login(&self, mount: &AuthName, setting: &AuthSetting) -> Result<(), AppError> {
        let mut reachable = setting.roles().to_vec();
        for kind in controlled_kinds(setting) {
            reachable
                .extend(self.filter_map(mount, *kind, |row| Some(row.setting.roles().to_vec()))?.concat());
        }
        reachable.sort_unstable();
        reachable.dedup();
        for role in &reachable {
            if self.is_admin_role(role)? == Some(true) {
                return Err(AppError::Denied {
                    message: "permission denied: only an admin can manage an auth method that can grant an admin role",
                });
            }
        }
        Ok(())
    }

    /// Returns `None` if the role does not exist.
    fn is_admin_role(&self, name: &RoleName) -> Result<Option<bool>, AppError> {
        Ok(self.grants.verified(roles::get(&*self.replica.view(), name)?)?.map(|role| role.is_admin))
    }
}

/// The other settings of the mount whose roles the author of `setting` can obtain: a configuration chooses the trusted
/// issuer, a CRL the revoked certificates, and a JWT role the claim that lists the groups.
const fn controlled_kinds(setting: &AuthSetting) -> &'static [AuthKind] {
    match setting {
        AuthSetting::JwtConfig(_) => &[AuthKind::JwtRole, AuthKind::Group],
        AuthSetting::JwtRole(JwtRole { groups_claim: Some(_), .. }) => &[AuthKind::Group],
        AuthSetting::KubernetesConfig(_) => &[AuthKind::KubernetesRole],
        AuthSetting::CertificateConfig(_) | AuthSetting::Crl(_) => &[AuthKind::CertificateRole],
        AuthSetting::Mount(_)
        | AuthSetting::TokenRole(_)
        | AuthSetting::AppRole(_)
        | AuthSetting::JwtRole(_)
        | AuthSetting::KubernetesRole(_)
        | AuthSetting::User(_)
        | AuthSetting::CertificateRole(_)
        | AuthSetting::Group(_)
        | AuthSetting::SecretsMount(_)
        | AuthSetting::Quotas(_)
        | AuthSetting::KvMount(_) => &[],
    }
}
