//! The network of the JWT method. Simulated issuers are configured with their public keys, so nothing answers.

use futures::future::BoxFuture;
use hyperion_vault_auth_methods::{IdentityProvider, KubernetesApi, ProviderError, ProviderRequest};
use zeroize::Zeroizing;

pub(crate) struct UnreachableIssuer;

impl IdentityProvider for UnreachableIssuer {
    fn document<'a>(
        &'a self,
        _: &'a str,
        _: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Vec<u8>, ProviderError>> {
        Box::pin(async { Err(no_answer()) })
    }

    fn request<'a>(
        &'a self,
        _: ProviderRequest<'a>,
    ) -> BoxFuture<'a, Result<Zeroizing<Vec<u8>>, ProviderError>> {
        Box::pin(async { Err(no_answer()) })
    }

    fn namespace<'a>(
        &'a self,
        _: KubernetesApi<'a>,
        _: &'a str,
    ) -> BoxFuture<'a, Result<Vec<u8>, ProviderError>> {
        Box::pin(async { Err(no_answer()) })
    }

    fn review_token<'a>(
        &'a self,
        _: KubernetesApi<'a>,
        review: Zeroizing<Vec<u8>>,
    ) -> BoxFuture<'a, Result<Vec<u8>, ProviderError>> {
        Box::pin(async move {
            drop(review);
            Err(no_answer())
        })
    }
}

fn no_answer() -> ProviderError {
    ProviderError::Unavailable("no issuer is simulated".to_owned())
}
