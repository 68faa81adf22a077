//! Stores the cluster lineage ID, which is set once when the node joins a cluster.

use std::sync::{Arc, OnceLock};

use tokio::sync::{Mutex, mpsc, oneshot};

use super::writer::LogCommand;
use crate::fault::Fault;
use crate::identity::LineageId;

/// A shared handle to the lineage ID.
#[derive(Clone)]
pub(crate) struct LineageStore {
    current: Arc<OnceLock<LineageId>>,
    commands: mpsc::Sender<LogCommand>,
    /// Serializes joins, so that a node never joins two clusters.
    joining: Arc<Mutex<()>>,
}

impl LineageStore {
    pub(super) fn new(recovered: Option<LineageId>, commands: mpsc::Sender<LogCommand>) -> LineageStore {
        let current = Arc::new(recovered.map_or_else(OnceLock::new, OnceLock::from));
        LineageStore { current, commands, joining: Arc::default() }
    }

    /// Returns `None` until this node joins a cluster.
    pub(crate) fn current(&self) -> Option<LineageId> {
        self.current.get().copied()
    }

    /// Persists `lineage_id` unless one is already set. Returns the ID in effect.
    ///
    /// # Errors
    /// Fails if the writer thread has stopped.
    pub(crate) async fn adopt(&self, lineage_id: LineageId) -> Result<LineageId, Fault> {
        let _lock = self.joining.lock().await;
        if let Some(current) = self.current() {
            return Ok(current);
        }
        let stopped = || Fault::Log("the writer thread has stopped".to_owned());
        let (done, waiting) = oneshot::channel();
        self.commands.send(LogCommand::Lineage { lineage_id, done }).await.map_err(|_| stopped())?;
        waiting.await.map_err(|_| stopped())?;
        Ok(*self.current.get_or_init(|| lineage_id))
    }
}

#[cfg(test)]
impl LineageStore {
    /// Creates a store that is not backed by a log.
    pub(crate) fn detached(lineage_id: Option<LineageId>) -> LineageStore {
        LineageStore::new(lineage_id, mpsc::channel(1).0)
    }
}
