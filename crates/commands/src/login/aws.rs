//! Logs in with the AWS identity of this process.
//!
//! A `default` profile comes before the workload's role, as in the AWS SDKs. But a workload may keep one for another
//! purpose, so if that login fails, a second attempt ignores the profile.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::future::BoxFuture;
use hyperion_vault_api::client::{Client, ClientError, LoginSource, LoginStep};
use hyperion_vault_aws::login::IamLogin;
use hyperion_vault_aws::{
    Ambient, CredentialError, Environment, FETCH_MAX, Region, credentials_without_profile,
    has_implicit_profile,
};
use hyperion_vault_core::ports::Clock;
use hyperion_vault_platform::SystemClock;

use crate::http_status::{DENIED, INVALID, UNAVAILABLE};

static IGNORES_PROFILES: AtomicBool = AtomicBool::new(false);

/// For a command that a profile runs as its `credential_process`. A login with that profile would run it again, endlessly.
pub(crate) fn ignore_aws_profiles() {
    IGNORES_PROFILES.store(true, Ordering::Relaxed);
}

pub(super) struct AwsLogin {
    mount: String,
    role: Option<String>,
    server_id: Option<String>,
    /// From a variable, which takes precedence over the profile.
    region: Option<Region>,
    /// Set by the first successful login, so that a running command never changes its identity.
    admitted: OnceLock<Signer>,
}

struct Signer {
    region: Region,
    ambient: Ambient,
}

enum Failure {
    Setup(String),
    Credentials(CredentialError),
    Vault(ClientError),
}

impl AwsLogin {
    pub(super) fn new(
        mount: String,
        role: Option<String>,
        server_id: Option<String>,
        region: Option<Region>,
    ) -> AwsLogin {
        AwsLogin { mount, role, server_id, region, admitted: OnceLock::new() }
    }

    async fn first_login(&self, client: &Client) -> Result<LoginStep, Failure> {
        if IGNORES_PROFILES.load(Ordering::Relaxed) {
            return self.try_signer(client, self.signer_without_profile()).await;
        }
        let first = match self.try_signer(client, self.standard_signer().await).await {
            Ok(step) => return Ok(step),
            Err(failure) => failure,
        };
        if first.is_of_vault_itself() || !has_implicit_profile().await {
            return Err(first);
        }
        self.try_signer(client, self.signer_without_profile()).await.map_err(|second| first.and(second))
    }

    async fn standard_signer(&self) -> Result<Signer, String> {
        let environment = Environment::load().await.map_err(|error| error.to_string())?;
        let region = match (&self.region, environment.configured_region()) {
            (Some(region), _) => region.clone(),
            (None, Some(name)) => {
                Region::parse(name).ok_or("the region of the AWS profile must be one such as eu-west-1")?
            }
            (None, None) => Region::default(),
        };
        Ok(Signer { ambient: environment.credentials(region.as_str(), FETCH_MAX), region })
    }

    fn signer_without_profile(&self) -> Result<Signer, String> {
        let region = self.region.clone().unwrap_or_default();
        let ambient = credentials_without_profile(&region).map_err(|error| error.to_string())?;
        Ok(Signer { region, ambient })
    }

    async fn try_signer(
        &self,
        client: &Client,
        signer: Result<Signer, String>,
    ) -> Result<LoginStep, Failure> {
        let signer = signer.map_err(Failure::Setup)?;
        let step = self.log_in_as(client, &signer).await?;
        self.admitted.get_or_init(|| signer);
        Ok(step)
    }

    async fn log_in_as(&self, client: &Client, signer: &Signer) -> Result<LoginStep, Failure> {
        let credentials = signer.ambient.get().await.map_err(Failure::Credentials)?;
        let login = IamLogin {
            role: self.role.clone(),
            server_id: self.server_id.clone(),
            region: signer.region.clone(),
        };
        let body =
            login.body(&credentials, SystemClock.now()).map_err(|error| Failure::Setup(error.to_string()))?;
        client.log_in_with_body(&self.mount, body).await.map_err(Failure::Vault)
    }
}

impl Failure {
    /// Whether another identity would fare no better.
    fn is_of_vault_itself(&self) -> bool {
        matches!(self, Failure::Vault(error) if !matches!(error.status(), Some(INVALID | DENIED)))
    }

    /// Combines the failures with and without the profile. An outage prevails, because that identity may be the right one.
    fn and(self, second: Failure) -> Failure {
        use CredentialError::{NoMetadataService, NotFound, Unavailable};
        match (self, second) {
            // The machine has no role.
            (first, Failure::Credentials(NotFound(_) | NoMetadataService(_)))
            | (first @ Failure::Credentials(Unavailable(_)), _) => first,
            (_, second @ Failure::Credentials(Unavailable(_))) => second,
            (_, second) if second.is_of_vault_itself() => second,
            (first, second) if first.message() == second.message() => first,
            (first, second) => {
                let message = format!(
                    "with the default AWS profile: {}; without it: {}",
                    first.message(),
                    second.message()
                );
                match (first, second) {
                    (Failure::Vault(ClientError::Refused { status, request_id, code, .. }), _)
                    | (_, Failure::Vault(ClientError::Refused { status, request_id, code, .. })) => {
                        Failure::Vault(ClientError::Refused { status, message, request_id, code })
                    }
                    _ => Failure::Setup(message),
                }
            }
        }
    }

    fn message(&self) -> String {
        match self {
            Failure::Setup(message) => message.clone(),
            Failure::Credentials(error) => error.to_string(),
            Failure::Vault(error) => error.to_string(),
        }
    }
}

impl LoginSource for AwsLogin {
    fn log_in<'a>(
        &'a self,
        client: &'a Client,
    ) -> BoxFuture<'a, Result<Result<LoginStep, ClientError>, String>> {
        Box::pin(async move {
            let result = match self.admitted.get() {
                Some(signer) => self.log_in_as(client, signer).await,
                None => self.first_login(client).await,
            };
            match result {
                Ok(step) => Ok(Ok(step)),
                Err(Failure::Vault(error)) => Ok(Err(error)),
                // Unlike a refusal, this lets `run` use its cache.
                Err(Failure::Credentials(
                    error @ (CredentialError::Unavailable(_) | CredentialError::NoMetadataService(_)),
                )) => Ok(Err(ClientError::refused(UNAVAILABLE, error.to_string()))),
                Err(other) => Err(other.message()),
            }
        })
    }
}
