//! Reserves logins with an admin role to admins.
//!
//! An admin role is equivalent to the `root` policy. The right to manage an auth method is therefore not enough to assign
//! one, or to control who can log in with one.

use hyperion_vault_core::auth::{AuthKind, AuthName, AuthSetting, JwtRole, MethodSetting, SettingName};
use hyperion_vault_core::policy::Principal;

use super::AuthSettings;
use crate::error::AppError;
use crate::identity::IdentityReader;
use crate::roles::assignment::RoleReader;

const ADMIN_LOGIN: AppError = AppError::Denied {
    message: "permission denied: only an admin can manage an auth method that can grant an admin role",
};

impl AuthSettings {
    /// Checks that the caller may change or delete a stored setting, or obtain its credentials.
    pub(crate) fn check_manageable<S: MethodSetting>(
        &self,
        name: &SettingName<S>,
        caller: &Principal,
    ) -> Result<(), AppError> {
        self.check_row_manageable((name.mount(), S::KIND, name.name()), caller)
    }

    pub(crate) fn check_row_manageable(
        &self,
        (mount, kind, name): (&AuthName, AuthKind, &AuthName),
        caller: &Principal,
    ) -> Result<(), AppError> {
        // Checked first, so that an admin can delete a row that fails verification.
        if caller.authorize_admin().is_ok() {
            return Ok(());
        }
        if kind == AuthKind::User {
            self.reject_admin_user(mount, name)?;
        }
        let stored = self.get(mount, kind, name)?;
        stored.map_or(Ok(()), |stored| self.reject_admin_login(mount, &stored))
    }

    /// Checks that the caller may replace `old` with `new`.
    pub(super) fn check_replaceable(
        &self,
        (mount, name): (&AuthName, &AuthName),
        old: Option<&AuthSetting>,
        new: &AuthSetting,
        caller: &Principal,
    ) -> Result<(), AppError> {
        if caller.authorize_admin().is_ok() {
            return Ok(());
        }
        if new.kind() == AuthKind::User {
            self.reject_admin_user(mount, name)?;
        }
        let old_roles = old.map(AuthSetting::roles).unwrap_or_default();
        RoleReader { rows: &*self.replica.view(), grants: &self.grants }
            .check_delegated(old_roles, new.roles())?;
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
        let view = self.replica.view();
        let identities = IdentityReader::new(&view, &self.grants);
        if identities.roles().any_admin(&reachable)?
            || self.controls_admin_alias(&identities, mount, setting)?
        {
            return Err(ADMIN_LOGIN);
        }
        Ok(())
    }

    /// A user's name is its alias, whether or not the user exists.
    fn reject_admin_user(&self, mount: &AuthName, name: &AuthName) -> Result<(), AppError> {
        let (Some(mount), view) = (self.mount(mount)?, self.replica.view()) else { return Ok(()) };
        let is_admin =
            IdentityReader::new(&view, &self.grants).is_admin_alias(&mount.api_accessor(), name.as_str())?;
        if is_admin { Err(ADMIN_LOGIN) } else { Ok(()) }
    }

    /// Whether the author of `setting` can log in as an entity, or join an external group, that has an admin role.
    fn controls_admin_alias(
        &self,
        identities: &IdentityReader<'_>,
        mount: &AuthName,
        setting: &AuthSetting,
    ) -> Result<bool, AppError> {
        // These don't decide the alias of a login.
        if matches!(setting, AuthSetting::User(_) | AuthSetting::Group(_) | AuthSetting::TokenRole(_)) {
            return Ok(false);
        }
        let Some(mount) = self.mount(mount)? else { return Ok(false) };
        if let AuthSetting::AppRole(role) = setting {
            return identities.is_admin_alias(&mount.api_accessor(), role.role_id.as_str());
        }
        // Any other setting may choose the trusted issuer, or the claim that becomes the alias.
        identities.has_admin_alias_at(&mount.api_accessor())
    }
}

/// The other settings of the mount whose roles the author of `setting` can obtain: a configuration chooses the trusted
/// issuer, a CRL the revoked certificates, and a JWT role the claim that lists the groups.
const fn controlled_kinds(setting: &AuthSetting) -> &'static [AuthKind] {
    match setting {
        AuthSetting::JwtConfig(_) => &[AuthKind::JwtRole, AuthKind::Group],
        AuthSetting::JwtRole(JwtRole { groups_claim: Some(_), .. }) => &[AuthKind::Group],
        AuthSetting::MethodData(_) => {
            &[AuthKind::MethodRole, AuthKind::Group, AuthKind::User, AuthKind::AppRole]
        }
        AuthSetting::MethodRole(_) => &[AuthKind::Group, AuthKind::UserMapping],
        AuthSetting::UserMapping(_) => &[AuthKind::Group],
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
        | AuthSetting::PasswordPolicy(_)
        | AuthSetting::Sealed(_)
        | AuthSetting::KvMount(_) => &[],
    }
}
