//! The settings of a KV mount, which are combined with each secret's own settings.

use minicbor::{Decode, Encode};

use super::InertFields;
use crate::history::VersionsMax;
use crate::mount::KvVersion;
use crate::service_token::{TokenMetadata, TokenText};
use crate::time::Seconds;

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct SecretsMount {
    /// Past versions to retain per manual secret. If the secret also sets a limit, the larger one applies.
    #[n(0)]
    pub versions_max: Option<VersionsMax>,
    /// Whether writes must specify the expected current version. Enforced by the proposer.
    #[n(1)]
    pub requires_check_and_set: bool,
    /// Time after which each version of a manual secret is deleted. A secret can set a shorter time.
    #[n(2)]
    pub delete_after: Option<Seconds>,
    /// The lease TTLs affect only engine mounts, because KV secrets have no leases.
    #[n(3)]
    pub default_ttl: Option<Seconds>,
    #[n(4)]
    pub max_ttl: Option<Seconds>,
    #[n(5)]
    pub description: Option<TokenText>,
    #[n(6)]
    pub inert: Option<InertFields>,
    /// The `options` with which the mount was enabled, to be reported back. The built-in mount has them only while it
    /// is adopted.
    #[n(7)]
    pub options: Option<TokenMetadata>,
    /// The version whose paths the built-in mount has in the Vault API and in policies. `None` means 2.
    #[n(8)]
    pub served_version: Option<KvVersion>,
}
