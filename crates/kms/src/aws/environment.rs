//! Standard AWS configuration (environment, profile and instance metadata) for services other than KMS.

use aws_config::default_provider::credentials::DefaultCredentialsChain;
use aws_config::{BehaviorVersion, SdkConfig};
use aws_credential_types::Credentials;
use aws_credential_types::provider::ProvideCredentials;
use aws_types::sdk_config::RequestChecksumCalculation;
use aws_types::service_config::ServiceConfigKey;

use super::credentials::{FETCH_MAX, FetchedCredentials};
use super::failure::{NO_CREDENTIALS, chain};
use super::setup::{credentials, region};

/// Fallback region. S3-compatible stores without regions accept this one.
const REGION_DEFAULT: &str = "us-east-1";

/// AWS credentials, region and endpoints, resolved in the same way as for KMS.
pub struct AwsEnvironment {
    config: SdkConfig,
    credentials: FetchedCredentials<DefaultCredentialsChain>,
}

impl AwsEnvironment {
    pub async fn load() -> AwsEnvironment {
        let region = region("").await.unwrap_or(aws_config::Region::from_static(REGION_DEFAULT));
        let credentials = credentials(&region, FETCH_MAX).await;
        let config = aws_config::defaults(BehaviorVersion::latest()).region(region).no_credentials();
        AwsEnvironment { config: config.load().await, credentials }
    }

    #[must_use]
    pub fn region(&self) -> &str {
        self.config.region().map_or(REGION_DEFAULT, AsRef::as_ref)
    }

    /// Returns the endpoint override from `AWS_ENDPOINT_URL_<SERVICE>`, `AWS_ENDPOINT_URL` or the profile, if any.
    #[must_use]
    pub fn endpoint_for(&self, service: &str) -> Option<String> {
        let key =
            ServiceConfigKey::builder().service_id(service).env("AWS_ENDPOINT_URL").profile("endpoint_url");
        let service_endpoint =
            self.config.service_config().and_then(|config| config.load_config(key.build().ok()?));
        service_endpoint.or_else(|| self.config.endpoint_url().map(str::to_owned))
    }

    /// Returns whether uploads should include a checksum even when the service does not require one.
    #[must_use]
    pub fn adds_checksums(&self) -> bool {
        self.config.request_checksum_calculation() != Some(RequestChecksumCalculation::WhenRequired)
    }

    /// Returns the current credentials, or an error message that explains how to configure them.
    pub async fn credentials(&self) -> Result<Credentials, String> {
        let result = self.credentials.provide_credentials().await;
        result.map_err(|error| format!("{NO_CREDENTIALS}: {}", chain(&error)))
    }
}
