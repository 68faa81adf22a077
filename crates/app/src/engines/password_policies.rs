//! Stores password policies, and generates passwords from them.

use std::sync::Arc;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{AuthName, ClusterSetting, SettingKind};
use hyperion_vault_core::policy::{PasswordPolicy, Permit, call};
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_crypto::generate_from_sets;
use zeroize::Zeroizing;

use crate::cluster_settings::ClusterSettings;
use crate::engines::Engines;
use crate::error::AppError;

const KIND: SettingKind = SettingKind::PasswordPolicy;
const NO_SUCH_POLICY: AppError = AppError::NotFound("no such password policy");

pub struct PasswordPolicies {
    settings: Arc<ClusterSettings>,
    engines: Arc<Engines>,
    entropy: Arc<dyn Entropy>,
}

impl PasswordPolicies {
    #[must_use]
    pub fn new(
        settings: Arc<ClusterSettings>,
        engines: Arc<Engines>,
        entropy: Arc<dyn Entropy>,
    ) -> PasswordPolicies {
        PasswordPolicies { settings, engines, entropy }
    }

    /// Returns the sorted names.
    pub fn list(&self, _: &Permit<call::ListPasswordPolicies>) -> Result<Vec<String>, AppError> {
        self.settings.names(&namespace(), KIND)
    }

    pub fn read(&self, permit: &Permit<call::ReadPasswordPolicy>) -> Result<PasswordPolicy, AppError> {
        find(&self.settings, permit.target().as_str())?.ok_or(NO_SUCH_POLICY)
    }

    pub async fn write(
        &self,
        permit: &Permit<call::WritePasswordPolicy>,
        text: &str,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let policy = PasswordPolicy::parse(text)
            .map_err(|error| AppError::Invalid(format!("invalid password policy: {error}")))?;
        let make = |_| Ok(ClusterSetting::PasswordPolicy(policy.text().to_owned()));
        self.settings.put(&namespace(), KIND, permit.target(), make, audit).await
    }

    /// Deleting a policy that doesn't exist succeeds.
    ///
    /// # Errors
    /// [`AppError::Conflict`] if a database connection uses it, because its rotations would then fail.
    pub async fn delete(
        &self,
        permit: &Permit<call::DeletePasswordPolicy>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let name = permit.target();
        if self.settings.get(&namespace(), KIND, name)?.is_some()
            && let Some(item) = self.engines.password_policy_use(name, permit.caller(), audit).await?
        {
            return Err(AppError::Conflict(format!(
                "the password policy is in use by {item}; change its password_policy first"
            )));
        }
        self.settings.remove(&namespace(), KIND, name, audit).await
    }

    pub fn generate(&self, permit: &Permit<call::GeneratePassword>) -> Result<Zeroizing<String>, AppError> {
        let policy = find(&self.settings, permit.target().as_str())?.ok_or(NO_SUCH_POLICY)?;
        Ok(generate_from_sets(policy.sets(), |bytes| self.entropy.fill(bytes)))
    }
}

pub(crate) fn find(settings: &ClusterSettings, name: &str) -> Result<Option<PasswordPolicy>, AppError> {
    let Ok(name) = AuthName::parse(name) else { return Ok(None) };
    let Some(ClusterSetting::PasswordPolicy(text)) = settings.get(&namespace(), KIND, &name)? else {
        return Ok(None);
    };
    PasswordPolicy::parse(&text).map(Some).map_err(AppError::internal)
}

/// The mount under which the policies are stored. No auth mount begins with a slash.
fn namespace() -> AuthName {
    AuthName::parse("/password-policies").unwrap_or_default()
}
