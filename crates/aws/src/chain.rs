//! Runs the SDK's default chain of credential providers, and classifies its failures.

use std::time::Duration;

use aws_config::default_provider::credentials::DefaultCredentialsChain;
use aws_config::default_provider::use_dual_stack::use_dual_stack_provider;
use aws_config::default_provider::use_fips::use_fips_provider;
use aws_config::ecs::EcsCredentialsProvider;
use aws_config::environment::EnvironmentVariableCredentialsProvider;
use aws_config::imds;
use aws_config::imds::credentials::ImdsCredentialsProvider;
use aws_config::meta::credentials::CredentialsProviderChain;
use aws_config::profile::ProfileSet;
use aws_config::provider_config::ProviderConfig;
use aws_config::retry::RetryConfig;
use aws_config::web_identity_token::WebIdentityTokenCredentialsProvider;
use aws_credential_types::Credentials;
use aws_credential_types::provider::error::CredentialsError;
use aws_credential_types::provider::{ProvideCredentials, SharedCredentialsProvider};
use aws_types::region::Region;
use hyperion_vault_backoff::Backoff;
use hyperion_vault_outbound::Client;
use tokio::time::{Instant, sleep};
use tracing::Dispatch;
use tracing::instrument::WithSubscriber;

use crate::held::Held;
use crate::sdk_client::{LastExchange, with_record};
use crate::{CallError, describe, profiles};

const ATTEMPTS_MAX: u32 = 4;
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(1));
/// No attempt begins later than this after the first.
const RETRY_TIME_MAX: Duration = Duration::from_secs(3);
const ADVICE: &str =
    "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, set AWS_PROFILE, or attach an IAM role to the instance";

/// Why there are no credentials. Messages quote no response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CredentialError {
    #[error("no AWS credentials found; {ADVICE}: {0}")]
    NotFound(String),
    /// This is an outage on EC2, and missing configuration anywhere else.
    #[error("no AWS credentials found, and the EC2 metadata service does not answer ({0}); {ADVICE}")]
    NoMetadataService(String),
    #[error("the AWS configuration is invalid: {0}")]
    Invalid(String),
    /// A token file, a credential process or the session of `aws sso login` is unusable.
    #[error("cannot get AWS credentials: {0}")]
    Failed(String),
    #[error(
        "cannot get AWS credentials from {0}; check the role and its trust policy, or repeat `aws sso login`"
    )]
    Refused(String),
    #[error("the source of AWS credentials is unavailable: {0}")]
    Unavailable(String),
}

pub(crate) struct Chain {
    http: Client,
    region: Region,
    metadata_timeout: Duration,
    last_exchange: LastExchange,
    loaded: Option<Loaded>,
    reads_profiles: bool,
}

/// The SDK reads the profile once for each chain.
struct Loaded {
    profiles: Option<ProfileSet>,
    providers: SharedCredentialsProvider,
    credentials: Option<Held>,
}

impl Chain {
    pub(crate) fn new(http: Client, region: &str, metadata_timeout: Duration) -> Chain {
        let region = Region::new(region.to_owned());
        Chain {
            http,
            region,
            metadata_timeout,
            last_exchange: LastExchange::default(),
            loaded: None,
            reads_profiles: true,
        }
    }

    pub(crate) fn without_profiles(self) -> Chain {
        Chain { reads_profiles: false, ..self }
    }

    /// Asks the providers only if the credentials are about to expire, or the profile has changed. In the first case,
    /// `offer` gets the old ones, for use in the meantime.
    pub(crate) async fn credentials(&mut self, offer: impl FnOnce(Held)) -> Result<Held, CredentialError> {
        // The SDK would warn about a missing file at every read.
        let profiles = match self.reads_profiles {
            true => profiles::read().with_subscriber(Dispatch::none()).await,
            false => Ok(ProfileSet::default()),
        };
        let loaded = match self.loaded.take() {
            Some(loaded) if !loaded.is_replaced_by(profiles.as_ref().ok()) => loaded,
            _ => match profiles::skipped_source(profiles.as_ref()) {
                Some(cause) => return Err(CredentialError::Invalid(cause)),
                None => {
                    Loaded { profiles: profiles.ok(), providers: self.providers().await, credentials: None }
                }
            },
        };
        let loaded = self.loaded.insert(loaded);
        match &loaded.credentials {
            Some(held) if !held.is_due() => return Ok(held.clone()),
            Some(held) => offer(held.clone()),
            None => {}
        }
        let error = match fetch(&loaded.providers, &self.last_exchange).await {
            Ok(credentials) => return Ok(loaded.credentials.insert(Held::new(credentials)).clone()),
            Err(error) => error,
        };
        if let Some(held) = &mut loaded.credentials {
            return held.after_failed_refresh(error);
        }
        // The SDK reports the cause only once.
        if matches!(error, CredentialError::Invalid(_)) {
            self.loaded = None;
        }
        Err(error)
    }

