//! What a backup carries and a restore brings back: the content of the vault, record by record, in one order. What is
//! derived from the records (indexes, counts) is made anew where they are put.

use minicbor::{Decode, Encode};

use super::access_content::{self, AccessRecord};
use super::command::version_editor;
use super::rows::{Rows, RowsMut, StateFault};
use super::table::expiry_due::{self, ExpiryDue};
use super::table::versions::{self, PAGE_VERSIONS};
use super::table::{
    bootstraps, histories, meta, role_tokens, roles, secrets, service_token_children, token_fingerprints,
    tokens,
};
use crate::history::History;
use crate::name::SecretName;
use crate::policy::Role;
use crate::secret::{Secret, SecretFormat, Version, VersionNumber};
use crate::service_token::TokenParent;
use crate::state::{EncodeError, encode_after};
use crate::target::Target;
use crate::time::Timestamp;
use crate::token::{Token, TokenFingerprint};

/// Records of one table that are read at once.
pub(super) const PAGE_ROWS: usize = 256;

/// One record of the content. A number once used is never used for something else.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum ContentRecord {
    #[n(0)]
    Role(#[n(0)] Role),
    #[n(1)]
    Token(#[n(0)] Token),
    /// A bootstrap token that was taken.
    #[n(2)]
    Bootstrap(#[n(0)] TakenBootstrap),
    #[n(3)]
    Secret(#[n(0)] Box<Secret>),
    #[n(4)]
    Version(#[n(0)] Box<StoredVersion>),
    /// Stands between its secret and the versions.
    #[n(5)]
    History(#[n(0)] Box<History>),
    #[n(16)]
    Access(#[n(0)] Box<AccessRecord>),
}

/// Bytes are no record of the content, or one of a newer build.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("not a record that this version knows")]
pub struct UnreadableRecord;

impl ContentRecord {
    /// The record as it stands in a backup.
    ///
    /// # Errors
    /// [`EncodeError`].
    pub fn encode(&self) -> Result<Vec<u8>, EncodeError> {
        encode_after(&[], self)
    }

    /// # Errors
    /// [`UnreadableRecord`].
    pub fn decode(bytes: &[u8]) -> Result<ContentRecord, UnreadableRecord> {
        let mut decoder = minicbor::Decoder::new(bytes);
        let record = decoder.decode().map_err(|_| UnreadableRecord)?;
        if decoder.position() == bytes.len() { Ok(record) } else { Err(UnreadableRecord) }
    }

    /// Whether builds below level [`HISTORY_SINCE`](super::HISTORY_SINCE) can read all of it.
    pub(super) fn is_of_first_kind(&self) -> bool {
        match self {
            ContentRecord::Role(role) => role.rules.iter().all(|rule| rule.path.is_of_first_kind()),
            ContentRecord::Token(_) | ContentRecord::Bootstrap(_) => true,
            ContentRecord::Secret(secret) => {
                secret.name.is_of_first_kind()
                    && secret.format != SecretFormat::Map
                    && secret.unreadable_from.is_none()
                    && secret.target.as_ref().is_none_or(Target::is_of_first_kind)
            }
            ContentRecord::Version(stored) => {
                stored.name.is_of_first_kind() && stored.version.sealed.is_of_first_kind()
            }
            ContentRecord::History(_) | ContentRecord::Access(_) => false,
        }
    }
}

/// That a bootstrap token was taken, and when: it is not taken a second time.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TakenBootstrap {
    #[n(0)]
    pub fingerprint: TokenFingerprint,
    #[n(1)]
    pub at: Timestamp,
}

/// A version and where it belongs.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct StoredVersion {
    #[n(0)]
    pub name: SecretName,
    #[n(1)]
    pub number: VersionNumber,
    #[n(2)]
    pub version: Version,
}

/// Visits the whole content in its order: the roles, the tokens, the bootstrap tokens that were taken, policies and logins,
/// then each secret, hidden ones included, with its history and its versions after it; all by name or number. Holds little
/// of it at once.
///
/// # Errors
/// [`StateFault`], or what `visit` ends with.
pub fn walk<E: From<StateFault>>(
    rows: &dyn Rows,
    visit: &mut dyn FnMut(ContentRecord) -> Result<(), E>,
) -> Result<(), E> {
    walk_grants(rows, visit)?;
    access_content::walk(rows, &mut |record| visit(ContentRecord::Access(Box::new(record))))?;
    walk_secrets(rows, visit)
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
        |last: Option<&TakenBootstrap>| {
            bootstraps::page(rows, last.map(|taken| &taken.fingerprint), PAGE_ROWS)
        },
        |taken| visit(ContentRecord::Bootstrap(taken)),
    )
}

fn walk_secrets<E: From<StateFault>>(
    rows: &dyn Rows,
    visit: &mut dyn FnMut(ContentRecord) -> Result<(), E>,
) -> Result<(), E> {
    pages(
        |last: Option<&Secret>| secrets::page_of_all(rows, "", last.map(|secret| &secret.name), PAGE_ROWS),
        |secret| one_secret(rows, &secret, visit),
    )
}

/// Visits a secret, its history and its versions.
pub(super) fn one_secret<E: From<StateFault>>(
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

/// Puts a record, with all that is derived from it, in place of what stands there under its name.
pub(super) fn put(rows: &mut dyn RowsMut, record: ContentRecord) -> Result<(), StateFault> {
    match record {
        ContentRecord::Role(role) => put_role(rows, &role),
        ContentRecord::Token(token) => put_token(rows, &token),
        ContentRecord::Bootstrap(taken) => bootstraps::put(rows, &taken.fingerprint, taken.at),
        ContentRecord::Secret(secret) => put_secret(rows, &secret),
        ContentRecord::Version(stored) => put_version(rows, &stored),
        ContentRecord::History(history) => {
            let before = histories::get(rows, &history.name)?;
            histories::put(rows, before.as_ref(), &history)
        }
        ContentRecord::Access(record) => access_content::put(rows, &record),
    }
}

pub(super) fn put_role(rows: &mut dyn RowsMut, role: &Role) -> Result<(), StateFault> {
    if roles::get(rows, &role.name)?.is_none() {
        meta::count(rows, |counts| counts.roles += 1)?;
    }
    roles::put(rows, role)
}

/// Puts a token; the one that it takes the name of counts no longer.
pub(super) fn put_token(rows: &mut dyn RowsMut, token: &Token) -> Result<(), StateFault> {
    match tokens::get(rows, &token.name)? {
        Some(old) => {
            token_fingerprints::remove(rows, &old.fingerprint, &old.name)?;
            role_tokens::remove(rows, &old.role, &old.name)?;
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
        None => role_tokens::put(rows, &token.role, &token.name),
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
    // Where there is a history, it alone says when a grace ends.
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
