//! Installs the cluster's integrity key. Succeeds only once, before any secrets or grants exist.

use minicbor::{Decode, Encode};

use crate::state::table::access_counts::{self, AccessCounts};
use crate::state::table::meta::{self, WrappedIntegrityKey};
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};

/// Number of roles in a newly initialized cluster.
const BUILT_IN_ROLES: u64 = 1;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct InstallIntegrityKey {
    #[n(0)]
    pub key: WrappedIntegrityKey,
}

impl InstallIntegrityKey {
    /// Refuses if secrets or grants exist, so that deleting the key's row on disk can't get a new key installed over
    /// forged rows.
    pub(in crate::state) fn apply(&self, rows: &mut dyn RowsMut) -> Result<Outcome, StateFault> {
        if meta::cluster(rows)?.is_none() {
            return Ok(Refusal::ClusterNotInitialized.outcome());
        }
        if meta::integrity_key(rows)?.is_some() {
            return Ok(Refusal::IntegrityKeyExists.outcome());
        }
        let counts = meta::counts(rows)?;
        let has_others = access_counts::get(rows)? != AccessCounts::default();
        if counts.secrets > 0 || counts.tokens > 0 || counts.roles > BUILT_IN_ROLES || has_others {
            return Ok(Refusal::NotPristine.outcome());
        }
        meta::put_integrity_key(rows, &self.key)?;
        Ok(Effect::Done.outcome())
    }
}
