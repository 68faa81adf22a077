//! Keeps a move to another key provider from making secrets unreadable on nodes that don't have it yet.
//!
//! A node whose current provider differs from the one that wraps the integrity key keeps wrapping with the latter,
//! which every running node can use. It switches once each member has unwrapped a test key from the new provider, or
//! once a rewrap to that provider has started.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use hyperion_vault_core::state::StateFault;
use hyperion_vault_core::state::table::{meta, rewrap};
use hyperion_vault_kms::{
    Backend, CALL_MAX, EncryptionContext, KeyProvider, KeyRing, KmsError, WrappedDataKey,
};
use serde::{Deserialize, Serialize};

use crate::error::AppError;
use crate::ports::{Peers, View};
use crate::replica::Replica;
use crate::worker::{Job, RunsOn};

/// Allows for the peer's KMS call.
const PEER_TIMEOUT: Duration = CALL_MAX.saturating_add(Duration::from_secs(1));
/// Interval between tests while a member is unconfirmed.
const WAITING_INTERVAL: Duration = Duration::from_secs(2);
/// Interval between tests afterwards, which notice a member whose configuration was rolled back.
const CONFIRMED_INTERVAL: Duration = Duration::from_secs(15);
const NOT_TESTED: &str = "not tested yet";

/// Tracks which members can unwrap with this node's current provider.
pub struct KeyMove {
    replica: Arc<Replica>,
    ring: Arc<KeyRing>,
    peers: Arc<dyn Peers>,
    /// The latest result for each member.
    tested: Mutex<BTreeMap<u64, UnwrapResult>>,
}

/// A member that has not shown that it can use the new provider.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnconfirmedNode {
    pub node_id: u64,
    pub reason: String,
}

/// A request between nodes, in JSON. The key is bound to the probe context, so it protects nothing.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum PeerRequest {
    UnwrapTestKey { key_id: String, wrapped: Vec<u8> },
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum UnwrapResult {
    Unwrapped,
    Rejected(String),
    /// The test was inconclusive.
    Unavailable(String),
}

impl KeyMove {
    #[must_use]
    pub fn new(replica: Arc<Replica>, ring: Arc<KeyRing>, peers: Arc<dyn Peers>) -> KeyMove {
        KeyMove { replica, ring, peers, tested: Mutex::default() }
    }

    /// Returns the provider that must wrap new data keys in place of the current one, if any.
    pub(crate) fn interim_provider(&self, view: &View) -> Result<Option<&Arc<dyn Backend>>, StateFault> {
        Ok(self.source(view)?.filter(|_| !self.unconfirmed().is_empty()))
    }

    /// Returns the members that hold back the move.
    pub(crate) fn waiting_for(&self) -> Result<Vec<UnconfirmedNode>, StateFault> {
        Ok(if self.source(&self.replica.view())?.is_some() { self.unconfirmed() } else { Vec::new() })
    }

    /// Tests the members now.
    ///
    /// # Errors
    /// [`AppError::Conflict`] if a member holds back the move.
    pub(crate) async fn confirm(&self) -> Result<(), AppError> {
        self.test_members().await?;
        let waiting_for = self.waiting_for()?;
        if waiting_for.is_empty() {
            return Ok(());
        }
        let nodes = waiting_for.iter().map(|node| format!("node {}: {}", node.node_id, node.reason));
        Err(AppError::Conflict(format!(
            "every member must be able to unwrap with the new master key first; configure it on these nodes, or \
             remove them from the cluster: {}",
            nodes.collect::<Vec<_>>().join("; ")
        )))
    }

    /// Returns the provider that the cluster is moving away from, until a rewrap to the current one has started.
    fn source(&self, view: &View) -> Result<Option<&Arc<dyn Backend>>, StateFault> {
        let integrity_key = meta::integrity_key(&**view)?;
        let Some(source) = integrity_key.and_then(|key| self.ring.other_for(&key.kms_key_id)) else {
            return Ok(None);
        };
        let target = rewrap::get(&**view)?.map(|rewrap| rewrap.target.kms_key_id);
        let has_started = target.is_some_and(|target| self.ring.current().handles(&target));
        Ok((!has_started).then_some(source))
    }

