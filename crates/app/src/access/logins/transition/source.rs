//! The port to the Vault or OpenBao server from which an auth method was migrated.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use hyperion_vault_api::text::SecretText;
use hyperion_vault_core::policy::call::SecretIdSelector;
use hyperion_vault_core::service_token::Accessor;
use hyperion_vault_core::time::{Seconds, Timestamp};
use serde::Deserialize;

use crate::error::AppError;

/// The settings of a transition.
#[derive(Deserialize)]
pub struct SourceServer {
    /// `https://host:port`.
    pub address: String,
    pub ca_pem: Option<String>,
    /// A certificate and its key, in PEM.
    pub client_pem: Option<SecretText>,
    pub namespace: Option<String>,
    pub token: SecretText,
    /// The path of the auth method, without `auth/`.
    pub mount: String,
}

pub struct SourceSecretId {
    pub accessor: Accessor,
    pub created_at: Timestamp,
    pub expires_at: Option<Timestamp>,
    pub ttl: Seconds,
    pub is_use_limited: bool,
    pub allowed_ips: Vec<String>,
    pub token_allowed_ips: Vec<String>,
    pub metadata: BTreeMap<String, String>,
}

#[derive(Clone, Copy)]
pub enum SourceLogin<'a> {
    Password { name: &'a str, password: &'a str },
    SecretId { role_id: &'a str, secret_id: &'a str },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SourceAnswer {
    Accepted,
    Wrong,
    NeedsMfa,
    /// The client is locked out or disabled there, or bound to other addresses than this server's.
    Refused,
}

/// Names the cause, without any text from the source.
#[derive(Debug, thiserror::Error)]
#[error("the migration's source {0}")]
pub struct SourceError(pub String);

impl From<SourceError> for AppError {
    fn from(error: SourceError) -> AppError {
        AppError::unavailable(error.to_string(), error)
    }
}

/// Implementations verify TLS, follow no redirects, and limit time, response size and concurrency.
pub trait MigrationSource: Send + Sync + 'static {
    /// Returns the remaining lifetime of the transition's token, or `None` if it never expires.
    fn token_ttl<'a>(
        &'a self,
        server: &'a SourceServer,
    ) -> BoxFuture<'a, Result<Option<Seconds>, SourceError>>;

    fn accessors<'a>(
        &'a self,
        server: &'a SourceServer,
        role: &'a str,
    ) -> BoxFuture<'a, Result<Vec<String>, SourceError>>;

    /// Spends no use of the secret ID.
    fn secret_id<'a>(
        &'a self,
        server: &'a SourceServer,
        role: &'a str,
        selector: SecretIdSelector<'a>,
    ) -> BoxFuture<'a, Result<Option<SourceSecretId>, SourceError>>;

    /// Revokes the token that the source issues, and fails if it cannot. A secret ID must have been looked up first.
    fn log_in<'a>(
        &'a self,
        server: &'a SourceServer,
        login: SourceLogin<'a>,
    ) -> BoxFuture<'a, Result<SourceAnswer, SourceError>>;
}

/// Parses an accessor in this vault's form, or in the source's, which is a UUID.
#[must_use]
pub fn parse_accessor(text: &str) -> Option<Accessor> {
    Accessor::parse(&text.replace('-', ""))
}
