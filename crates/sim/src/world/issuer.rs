//! The network of the JWT method. Simulated issuers are configured with their public keys, so nothing answers.

use async_trait::async_trait;
use hyperion_vault_auth_methods::{IdentityProvider, KubernetesApi, ProviderError, ProviderRequest};
use zeroize::Zeroizing;

pub(crate) struct UnreachableIssuer;

#[async_trait]
impl IdentityProvider for UnreachableIssuer {
    async fn document(&self, _: &str, _: Option<&str>) -> Result<Vec<u8>, ProviderError> {
        Err(no_answer())
    }

    async fn request(&self, _: ProviderRequest<'_>) -> Result<Zeroizing<Vec<u8>>, ProviderError> {
        Err(no_answer())
    }

    async fn namespace(&self, _: KubernetesApi<'_>, _: &str) -> Result<Vec<u8>, ProviderError> {
        Err(no_answer())
    }

    async fn review_token(
        &self,
        _: KubernetesApi<'_>,
        _: Zeroizing<Vec<u8>>,
    ) -> Result<Vec<u8>, ProviderError> {
        Err(no_answer())
    }
}

fn no_answer() -> ProviderError {
    ProviderError::Unavailable("no issuer is simulated".to_owned())
}
