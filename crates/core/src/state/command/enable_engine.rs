//! Mounts a secrets engine together with the key for its rows, so that every copy of the mount has the same key.

use minicbor::{Decode, Encode};

use super::{CreateSecret, PutClusterSetting};
use crate::auth::ClusterSetting;
use crate::name::SecretName;
use crate::state::table::secrets;
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct EnableEngine {
    #[n(0)]
    pub mount: PutClusterSetting,
    /// Named [`SecretName::engine_key`].
    #[n(1)]
    pub key: CreateSecret,
}

impl EnableEngine {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let is_own_key = matches!(&self.mount.setting, ClusterSetting::KvMount(mount)
            if mount.engine.is_some() && self.key.name == SecretName::engine_key(&mount.id));
        if !is_own_key || secrets::get(rows, &self.key.name)?.is_some() {
            return Ok(Refusal::ClusterSettingChanged.outcome());
        }
        if let refused @ Outcome::Refused(_) = self.mount.apply(now, rows)? {
            return Ok(refused);
        }
        Ok(match self.key.apply(now, rows)? {
            Outcome::Applied(_) => Effect::Done.outcome(),
            refused => refused,
        })
    }
}
