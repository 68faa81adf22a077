//! Settings for the Kubernetes auth method, which validates service account tokens with the API server.

use minicbor::{Decode, Encode};

use super::{GuardedBytes, InertFields, TokenSettings};

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct KubernetesConfig {
    /// URL of the API server.
    #[n(0)]
    pub host: String,
    /// Disables the fallback to the local pod's CA certificate and service account token.
    #[n(1)]
    pub no_local_ca: bool,
    #[n(2)]
    pub ca_pem: Option<String>,
    /// JWT for TokenReview requests, if one is configured.
    #[n(3)]
    pub reviewer_jwt: Option<GuardedBytes>,
    #[n(4)]
    pub inert: Option<InertFields>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct KubernetesRole {
    /// Allowed service account names. `*` allows all.
    #[n(0)]
    pub service_accounts: Vec<String>,
    /// Allowed namespaces. `*` allows all.
    #[n(1)]
    pub namespaces: Vec<String>,
    #[n(2)]
    pub token: TokenSettings,
    #[n(3)]
    pub audience: Option<String>,
    #[n(4)]
    pub inert: Option<InertFields>,
    /// Also allows the namespaces that this label selector matches. It is JSON or YAML, as it was written.
    #[n(5)]
    pub namespace_selector: Option<String>,
}
