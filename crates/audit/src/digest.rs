//! Keeps the records that the access record needs in memory, without repetitions.
//!
//! The writer thread adds each record once it is in the log. A repeated read costs one lookup.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::atomic::Ordering;

use hyperion_vault_core::time::Timestamp;

use crate::{AccessClass, AuditLog, Event, Head, Outcome, Record};

/// A digest of this weight takes no more records, which must then be read from the files.
const WEIGHT_MAX: usize = 48_000;
/// From this weight on, a digest should be taken.
const WEIGHT_HIGH: usize = 32_000;
/// From this many new entries on, they should be taken.
const NEW_ENTRIES_HIGH: usize = 2_000;
/// This many secrets of a batch weigh as much as a record.
const SECRETS_PER_WEIGHT: usize = 8;
/// Never occurs in UTF-8.
const SEPARATOR: u8 = 0xff;

/// A record, and the last one that says the same.
#[derive(Debug, Clone)]
pub struct DigestEntry {
    pub record: Box<Record>,
    pub last_seq: u64,
    pub last_time: Timestamp,
    /// How many such records the digest has had, including those that were already taken as new.
    pub count: u32,
}

impl DigestEntry {
    fn is_repeated(&self) -> bool {
        self.last_seq != self.record.seq
    }
}

/// Stands for the records after `from`, up to and including `to`.
#[derive(Debug)]
pub struct Digest {
    pub from: Head,
    pub to: Head,
    /// The last record of the log, which is after `to` if the digest is full.
    end: Head,
    single: Vec<DigestEntry>,
    repeatable: Vec<DigestEntry>,
    positions: HashMap<Vec<u8>, usize>,
    /// The number of repeatable entries that are no longer new.
    reported: usize,
    weight: usize,
    /// Reused, to save an allocation for each record.
    key: Vec<u8>,
}

/// How urgently a digest should be taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Backlog {
    Small,
    ManyNew,
    NearlyFull,
}

/// What the access record takes from a record.
enum Interest {
    None,
    /// Only that its token was used.
    Actor,
    /// The first and the last record with the same fields.
    Span,
    Each,
}

fn interest(record: &Record) -> Interest {
    let has_token = || record.token().is_some();
    let class = record.action.access_class();
    let is_replacement = matches!(class, AccessClass::TokenIssue | AccessClass::SettingWrite);
    let interest = match record.outcome {
        _ if record.client.is_none() || record.count.is_some() => Interest::None,
        Outcome::Ok if matches!(class, AccessClass::Engine(_)) && !has_token() => Interest::None,
        Outcome::Ok if record.certificate.is_some() || record.effect.is_some() => Interest::Each,
        Outcome::Ok => interest_in_success(class),
        // It may correct the record of a change.
        Outcome::Unavailable | Outcome::Error | Outcome::Conflict if is_replacement => Interest::Each,
        _ => Interest::Actor,
    };
    if matches!(interest, Interest::Actor) && !has_token() { Interest::None } else { interest }
}

fn interest_in_success(class: AccessClass) -> Interest {
    use AccessClass as C;
    match class {
        C::Read | C::Verification | C::Engine(_) => Interest::Span,
        // A role ID has no version, so two equal records may stand for different values.
        C::SettingRead
        | C::Write
        | C::Rollback
        | C::Move
        | C::Copy
        | C::MountMove
        | C::Login
        | C::Session
        | C::TokenIssue
        | C::SecretIdIssue
        | C::SettingWrite
        | C::PasswordChange
        | C::Unwrap
        | C::Backup
        | C::Restore => Interest::Each,
        C::Untracked => Interest::Actor,
    }
}

/// Whether the access record would miss more than the use of a token without this event.
pub(super) fn is_tracked(event: &Event) -> bool {
    event.client.is_some()
        && event.outcome == Outcome::Ok
        && event.action.access_class() != AccessClass::Untracked
}

fn weight(record: &Record) -> usize {
    let names = record.certificate.as_ref().map_or(0, |certificate| certificate.names.len());
    1 + (record.secrets.len() + names) / SECRETS_PER_WEIGHT
}

impl Digest {
    pub(super) fn after(head: Head) -> Digest {
        Digest {
            from: head,
            to: head,
            end: head,
            single: Vec::new(),
            repeatable: Vec::new(),
            positions: HashMap::new(),
            reported: 0,
            weight: 0,
            key: Vec::new(),
        }
    }

    /// Adds the records up to `head`.
    pub(super) fn extend(&mut self, records: impl IntoIterator<Item = Record>, head: Head) {
        if self.is_complete() && self.weight < WEIGHT_MAX {
            records.into_iter().for_each(|record| self.add(record));
            self.to = head;
        }
        self.end = head;
    }

