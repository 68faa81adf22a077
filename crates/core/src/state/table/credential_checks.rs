//! The managed credentials that are not known to work since a restore or recovery.
//!
//! These rows describe one cluster's operation, so they are not in backups. They hold only names that other rows show.

use minicbor::{Decode, Encode};

use super::restore::{self, RestoreId};
use super::{Key, Keyed, Tag, after, key, record, records};
use crate::name::SecretName;
use crate::secret::Secret;
use crate::state::{Rows, RowsMut, StateFault, row};
use crate::time::Timestamp;

const CHECK: &[u8] = b"credential_check/";
const COVERAGE: &[u8] = b"credential_check_coverage";

/// A credential that the vault rotates at an outside service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum CredentialId {
    /// A secret with a rotation target, by its visible name even while it is soft-deleted.
    #[n(0)]
    Secret(#[n(0)] SecretName, #[cbor(n(1), with = "minicbor::bytes")] [u8; 16]),
    /// The mount, table and key of an engine's row.
    #[n(1)]
    Engine(#[cbor(n(0), with = "minicbor::bytes")] [u8; 16], #[n(1)] u8, #[n(2)] String),
}

impl CredentialId {
    /// Returns `None` unless the secret has a rotation target.
    #[must_use]
    pub fn of(secret: &Secret) -> Option<CredentialId> {
        secret.target.as_ref().map(|_| CredentialId::Secret(secret.name.visible(), *secret.id.as_bytes()))
    }

    fn key(&self) -> Key {
        match self {
            CredentialId::Secret(name, id) => {
                key(Tag::Meta, &[CHECK, &[0], name.hidden(id).as_stored().as_bytes()])
            }
            CredentialId::Engine(mount, table, name) => {
                key(Tag::Meta, &[CHECK, &[1], mount, &[*table], name.as_bytes()])
            }
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct CredentialCheck {
    #[n(0)]
    pub id: CredentialId,
    /// When the credential was last put in doubt.
    #[n(1)]
    pub since: Timestamp,
    #[n(2)]
    pub is_rejected: bool,
    /// The revision of the credential for which its service has answered. It is tried again only after a change.
    #[n(3)]
    pub tried: Option<u64>,
}

impl Keyed for CredentialCheck {
    fn key(&self) -> Key {
        self.id.key()
    }
}

/// The restore and the lineage whose credentials have been listed. A recovery starts a new lineage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Coverage {
    #[cbor(n(0), with = "minicbor::bytes")]
    pub lineage: [u8; 16],
    #[cbor(n(1), with = "minicbor::bytes")]
    pub restore: Option<RestoreId>,
}

pub fn coverage(rows: &dyn Rows) -> Result<Option<Coverage>, StateFault> {
    row::get(rows, &key(Tag::Meta, &[COVERAGE]))
}

pub(crate) fn put_coverage(rows: &mut dyn RowsMut, coverage: &Coverage) -> Result<(), StateFault> {
    row::put(rows, &key(Tag::Meta, &[COVERAGE]), coverage)
}

pub fn last_restore(rows: &dyn Rows) -> Result<Option<RestoreId>, StateFault> {
    Ok(restore::get(rows)?.last.map(|last| last.id))
}

pub fn get(rows: &dyn Rows, id: &CredentialId) -> Result<Option<CredentialCheck>, StateFault> {
    record(rows, &id.key())
}

/// Returns up to `limit` rows after `last`.
pub fn page(
    rows: &dyn Rows,
    last: Option<&CredentialCheck>,
    limit: usize,
) -> Result<Vec<CredentialCheck>, StateFault> {
    let from = last.map_or(Vec::new(), |last| after(last.key()));
    records(rows, &key(Tag::Meta, &[CHECK]), &from, limit)
}

pub(crate) fn put(rows: &mut dyn RowsMut, check: &CredentialCheck) -> Result<(), StateFault> {
    row::put(rows, &check.key(), check)
}

pub(crate) fn remove(rows: &mut dyn RowsMut, id: &CredentialId) -> Result<(), StateFault> {
    Ok(rows.remove(&id.key())?)
}

/// Has the credential tried again. One that was rejected stays so until it has worked.
pub(crate) fn doubt(rows: &mut dyn RowsMut, id: CredentialId, now: Timestamp) -> Result<(), StateFault> {
    let is_rejected = get(rows, &id)?.is_some_and(|check| check.is_rejected);
    put(rows, &CredentialCheck { id, since: now, is_rejected, tried: None })
}

/// Lists the secrets of a folder that is being restored, so that the leader need not list the whole vault. This does
/// nothing while an earlier restore is not covered, and so nothing below feature level 17.
pub(crate) fn cover_folder(
    rows: &mut dyn RowsMut,
    restore: RestoreId,
    secrets: &[Secret],
    now: Timestamp,
) -> Result<(), StateFault> {
    let earlier = last_restore(rows)?;
    let Some(covered) = coverage(rows)?.filter(|covered| covered.restore == earlier) else { return Ok(()) };
    secrets.iter().filter_map(CredentialId::of).try_for_each(|id| doubt(rows, id, now))?;
    put_coverage(rows, &Coverage { restore: Some(restore), ..covered })
}

/// Passes the check of a secret on to its copy. The leader removes the check of a source that is gone.
pub(crate) fn copy(rows: &mut dyn RowsMut, source: &Secret, copy: &Secret) -> Result<(), StateFault> {
    let Some((source, id)) = CredentialId::of(source).zip(CredentialId::of(copy)) else { return Ok(()) };
    get(rows, &source)?.map_or(Ok(()), |check| put(rows, &CredentialCheck { id, ..check }))
}
