//! The interface through which a part of the vault adds to the list of problems.

use std::collections::BTreeMap;

use async_trait::async_trait;
use hyperion_vault_core::time::Timestamp;

use super::Problem;
use crate::error::AppError;

/// What a source tells the same source on the other nodes. It must hold no secret.
pub type Facts = BTreeMap<String, String>;

/// Which nodes know what a source finds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// Only this node, from its memory. Its peers ask for the findings.
    Node,
    /// Every node, from the replicated state. The source waits until this node has caught up after its start.
    State,
}

/// Finds problems of one area. Sources are registered in `server/src/server/problems.rs`.
#[async_trait]
pub trait Source: Send + Sync + 'static {
    /// What is checked, such as `rotations`.
    fn name(&self) -> &'static str;

    fn scope(&self) -> Scope;

    /// Returns the problems that exist at `now`. Every node calls this every few seconds and for each request, so it
    /// reads recorded outcomes and indexes, and neither scans all secrets nor waits for a quorum.
    ///
    /// # Errors
    /// An error is listed as `not_checked`, and the earlier findings of the source stay on the list.
    async fn check(&self, now: Timestamp) -> Result<Vec<Problem>, AppError>;

    /// Returns what the peers get in [`Source::compare`].
    fn facts(&self) -> Facts {
        Facts::new()
    }

    /// Takes the facts of the peers that have answered, and returns the problems that only a comparison shows.
    fn compare(&self, _peers: &BTreeMap<u64, Facts>, _now: Timestamp) -> Vec<Problem> {
        Vec::new()
    }
}
