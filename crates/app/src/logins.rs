//! The use cases of logins: what the methods are set to, and the tokens that they give to those who show who they are.
//!
//! Each method has a file: what a role or a user is made of, and the login itself. A login ends in one replicated command,
//! which issues a service token. `settings.rs` has what all methods store alike, `issue.rs` what all tokens have alike.

mod approle;
mod certificate;
pub(crate) mod glob;
mod identity_provider;
mod issue;
mod jwt;
mod kubernetes;
mod passwords;
mod people;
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

pub use approle::{AppRoleInput, MadeSecretId, SecretIdInput};
pub use certificate::{CertificateRoleInput, PresentedCertificates};
pub use identity_provider::{IdentityProvider, KubernetesApi, ProviderError, ProviderQuestion};
pub use jwt::{GroupInput, JwtConfigInput, JwtRoleInput, KeySource, SignOn, SignedOn};
pub use kubernetes::{KubernetesConfigInput, KubernetesRoleInput};
pub use people::SingleSignOn;
pub use settings::{Mounted, SettingInput};
pub use token_input::TokenSettingsInput;
pub use userpass::UserInput;

pub(crate) use issue::LOGIN_TTL_DEFAULT;
pub(crate) use renewal::current_login_source;
pub(crate) use sealed_text::adopt_sealed_text;

use crate::auth_settings::AuthSettings;
use crate::error::AppError;
use crate::grants::GrantVerifier;
use crate::replica::{ChangeError, Replica};
use crate::sealing::Sealing;
use jwt::IssuerKeys;
use passwords::Passwords;

/// What can be done with login methods.
pub struct Logins {
    replica: Arc<Replica>,
    grants: Arc<GrantVerifier>,
    settings: Arc<AuthSettings>,
    sealing: Arc<Sealing>,
    entropy: Arc<dyn Entropy>,
    provider: Arc<dyn IdentityProvider>,
    issuer_keys: IssuerKeys,
    passwords: Passwords,
    /// Turns to ask Kubernetes.
    reviews: Semaphore,
    refusals: LogThrottle,
}

/// Where a login comes from.
#[derive(Debug, Clone, Copy)]
pub struct Origin<'a> {
    /// The call, such as `auth/approle/login`.
    pub path: &'a str,
    pub client: IpAddr,
    /// Where the token is the session of somebody at a browser: how long it lives at most, and where nothing else is said.
    pub session_max: Option<Seconds>,
}

/// Why a login gives no token.
#[derive(Debug, thiserror::Error)]
pub enum LoginError {
    /// A name and a secret, of which one is wrong: nobody is told which. It may be a guess.
    #[error("{0}")]
    WrongCredentials(&'static str),
    /// Who it is may not log in, or doesn't show who it is. Says what failed, and nothing of what was shown.
    #[error("{reason}")]
    NotAdmitted { detail: &'static str, reason: String },
    #[error("{0}")]
    UnknownRole(&'static str),
    #[error(transparent)]
    App(#[from] AppError),
}

impl LoginError {
    /// `detail` are the fixed words of the audit log.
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
            issuer_keys: IssuerKeys::new(Arc::clone(&provider)),
            passwords: Passwords::default(),
            reviews: Semaphore::new(kubernetes::REVIEWS_AT_ONCE_MAX),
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
