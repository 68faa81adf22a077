//! Boot and cluster lineage identifiers.

use std::fmt;

pub use hyperion_vault_cluster::LineageId;
use minicbor::{Decode, Encode};

/// Identifies one run of a node on one disk. The cluster records each member's last admitted boot, to distinguish a
/// restart from a wiped or rolled-back disk.
#[derive(Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Boot {
    /// Generated randomly when the data files are created.
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    pub disk_id: [u8; 16],
    /// The number of boots on this disk, including this one. Persisted before the node contacts any peer.
    #[n(1)]
    pub count: u64,
    /// Generated randomly at each boot. Distinguishes copies of a disk that have the same count.
    #[n(2)]
    pub nonce: u64,
}

impl Boot {
    /// Whether `later` is this boot or a subsequent one on the same disk.
    #[must_use]
    pub fn continues_as(&self, later: &Boot) -> bool {
        self.disk_id == later.disk_id && (self == later || self.count < later.count)
    }
}

impl fmt::Debug for Boot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "disk {:032x} start {}", u128::from_be_bytes(self.disk_id), self.count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: Boot = Boot { disk_id: [1; 16], count: 4, nonce: 77 };

    #[test]
    fn only_a_later_recovery_replaces_a_lineage() {
        for formed in [0, 0x7f, 0xff].map(|byte| LineageId([byte; 16])) {
            let recovered = formed.successor([1; 16]);
            let sibling = formed.successor([2; 16]);
            assert!(recovered.replaces(formed) && recovered.successor([3; 16]).replaces(formed));
            assert!(!formed.replaces(recovered) && !formed.replaces(formed));
            assert!(sibling != recovered && !sibling.replaces(recovered));
            assert!(!LineageId([5; 16]).successor([1; 16]).replaces(formed), "an unrelated cluster");
        }
    }

    #[test]
    fn only_restart_continues_boot() {
        assert!(FIRST.continues_as(&FIRST));
        assert!(FIRST.continues_as(&Boot { count: 5, nonce: 3, ..FIRST }));
        assert!(!FIRST.continues_as(&Boot { nonce: 78, ..FIRST }), "copy with the same boot count");
        assert!(!FIRST.continues_as(&Boot { count: 3, ..FIRST }), "an older copy");
        assert!(!FIRST.continues_as(&Boot { disk_id: [2; 16], count: 5, ..FIRST }), "another disk");
    }
}
