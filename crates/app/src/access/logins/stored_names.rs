//! Finds the login role that a name means in any case, because Vault ignores the case of these names.

use hyperion_vault_auth::{Route, Verb};
use hyperion_vault_core::auth::{AuthName, SettingKind};
use hyperion_vault_core::state::table::cluster_settings;

use super::Logins;
use super::manage::kind_of;
use crate::error::AppError;

/// Token roles and group mappings are case-sensitive, and users are stored in lower case.
const ANY_CASE: [SettingKind; 6] = [
    SettingKind::AppRole,
    SettingKind::JwtRole,
    SettingKind::KubernetesRole,
    SettingKind::CertificateRole,
    SettingKind::Crl,
    SettingKind::MethodRole,
];

impl Logins {
    /// Returns `name` if a row has it or none resembles it, and otherwise the only stored name that differs in case.
    /// Returns `None` if there are several.
    pub(super) fn stored_name(
        &self,
        mount: &AuthName,
        kind: SettingKind,
        name: &AuthName,
    ) -> Result<Option<AuthName>, AppError> {
        let view = self.replica.view();
        if !ANY_CASE.contains(&kind) || cluster_settings::get(&*view, mount, kind, name)?.is_some() {
            return Ok(Some(name.clone()));
        }
        let found = cluster_settings::spellings(&*view, mount, kind, name)?;
        Ok((found.len() <= 1).then(|| found.first().unwrap_or(name).clone()))
    }

    /// Like [`Logins::stored_name`], for the parameter of a route.
    pub(super) fn stored_parameter(
        &self,
        mount: &AuthName,
        route: &Route,
        parameter: &str,
    ) -> Result<Option<String>, AppError> {
        let name = AuthName::parse(parameter).ok().filter(|_| !parameter.is_empty());
        let Some((kind, name)) = kind_of(route).zip(name) else { return Ok(Some(parameter.to_owned())) };
        Ok(self.stored_name(mount, kind, &name)?.map(|name| name.to_string()))
    }

    /// Respells the path after `auth/` with the stored name, which is the one that policies are matched against.
    pub fn stored_path(&self, verb: Verb, path: &str) -> Result<String, AppError> {
        let Some((mounted, Some((route, parameter)))) = self.resolve(verb, path)? else {
            return Ok(path.to_owned());
        };
        let stored = self.stored_parameter(mounted.name(), route, parameter)?;
        Ok(format!("{}/{}", mounted.name(), route.path(stored.as_deref().unwrap_or(parameter))))
    }
}
