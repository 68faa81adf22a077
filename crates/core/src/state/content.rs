//! The records that make up a backup. Indexes and counts are omitted, and rebuilt on restore.

use minicbor::{Decode, Encode};

use super::access_content::{self, AccessRecord};
use super::command::version_editor;
use super::rows::{Rows, RowsMut, StateFault};
use super::table::expiry_due::{self, ExpiryDue};
use super::table::facts::{self, SealedFact};
use super::table::versions::{self, PAGE_VERSIONS};
use super::table::{
    bootstraps, engine_rows, engine_state, histories, meta, role_tokens, roles, secrets,
    service_token_children, token_fingerprints, tokens,
};
use crate::engine_row::EngineRow;
use crate::history::History;
use crate::name::SecretName;
use crate::policy::Role;
use crate::secret::{Secret, Version, VersionNumber};
use crate::service_token::TokenParent;
use crate::state::{EncodeError, encode_after};
use crate::time::Timestamp;
use crate::token::{Token, TokenFingerprint};

/// Page size for scanning a table.
pub(super) const PAGE_ROWS: usize = 256;

/// A backup record. Variant numbers must never be reused.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum ContentRecord {
    #[n(0)]
    Role(#[n(0)] Role),
    #[n(1)]
    Token(#[n(0)] Token),
    /// A used bootstrap token.
    #[n(2)]
    Bootstrap(#[n(0)] UsedBootstrapToken),
    #[n(3)]
    Secret(#[n(0)] Box<Secret>),
    #[n(4)]
    Version(#[n(0)] Box<StoredVersion>),
    /// Follows its secret and precedes the versions.
    #[n(5)]
    History(#[n(0)] Box<History>),
    #[n(16)]
    Access(#[n(0)] Box<AccessRecord>),
    #[n(17)]
    EngineRow(#[n(0)] Box<EngineRow>),
    /// A row of the access record. A restore merges these instead of staging them.
    #[n(18)]
    Fact(#[n(0)] SealedFact),
}

/// A record is corrupt or was written by a newer build.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("corrupt or unsupported record")]
pub struct UnreadableRecord;

impl ContentRecord {
    /// Encodes the record for a backup.
    pub fn encode(&self) -> Result<Vec<u8>, EncodeError> {
        encode_after(&[], self)
    }

    /// Decodes a record from a backup.
    pub fn decode(bytes: &[u8]) -> Result<ContentRecord, UnreadableRecord> {
        let mut decoder = minicbor::Decoder::new(bytes);
        let record = decoder.decode().map_err(|_| UnreadableRecord)?;
        if decoder.position() == bytes.len() { Ok(record) } else { Err(UnreadableRecord) }
    }
}

/// Records the use of a bootstrap token, so that it cannot be registered again.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct UsedBootstrapToken {
    #[n(0)]
    pub fingerprint: TokenFingerprint,
    #[n(1)]
    pub at: Timestamp,
}

/// A version with its secret's name and its number.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct StoredVersion {
    #[n(0)]
    pub name: SecretName,
    #[n(1)]
    pub number: VersionNumber,
    #[n(2)]
    pub version: Version,
}

/// Visits all records in bounded memory: roles, tokens, used bootstrap tokens, access records, each secret
/// (including hidden ones) with its history and versions, engine rows, then the access record.
/// Stops at the first error.
pub fn walk<E: From<StateFault>>(
    rows: &dyn Rows,
    visit: &mut dyn FnMut(ContentRecord) -> Result<(), E>,
) -> Result<(), E> {
    // Records leave the vault from here, so they must stay sealed.
    let rows = &super::sealed::AsStored(rows);
    walk_grants(rows, visit)?;
    access_content::walk(rows, &mut |record| visit(ContentRecord::Access(Box::new(record))))?;
    walk_secrets(rows, visit)?;
    pages(
        |last: Option<&EngineRow>| {
            engine_rows::page(rows, None, last.map(|row| &row.id), engine_rows::PAGE_ROWS)
        },
        |row| visit(ContentRecord::EngineRow(Box::new(row))),
    )?;
    pages(|last| facts::page(rows, &[], last, PAGE_ROWS), |fact| visit(ContentRecord::Fact(fact)))
}

fn walk_grants<E: From<StateFault>>(
    rows: &dyn Rows,
    visit: &mut dyn FnMut(ContentRecord) -> Result<(), E>,
) -> Result<(), E> {
    pages(
        |last: Option<&Role>| roles::page(rows, last.map(|role| &role.name), PAGE_ROWS),
        |role| visit(ContentRecord::Role(role)),
    )?;
    pages(
        |last: Option<&Token>| tokens::page(rows, last.map(|token| &token.name), PAGE_ROWS),
        |token| visit(ContentRecord::Token(token)),
    )?;
    pages(
        |last: Option<&UsedBootstrapToken>| {
            bootstraps::page(rows, last.map(|used| &used.fingerprint), PAGE_ROWS)
        },
        |used| visit(ContentRecord::Bootstrap(used)),
    )
}

fn walk_secrets<E: From<StateFault>>(
    rows: &dyn Rows,
    visit: &mut dyn FnMut(ContentRecord) -> Result<(), E>,
) -> Result<(), E> {
    pages(
        |last: Option<&Secret>| secrets::page_all(rows, "", last.map(|secret| &secret.name), PAGE_ROWS),
        |secret| one_secret(rows, &secret, visit),
    )
}

/// Returns a secret, its history and its versions.
pub fn records_of_secret(rows: &dyn Rows, secret: &Secret) -> Result<Vec<ContentRecord>, StateFault> {
    let mut records = Vec::new();
    one_secret(rows, secret, &mut |record| {
        records.push(record);
        Ok::<(), StateFault>(())
    })?;
    Ok(records)
}

/// Visits a secret, its history and its versions.
fn one_secret<E: From<StateFault>>(
    rows: &dyn Rows,
    secret: &Secret,
    visit: &mut dyn FnMut(ContentRecord) -> Result<(), E>,
) -> Result<(), E> {
    visit(ContentRecord::Secret(Box::new(secret.clone())))?;
    if let Some(history) = histories::get(rows, &secret.name)? {
        visit(ContentRecord::History(Box::new(history)))?;
    }
    pages(
        |last: Option<&StoredVersion>| {
            versions::page(rows, &secret.name, last.map(|version| version.number), PAGE_VERSIONS)
        },
        |version| visit(ContentRecord::Version(Box::new(version))),
    )
}

/// Visits all records of a table, a page at a time.
pub(super) fn pages<T, E: From<StateFault>>(
    page: impl Fn(Option<&T>) -> Result<Vec<T>, StateFault>,
    mut visit: impl FnMut(T) -> Result<(), E>,
) -> Result<(), E>
where
    T: Clone,
{
    let mut last = None;
    loop {
        let found = page(last.as_ref())?;
        let Some(end) = found.last().cloned() else { return Ok(()) };
        found.into_iter().try_for_each(&mut visit)?;
        last = Some(end);
    }
}

/// Inserts or replaces a record and updates its indexes and counts.
pub(super) fn put(rows: &mut dyn RowsMut, record: ContentRecord) -> Result<(), StateFault> {
    match record {
        ContentRecord::Role(role) => put_role(rows, &role),
        ContentRecord::Token(token) => put_token(rows, &token),
        ContentRecord::Bootstrap(used) => bootstraps::put(rows, &used.fingerprint, used.at),
        ContentRecord::Secret(secret) => put_secret(rows, &secret),
        ContentRecord::Version(stored) => put_version(rows, &stored),
        ContentRecord::History(history) => {
            let before = histories::get(rows, &history.name)?;
            histories::put(rows, before.as_ref(), &history)
        }
        ContentRecord::Access(record) => access_content::put(rows, &record),
        ContentRecord::Fact(_) => Ok(()),
        ContentRecord::EngineRow(row) => {
            let revision = engine_state::next_revision(rows)?;
            engine_rows::put(rows, &EngineRow { revision, ..*row })
        }
    }
}

pub(super) fn put_role(rows: &mut dyn RowsMut, role: &Role) -> Result<(), StateFault> {
    if roles::get(rows, &role.name)?.is_none() {
        meta::count(rows, |counts| counts.roles += 1)?;
    }
    roles::put(rows, role)
}

/// Stores a token, invalidating any other token with the same name.
pub(super) fn put_token(rows: &mut dyn RowsMut, token: &Token) -> Result<(), StateFault> {
    match tokens::get(rows, &token.name)? {
        Some(old) => {
            token_fingerprints::remove(rows, &old.fingerprint, &old.name)?;
            role_tokens::remove(rows, &old)?;
            if old.fingerprint != token.fingerprint {
                let gone_at = token.created_at;
                service_token_children::orphan(rows, TokenParent::Named(old.fingerprint), gone_at)?;
            }
        }
        None => meta::count(rows, |counts| counts.tokens += 1)?,
    }
    tokens::put(rows, token)?;
    token_fingerprints::put(rows, &token.fingerprint, &token.name)?;
    match token.revoked_at {
        None => role_tokens::put(rows, token),
        Some(at) => service_token_children::orphan(rows, TokenParent::Named(token.fingerprint), at),
    }
}

fn put_secret(rows: &mut dyn RowsMut, secret: &Secret) -> Result<(), StateFault> {
    let before = secrets::get(rows, &secret.name)?;
    if before.is_none() {
        meta::count(rows, |counts| counts.secrets += 1)?;
    }
    version_editor::save(rows, before.as_ref(), secret)
}

fn put_version(rows: &mut dyn RowsMut, stored: &StoredVersion) -> Result<(), StateFault> {
    let StoredVersion { name, number, version } = stored;
    // If the secret has a history, that determines when grace periods end.
    let has_history = histories::get(rows, name)?.is_some();
    let expiry_of = |version: &Version| {
        let at = version.expires_at.filter(|_| !has_history)?;
        Some(ExpiryDue { at, name: name.clone(), version: *number })
    };
    match versions::get(rows, name, *number)? {
        Some(before) => {
            expiry_of(&before).map_or(Ok(()), |due| expiry_due::remove(rows, &due))?;
            versions::remove(rows, name, *number, &before)?;
        }
        None => meta::count(rows, |counts| counts.versions += 1)?,
    }
    versions::add(rows, name, *number, version)?;
    expiry_of(version).map_or(Ok(()), |due| expiry_due::put(rows, &due))
}
