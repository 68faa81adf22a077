//! Auth methods: their configuration, and the logins that exchange credentials for tokens.
//!
//! Each method has a module with its role or user settings and its login flow. A successful login issues a service
//! token in one replicated command. `settings.rs` and `issue.rs` contain the shared code.

mod approle;
mod certificate;
mod default_method;
mod identity_provider;
mod issue;
mod jwt;
mod kubernetes;
mod passwords;
mod renewal;
mod sealed_text;
mod settings;
mod token_input;
mod userpass;

use std::net::IpAddr;
use std::sync::Arc;

use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::state::StateFault;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_telemetry::throttle::LogThrottle;
use tokio::sync::Semaphore;

pub use approle::{AppRoleInput, IssuedSecretId, SecretIdInput};
pub use certificate::{CertificateRoleInput, CrlInput, PresentedCertificates, decimal_serials};
pub use default_method::SingleSignOn;
pub use identity_provider::{IdentityProvider, KubernetesApi, OAuthError, ProviderError, ProviderRequest};
pub(crate) use jwt::with_group_rights;
pub use jwt::{GroupInput, JwtConfigInput, JwtRoleInput, KeySource, SignOn, SignOnCallback};
pub use kubernetes::{KubernetesConfigInput, KubernetesRoleInput};
pub use settings::{MountedAuthMethod, SettingInput};
pub use token_input::TokenSettingsInput;
pub use userpass::{UserInput, VerifiedUser};

pub(crate) use issue::LOGIN_TTL_DEFAULT;
pub(crate) use renewal::{current_login_limits, current_login_source};
pub(crate) use sealed_text::reencrypt_credentials;

use crate::auth_settings::AuthSettings;
use crate::authentication::ServiceAcls;
use crate::error::AppError;
use crate::grants::GrantVerifier;
use crate::replica::{ChangeError, Replica};
use crate::sealing::Sealing;
use jwt::IssuerKeys;
use passwords::Passwords;

/// Configures auth methods and handles logins.
pub struct Logins {
    acls: ServiceAcls,
    replica: Arc<Replica>,
    grants: Arc<GrantVerifier>,
    settings: Arc<AuthSettings>,
    sealing: Arc<Sealing>,
    entropy: Arc<dyn Entropy>,
    provider: Arc<dyn IdentityProvider>,
    issuer_keys: IssuerKeys,
    passwords: Passwords,
    /// Limits concurrent `TokenReview` requests.
    reviews: Semaphore,
    refusals: LogThrottle,
}

/// The request context of a login.
#[derive(Debug, Clone, Copy)]
pub struct Origin<'a> {
    /// The request path, such as `auth/approle/login`.
    pub path: &'a str,
    pub client: IpAddr,
    /// The default and maximum TTL, if the token is for a browser session.
    pub session_max: Option<Seconds>,
}

/// A failed login.
#[derive(Debug, thiserror::Error)]
pub enum LoginError {
    /// The name or secret is wrong. The error does not say which, and counts as a possible guess.
    #[error("{0}")]
    WrongCredentials(&'static str),
    /// The credential is missing or not accepted. Names the failed check without quoting the credential.
    #[error("{reason}")]
    NotAdmitted { detail: &'static str, reason: String },
    #[error("{0}")]
    UnknownRole(&'static str),
    #[error(transparent)]
    App(#[from] AppError),
}

impl LoginError {
    /// `detail` is the stable value written to the audit log.
    fn not_admitted(detail: &'static str, reason: impl Into<String>) -> LoginError {
        LoginError::NotAdmitted { detail, reason: reason.into() }
    }
}

impl From<ChangeError> for LoginError {
    fn from(error: ChangeError) -> LoginError {
        LoginError::App(error.into())
    }
}

impl From<StateFault> for LoginError {
    fn from(fault: StateFault) -> LoginError {
        LoginError::App(fault.into())
    }
}

impl Logins {
    #[must_use]
    pub fn new(
        replica: Arc<Replica>,
        grants: Arc<GrantVerifier>,
        settings: Arc<AuthSettings>,
        sealing: Arc<Sealing>,
        entropy: Arc<dyn Entropy>,
        provider: Arc<dyn IdentityProvider>,
    ) -> Logins {
        Logins {
            acls: ServiceAcls::default(),
            issuer_keys: IssuerKeys::new(Arc::clone(&provider)),
            passwords: Passwords::default(),
            reviews: Semaphore::new(kubernetes::CONCURRENT_REVIEWS_MAX),
            refusals: LogThrottle::default(),
            replica,
            grants,
            settings,
            sealing,
            entropy,
            provider,
        }
    }

    fn random<const N: usize>(&self) -> [u8; N] {
        let mut bytes = [0; N];
        self.entropy.fill(&mut bytes);
        bytes
    }
}
