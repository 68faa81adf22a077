//! One-time responses for wrapping tokens and shares. Each is encrypted under a key derived from its code, so neither
//! disk nor KMS access reveals it. Backups and restores ignore this table.

use minicbor::{Decode, Encode};

use super::deadlines::{self, Deadline, ExpiringItem};
use super::share_makers::{self, Maker};
use super::{Key, Keyed, Tag, after, holdings, key, record, records};
use crate::full_path::rest_below;
use crate::mount::BUILT_IN_MOUNT;
use crate::service_token::{Accessor, TokenText};
use crate::state::{Rows, RowsMut, StateFault, row};
use crate::time::Timestamp;
use crate::token::TokenFingerprint;
use crate::usage::{Owner, Resource, charged_bytes};

/// The creation path that marks a row as a share.
pub const SHARE_PATH: &str = "v1/shares";

const TOTALS: &[u8] = b"one-time answers";
/// Small, because a row can exceed 1 MiB.
const SCAN_PAGE_ROWS: usize = 32;

/// A stored one-time response.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct OneTimeResponse {
    /// Fingerprint of the code or wrapping token.
    #[n(0)]
    pub fingerprint: TokenFingerprint,
    #[n(1)]
    pub accessor: Accessor,
    /// Nonce and ciphertext, at most `ONE_TIME_BYTES_MAX` bytes.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub sealed: Vec<u8>,
    #[n(3)]
    pub created_at: Timestamp,
    #[n(4)]
    pub expires_at: Timestamp,
    /// The path of the request that produced the response.
    #[n(5)]
    pub path: TokenText,
    /// The creator, for the audit log.
    #[n(6)]
    pub created_by: TokenText,
    /// The accessor of the wrapped token or secret ID, or of the auth method of an invitation.
    #[n(7)]
    pub wrapped_accessor: Option<Accessor>,
    /// Stored from feature level `OWNERS_SINCE` on.
    #[n(8)]
    pub owner: Option<Owner>,
    /// What a share ends with, starting with the token that made it. Stored from feature level
    /// [`SAFE_DEFAULTS_SINCE`](crate::state::SAFE_DEFAULTS_SINCE) on.
    #[n(9)]
    pub makers: Option<Vec<Maker>>,
    /// Stored from feature level [`SAFE_DEFAULTS_SINCE`](crate::state::SAFE_DEFAULTS_SINCE) on.
    #[n(10)]
    pub secret: Option<SharedSecret>,
}

/// The secret from which a share's value was read.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SharedSecret {
    /// Its full path at that time.
    #[n(0)]
    pub path: String,
    /// Whether the value is a JSON object with the keys of a map or login.
    #[n(1)]
    pub has_keys: bool,
}

impl SharedSecret {
    /// As in other audit records, a secret of the built-in mount has its bare name.
    #[must_use]
    pub fn audited_name(&self) -> String {
        let bare = self.path.strip_prefix('/').and_then(|path| rest_below(BUILT_IN_MOUNT, path));
        bare.unwrap_or(&self.path).to_owned()
    }
}

impl OneTimeResponse {
    fn deadline(&self) -> Deadline {
        Deadline { at: self.expires_at, item: ExpiringItem::OneTimeResponse(self.fingerprint) }
    }
}

impl Keyed for OneTimeResponse {
    fn key(&self) -> Key {
        key_of(&self.fingerprint)
    }
}

fn key_of(fingerprint: &TokenFingerprint) -> Key {
    key(Tag::OneTimeAnswers, &[fingerprint.as_bytes()])
}

/// The count and size of stored responses. The row is omitted when there are none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct OneTimeTotals {
    #[n(0)]
    pub responses: u64,
    /// Total encrypted size.
    #[n(1)]
    pub bytes: u64,
}

pub fn totals(rows: &dyn Rows) -> Result<OneTimeTotals, StateFault> {
    Ok(row::get(rows, &key(Tag::Meta, &[TOTALS]))?.unwrap_or_default())
}

