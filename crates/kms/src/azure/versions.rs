//! Chooses the version that wraps while the newest one is not active yet.
//!
//! Azure returns the newest version whatever its dates are, and refuses to sign with it before its activation date.

use std::collections::BTreeMap;
use std::time::Duration;

use hyperion_vault_core::time::Timestamp;
use parking_lot::Mutex;
use serde::Deserialize;
use tokio::time::Instant;

use super::client::Client;
use super::key::AzureKey;
use crate::provider::KmsError;

const LIST_TTL: Duration = Duration::from_secs(60);
const VERSIONS_MAX: usize = 1_000;

/// `KeyAttributes` in the API description. Times are in seconds since 1970.
#[derive(Clone, Copy, Default, Deserialize)]
pub(super) struct Attributes {
    enabled: Option<bool>,
    created: Option<i64>,
    nbf: Option<i64>,
    exp: Option<i64>,
}

impl Attributes {
    pub(super) fn is_pending(self, now: Timestamp) -> bool {
        self.nbf.is_some_and(|secs| now < timestamp(secs))
    }

    pub(super) fn expires_at(self) -> Option<Timestamp> {
        self.exp.map(timestamp)
    }

    fn is_active(self, now: Timestamp) -> bool {
        self.enabled != Some(false) && !self.is_pending(now) && self.expires_at().is_none_or(|at| now < at)
    }
}

fn timestamp(secs: i64) -> Timestamp {
    Timestamp::from_unix_ms(u64::try_from(secs).unwrap_or(0).saturating_mul(1_000))
}

/// The versions that the vault has described so far.
#[derive(Default)]
pub(super) struct Versions {
    known: Mutex<BTreeMap<String, Attributes>>,
    /// Locked during a listing, so that concurrent wraps share it.
    listed_at: tokio::sync::Mutex<Option<Instant>>,
}

impl Versions {
    pub(super) fn note(&self, version: &str, attributes: Attributes) {
        let mut known = self.known.lock();
        if known.len() < VERSIONS_MAX || known.contains_key(version) {
            known.insert(version.to_owned(), attributes);
        }
    }

    /// Without the permission to list, this chooses among the versions that the node has used.
    pub(super) async fn newest_active(
        &self,
        client: &Client,
        now: Timestamp,
    ) -> Result<Option<String>, KmsError> {
        self.list_if_due(client).await?;
        let known = self.known.lock();
        let active = known.iter().filter(|(_, attributes)| attributes.is_active(now));
        Ok(active.max_by_key(|(_, attributes)| attributes.created).map(|(version, _)| version.clone()))
    }

    async fn list_if_due(&self, client: &Client) -> Result<(), KmsError> {
        let mut listed_at = self.listed_at.lock().await;
        if listed_at.is_some_and(|at| at.elapsed() < LIST_TTL) {
            return Ok(());
        }
        let items = match client.list().await {
            Err(KmsError::Misconfigured { .. }) => Vec::new(),
            result => result?,
        };
        for item in items {
            if let Some(version) = AzureKey::parse(&item.kid).ok().as_ref().and_then(AzureKey::named_version)
            {
                self.note(version, item.attributes);
            }
        }
        *listed_at = Some(Instant::now());
        Ok(())
    }
}
