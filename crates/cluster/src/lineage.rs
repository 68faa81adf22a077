//! The identity of a cluster.

use std::fmt;

use minicbor::{Decode, Encode};

/// Identifies a cluster's history. A new ID is generated when a cluster is formed or recovered from quorum loss.
/// Nodes reject other lineages, so former members can't reintroduce discarded entries.
///
/// As a big-endian number, it consists of 48 random bits, a 16-bit generation and a 64-bit origin. All are random in a
/// new cluster. A recovery keeps the origin and increments the generation, which wraps around.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct LineageId(#[cbor(n(0), with = "minicbor::bytes")] pub [u8; 16]);

impl LineageId {
    /// Returns the ID of a cluster that is recovered from this one.
    #[must_use]
    pub fn successor(self, random: [u8; 16]) -> LineageId {
        let random = u128::from_be_bytes(random) & (u128::MAX << 80);
        let generation = u128::from(self.generation().wrapping_add(1)) << 64;
        LineageId((random | generation | u128::from(self.origin())).to_be_bytes())
    }

    /// Whether this cluster has the same origin as `other`, and has been recovered more often.
    #[must_use]
    pub fn replaces(self, other: LineageId) -> bool {
        self.origin() == other.origin()
            && self.generation().wrapping_sub(other.generation()).cast_signed() > 0
    }

    fn generation(self) -> u16 {
        let [_, _, _, _, _, _, high, low, ..] = self.0;
        u16::from_be_bytes([high, low])
    }

    fn origin(self) -> u64 {
        let [_, _, _, _, _, _, _, _, origin @ ..] = self.0;
        u64::from_be_bytes(origin)
    }
}

impl fmt::Debug for LineageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for LineageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}
