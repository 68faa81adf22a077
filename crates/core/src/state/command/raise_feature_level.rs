//! Irreversibly raises the cluster's feature level once all members support it.

use minicbor::{Decode, Encode};

use crate::identity::CONFIRMED_GROUPS_SINCE;
use crate::state::feature_level::{TIMELINE_SINCE, supported};
use crate::state::table::deleted_roles::{self, DELETED_ROLES_SINCE};
use crate::state::table::timeline::{self, Settled};
use crate::state::table::{confirmations, meta};
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RaiseFeatureLevel {
    /// Must be supported by every member. A node halts on an unsupported level.
    #[n(0)]
    pub level: u32,
}

impl RaiseFeatureLevel {
    pub(in crate::state) fn apply(&self, rows: &mut dyn RowsMut) -> Result<Outcome, StateFault> {
        let level = supported(self.level)?;
        let Some(mut cluster) = meta::cluster(rows)? else {
            return Ok(Refusal::ClusterNotInitialized.outcome());
        };
        if cluster.feature_level < TIMELINE_SINCE && level >= TIMELINE_SINCE {
            let now = meta::clock(rows)?;
            timeline::put_settled(rows, Settled::starting_at(now))?;
        }
        if level > cluster.feature_level {
            let before = std::mem::replace(&mut cluster.feature_level, level);
            meta::put_cluster(rows, &cluster)?;
            if before < DELETED_ROLES_SINCE {
                let now = meta::clock(rows)?;
                deleted_roles::restart(rows, now)?;
            }
            if before < CONFIRMED_GROUPS_SINCE {
                let now = meta::clock(rows)?;
                confirmations::restart(rows, now)?;
            }
        }
        Ok(Effect::Done.outcome())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::state::command::InitializeCluster;
    use crate::state::{Command, FEATURE_LEVEL, Proposal, UnsupportedLevel, apply, preview};
    use crate::time::Timestamp;

    type Table = BTreeMap<Vec<u8>, Vec<u8>>;

    fn run(rows: &mut Table, command: Command) -> Result<Outcome, StateFault> {
        apply(&Proposal { stamp: Timestamp::EPOCH, command, origin: None }, rows)
    }

    fn raise(rows: &mut Table, level: u32) -> Result<Outcome, StateFault> {
        run(rows, Command::RaiseFeatureLevel(RaiseFeatureLevel { level }))
    }

    fn initialized() -> Table {
        let mut rows = Table::new();
        run(&mut rows, Command::InitializeCluster(InitializeCluster { cluster_id: [1; 16] })).unwrap();
        rows
    }

    #[test]
    fn raises_only_the_level() {
        let mut rows = initialized();
        let before = meta::cluster(&rows).unwrap().unwrap();
        assert_eq!(raise(&mut rows, 2), Ok(Effect::Done.outcome()));
        let after = meta::cluster(&rows).unwrap().unwrap();
        assert_eq!(after, meta::Cluster { feature_level: 2, ..before });
        assert_eq!(meta::feature_level(&rows), Ok(2));
    }

    #[test]
    fn never_lowers_level() {
        let mut rows = initialized();
        raise(&mut rows, 2).unwrap();
        let raised = rows.clone();
        for level in [0, 1, 2] {
            assert_eq!(raise(&mut rows, level), Ok(Effect::Done.outcome()));
            assert_eq!(rows, raised, "{level}");
        }
    }

    #[test]
    fn requires_initialized_cluster() {
        let mut rows = Table::new();
        assert_eq!(raise(&mut rows, 2), Ok(Refusal::ClusterNotInitialized.outcome()));
        assert_eq!(meta::cluster(&rows), Ok(None));
        assert_eq!(meta::feature_level(&rows), Ok(1));
    }

    #[test]
    fn unsupported_level_is_a_fault() {
        let level = FEATURE_LEVEL + 1;
        let fault = raise(&mut initialized(), level).unwrap_err();
        assert_eq!(fault, StateFault::Unsupported(UnsupportedLevel { level }));
        assert!(fault.to_string().contains("run a newer version"), "{fault}");
    }

    /// Simulates starting an older build on state written by a newer one.
    #[test]
    fn rejects_state_at_unsupported_level() {
        let mut rows = initialized();
        let cluster = meta::cluster(&rows).unwrap().unwrap();
        meta::put_cluster(&mut rows, &meta::Cluster { feature_level: FEATURE_LEVEL + 1, ..cluster }).unwrap();
        let command = Command::InitializeCluster(InitializeCluster { cluster_id: [1; 16] });
        let fault = StateFault::Unsupported(UnsupportedLevel { level: FEATURE_LEVEL + 1 });
        assert_eq!(preview(&command, Timestamp::EPOCH, &rows), Err(fault.clone()));
        assert_eq!(run(&mut rows, command), Err(fault.clone()));
        assert_eq!(meta::feature_level(&rows), Err(fault));
    }
}
