//! Key providers, which generate, unwrap and rewrap data keys under a master key.
//!
//! The backends are [`AwsProvider`], [`GcpProvider`], [`AzureProvider`], [`Pkcs11Provider`], [`TransitProvider`] and
//! [`LocalProvider`].
//! [`RetryingKeyProvider`] adds retries, timeouts and a circuit breaker to one of them. A [`KeyRing`] combines several
//! and selects one by the stored key ID. [`CachingKeyProvider`] is the outermost layer and caches unwrapped keys.
//!
//! [`Recipients`] and [`Identities`] encrypt and decrypt recovery copies of data keys, which need no provider.

mod aws;
mod azure;
mod cache;
mod check;
mod circuit;
mod gcp;
mod http;
mod local;
mod observe;
mod pacer;
mod pkcs11;
mod provider;
mod recovery;
mod resilient;
mod retry;
mod ring;
mod transit;

pub use aws::key_name::is_same_key;
pub use aws::{AwsConfig, AwsProvider};
pub use azure::{AzureConfig, AzureKey, AzureProvider, are_copies};
pub use cache::{CacheConfig, CacheStats, CachingKeyProvider};
pub use check::{CheckStep, ProviderCheck, check};
pub use gcp::{GcpConfig, GcpKey, GcpProvider};
pub use hyperion_vault_crypto::EncryptionContext;
pub use local::{LocalProvider, MasterKeyError, parse_master_key};
pub use observe::{CallResult, KmsObserver, Operation};
pub use pkcs11::{Pkcs11Config, Pkcs11Provider};
pub use provider::{
    Backend, CurrentKey, GeneratedDataKey, KeyProvider, KmsError, LatestWrap, Outage, ProviderKind,
    WrappedDataKey, is_same_ignoring_version,
};
pub use recovery::{
    Identities, IdentitiesError, PRIVATE_KEY_PREFIX, RECIPIENTS_MAX, Recipients, RecipientsError,
    generate_recovery_key,
};
pub use resilient::{ATTEMPT_MAX, CALL_MAX, KmsRetryConfig, RetryingKeyProvider};
pub use ring::KeyRing;
pub use transit::{
    TransitAddress, TransitConfig, TransitCredential, TransitKey, TransitLogin, TransitProvider, TransitTls,
};
