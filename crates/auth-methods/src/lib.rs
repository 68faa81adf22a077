//! The built-in auth methods. Each module implements [`Method`](hyperion_vault_auth::Method), and declares its routes
//! and forms in `routes.rs`.

mod approle;
mod aws;
mod cert;
mod identity_provider;
mod jwt;
mod kubernetes;
pub mod ldap;
mod userpass;

pub use approle::AppRoleMethod;
pub use aws::{AwsApi, AwsMethod, StsPolicy, StsRequest};
pub use cert::CertificateMethod;
pub use identity_provider::{IdentityProvider, KubernetesApi, ProviderError, ProviderRequest};
pub use jwt::JwtMethod;
pub use kubernetes::{KubernetesMethod, LabelSelector, SelectorError};
pub use userpass::UserPassMethod;