    fn unconfirmed(&self) -> Vec<UnconfirmedNode> {
        let (members, tested) = (self.peers.others(), self.lock());
        let unconfirmed = members.into_iter().filter_map(|node_id| match tested.get(&node_id) {
            Some(UnwrapResult::Unwrapped) => None,
            Some(UnwrapResult::Rejected(reason) | UnwrapResult::Unavailable(reason)) => {
                Some(UnconfirmedNode { node_id, reason: reason.clone() })
            }
            None => Some(UnconfirmedNode { node_id, reason: NOT_TESTED.to_owned() }),
        });
        unconfirmed.collect()
    }

    async fn test_members(&self) -> Result<(), AppError> {
        let members = self.peers.others();
        if members.is_empty() || self.source(&self.replica.view())?.is_none() {
            return Ok(());
        }
        let WrappedDataKey { key_id, bytes } =
            self.ring.generate_data_key(&EncryptionContext::for_probe()).await?.wrapped;
        let request = PeerRequest::UnwrapTestKey { key_id: key_id.clone(), wrapped: bytes };
        let request = serde_json::to_vec(&request).map_err(AppError::internal)?;
        let results = join_all(members.iter().map(|node| self.test_member(*node, request.clone()))).await;
        let mut tested = self.lock();
        tested.retain(|node, _| members.contains(node));
        for (node, result) in members.into_iter().zip(results) {
            let was_confirmed = tested.get(&node).map(|before| *before == UnwrapResult::Unwrapped);
            match (&result, was_confirmed) {
                // A member that is restarting keeps its confirmation.
                (UnwrapResult::Unwrapped | UnwrapResult::Unavailable(_), Some(true)) => continue,
                (UnwrapResult::Unwrapped, _) => {
                    tracing::info!(node, key_id, "member can use the new master key")
                }
                (UnwrapResult::Rejected(reason) | UnwrapResult::Unavailable(reason), None | Some(true)) => {
                    tracing::warn!(
                        node,
                        reason,
                        "keeping the old master key until this member can use the new one"
                    );
                }
                (_, Some(false)) => {}
            }
            tested.insert(node, result);
        }
        Ok(())
    }

    async fn test_member(&self, node: u64, request: Vec<u8>) -> UnwrapResult {
        let response = self.peers.request(node, request, PEER_TIMEOUT).await;
        let result =
            response.and_then(|bytes| serde_json::from_slice(&bytes).map_err(|error| error.to_string()));
        result.unwrap_or_else(|reason| {
            UnwrapResult::Unavailable(format!("it is unreachable or runs an older version ({reason})"))
        })
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, UnwrapResult>> {
        self.tested.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Handles a peer's test. Returns `None` for any other request. `keys` must not be cached.
pub async fn handle_peer_request(keys: &dyn KeyProvider, request: &[u8]) -> Option<Vec<u8>> {
    let PeerRequest::UnwrapTestKey { key_id, wrapped } = serde_json::from_slice(request).ok()?;
    let wrapped = WrappedDataKey { key_id, bytes: wrapped };
    let result = match keys.unwrap_data_key(&wrapped, &EncryptionContext::for_probe()).await {
        Ok(_) => UnwrapResult::Unwrapped,
        Err(error @ KmsError::Unavailable { .. }) => UnwrapResult::Unavailable(error.to_string()),
        Err(error) => UnwrapResult::Rejected(error.to_string()),
    };
    serde_json::to_vec(&result).ok()
}

#[async_trait]
impl Job for Arc<KeyMove> {
    fn name(&self) -> &'static str {
        "key move"
    }

    fn runs_on(&self) -> RunsOn {
        RunsOn::EveryNode
    }

    async fn round(&self) -> Duration {
        if let Err(error) = self.test_members().await {
            tracing::warn!(detail = error.detail(), "failed to test the new master key: {error}");
            return CONFIRMED_INTERVAL;
        }
        let is_confirmed =
            self.replica.check_prepared().is_ok() && self.waiting_for().is_ok_and(|nodes| nodes.is_empty());
        if is_confirmed { CONFIRMED_INTERVAL } else { WAITING_INTERVAL }
    }
}