/// Looks up a response without consuming it, even if it has expired.
pub fn get(rows: &dyn Rows, fingerprint: &TokenFingerprint) -> Result<Option<OneTimeResponse>, StateFault> {
    record(rows, &key_of(fingerprint))
}

/// Finds a value by its accessor. Blocking: accessors are not indexed, so this scans the table.
///
/// # Errors
/// [`StateFault`].
pub fn by_accessor(rows: &dyn Rows, accessor: Accessor) -> Result<Option<OneTimeResponse>, StateFault> {
    scan(rows, |row| (row.accessor == accessor).then_some(row))
}

/// Collects the results of `select`. Blocking: this scans the table.
///
/// # Errors
/// [`StateFault`].
pub fn filter_map<T>(
    rows: &dyn Rows,
    select: impl Fn(&OneTimeResponse) -> Option<T>,
) -> Result<Vec<T>, StateFault> {
    let mut selected = Vec::new();
    scan::<()>(rows, |row| {
        selected.extend(select(&row));
        None
    })?;
    Ok(selected)
}

/// Returns the next few responses after `last`, ordered by fingerprint.
pub(crate) fn page(
    rows: &dyn Rows,
    last: Option<&TokenFingerprint>,
) -> Result<Vec<OneTimeResponse>, StateFault> {
    let from = last.map_or(Vec::new(), |last| after(key_of(last)));
    records(rows, &key(Tag::OneTimeAnswers, &[]), &from, SCAN_PAGE_ROWS)
}

/// Visits the rows until `visit` returns a result.
fn scan<T>(
    rows: &dyn Rows,
    mut visit: impl FnMut(OneTimeResponse) -> Option<T>,
) -> Result<Option<T>, StateFault> {
    let mut last = None;
    loop {
        let page = page(rows, last.as_ref())?;
        let Some(end) = page.last() else { return Ok(None) };
        last = Some(end.fingerprint);
        if let Some(found) = page.into_iter().find_map(&mut visit) {
            return Ok(Some(found));
        }
    }
}

/// Inserts a response. Its fingerprint must be unused.
pub(crate) fn add(rows: &mut dyn RowsMut, response: &OneTimeResponse) -> Result<(), StateFault> {
    if let Some(owner) = &response.owner {
        if !holdings::are_kept(rows)? {
            return add(rows, &OneTimeResponse { owner: None, ..response.clone() });
        }
        holdings::add(rows, Resource::OneTime, owner, charged_bytes(&response.sealed))?;
    }
    row::put(rows, &response.key(), response)?;
    share_makers::add(rows, response)?;
    deadlines::put(rows, &response.deadline())?;
    let OneTimeTotals { responses, bytes } = totals(rows)?;
    let bytes = bytes.saturating_add(response.sealed.len() as u64);
    put_totals(rows, OneTimeTotals { responses: responses.saturating_add(1), bytes })
}

/// Removes an existing response.
pub(crate) fn remove(rows: &mut dyn RowsMut, response: &OneTimeResponse) -> Result<(), StateFault> {
    if let Some(owner) = &response.owner {
        holdings::subtract(rows, Resource::OneTime, owner, charged_bytes(&response.sealed))?;
    }
    rows.remove(&response.key())?;
    share_makers::remove(rows, response)?;
    deadlines::remove(rows, &response.deadline())?;
    let OneTimeTotals { responses, bytes } = totals(rows)?;
    let bytes = bytes.saturating_sub(response.sealed.len() as u64);
    put_totals(rows, OneTimeTotals { responses: responses.saturating_sub(1), bytes })
}

pub(crate) fn put_totals(rows: &mut dyn RowsMut, totals: OneTimeTotals) -> Result<(), StateFault> {
    let key = key(Tag::Meta, &[TOTALS]);
    if totals == OneTimeTotals::default() { Ok(rows.remove(&key)?) } else { row::put(rows, &key, &totals) }
}
