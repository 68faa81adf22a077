//! The interface to STS and IAM.

use futures::future::BoxFuture;

use crate::{CallError, CredentialError, Credentials, Region, Reply, Request, Service, Variant};

/// The port through which the auth method and the secrets engine reach AWS.
pub trait AwsApi: Send + Sync + 'static {
    /// Waits for the first lookup of the endpoint's name, so that `send` need not.
    fn look_up_host<'a>(&'a self, _request: &'a Request) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }

    /// Must follow no redirect, and limit the size of the response.
    fn send<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, Result<Reply, CallError>>;

    /// Returns the endpoint that the server's AWS configuration selects.
    fn endpoint<'a>(
        &'a self,
        service: Service,
        region: &'a Region,
    ) -> BoxFuture<'a, Result<String, CallError>> {
        Box::pin(async move {
            let standard = service.endpoint(region.as_str(), Variant::default());
            standard.map_err(|error| CallError::Unavailable(error.to_string()))
        })
    }

    /// Returns the region of the server's AWS configuration.
    fn region(&self) -> BoxFuture<'_, Region> {
        Box::pin(async { Region::default() })
    }

    /// Says which setting to change, if the server's AWS configuration may have selected the wrong endpoint.
    fn endpoint_advice(&self, _service: Service) -> Option<&'static str> {
        None
    }

    /// Returns the server's ambient credentials.
    fn own_credentials(&self) -> BoxFuture<'_, Result<Credentials, CredentialError>>;

    /// Counts a login that failed because of the server's own credentials, for the operator's alert.
    fn count_refusal(&self) {}
}