    /// Whether it had room for every record.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.to.seq == self.end.seq
    }

    pub(super) fn backlog(&self) -> Backlog {
        if self.weight >= WEIGHT_HIGH || !self.is_complete() {
            Backlog::NearlyFull
        } else if self.single.len() + self.repeatable.len() - self.reported >= NEW_ENTRIES_HIGH {
            Backlog::ManyNew
        } else {
            Backlog::Small
        }
    }

    /// Moves out the entries that are new or were repeated since. Those of changes are in the order of the log.
    pub fn take_entries(&mut self) -> Vec<DigestEntry> {
        self.positions = HashMap::new();
        self.weight = 0;
        let reported = self.repeatable.drain(..std::mem::take(&mut self.reported));
        self.single.extend(reported.filter(DigestEntry::is_repeated));
        self.single.append(&mut self.repeatable);
        std::mem::take(&mut self.single)
    }

    fn add(&mut self, mut record: Record) {
        // The access record does not need them, and they are not weighed.
        record.rights = Vec::new();
        let list = match interest(&record) {
            Interest::None => return,
            Interest::Each => &mut self.single,
            kind @ (Interest::Actor | Interest::Span) => {
                write_key(&record, matches!(kind, Interest::Span), &mut self.key);
                let position = self.positions.get(self.key.as_slice());
                if let Some(entry) = position.and_then(|position| self.repeatable.get_mut(*position)) {
                    entry.last_seq = record.seq;
                    entry.last_time = record.time;
                    entry.count = entry.count.saturating_add(1);
                    return;
                }
                self.positions.insert(self.key.clone(), self.repeatable.len());
                &mut self.repeatable
            }
        };
        self.weight += weight(&record);
        list.push(DigestEntry {
            last_seq: record.seq,
            last_time: record.time,
            count: 1,
            record: Box::new(record),
        });
    }
}

fn write_key(record: &Record, has_subject: bool, key: &mut Vec<u8>) {
    key.clear();
    let mut push = |part: &[u8]| {
        key.extend_from_slice(part);
        key.push(SEPARATOR);
    };
    // The access record does not track the token of a login. Otherwise every new login would repeat all entries.
    let login = record.entity.as_ref().filter(|_| has_subject && record.is_login_token);
    push(login.map_or(&record.actor, |entity| &entity.login).as_bytes());
    push(record.source.as_ref().map_or("", |source| source.name()).as_bytes());
    if !has_subject {
        return;
    }
    push(record.entity.as_ref().map_or("", |entity| &entity.id).as_bytes());
    push(record.action.as_str().as_bytes());
    push(record.mount.as_deref().unwrap_or_default().as_bytes());
    push(record.name.as_deref().unwrap_or_default().as_bytes());
    push(&record.version.unwrap_or(0).to_le_bytes());
    push(record.uid.as_ref().map_or(&[], |uid| uid.0.as_bytes()));
    match record.client.filter(|_| record.token().is_none()) {
        Some(IpAddr::V4(address)) => push(&address.to_ipv6_mapped().octets()),
        Some(IpAddr::V6(address)) => push(&address.octets()),
        None => {}
    }
    for secret in &record.secrets {
        push(secret.name.as_bytes());
        push(&secret.version.unwrap_or(0).to_le_bytes());
        push(secret.uid.as_ref().map_or(&[], |uid| uid.0.as_bytes()));
    }
}

impl AuditLog {
    /// While this is set, the records that the access record needs are refused, and so are their requests.
    pub fn set_leaving(&self, is_leaving: bool) {
        self.shared.is_leaving.store(is_leaving, Ordering::SeqCst);
    }

    /// Returns the digest of the records since the last call, or since the log was opened.
    #[must_use]
    pub fn take_digest(&self) -> Digest {
        let mut digest = self.shared.digest();
        let next = Digest::after(digest.end);
        std::mem::replace(&mut digest, next)
    }

    /// Returns the entries that were added since the last call. The digest keeps only those that can be repeated.
    #[must_use]
    pub fn take_new_entries(&self) -> Vec<DigestEntry> {
        let mut digest = self.shared.digest();
        let mut entries = std::mem::take(&mut digest.single);
        digest.weight -= entries.iter().map(|entry| weight(&entry.record)).sum::<usize>();
        let reported = digest.reported;
        for entry in digest.repeatable.iter_mut().skip(reported) {
            entries.push(entry.clone());
            entry.record.seq = entry.last_seq;
            entry.record.time = entry.last_time;
        }
        digest.reported = digest.repeatable.len();
        entries
    }

    #[must_use]
    pub fn digest_backlog(&self) -> Backlog {
        self.shared.digest().backlog()
    }

    /// Returns the number of entries that were repeated after they were taken as new, and at or after `since`.
    #[must_use]
    pub fn repeated_entries(&self, since: Timestamp) -> usize {
        let digest = self.shared.digest();
        let reported = digest.repeatable.iter().take(digest.reported);
        reported.filter(|entry| entry.last_time >= since && entry.is_repeated()).count()
    }

    /// Takes the place of the writer thread in a log without files.
    #[cfg(feature = "simulation")]
    pub(super) fn digest_discarded(&self, event: Event, now: Timestamp) {
        let mut digest = self.shared.digest();
        let head = Head { seq: digest.end.seq + 1, ..Head::GENESIS };
        digest.extend([Record::of(event, head.seq, now, 0)], head);
    }
}
