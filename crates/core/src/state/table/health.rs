//! What the list of problems must remember across a failover: open problems, admins' silences and the outcomes of backups.
//!
//! These rows describe one cluster's operation, so they are not in backups, and a restore leaves them alone.

use minicbor::{Decode, Encode};

use super::timeline::AHEAD_MS_MAX;
use super::{Key, Tag, end_of_prefix, key};
use crate::state::sealed::Domain;
use crate::state::{Rows, RowsMut, StateFault, row};
use crate::time::Timestamp;

/// Far more than a cluster has members. The leader deletes the records of former members.
const PROBLEM_RECORDS_MAX: usize = 256;
pub const SILENCES_MAX: usize = 200;

const SILENCES: &[u8] = b"silences";
const OPEN_PROBLEMS: &[u8] = b"open_problems";
const BACKUP_OUTCOMES: &[u8] = b"backup_outcomes";

/// An admin's decision to accept a problem, or to silence it for a time.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Silence {
    #[n(0)]
    pub code: String,
    /// `None` covers every subject.
    #[n(1)]
    pub subject: Option<String>,
    /// `None` for an accepted risk.
    #[n(2)]
    pub until: Option<Timestamp>,
    #[n(3)]
    pub reason: Option<String>,
    #[n(4)]
    pub created_by: String,
    #[n(5)]
    pub created_at: Timestamp,
}

impl Silence {
    /// A rewind ends the temporary silences that are dated in the future, which would otherwise last far too long.
    #[must_use]
    pub fn is_in_force(&self, now: Timestamp) -> bool {
        self.until.is_none_or(|until| now < until && self.created_at.ms_since(now) <= AHEAD_MS_MAX)
    }

    /// The silence of a secret also covers its keys, which are named `path#key`.
    #[must_use]
    pub fn covers(&self, code: &str, subject: &str) -> bool {
        let is_named = |own: &str| {
            subject.strip_prefix(own).is_some_and(|rest| rest.is_empty() || rest.starts_with('#'))
        };
        self.code == code && self.subject.as_deref().is_none_or(is_named)
    }

    /// Whether it has this code, and this subject if one is given.
    #[must_use]
    pub fn is_selected_by(&self, code: &str, subject: Option<&str>) -> bool {
        self.code == code && (subject.is_none() || self.subject.as_deref() == subject)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct BackupOutcomes {
    /// When a client last received a whole backup.
    #[n(0)]
    pub downloaded_at: Option<Timestamp>,
    /// The destinations of scheduled backups, with the most recently updated last.
    #[n(1)]
    pub stores: Vec<StoreOutcome>,
}

impl BackupOutcomes {
    #[must_use]
    pub fn of_store(&self, location: &str) -> Option<&StoreOutcome> {
        self.stores.iter().find(|store| store.location == location)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct StoreOutcome {
    #[n(0)]
    pub location: String,
    /// The time of the newest backup in the store.
    #[n(1)]
    pub newest_at: Option<Timestamp>,
    /// The time of the first failure since the last success, and the cause of the latest.
    #[n(2)]
    pub failure: Option<(Timestamp, String)>,
}

/// The open problems that one node has found, or that the leaders have found.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ProblemRecord {
    /// `None` for the leaders' record.
    #[n(0)]
    pub node: Option<u64>,
    /// Counts from 1.
    #[n(1)]
    pub revision: u64,
    /// Encrypted, because causes name hosts and accounts. Empty if there is no problem, and then no row is stored.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub sealed: Vec<u8>,
}

impl ProblemRecord {
    /// The context under which the record of `node` is encrypted.
    #[must_use]
    pub fn context(node: Option<u64>) -> Vec<u8> {
        Domain::Problems.with(&[&problems_key(node)])
    }
}

fn problems_key(node: Option<u64>) -> Key {
    let mut key = key(Tag::Meta, &[OPEN_PROBLEMS]);
    key.extend(node.into_iter().flat_map(u64::to_be_bytes));
    key
}

pub fn problem_record(rows: &dyn Rows, node: Option<u64>) -> Result<Option<ProblemRecord>, StateFault> {
    row::get(rows, &problems_key(node))
}

pub fn problem_records(rows: &dyn Rows) -> Result<Vec<ProblemRecord>, StateFault> {
    let from = problems_key(None);
    let found = rows.scan(&from, end_of_prefix(&from).as_deref(), PROBLEM_RECORDS_MAX)?;
    found.iter().map(|(key, value)| Ok(row::decode(key, value)?)).collect()
}

pub(crate) fn put_problem_record(rows: &mut dyn RowsMut, record: &ProblemRecord) -> Result<(), StateFault> {
    let key = problems_key(record.node);
    if record.sealed.is_empty() { Ok(rows.remove(&key)?) } else { row::put(rows, &key, record) }
}

/// Includes expired silences, until the next change removes them.
pub fn silences(rows: &dyn Rows) -> Result<Vec<Silence>, StateFault> {
    Ok(row::get(rows, &key(Tag::Meta, &[SILENCES]))?.unwrap_or_default())
}

pub(crate) fn put_silences(rows: &mut dyn RowsMut, silences: &[Silence]) -> Result<(), StateFault> {
    row::put(rows, &key(Tag::Meta, &[SILENCES]), &silences)
}

pub fn backup_outcomes(rows: &dyn Rows) -> Result<BackupOutcomes, StateFault> {
    Ok(row::get(rows, &key(Tag::Meta, &[BACKUP_OUTCOMES]))?.unwrap_or_default())
}

pub(crate) fn put_backup_outcomes(
    rows: &mut dyn RowsMut,
    outcomes: &BackupOutcomes,
) -> Result<(), StateFault> {
    row::put(rows, &key(Tag::Meta, &[BACKUP_OUTCOMES]), outcomes)
}
