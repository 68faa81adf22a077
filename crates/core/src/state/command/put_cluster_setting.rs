//! Creates or replaces a cluster setting.

use minicbor::{Decode, Encode};

use crate::auth::{AuthName, ClusterSetting, KvMount, SettingKind};
use crate::grant::GrantMac;
use crate::limits::{CLUSTER_SETTING_BYTES_MAX, CLUSTER_SETTINGS_MAX, KV_MOUNTS_MAX};
use crate::state::EncodeError;
use crate::state::table::cluster_settings::{self, StoredSetting};
use crate::state::table::{access_counts, kv_mounts, secret_ids};
use crate::state::{Effect, Outcome, Refusal, Rows, RowsMut, StateFault};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PutClusterSetting {
    #[n(0)]
    pub mount: AuthName,
    #[n(1)]
    pub name: AuthName,
    #[n(2)]
    pub setting: ClusterSetting,
    /// MAC over [`PutClusterSetting::mac_input`].
    #[n(3)]
    pub mac: GrantMac,
    /// The MAC of the setting being replaced, or `None` for a new one. Prevents lost updates.
    #[n(4)]
    pub replaces: Option<GrantMac>,
}

impl PutClusterSetting {
    /// Returns the MAC input for the setting.
    pub fn mac_input(&self) -> Result<Vec<u8>, EncodeError> {
        cluster_settings::mac_input(&self.mount, &self.name, &self.setting)
    }

    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let old = cluster_settings::get(rows, &self.mount, self.setting.kind(), &self.name)?;
        if let Some(refusal) = self.refusal(old.as_ref(), now, rows)? {
            return Ok(refusal.outcome());
        }
        let stored = StoredSetting {
            mount: self.mount.clone(),
            name: self.name.clone(),
            setting: self.setting.clone(),
            created_at: old.as_ref().map_or(now, |old| old.created_at),
            updated_at: now,
            mac: self.mac,
        };
        cluster_settings::put(rows, &stored)?;
        if let Some(old) =
            old.and_then(|old| old.app_role_id()).filter(|old| Some(*old) != stored.app_role_id())
        {
            secret_ids::orphan(rows, old, now)?;
        }
        Ok(Effect::Done.outcome())
    }

    /// Whether a move has overtaken this write. The setting would otherwise join the next method at the old path.
    fn has_method_left(&self, rows: &dyn Rows) -> Result<bool, StateFault> {
        let kind = self.setting.kind();
        Ok(!matches!(kind, SettingKind::Mount | SettingKind::TokenRole)
            && kind.belongs_to_method_at(&self.mount)
            && cluster_settings::get(rows, &self.mount, SettingKind::Mount, &AuthName::default())?.is_none()
            && cluster_settings::find_method(rows, |mount| mount.former_paths().contains(&self.mount))?
                .is_some())
    }

    fn refusal(
        &self,
        old: Option<&StoredSetting>,
        now: Timestamp,
        rows: &dyn Rows,
    ) -> Result<Option<Refusal>, StateFault> {
        if old.map(|old| old.mac) != self.replaces {
            return Ok(Some(Refusal::ClusterSettingChanged));
        }
        if old.is_none() && self.has_method_left(rows)? {
            return Ok(Some(Refusal::MountNotFound));
        }
        let is_full = access_counts::get(rows)?.cluster_settings >= CLUSTER_SETTINGS_MAX;
        // Size limits apply to the open form, which the proposer has previewed.
        let is_too_large = !matches!(self.setting, ClusterSetting::Sealed(_))
            && self.mac_input()?.len() > CLUSTER_SETTING_BYTES_MAX;
        if (old.is_none() && is_full) || is_too_large {
            return Ok(Some(Refusal::TooManyClusterSettings));
        }
        if let Some((_, role_id)) = self.setting.app_role_ids() {
            let same_id = cluster_settings::by_role_id(rows, &self.mount, role_id)?;
            return Ok(same_id.filter(|other| other.name != self.name).map(|_| Refusal::RoleIdTaken));
        }
        match &self.setting {
            ClusterSetting::Mount(_) if old.is_none() => {
                let other = cluster_settings::overlapping_mount(rows, &self.mount)?;
                Ok(other.map(|other| Refusal::MountPathTaken(other.to_string())))
            }
            ClusterSetting::KvMount(mount) => {
                kv_refusal(mount, old.and_then(StoredSetting::kv_mount), now, rows)
            }
            _ => Ok(None),
        }
    }
}

fn kv_refusal(
    mount: &KvMount,
    old: Option<&KvMount>,
    now: Timestamp,
    rows: &dyn Rows,
) -> Result<Option<Refusal>, StateFault> {
    Ok(match old {
        // Some of its secrets may be purged already.
        Some(old) if old.is_expired(now) => Some(Refusal::MountNotFound),
        None if kv_mounts::all(rows)?.len() >= KV_MOUNTS_MAX => Some(Refusal::TooManyMounts),
        _ if !mount.is_enabled() => None,
        _ => kv_mounts::overlapping(rows, mount)?.map(|other| Refusal::MountPathTaken(other.to_string())),
    })
}
