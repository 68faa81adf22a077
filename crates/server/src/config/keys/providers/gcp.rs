//! The settings of the Google Cloud KMS provider.

use std::time::Duration;

use hyperion_vault_cloud::parse_endpoint;
use hyperion_vault_kms::{GcpConfig, GcpKey, ProviderKind};

use super::{Provider, read_key_list, require_together};
use crate::config::environment::Environment;
use crate::config::gcp::credentials;
use crate::config::settings_table::{
    GCP_KMS_ENDPOINT, GCP_KMS_KEY, GCP_KMS_PREVIOUS_KEYS, GCP_KMS_ROTATION_DELAY_SECS,
};

/// Returns the providers of the key and of the previous keys.
pub(super) fn read(env: &mut Environment, mode: Option<ProviderKind>) -> (Option<Provider>, Vec<Provider>) {
    require_together(env, &[&GCP_KMS_KEY], mode.filter(|mode| *mode == ProviderKind::Gcp));
    let key = env.parse(&GCP_KMS_KEY, GcpKey::parse);
    let previous = read_key_list(env, &GCP_KMS_PREVIOUS_KEYS, key.as_ref(), GcpKey::parse);
    let endpoint = env.parse(&GCP_KMS_ENDPOINT, parse_endpoint).unwrap_or_default();
    let rotation_delay = Duration::from_secs(env.number(&GCP_KMS_ROTATION_DELAY_SECS));
    if key.is_none() && previous.is_empty() {
        return (None, Vec::new());
    }
    let credentials = credentials(env);
    let provider = |key| {
        Provider::Gcp(GcpConfig {
            key,
            endpoint: endpoint.clone(),
            credentials: credentials.clone(),
            rotation_delay,
        })
    };
    (key.map(provider), previous.into_iter().map(provider).collect())
}
