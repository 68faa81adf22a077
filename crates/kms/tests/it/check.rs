//! Tests for key provider diagnostics.

use async_trait::async_trait;
use hyperion_vault_crypto::DataKey;
use hyperion_vault_kms::{
    Backend, CurrentKey, EncryptionContext, GeneratedDataKey, KeyProvider, KmsError, LocalProvider,
    Operation, ProviderKind, WrappedDataKey,
};

use crate::fixture::{check_steps, context, local_provider};

/// A provider that can deny one operation or ignore the encryption context.
struct RestrictedProvider {
    local: LocalProvider,
    denied: Option<Operation>,
    binds_context: bool,
}

impl RestrictedProvider {
    fn permit(&self, operation: Operation) -> Result<(), KmsError> {
        match self.denied == Some(operation) {
            true => Err(KmsError::Misconfigured { detail: "denied".to_owned() }),
            false => Ok(()),
        }
    }

    /// Returns the context to use, which is constant if context binding is disabled.
    fn effective_context(&self, requested: &EncryptionContext) -> EncryptionContext {
        if self.binds_context { requested.clone() } else { context("whatever", 1) }
    }
}

#[async_trait]
impl KeyProvider for RestrictedProvider {
    async fn generate_data_key(&self, requested: &EncryptionContext) -> Result<GeneratedDataKey, KmsError> {
        self.permit(Operation::Generate)?;
        self.local.generate_data_key(&self.effective_context(requested)).await
    }

    async fn unwrap_data_key(
        &self,
        wrapped: &WrappedDataKey,
        requested: &EncryptionContext,
    ) -> Result<DataKey, KmsError> {
        self.permit(Operation::Unwrap)?;
        self.local.unwrap_data_key(wrapped, &self.effective_context(requested)).await
    }

    async fn rewrap_data_key(
        &self,
        wrapped: &WrappedDataKey,
        requested: &EncryptionContext,
    ) -> Result<WrappedDataKey, KmsError> {
        self.permit(Operation::Rewrap)?;
        self.local.rewrap_data_key(wrapped, &self.effective_context(requested)).await
    }

    async fn current_key(&self) -> Result<CurrentKey, KmsError> {
        self.permit(Operation::CurrentKey)?;
        self.local.current_key().await
    }

    async fn health(&self) -> Result<(), KmsError> {
        Ok(())
    }

    async fn key_material(
        &self,
        wrapped: &WrappedDataKey,
        context: &EncryptionContext,
    ) -> Result<Option<String>, KmsError> {
        self.unwrap_data_key(wrapped, context).await.map(|_| None)
    }

    async fn is_rotating(&self) -> Result<Option<bool>, KmsError> {
        Ok(Some(false))
    }

    fn is_reachable(&self) -> bool {
        true
    }

    fn other_service_for(&self, _: &str) -> Option<String> {
        None
    }
}

#[async_trait]
impl Backend for RestrictedProvider {
    fn kind(&self) -> ProviderKind {
        ProviderKind::Local
    }

    async fn wrap_data_key(
        &self,
        key: &DataKey,
        requested: &EncryptionContext,
    ) -> Result<WrappedDataKey, KmsError> {
        self.permit(Operation::Wrap)?;
        self.local.wrap_data_key(key, &self.effective_context(requested)).await
    }

    fn permission(&self, operation: Operation) -> &'static str {
        operation.as_str()
    }

    fn handles(&self, key_id: &str) -> bool {
        ProviderKind::of(key_id) == self.kind()
    }

    async fn generate_data_key_under(
        &self,
        key_id: &str,
        context: &EncryptionContext,
    ) -> Result<GeneratedDataKey, KmsError> {
        self.permit(Operation::Generate)?;
        self.local.generate_data_key_under(key_id, &self.effective_context(context)).await
    }

    async fn renew_credentials(&self) {}

    async fn cluster_id(&self) -> Result<Option<String>, KmsError> {
        Ok(None)
    }
}

/// Returns the permissions of the failed steps and the total number of steps.
async fn failed(denied: Option<Operation>, binds_context: bool) -> (Vec<&'static str>, usize) {
    let steps = check_steps(RestrictedProvider { local: local_provider(), denied, binds_context }).await;
    let failed = steps.iter().filter(|step| step.result.is_err()).map(|step| step.permission).collect();
    (failed, steps.len())
}

#[tokio::test]
async fn passes_with_all_permissions() {
    assert_eq!(failed(None, true).await, (vec![], 5));
}

#[tokio::test]
async fn reports_each_missing_permission() {
    let without = |operation| failed(Some(operation), true);
    assert_eq!(without(Operation::Generate).await, (vec!["generate"], 1));
    assert_eq!(without(Operation::Unwrap).await, (vec!["unwrap", "unwrap"], 5));
    assert_eq!(without(Operation::CurrentKey).await, (vec!["current_key"], 5));
    assert_eq!(without(Operation::Rewrap).await, (vec!["rewrap"], 5));
}

#[tokio::test]
async fn detects_ignored_encryption_context() {
    let steps =
        check_steps(RestrictedProvider { local: local_provider(), denied: None, binds_context: false }).await;
    let failed: Vec<_> = steps.iter().filter(|step| step.result.is_err()).map(|step| step.name).collect();
    assert_eq!(failed, ["unwrap with a wrong context"]);
}

#[tokio::test]
async fn only_rewrap_steps_are_optional() {
    let steps =
        check_steps(RestrictedProvider { local: local_provider(), denied: None, binds_context: true }).await;
    let optional: Vec<_> = steps.iter().filter(|step| !step.required).map(|step| step.permission).collect();
    assert_eq!(optional, ["current_key", "rewrap"]);
}
