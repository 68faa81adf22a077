//! Key providers, which generate, unwrap and rewrap data keys under a master key.
//!
//! [`AwsProvider`] implements [`KeyProvider`] with AWS KMS, and [`LocalProvider`] with an in-process master key.
//! [`RetryingKeyProvider`] adds retries, timeouts and a circuit breaker to either. [`CachingKeyProvider`] is the
//! outermost layer and caches unwrapped keys.

mod aws;
mod cache;
mod check;
mod circuit;
mod local;
mod observe;
mod provider;
mod resilient;
mod retry;

pub use aws::{AwsConfig, AwsEnvironment, AwsProvider};
pub use cache::{CacheConfig, CacheStats, CachingKeyProvider};
pub use check::{CheckStep, check};
pub use hyperion_vault_crypto::EncryptionContext;
pub use local::{LocalProvider, MasterKeyError, parse_master_key};
pub use observe::{CallResult, KmsObserver, Operation};
pub use provider::{CurrentKey, GeneratedDataKey, KeyProvider, KmsError, Outage, WrappedDataKey};
pub use resilient::{ATTEMPT_MAX, CALL_MAX, KmsRetryConfig, RetryingKeyProvider};
