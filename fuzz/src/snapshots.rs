//! Snapshot files.

pub use hyperion_vault_raft::fuzzing::snapshots::check;
use hyperion_vault_raft::fuzzing::snapshots::seed;

pub fn seeds() -> Vec<Vec<u8>> {
    crate::corpus::raft_vectors("snapshot_meta_").iter().map(|meta| seed(meta)).collect()
}
