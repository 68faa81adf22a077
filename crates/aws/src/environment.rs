//! The standard AWS configuration: `AWS_*` variables, the profile and instance metadata.

use std::error::Error;
use std::time::Duration;

use aws_config::environment::EnvironmentVariableRegionProvider;
use aws_config::identity::IdentityCache;
use aws_config::imds::region::ImdsRegionProvider;
use aws_config::meta::region::RegionProviderChain;
use aws_config::profile::{ProfileFileRegionProvider, ProfileSet};
use aws_config::provider_config::ProviderConfig;
use aws_config::retry::RetryConfig;
use aws_config::{BehaviorVersion, SdkConfig};
use aws_credential_types::provider::SharedCredentialsProvider;
use aws_types::region::Region as SdkRegion;
use aws_types::sdk_config::RequestChecksumCalculation;
use aws_types::service_config::ServiceConfigKey;
use hyperion_vault_outbound::{Client, Route, Settings, Trusted};
use hyperion_vault_trust::parse_certificates;

use crate::chain::{Chain, metadata_client};
use crate::{Ambient, FETCH_MAX, Region, RequestError, Service, Variant, authority, profiles, sdk_client};

/// For a caller that needs some region. S3-compatible stores without regions accept this one.
pub const REGION_DEFAULT: &str = "us-east-1";
/// For one request to a source of credentials.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// Outside EC2, packets to the metadata service may be dropped silently.
const METADATA_TIMEOUT: Duration = Duration::from_secs(2);
/// Leaves time to report a missing region within one attempt of a KMS call.
const REGION_TIMEOUT: Duration = Duration::from_millis(750);

#[derive(Debug, thiserror::Error)]
#[error("{setting} {path}: {cause}")]
pub struct ConfigError {
    setting: &'static str,
    path: String,
    cause: String,
}

pub struct Environment {
    config: SdkConfig,
    region: Option<String>,
    trusted: Trusted,
    /// For the sources of credentials.
    http: Client,
}

impl Environment {
    /// Reads variables and files, and makes no request.
    pub async fn load() -> Result<Environment, ConfigError> {
        let trusted = trusted(profiles::read().await.as_ref().ok())?;
        let http = credentials_client(trusted.clone());
        let regions = RegionProviderChain::first_try(EnvironmentVariableRegionProvider::new())
            .or_else(ProfileFileRegionProvider::new());
        let region = regions.region().await.map(|region| region.to_string()).filter(|name| !name.is_empty());
        // Without a region, the SDK would ask the metadata service for one.
        let config = aws_config::defaults(BehaviorVersion::latest())
            .region(SdkRegion::from_static(REGION_DEFAULT))
            .http_client(sdk_client(http.clone()))
            .retry_config(RetryConfig::disabled())
            .no_credentials()
            .load()
            .await;
        Ok(Environment { config, region, trusted, http })
    }

    /// Returns the region in `AWS_REGION`, `AWS_DEFAULT_REGION` or the profile.
    #[must_use]
    pub fn configured_region(&self) -> Option<&str> {
        self.region.as_deref()
    }

    /// Returns the configured region, else `known`, else that of the EC2 instance.
    pub async fn region(&self, known: Option<&str>) -> Option<String> {
        if let Some(region) = self.configured_region().or(known) {
            return Some(region.to_owned());
        }
        let config = ProviderConfig::without_region().with_http_client(sdk_client(self.http.clone()));
        let instance =
            ImdsRegionProvider::builder().imds_client(metadata_client(&config, REGION_TIMEOUT)).build();
        instance.region().await.map(|region| region.to_string())
    }

    /// Returns the credentials of the SDK's default chain. Roles are assumed in `region`. A caller waits at most `wait_max`.
    #[must_use]
    pub fn credentials(&self, region: &str, wait_max: Duration) -> Ambient {
        Ambient::of_chain(Chain::new(self.http.clone(), region, METADATA_TIMEOUT.min(wait_max / 2)), wait_max)
    }

    /// Returns the configuration for a client of the SDK, which makes no retries of its own.
    #[must_use]
    pub fn sdk_config(&self, region: &str, credentials: Ambient, settings: Settings) -> SdkConfig {
        self.config
            .to_builder()
            .region(SdkRegion::new(region.to_owned()))
            .http_client(sdk_client(Client::new(settings)))
            .credentials_provider(SharedCredentialsProvider::new(credentials))
            // The SDK's cache would hide a rewritten credentials file for 15 minutes.
            .identity_cache(IdentityCache::no_cache())
            .build()
    }

    /// Returns the settings for a client of an AWS service.
    #[must_use]
    pub fn settings(&self, timeout: Option<Duration>) -> Settings {
        Settings { trusted: self.trusted.clone(), ..Settings::new(timeout) }
    }

    /// Returns the endpoint in `AWS_ENDPOINT_URL_<SERVICE>`, `AWS_ENDPOINT_URL` or the profile.
    #[must_use]
    pub fn configured_endpoint(&self, service: Service) -> Option<String> {
        let key = ServiceConfigKey::builder()
            .service_id(service.id())
            .env("AWS_ENDPOINT_URL")
            .profile("endpoint_url");
        let own = self.config.service_config().and_then(|config| config.load_config(key.build().ok()?));
        let endpoint = own.or_else(|| self.config.endpoint_url().map(str::to_owned))?;
        Some(endpoint.trim_end_matches('/').to_owned()).filter(|endpoint| !endpoint.is_empty())
    }

