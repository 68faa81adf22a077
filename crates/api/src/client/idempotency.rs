//! Makes secret writes safe to retry, if the cluster has advertised support for idempotency keys.

use std::sync::OnceLock;
use std::time::Duration;

use hyperion_vault_calendar::Instant;
use parking_lot::Mutex;
use reqwest::{Method, Response};

use super::{
    Client, ClientError, Freshness, Path, RetryableRequest, Round, TimeoutClass, X_VAULT_INDEX, gateway,
    header,
};

pub(super) const IDEMPOTENCY_KEY: &str = "idempotency-key";
const X_VAULT_IDEMPOTENCY: &str = "x-vault-idempotency";
/// Half of the time for which the cluster remembers a key.
const RETRIED_FOR_MAX: Duration = Duration::from_secs(300);

/// Whether the cluster honours keys, according to its latest response.
#[derive(Default)]
pub(super) struct KeySupport(Mutex<Option<bool>>);

impl KeySupport {
    pub(super) fn note(&self, response: &Response) {
        // A proxy's own response, or that of a node that is starting, says nothing about the cluster.
        if header(response, X_VAULT_INDEX).is_some() && !response.status().is_server_error() {
            *self.0.lock() = Some(header(response, X_VAULT_IDEMPOTENCY).is_some());
        }
    }

    fn get(&self) -> Option<bool> {
        *self.0.lock()
    }
}

/// One write across all its attempts.
pub(super) struct KeyedWrite {
    pub(super) key: String,
    started: Instant,
    /// Address and failure of the first attempt that may have been applied.
    unconfirmed: OnceLock<(String, String)>,
}

impl KeyedWrite {
    pub(super) fn note_unconfirmed(&self, address: &str, why: &str) {
        self.unconfirmed.get_or_init(|| (address.to_owned(), why.to_owned()));
    }

    pub(super) fn may_be_applied(&self) -> bool {
        self.unconfirmed.get().is_some()
    }

    /// Whether another attempt could apply the write twice.
    pub(super) fn is_expired(&self) -> bool {
        self.may_be_applied() && self.started.elapsed() > RETRIED_FOR_MAX
    }

    /// After an unconfirmed attempt, only a response that follows the lookup of the key settles the outcome.
    pub(super) fn final_error(&self, error: ClientError) -> ClientError {
        match self.unconfirmed.get().cloned() {
            Some((address, why)) if !matches!(error.status(), Some(400 | 404 | 409)) => {
                ClientError::Unconfirmed { address, why: format!("{why}; the retry failed: {error}") }
            }
            _ => error,
        }
    }
}

impl Client {
    /// Returns `None` unless support is known before the first attempt: a node that ignores the key leaves no receipt.
    pub(super) async fn keyed_write(&self) -> Option<KeyedWrite> {
        if self.shared.key_support.get().is_none() {
            let probe = RetryableRequest {
                method: Method::GET,
                path: Path::new("/healthz"),
                is_idempotent: true,
                keyed: None,
                takes_consistency: false,
                timeout_class: TimeoutClass::Read,
                body: &|| None,
            };
            self.look_up(self.last_address()).await;
            // Without a key, the write could not be retried after a gateway error, so wait here.
            let mut retries = self.retry_policy.begin();
            while let Round::Failed(failed) =
                self.round(&probe, Freshness::Seen, &retries, None).await.ok()?
            {
                if !(failed.unreached.iter().any(gateway::caused) && retries.pause(None, true).await) {
                    break;
                }
            }
        }
        if self.shared.key_support.get() != Some(true) {
            return None;
        }
        let mut random = [0; 16];
        rustls::crypto::aws_lc_rs::default_provider().secure_random.fill(&mut random).ok()?;
        let key = format!("{:032x}", u128::from_be_bytes(random));
        Some(KeyedWrite { key, started: Instant::now(), unconfirmed: OnceLock::new() })
    }
}
