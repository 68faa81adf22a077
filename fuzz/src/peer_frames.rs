//! Messages between nodes.

pub use hyperion_vault_raft::fuzzing::peer_frames::check;

pub fn seeds() -> Vec<Vec<u8>> {
    crate::corpus::raft_vectors("wire_")
}
