//! Connects the AWS auth method to STS and IAM.

use async_trait::async_trait;
use hyperion_vault_auth_methods::AwsApi;
use hyperion_vault_aws::{
    Ambient, CallError, ConfigError, CredentialError, Credentials, Environment, FETCH_MAX, REGION_DEFAULT,
    Region, Reply, Request, Service, Transport,
};
use prometheus_client::metrics::counter::Counter;
use tokio::sync::OnceCell;

pub struct HttpsAwsApi {
    loaded: OnceCell<(Environment, Transport)>,
    /// The same identity as for KMS and backups. Loaded on first use, because that may contact the metadata service.
    ambient: OnceCell<Ambient>,
    refusals: Counter,
}

impl HttpsAwsApi {
    /// `refusals` counts those of the vault's own credentials.
    #[must_use]
    pub fn new(refusals: Counter) -> HttpsAwsApi {
        HttpsAwsApi { loaded: OnceCell::new(), ambient: OnceCell::new(), refusals }
    }

    async fn loaded(&self) -> Result<&(Environment, Transport), ConfigError> {
        let load = || async {
            let environment = Environment::load().await?;
            let transport = Transport::new(&environment);
            Ok((environment, transport))
        };
        self.loaded.get_or_try_init(load).await
    }
}

#[async_trait]
impl AwsApi for HttpsAwsApi {
    async fn look_up_host(&self, request: &Request) {
        if let Ok((_, transport)) = self.loaded().await {
            transport.look_up_host(request).await;
        }
    }

    async fn send(&self, request: &Request) -> Result<Reply, CallError> {
        let (_, transport) = self.loaded().await.map_err(unavailable)?;
        transport.send(request).await
    }

    async fn endpoint(&self, service: Service, region: &Region) -> Result<String, CallError> {
        let (environment, _) = self.loaded().await.map_err(unavailable)?;
        environment.endpoint(service, region).map_err(unavailable)
    }

    async fn own_credentials(&self) -> Result<Credentials, CredentialError> {
        let (environment, _) =
            self.loaded().await.map_err(|error| CredentialError::Invalid(error.to_string()))?;
        let load = || async {
            let region = environment.region(None).await;
            environment.credentials(region.as_deref().unwrap_or(REGION_DEFAULT), FETCH_MAX)
        };
        self.ambient.get_or_init(load).await.get().await
    }

    fn count_refusal(&self) {
        self.refusals.inc();
    }
}

fn unavailable(cause: impl ToString) -> CallError {
    CallError::Unavailable(cause.to_string())
}
