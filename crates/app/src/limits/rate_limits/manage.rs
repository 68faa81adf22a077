//! Reads and changes quotas and their configuration.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{
    Allowance, ClusterSetting, QuotaConfig, QuotaMount, Quotas, RateLimit, SettingKind,
};
use hyperion_vault_core::limits::CLUSTER_SETTING_BYTES_MAX;
use hyperion_vault_core::policy::{Permit, call};
use hyperion_vault_core::state::table::cluster_settings;

use super::mounts::Status;
use super::{ActiveLimit, RateLimits, into_quotas, stored_row};
use crate::error::AppError;

/// Each request is compared with every quota.
const RATE_LIMITS_MAX: usize = 256;
const EXEMPT_PATHS_MAX: usize = 256;

pub struct RateLimitInput {
    pub path: String,
    pub role: String,
    pub allowance: Allowance,
    pub is_inheritable: Option<bool>,
}

impl RateLimits {
    /// Returns the sorted names.
    pub fn list(&self, _: &Permit<call::ListQuotas>) -> Result<Vec<String>, AppError> {
        Ok(self.table()?.limits().iter().map(|active| active.limit.name.to_string()).collect())
    }

    pub fn read(&self, permit: &Permit<call::ReadQuota>) -> Result<Option<ActiveLimit>, AppError> {
        Ok(self.table()?.limits().iter().find(|active| active.limit.name == *permit.target()).cloned())
    }

    /// Creates or replaces a quota, and resets its counts.
    pub async fn write(
        &self,
        permit: &Permit<call::WriteQuota>,
        input: &RateLimitInput,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let mut id = [0; 8];
        self.entropy.fill(&mut id);
        let scope = self.scope(&input.path, &input.role)?;
        let new = RateLimit {
            id: u64::from_be_bytes(id),
            name: permit.target().clone(),
            is_inheritable: input.is_inheritable.unwrap_or(scope.mount == QuotaMount::All),
            scope,
            allowance: input.allowance,
        };
        self.change(audit, |quotas| insert(&mut quotas.rate_limits, new.clone())).await
    }

    /// Deleting a quota that doesn't exist succeeds. If the setting was altered on disk, all of it is deleted.
    pub async fn delete(
        &self,
        permit: &Permit<call::DeleteQuota>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let row = stored_row(&*self.replica.view())?;
        if self.authentic(row)?.is_none() {
            let (mount, name) = Quotas::setting_key();
            return self.settings.remove(&mount, SettingKind::Quotas, &name, audit).await;
        }
        self.change(audit, |quotas| {
            quotas.rate_limits.retain(|limit| limit.name != *permit.target());
            Ok(())
        })
        .await
    }

    pub fn config(&self, _: &Permit<call::ReadQuotaConfig>) -> Result<QuotaConfig, AppError> {
        Ok(self.table()?.config.clone())
    }

    pub async fn configure(
        &self,
        _: &Permit<call::WriteQuotaConfig>,
        config: &QuotaConfig,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        if config.exempt_paths.len() > EXEMPT_PATHS_MAX {
            return Err(AppError::Invalid(format!("at most {EXEMPT_PATHS_MAX} paths can be exempt")));
        }
        self.change(audit, |quotas| {
            quotas.config = Some(config.clone());
            Ok(())
        })
        .await
    }

    /// Applies `edit`, and drops the quotas of mounts that no longer exist.
    async fn change(
        &self,
        audit: &mut AuditContext,
        edit: impl Fn(&mut Quotas) -> Result<(), AppError> + Sync,
    ) -> Result<(), AppError> {
        let (mount, name) = Quotas::setting_key();
        let make = |old| {
            let mut quotas = into_quotas(old);
            let view = self.replica.view();
            for limit in std::mem::take(&mut quotas.rate_limits) {
                if self.mount_status(&*view, &limit.scope.mount)? != Status::Gone {
                    quotas.rate_limits.push(limit);
                }
            }
            edit(&mut quotas)?;
            let setting = ClusterSetting::Quotas(quotas);
            if cluster_settings::mac_input(&mount, &name, &setting)?.len() > CLUSTER_SETTING_BYTES_MAX {
                return Err(AppError::Conflict(format!(
                    "all quotas and exempt paths must fit into {CLUSTER_SETTING_BYTES_MAX} bytes; delete some first"
                )));
            }
            Ok(setting)
        };
        self.settings.put(&mount, SettingKind::Quotas, &name, make, audit).await
    }
}

fn insert(limits: &mut Vec<RateLimit>, new: RateLimit) -> Result<(), AppError> {
    limits.retain(|limit| limit.name != new.name);
    if let Some(RateLimit { name, .. }) = limits.iter().find(|limit| limit.scope == new.scope) {
        return Err(AppError::Conflict(format!(
            "the quota {name} has the same path and role; change that one"
        )));
    }
    if limits.len() >= RATE_LIMITS_MAX {
        return Err(AppError::Conflict(format!(
            "there are already {RATE_LIMITS_MAX} quotas; delete one first"
        )));
    }
    limits.insert(limits.partition_point(|limit| limit.name < new.name), new);
    Ok(())
}
