//! A management request below an auth mount, with the operations that all auth methods share.

use hyperion_vault_app::logins::SettingInput;
use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{MethodSetting, SettingName};
use hyperion_vault_core::policy::call::{DeleteSetting, ListSettings, ReadSetting, WriteSetting};
use hyperion_vault_core::policy::{Permit, Principal};
use hyperion_vault_pipeline::RequestError;
use serde::Serialize;

use super::{AuthTarget, keys_reply};
use crate::error::invalid;
use crate::fields::Fields;
use crate::reply::{HandlerResult, Reply};
use crate::route::Verb;
use crate::{VaultApi, unknown_fields};

/// The fields of a user that would otherwise be refused as unsupported limits.
const USER_FIELDS: [&str; 11] = [
    "bound_cidrs",
    "token_bound_cidrs",
    "token_explicit_max_ttl",
    "token_max_ttl",
    "token_no_default_policy",
    "token_num_uses",
    "token_period",
    "token_policies",
    "token_roles",
    "token_ttl",
    "token_type",
];

pub(super) struct ManagementRequest<'a> {
    pub api: &'a VaultApi,
    pub caller: Principal,
    pub verb: Verb,
    pub target: &'a AuthTarget,
    pub fields: &'a Fields<'a>,
}

impl ManagementRequest<'_> {
    pub(super) fn name<S: MethodSetting>(&self, name: &str) -> Result<SettingName<S>, RequestError> {
        let mount = self.target.mounted.name().clone();
        SettingName::parse(mount, name).map_err(|error| invalid(format!("the name {error}")))
    }

    pub(super) fn mount_setting<S: MethodSetting>(&self) -> SettingName<S> {
        SettingName::for_mount(self.target.mounted.name().clone())
    }

    pub(super) fn list<S: MethodSetting>(&self) -> HandlerResult {
        let permit = self.caller.permit(ListSettings(self.mount_setting::<S>()))?;
        Ok(keys_reply(&self.api.auth_settings.list(&permit)?))
    }

    pub(super) fn read<S: MethodSetting, T: Serialize>(
        &self,
        name: SettingName<S>,
        response: impl FnOnce(S) -> T,
    ) -> HandlerResult {
        let found = self.api.auth_settings.read(&self.caller.permit(ReadSetting(name))?)?;
        Ok(found.map_or_else(Reply::not_found, |found| Reply::json(&response(found))))
    }

    pub(super) fn permit_write<S: MethodSetting>(
        &self,
        name: SettingName<S>,
    ) -> Result<Permit<WriteSetting<S>>, RequestError> {
        Ok(self.api.auth_settings.permit_write(&self.caller, name)?)
    }

    pub(super) async fn write<I: SettingInput>(
        &self,
        name: &str,
        parse: fn(&Fields<'_>) -> Result<I, RequestError>,
        audit: &mut AuditContext,
    ) -> HandlerResult {
        let permit = self.permit_write(self.name(name)?)?;
        // hvac and Terraform repeat the name in the body. As in Vault, the path takes precedence.
        for repeated in ["name", "role_name"] {
            let _ = self.fields.raw(repeated);
        }
        let (input, warnings) = (parse(self.fields)?, self.warnings(audit)?);
        self.api.auth_settings.write(&permit, audit, |old| input.apply(old)).await?;
        Ok(Reply::no_content().with_warnings(warnings))
    }

    pub(super) async fn delete<S: MethodSetting>(
        &self,
        name: &str,
        audit: &mut AuditContext,
    ) -> HandlerResult {
        let permit = self.caller.permit(DeleteSetting(self.name::<S>(name)?))?;
        self.api.auth_settings.delete(&permit, audit).await?;
        Ok(Reply::no_content())
    }

    /// Returns the warnings for the response. Call it after all known fields are read and before the change, because warnings
    /// alter the status in the audit record.
    pub(super) fn warnings(&self, audit: &mut AuditContext) -> Result<Vec<String>, RequestError> {
        let mut warnings = unknown_fields::check(self.fields, &[])?;
        let roles = self.fields.strings("token_roles")?.unwrap_or_default();
        let missing = self.api.logins.missing_roles(&roles)?;
        warnings.extend(missing.iter().map(|role| format!("Role {role:?} does not exist")));
        if !warnings.is_empty() {
            audit.set_success_status(200);
        }
        Ok(warnings)
    }

    /// For endpoints that change one field of a user: the user's other fields are ignored, with a warning.
    pub(super) fn ignored_fields(&self, audit: &mut AuditContext) -> Result<Vec<String>, RequestError> {
        let warnings = unknown_fields::check(self.fields, &USER_FIELDS)?;
        if !warnings.is_empty() {
            audit.set_success_status(200);
        }
        Ok(warnings)
    }
}