    /// Whether `service` has a configured endpoint only because one is set for all services.
    #[must_use]
    pub fn inherits_endpoint(&self, service: Service) -> bool {
        let general = self.config.endpoint_url().map(|url| url.trim_end_matches('/'));
        profiles::variable(&format!("AWS_ENDPOINT_URL_{}", service.id())).is_none()
            && self.configured_endpoint(service).is_some_and(|url| Some(url.as_str()) == general)
    }

    /// Whether the endpoint for all services is that of the backup store, or is named after S3 or KMS.
    #[must_use]
    pub fn is_general_endpoint_taken(&self, uses_s3: bool) -> bool {
        (uses_s3 && self.inherits_endpoint(Service::S3))
            || self.config.endpoint_url().is_some_and(names_storage_or_kms)
    }

    /// Returns the endpoint of STS or IAM for a request that is signed for `region`. Another service must not get such a
    /// request: it could replay a login, or vouch for any identity.
    pub fn endpoint(&self, service: Service, region: &Region, uses_s3: bool) -> Result<String, RequestError> {
        let is_foreign = self.inherits_endpoint(service) && self.is_general_endpoint_taken(uses_s3);
        let configured = self.configured_endpoint(service).filter(|_| !is_foreign);
        match configured.filter(|url| service != Service::Sts || accepts_signatures_for(url, region)) {
            Some(endpoint) => Ok(endpoint),
            None => service.endpoint(region.as_str(), self.variant()),
        }
    }

    #[must_use]
    pub fn variant(&self) -> Variant {
        Variant {
            is_fips: self.config.use_fips().unwrap_or_default(),
            is_dual_stack: self.config.use_dual_stack().unwrap_or_default(),
        }
    }

    /// Returns whether uploads should include a checksum even when the service does not require one.
    #[must_use]
    pub fn adds_checksums(&self) -> bool {
        self.config.request_checksum_calculation() != Some(RequestChecksumCalculation::WhenRequired)
    }
}

/// Returns the credentials that the process would have without the shared config and credentials files.
pub fn credentials_without_profile(region: &Region) -> Result<Ambient, ConfigError> {
    let chain = Chain::new(credentials_client(trusted(None)?), region.as_str(), METADATA_TIMEOUT);
    Ok(Ambient::of_chain(chain.without_profiles(), FETCH_MAX))
}

fn credentials_client(trusted: Trusted) -> Client {
    Client::new(Settings {
        trusted,
        route: Route::EnvironmentIfEncrypted,
        ..Settings::new(Some(REQUEST_TIMEOUT))
    })
}

/// Whether the SDK would take an empty value of this variable for a profile, a file, a role or an address.
#[must_use]
pub fn must_not_be_empty(name: &str) -> bool {
    const PREFIXES: [&str; 10] = [
        "AWS_CONFIG_FILE",
        "AWS_CONTAINER_",
        "AWS_DEFAULT_REGION",
        "AWS_EC2_METADATA_",
        "AWS_ENDPOINT",
        "AWS_PROFILE",
        "AWS_REGION",
        "AWS_ROLE_",
        "AWS_SHARED_CREDENTIALS_FILE",
        "AWS_WEB_IDENTITY_",
    ];
    PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

/// An STS endpoint whose name includes a region, as that of a VPC endpoint does, accepts no other.
fn accepts_signatures_for(url: &str, region: &Region) -> bool {
    authority(url).split('.').find_map(Region::parse).is_none_or(|named| named == *region)
}

fn names_storage_or_kms(url: &str) -> bool {
    authority(url).split(['.', ':']).any(|label| matches!(label.trim_end_matches("-fips"), "s3" | "kms"))
}

/// The Rust SDK ignores this setting.
fn trusted(profiles: Option<&ProfileSet>) -> Result<Trusted, ConfigError> {
    let of_profile = || Some(("the AWS profile's ca_bundle", profiles?.get("ca_bundle")?.to_owned()));
    let of_variable = profiles::variable("AWS_CA_BUNDLE").map(|path| ("AWS_CA_BUNDLE", path));
    let Some((setting, path)) = of_variable.or_else(of_profile) else {
        return Ok(Trusted::System);
    };
    let read = |path: &str| -> Result<_, Box<dyn Error>> { Ok(parse_certificates(&std::fs::read(path)?)?) };
    read(&path).map(Trusted::SystemAnd).map_err(|error| ConfigError {
        setting,
        path,
        cause: error.to_string(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_regional_sts_endpoint_serves_only_its_region() {
        let accepts = |url| accepts_signatures_for(url, &Region::default());
        assert!(accepts("https://vpce-1.sts.us-east-1.vpce.amazonaws.com") && accepts("https://sts.example"));
        assert!(!accepts("https://vpce-1.sts.eu-west-1.vpce.amazonaws.com"));
    }

    #[test]
    fn recognizes_the_endpoints_of_other_services() {
        let urls = ["https://s3.example", "https://vpce-1.kms-fips.example", "http://emulator:4566/s3"];
        assert_eq!(urls.map(names_storage_or_kms), [true, true, false]);
    }
}
