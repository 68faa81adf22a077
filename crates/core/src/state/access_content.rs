//! What a backup carries of policies, tokens and logins. Not in it: tokens of logins, which live an hour and are had again
//! by logging in; tokens and secret ids for a number of uses; what descends from them; and one-time answers.

use std::collections::BTreeSet;

use minicbor::{Decode, Encode};

use super::bearer;
use super::content::{PAGE_ROWS, pages};
use super::rows::{Rows, RowsMut, StateFault};
use super::table::auth_settings::StoredSetting;
use super::table::policies::{self, StoredPolicy};
use super::table::{Keyed, auth_settings, secret_ids, service_tokens};
use crate::auth::AppRoleSecretId;
use crate::grant::GrantMac;
use crate::service_token::ServiceToken;
use crate::state::EncodeError;

/// One of these records. A number once used is never used for something else; they stand in a backup in the order of
/// their numbers.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum AccessRecord {
    #[n(0)]
    Policy(#[n(0)] StoredPolicy),
    #[n(1)]
    AuthSetting(#[n(0)] StoredSetting),
    #[n(2)]
    SecretId(#[n(0)] AppRoleSecretId),
    #[n(3)]
    ServiceToken(#[n(0)] ServiceToken),
}

impl AccessRecord {
    /// What it is, for people.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            AccessRecord::Policy(_) => "policy",
            AccessRecord::AuthSetting(_) => "auth setting",
            AccessRecord::SecretId(_) => "secret id",
            AccessRecord::ServiceToken(_) => "service token",
        }
    }

    /// Its name, where it has one.
    #[must_use]
    pub fn name(&self) -> Option<&str> {
        match self {
            AccessRecord::Policy(policy) => Some(policy.name.as_str()),
            AccessRecord::AuthSetting(setting) => Some(setting.name.as_str()),
            AccessRecord::SecretId(_) | AccessRecord::ServiceToken(_) => None,
        }
    }

    /// Where it stands among the others: each comes after those with a lower place, and no two have the same.
    #[must_use]
    pub fn place(&self) -> (u8, Vec<u8>) {
        match self {
            AccessRecord::Policy(policy) => (0, policy.name.as_str().into()),
            AccessRecord::AuthSetting(setting) => (1, setting.place()),
            AccessRecord::SecretId(secret_id) => (2, secret_id.key()),
            AccessRecord::ServiceToken(token) => (3, token.grant.accessor.as_bytes().into()),
        }
    }

    /// What it grants, as the bytes that its MAC is over.
    ///
    /// # Errors
    /// [`EncodeError`].
    pub fn granted(&self) -> Result<Vec<u8>, EncodeError> {
        match self {
            AccessRecord::Policy(policy) => Ok(policy.granted()),
            AccessRecord::AuthSetting(setting) => setting.granted(),
            AccessRecord::SecretId(secret_id) => secret_id.grant.granted(),
            AccessRecord::ServiceToken(token) => token.grant.granted(),
        }
    }

    /// Over [`AccessRecord::granted`].
    #[must_use]
    pub fn mac(&self) -> &GrantMac {
        match self {
            AccessRecord::Policy(policy) => &policy.mac,
            AccessRecord::AuthSetting(setting) => &setting.mac,
            AccessRecord::SecretId(secret_id) => &secret_id.mac,
            AccessRecord::ServiceToken(token) => &token.mac,
        }
    }

    /// Gives it the MAC of a cluster that takes it from another.
    pub fn set_mac(&mut self, mac: GrantMac) {
        match self {
            AccessRecord::Policy(policy) => policy.mac = mac,
            AccessRecord::AuthSetting(setting) => setting.mac = mac,
            AccessRecord::SecretId(secret_id) => secret_id.mac = mac,
            AccessRecord::ServiceToken(token) => token.mac = mac,
        }
    }
}

/// Visits all of them in their order.
pub(super) fn walk<E: From<StateFault>>(
    rows: &dyn Rows,
    visit: &mut dyn FnMut(AccessRecord) -> Result<(), E>,
) -> Result<(), E> {
    pages(
        |last: Option<&StoredPolicy>| policies::page(rows, last.map(|policy| &policy.name), PAGE_ROWS),
        |policy| visit(AccessRecord::Policy(policy)),
    )?;
    let mut app_roles = BTreeSet::new();
    pages(
        |last: Option<&StoredSetting>| auth_settings::page_of_all(rows, last, PAGE_ROWS),
        |setting| {
            app_roles.extend(setting.app_role().map(|role| role.id));
            visit(AccessRecord::AuthSetting(setting))
        },
    )?;
    pages(
        |last: Option<&AppRoleSecretId>| secret_ids::page_of_all(rows, last, PAGE_ROWS),
        // Those of a role that is gone are still being removed.
        |secret_id| match secret_id.is_in_backups() && app_roles.contains(&secret_id.grant.role) {
            true => visit(AccessRecord::SecretId(secret_id)),
            false => Ok(()),
        },
    )?;
    pages(
        |last: Option<&ServiceToken>| {
            service_tokens::page(rows, last.map(|token| &token.grant.accessor), PAGE_ROWS)
        },
        |token| match bearer::is_in_backups(rows, &token)? {
            true => visit(AccessRecord::ServiceToken(token)),
            false => Ok(()),
        },
    )
}

/// Puts a record, with all that is derived from it, in place of what stands there under its name.
pub(super) fn put(rows: &mut dyn RowsMut, record: &AccessRecord) -> Result<(), StateFault> {
    match record {
        AccessRecord::Policy(policy) => policies::put(rows, policy),
        AccessRecord::AuthSetting(setting) => auth_settings::put(rows, setting),
        AccessRecord::SecretId(secret_id) => secret_ids::put(rows, secret_id),
        AccessRecord::ServiceToken(token) => service_tokens::put(rows, token),
    }
}
