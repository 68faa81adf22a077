//! Runs openraft's storage test suite against the log and state machine.

use std::sync::Arc;

use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use tempfile::TempDir;

use super::{LogStore, LogWriter, PurgeGate};
use crate::config::NodeConfig;
use crate::disk::DataDir;
use crate::fault::{Fault, FaultLatch};
use crate::state::{FlushPolicy, PendingProposals, StateMachine, StateWriter};
use crate::stats::StorageStats;
use crate::storage::Storage;
use crate::types::TypeConfig;

/// The suite purges entries that were never applied.
struct PurgeAlways;

impl PurgeGate for PurgeAlways {
    async fn can_purge(&self, _index: u64) -> Result<bool, Fault> {
        Ok(true)
    }

    fn applied(&self) -> Option<u64> {
        None
    }
}

struct OnDisk;

type Guard = (TempDir, LogWriter, StateWriter);

impl StoreBuilder<TypeConfig, LogStore<PurgeAlways>, StateMachine, Guard> for OnDisk {
    async fn build(&self) -> Result<(Guard, LogStore<PurgeAlways>, StateMachine), StorageError<TypeConfig>> {
        let directory = tempfile::tempdir().unwrap();
        let disk = DataDir::open(directory.path()).unwrap();
        let stats = Arc::new(StorageStats::default());
        let storage = Storage::open(&disk, &NodeConfig::new(1, [7; 40]), &stats).unwrap();
        let latch = FaultLatch::new(Arc::new(|fault| panic!("{fault}")));
        let policy = FlushPolicy { changes_bytes_max: 1 };
        let (state, state_writer) =
            StateWriter::start(storage.state, policy, Arc::clone(&stats), Arc::clone(&latch)).unwrap();
        let (log, log_writer) = LogStore::start(
            storage.log,
            storage.recovered,
            PurgeAlways,
            Arc::clone(&stats),
            Arc::clone(&latch),
        )
        .unwrap();
        let machine = StateMachine::new(state, storage.snapshots, stats, latch, PendingProposals::new(1, 1));
        Ok(((directory, log_writer, state_writer), log, machine))
    }
}

#[tokio::test]
async fn passes_openraft_storage_suite() {
    Suite::test_all(OnDisk).await.unwrap();
}
