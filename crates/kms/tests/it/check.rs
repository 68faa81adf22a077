//! Tests for key provider diagnostics.

use futures::future::BoxFuture;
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

impl KeyProvider for RestrictedProvider {
    fn generate_data_key<'a>(
        &'a self,
        requested: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<GeneratedDataKey, KmsError>> {
        Box::pin(async move {
            self.permit(Operation::Generate)?;
            self.local.generate_data_key(&self.effective_context(requested)).await
        })
    }

    fn unwrap_data_key<'a>(
        &'a self,
        wrapped: &'a WrappedDataKey,
        requested: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<DataKey, KmsError>> {
        Box::pin(async move {
            self.permit(Operation::Unwrap)?;
            self.local.unwrap_data_key(wrapped, &self.effective_context(requested)).await
        })
    }

    fn rewrap_data_key<'a>(
        &'a self,
        wrapped: &'a WrappedDataKey,
        requested: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<WrappedDataKey, KmsError>> {
        Box::pin(async move {
            self.permit(Operation::Rewrap)?;
            self.local.rewrap_data_key(wrapped, &self.effective_context(requested)).await
        })
    }

    fn current_key(&self) -> BoxFuture<'_, Result<CurrentKey, KmsError>> {
        Box::pin(async move {
            self.permit(Operation::CurrentKey)?;
            self.local.current_key().await
        })
    }

    fn health(&self) -> BoxFuture<'_, Result<(), KmsError>> {
        Box::pin(async { Ok(()) })
    }

    fn key_material<'a>(
        &'a self,
        wrapped: &'a WrappedDataKey,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<Option<String>, KmsError>> {
        Box::pin(async move { self.unwrap_data_key(wrapped, context).await.map(|_| None) })
    }

    fn is_rotating(&self) -> BoxFuture<'_, Result<Option<bool>, KmsError>> {
        Box::pin(async { Ok(Some(false)) })
    }

    fn is_reachable(&self) -> bool {
        true
    }

    fn other_service_for(&self, _: &str) -> Option<String> {
        None
    }
}

impl Backend for RestrictedProvider {
    fn kind(&self) -> ProviderKind {
        ProviderKind::Local
    }

    fn wrap_data_key<'a>(
        &'a self,
        key: &'a DataKey,
        requested: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<WrappedDataKey, KmsError>> {
        Box::pin(async move {
            self.permit(Operation::Wrap)?;
            self.local.wrap_data_key(key, &self.effective_context(requested)).await
        })
    }

    fn has_spare_capacity(&self) -> bool {
        true
    }

    fn permission(&self, operation: Operation) -> &'static str {
        operation.as_str()
    }

    fn handles(&self, key_id: &str) -> bool {
        ProviderKind::of(key_id) == self.kind()
    }

    fn generate_data_key_under<'a>(
        &'a self,
        key_id: &'a str,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<GeneratedDataKey, KmsError>> {
        Box::pin(async move {
            self.permit(Operation::Generate)?;
            self.local.generate_data_key_under(key_id, &self.effective_context(context)).await
        })
    }

    fn renew_credentials(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    fn cluster_id(&self) -> BoxFuture<'_, Result<Option<String>, KmsError>> {
        Box::pin(async { Ok(None) })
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
