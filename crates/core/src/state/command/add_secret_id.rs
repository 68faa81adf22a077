//! Adds a secret id to an `AppRole`.

use minicbor::{Decode, Encode};

use crate::auth::{AppRoleId, AppRoleSecretId, AuthName, SecretIdGrant, SettingKind};
use crate::grant::GrantMac;
use crate::limits::{SECRET_IDS_MAX, SERVICE_TOKEN_BYTES_MAX};
use crate::state::table::{access_counts, cluster_settings, holdings, secret_ids};
use crate::state::{Effect, Outcome, Refusal, Rows, RowsMut, StateFault};
use crate::usage::{Owner, Resource};

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AddSecretId {
    #[n(0)]
    pub mount: AuthName,
    /// The role's name.
    #[n(1)]
    pub role: AuthName,
    #[n(2)]
    pub grant: SecretIdGrant,
    /// MAC over [`SecretIdGrant::mac_input`].
    #[n(3)]
    pub mac: GrantMac,
    /// Ignored below feature level `RECORD_OWNERS_SINCE`, as older members do.
    #[n(4)]
    pub owner: Option<Owner>,
}

impl AddSecretId {
    pub(in crate::state) fn apply(&self, rows: &mut dyn RowsMut) -> Result<Outcome, StateFault> {
        let SecretIdGrant { role, accessor, fingerprint, .. } = &self.grant;
        if !is_role(rows, &self.mount, &self.role, *role)? {
            return Ok(Refusal::ClusterSettingNotFound.outcome());
        }
        if secret_ids::get(rows, *role, accessor)?.is_some()
            || secret_ids::by_fingerprint(rows, *role, fingerprint)?.is_some()
        {
            return Ok(Refusal::SecretIdExists.outcome());
        }
        let is_too_large =
            self.grant.sealed.is_none() && self.grant.mac_input()?.len() > SERVICE_TOKEN_BYTES_MAX;
        if is_too_large || access_counts::get(rows)?.secret_ids >= SECRET_IDS_MAX {
            return Ok(Refusal::TooManySecretIds.outcome());
        }
        if let Some(owner) = &self.owner
            && holdings::are_kept_for_records(rows)?
            && let Some(refusal) = holdings::refusal(rows, Resource::SecretIds, owner, 1, 0)?
        {
            return Ok(refusal.outcome());
        }
        let owner = self.owner.clone();
        secret_ids::put(rows, &AppRoleSecretId { grant: self.grant.clone(), mac: self.mac, uses: 0, owner })?;
        Ok(Effect::Done.outcome())
    }
}

/// Returns whether the named role still has the expected ID.
pub(super) fn is_role(
    rows: &dyn Rows,
    mount: &AuthName,
    name: &AuthName,
    id: AppRoleId,
) -> Result<bool, StateFault> {
    let found = cluster_settings::get(rows, mount, SettingKind::AppRole, name)?;
    Ok(found.is_some_and(|found| found.app_role_id() == Some(id)))
}
