//! Sets the cluster ID and creates the built-in admin role. Succeeds only once.

use minicbor::{Decode, Encode};

use crate::policy::Role;
use crate::state::table::{meta, roles};
use crate::state::{Effect, FIRST_FEATURE_LEVEL, Outcome, Refusal, RowsMut, StateFault};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct InitializeCluster {
    /// 16 random bytes.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub cluster_id: [u8; 16],
}

impl InitializeCluster {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        if meta::cluster(rows)?.is_some() {
            return Ok(Refusal::ClusterInitialized.outcome());
        }
        // Don't use this build's level, or nodes running different builds would diverge.
        let feature_level = FIRST_FEATURE_LEVEL;
        meta::put_cluster(rows, &meta::Cluster { id: self.cluster_id, created_at: now, feature_level })?;
        if let Some(admin) = Role::built_in(now) {
            roles::put(rows, &admin)?;
            meta::count(rows, |counts| counts.roles += 1)?;
        }
        Ok(Effect::Done.outcome())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::state::FEATURE_LEVEL;

    /// Regression test: each node stored its own build's level, so different builds produced different rows from the
    /// same log entry.
    #[test]
    fn starts_at_first_level() {
        let mut rows: BTreeMap<Vec<u8>, Vec<u8>> = BTreeMap::new();
        InitializeCluster { cluster_id: [1; 16] }.apply(Timestamp::EPOCH, &mut rows).unwrap();
        assert_eq!(meta::cluster(&rows).unwrap().unwrap().feature_level, 1);
        const { assert!(FEATURE_LEVEL > 1, "the test requires a build above the first level") };
    }
}