    async fn providers(&self) -> SharedCredentialsProvider {
        let config = ProviderConfig::without_region()
            .with_http_client(with_record(self.http.clone(), Some(self.last_exchange.clone())))
            .with_retry_config(RetryConfig::disabled());
        if !self.reads_profiles {
            return self.providers_without_profile(config);
        }
        // These also load the profile, in which the providers then find their endpoints.
        let is_fips = use_fips_provider(&config).await;
        let is_dual_stack = use_dual_stack_provider(&config).await;
        let config = config.with_use_fips(is_fips).with_use_dual_stack(is_dual_stack);
        let chain =
            DefaultCredentialsChain::builder().imds_client(metadata_client(&config, self.metadata_timeout));
        SharedCredentialsProvider::new(chain.configure(config).region(self.region.clone()).build().await)
    }

    /// The rest of the default chain, in its order.
    fn providers_without_profile(&self, config: ProviderConfig) -> SharedCredentialsProvider {
        let flag = |name| profiles::variable(name).map(|value| value.eq_ignore_ascii_case("true"));
        let config = config
            .with_region(Some(self.region.clone()))
            .with_use_fips(flag("AWS_USE_FIPS_ENDPOINT"))
            .with_use_dual_stack(flag("AWS_USE_DUALSTACK_ENDPOINT"));
        let web_identity = WebIdentityTokenCredentialsProvider::builder().configure(&config);
        let instance = ImdsCredentialsProvider::builder()
            .configure(&config)
            .imds_client(metadata_client(&config, self.metadata_timeout));
        let chain =
            CredentialsProviderChain::first_try("Environment", EnvironmentVariableCredentialsProvider::new())
                .or_else("WebIdentityToken", web_identity.build())
                .or_else("EcsContainer", EcsCredentialsProvider::builder().configure(&config).build())
                .or_else("Ec2InstanceMetadata", instance.build());
        SharedCredentialsProvider::new(chain)
    }
}

impl Loaded {
    /// A file is empty or malformed halfway through a rewrite, and the next source would be another identity.
    fn is_replaced_by(&self, profiles: Option<&ProfileSet>) -> bool {
        let had_credentials = profiles::have_credentials(self.profiles.as_ref());
        profiles.is_some()
            && profiles != self.profiles.as_ref()
            && (profiles::have_credentials(profiles) || !had_credentials)
    }
}

/// The SDK's own limits would stall a machine outside EC2 for 30 seconds.
pub(crate) fn metadata_client(config: &ProviderConfig, timeout: Duration) -> imds::Client {
    imds::Client::builder().configure(config).max_attempts(1).read_timeout(timeout).build()
}

async fn fetch(
    providers: &SharedCredentialsProvider,
    last: &LastExchange,
) -> Result<Credentials, CredentialError> {
    let deadline = Instant::now() + RETRY_TIME_MAX;
    let mut failures = 0;
    loop {
        let result = providers.provide_credentials().await;
        let exchange = last.take();
        let result = result.map_err(|error| classify(&error, exchange));
        failures += 1;
        let may_pass = matches!(result, Err(CredentialError::Unavailable(_)));
        if !may_pass || failures == ATTEMPTS_MAX || Instant::now() >= deadline {
            return result;
        }
        sleep(BACKOFF.pause(failures)).await;
    }
}

fn classify(error: &CredentialsError, exchange: Option<(String, CallError)>) -> CredentialError {
    let cause = || describe(std::error::Error::source(error).unwrap_or(error));
    match (error, exchange) {
        // The metadata service is the only source that the SDK skips after a request.
        (CredentialsError::CredentialsNotLoaded(_), Some((_, CallError::Unavailable(cause)))) => {
            CredentialError::NoMetadataService(cause)
        }
        (CredentialsError::CredentialsNotLoaded(_), _) => CredentialError::NotFound(cause()),
        (CredentialsError::InvalidConfiguration(_), _) => CredentialError::Invalid(cause()),
        (_, Some((host, refusal @ CallError::Refused(_)))) => {
            CredentialError::Refused(format!("{host}: {refusal}"))
        }
        (_, Some((host, outage))) => CredentialError::Unavailable(format!("{host}: {outage}")),
        (_, None) => CredentialError::Failed(cause()),
    }
}
