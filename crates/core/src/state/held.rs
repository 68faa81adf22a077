//! Scans the records that count towards quotas. They have no index by owner, which would slow every login for the sake
//! of rare cleanups.

use minicbor::{Decode, Encode};

use super::bearer::{self, Bearer};
use super::rows::{Rows, StateFault};
use super::table::{
    cubbyhole_charges, engine_rows, leases, one_time, restore, secret_ids, secrets, service_tokens,
};
use crate::auth::AppRoleId;
use crate::engine_row::RowId;
use crate::limits::COMMAND_ITEMS_MAX;
use crate::mount::CUBBYHOLE_MARKER;
use crate::name::SecretName;
use crate::service_token::{Accessor, ServiceToken};
use crate::time::Timestamp;
use crate::token::TokenFingerprint;
use crate::usage::{Owner, Resource};

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Item {
    #[n(0)]
    Token(#[n(0)] Accessor),
    #[n(1)]
    OneTime(#[n(0)] TokenFingerprint),
    #[n(2)]
    CubbyholeSecret(#[n(0)] SecretName),
    /// A lease or a certificate.
    #[n(3)]
    EngineRow(#[n(0)] RowId),
    #[n(4)]
    SecretId(#[n(0)] AppRoleId, #[n(1)] Accessor),
}

/// Returns up to [`COMMAND_ITEMS_MAX`] items after `last`, with their recorded owners. An empty page ends the scan.
///
/// A scan of leases or certificates returns every engine row, and an owner only for those of that resource.
pub fn page(
    rows: &dyn Rows,
    resource: Resource,
    last: Option<&Item>,
) -> Result<Vec<(Item, Option<Owner>)>, StateFault> {
    match resource {
        Resource::Tokens => {
            let last = if let Some(Item::Token(last)) = last { Some(last) } else { None };
            let found = service_tokens::page(rows, last, COMMAND_ITEMS_MAX)?.into_iter();
            Ok(found
                .map(|row| (Item::Token(row.grant.accessor), row.ownership.map(|its| its.owner)))
                .collect())
        }
        Resource::OneTime => {
            let last = if let Some(Item::OneTime(last)) = last { Some(last) } else { None };
            let found = one_time::page(rows, last)?.into_iter();
            Ok(found.map(|row| (Item::OneTime(row.fingerprint), row.owner)).collect())
        }
        Resource::Cubbyhole => {
            let last = if let Some(Item::CubbyholeSecret(last)) = last { Some(last) } else { None };
            let found = secrets::page_all(rows, &CUBBYHOLE_MARKER.to_string(), last, COMMAND_ITEMS_MAX)?;
            let items = found.into_iter().map(|secret| {
                let charge = cubbyhole_charges::get(rows, &secret.name, secret.current)?;
                Ok((Item::CubbyholeSecret(secret.name), charge.map(|charge| charge.owner)))
            });
            items.collect()
        }
        Resource::Certificates | Resource::Leases => {
            let last = if let Some(Item::EngineRow(last)) = last { Some(last) } else { None };
            let items = engine_rows::page(rows, None, last, engine_rows::PAGE_ROWS)?.into_iter().map(|row| {
                let owner =
                    row.charge().filter(|(of, ..)| *of == resource).map(|(_, owner, _)| owner.clone());
                (Item::EngineRow(row.id), owner)
            });
            Ok(items.collect())
        }
        Resource::SecretIds => {
            let last = if let Some(Item::SecretId(role, last)) = last { Some((*role, *last)) } else { None };
            let found = secret_ids::page_after(rows, last, COMMAND_ITEMS_MAX)?.into_iter();
            Ok(found.map(|row| (Item::SecretId(row.grant.role, row.grant.accessor), row.owner)).collect())
        }
    }
}

/// Returns the service tokens among a token and its ancestors.
pub fn chain(rows: &dyn Rows, token: &TokenFingerprint) -> Result<Vec<Item>, StateFault> {
    let Some(token) = bearer::find(rows, token)? else { return Ok(Vec::new()) };
    let ancestors = bearer::ancestors(rows, token.parent())?.unwrap_or_default();
    let items = ancestors.into_iter().chain([token]).filter_map(|bearer| match bearer {
        Bearer::Named(_) => None,
        Bearer::Service(token) => Some(Item::Token(token.grant.accessor)),
    });
    Ok(items.collect())
}

/// Returns the item's token if it can never be used again, for example because its login role or entity was deleted.
pub fn dead_token(rows: &dyn Rows, item: &Item, now: Timestamp) -> Result<Option<ServiceToken>, StateFault> {
    let Item::Token(accessor) = item else { return Ok(None) };
    let Some(token) = service_tokens::get(rows, accessor)? else { return Ok(None) };
    let is_needed = leases::is_valid_owner(rows, &token.grant.fingerprint, now)?
        || restore_chain(rows, now)?.contains(item);
    Ok((!is_needed).then_some(token))
}

/// The token that requested a restore is valid for a while without its auth method, and needs its ancestors meanwhile.
fn restore_chain(rows: &dyn Rows, now: Timestamp) -> Result<Vec<Item>, StateFault> {
    if let Some(caller) = restore::get(rows)?.last.and_then(|last| Accessor::parse(last.by.as_str()))
        && let Some(caller) = service_tokens::get(rows, &caller)?
        && leases::is_valid_owner(rows, &caller.grant.fingerprint, now)?
    {
        return chain(rows, &caller.grant.fingerprint);
    }
    Ok(Vec::new())
}
