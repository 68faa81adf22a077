//! Connects the AWS auth method and secrets engine to STS and IAM.

use futures::future::BoxFuture;
use hyperion_vault_aws::{
    Ambient, AwsApi, CallError, ConfigError, CredentialError, Credentials, Environment, FETCH_MAX,
    REGION_DEFAULT, Region, Reply, Request, Service, Transport,
};
use prometheus_client::metrics::counter::Counter;
use tokio::sync::OnceCell;

const GENERAL_ENDPOINT_SKIPPED: &str = "the server uses its AWS_ENDPOINT_URL only for S3 and KMS, so set \
    AWS_ENDPOINT_URL_STS and AWS_ENDPOINT_URL_IAM if that address should verify logins too";
const GENERAL_ENDPOINT_USED: &str = "the server asked its AWS_ENDPOINT_URL, so rename that to AWS_ENDPOINT_URL_S3 or \
    AWS_ENDPOINT_URL_KMS if it is meant for only that service";

pub struct HttpsAwsApi {
    loaded: OnceCell<(Environment, Transport)>,
    /// The same identity as for KMS and backups. Loaded on first use, because that may contact the metadata service.
    ambient: OnceCell<Ambient>,
    refusals: Counter,
    uses_s3: bool,
}

impl HttpsAwsApi {
    /// `refusals` counts those of the vault's own credentials. `uses_s3` is whether backups are in S3.
    #[must_use]
    pub fn new(refusals: Counter, uses_s3: bool) -> HttpsAwsApi {
        HttpsAwsApi { loaded: OnceCell::new(), ambient: OnceCell::new(), refusals, uses_s3 }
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

impl AwsApi for HttpsAwsApi {
    fn look_up_host<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if let Ok((_, transport)) = self.loaded().await {
                transport.look_up_host(request).await;
            }
        })
    }

    fn send<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, Result<Reply, CallError>> {
        Box::pin(async move {
            let (_, transport) = self.loaded().await.map_err(unavailable)?;
            transport.send(request).await
        })
    }

    fn endpoint<'a>(
        &'a self,
        service: Service,
        region: &'a Region,
    ) -> BoxFuture<'a, Result<String, CallError>> {
        Box::pin(async move {
            let (environment, _) = self.loaded().await.map_err(unavailable)?;
            environment.endpoint(service, region, self.uses_s3).map_err(unavailable)
        })
    }

    fn region(&self) -> BoxFuture<'_, Region> {
        Box::pin(async move {
            let loaded = self.loaded().await.ok();
            loaded
                .and_then(|(environment, _)| Region::parse(environment.configured_region()?))
                .unwrap_or_default()
        })
    }

    fn endpoint_advice(&self, service: Service) -> Option<&'static str> {
        let (environment, _) = self.loaded.get()?;
        let advice = match environment.is_general_endpoint_taken(self.uses_s3) {
            true => GENERAL_ENDPOINT_SKIPPED,
            false => GENERAL_ENDPOINT_USED,
        };
        environment.inherits_endpoint(service).then_some(advice)
    }

    fn own_credentials(&self) -> BoxFuture<'_, Result<Credentials, CredentialError>> {
        Box::pin(async move {
            let (environment, _) =
                self.loaded().await.map_err(|error| CredentialError::Invalid(error.to_string()))?;
            let load = || async {
                let region = environment.region(None).await;
                environment.credentials(region.as_deref().unwrap_or(REGION_DEFAULT), FETCH_MAX)
            };
            self.ambient.get_or_init(load).await.get().await
        })
    }

    fn count_refusal(&self) {
        self.refusals.inc();
    }
}

fn unavailable(cause: impl ToString) -> CallError {
    CallError::Unavailable(cause.to_string())
}
