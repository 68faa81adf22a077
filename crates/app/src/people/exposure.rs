//! Searches the audit logs of all nodes for what a person may still know or hold.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_audit::{Action, Outcome, PAGE_RECORDS_MAX, Query, Record};
use hyperion_vault_core::mount::BUILT_IN_MOUNT;
use hyperion_vault_core::name::TokenName;
use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::service_token::Accessor;
use hyperion_vault_core::state::service_token_live;
use hyperion_vault_core::state::table::{secrets, tokens};
use hyperion_vault_core::time::{Seconds, Timestamp};

use super::People;
use crate::audit_trails::Cursor;
use crate::error::AppError;

/// Each page has up to 1,000 matching records, or covers at least 16 MiB of each log.
const PAGES_MAX: usize = 10_000;
/// A change is audited before it is applied, and by another clock.
const WRITE_DELAY_MAX: Seconds = Seconds::new(60);
/// The actions that disclose a value to the caller, or take one from them.
const DISCLOSURES: [Action; 6] = [
    Action::SecretRead,
    Action::SecretBatchRead,
    Action::SecretCreate,
    Action::SecretUpdate,
    Action::SecretPatch,
    Action::SecretRotate,
];

/// A secret whose value the person has seen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KnownSecret {
    pub mount: String,
    pub name: String,
    /// When they last read or wrote it.
    pub at: Timestamp,
    /// Whether it has since been moved or deleted. The value may still be in use.
    pub is_missing: bool,
}

#[derive(Debug, Clone, Default)]
pub struct Exposure {
    /// Those that have no newer version, sorted by mount and name.
    pub secrets: Vec<KnownSecret>,
    /// The names and accessors of tokens that the person created and that are still valid.
    pub tokens: Vec<String>,
    /// The nodes whose audit logs could not be searched.
    pub unreachable: BTreeSet<u64>,
    /// Whether the search ended before the start of the logs.
    pub is_partial: bool,
}

/// The disclosures of one secret.
#[derive(Clone, Copy)]
struct Disclosed {
    first: Timestamp,
    last: Timestamp,
    /// When the name last had a known version.
    known_at: Timestamp,
    lowest: u64,
    /// The highest version. A record without one stands for any.
    version: u64,
}

/// The disclosures by mount and name.
#[derive(Default)]
struct Seen(BTreeMap<(String, String), Disclosed>);

impl People {
    pub(super) async fn exposure(
        &self,
        caller: &Principal,
        actors: Vec<String>,
    ) -> Result<Exposure, AppError> {
        let (mut exposure, mut seen, mut issued) = (Exposure::default(), Seen::default(), BTreeSet::new());
        let actions: Vec<_> = DISCLOSURES.into_iter().chain([Action::TokenIssue]).collect();
        for actor in actors {
            let visit = |record: Record| match record.action {
                Action::TokenIssue => issued.extend(record.name),
                _ => seen.note(record),
            };
            self.search(caller, (Some(actor), actions.clone()), &mut exposure, visit).await?;
        }
        let mut moves = Vec::new();
        let actions = vec![Action::SecretMove, Action::SecretCopy];
        self.search(caller, (None, actions), &mut exposure, |record| moves.push(record)).await?;
        moves.sort_by_key(|record| (record.time, record.seq));
        moves.iter().for_each(|record| seen.follow(record));
        for ((mount, name), Disclosed { last: at, known_at, version, .. }) in seen.0 {
            let Some(is_missing) = self.is_missing(&mount, &name, (known_at, version))? else { continue };
            exposure.secrets.push(KnownSecret { mount, name, at, is_missing });
        }
        for name in issued {
            exposure.tokens.extend(self.is_live_token(&name)?.then_some(name));
        }
        Ok(exposure)
    }

    /// Visits the records of successful requests, and notes in `exposure` if some are missing.
    async fn search(
        &self,
        caller: &Principal,
        (actor, actions): (Option<String>, Vec<Action>),
        exposure: &mut Exposure,
        mut visit: impl FnMut(Record),
    ) -> Result<(), AppError> {
        let outcomes = vec![Outcome::Ok];
        let query = Query { actor, actions, outcomes, limit: PAGE_RECORDS_MAX, ..Query::default() };
        let mut next = Some(Cursor::default());
        for _ in 0..PAGES_MAX {
            let Some(cursor) = next else { break };
            let found = self.audit_trails.search(caller.authorize_admin()?, &query, &cursor).await?;
            exposure.unreachable.extend(found.unreachable);
            found.records.into_iter().for_each(&mut visit);
            next = found.next;
        }
        exposure.is_partial |= next.is_some();
        Ok(())
    }

    /// Returns `None` if the secret has a version that is newer than the one seen.
    fn is_missing(
        &self,
        mount: &str,
        name: &str,
        (at, version): (Timestamp, u64),
    ) -> Result<Option<bool>, AppError> {
        let name = self.kv_mounts.at(mount)?.and_then(|mount| mount.name(name).ok());
        let secret = name.map(|name| secrets::get(&*self.replica.view(), &name)).transpose()?.flatten();
        Ok(match secret {
            // Another secret now has the name.
            Some(secret) if secret.created_at > at.plus(WRITE_DELAY_MAX) => Some(true),
            Some(secret) => (secret.current.get() <= version).then_some(false),
            None => Some(true),
        })
    }

    fn is_live_token(&self, name: &str) -> Result<bool, AppError> {
        let view = self.replica.view();
        let now = self.replica.now(&view)?;
        let named = TokenName::parse(name).ok().map(|name| tokens::get(&*view, &name)).transpose()?.flatten();
        let service =
            Accessor::parse(name).map(|accessor| service_token_live(&*view, &accessor, now)).transpose()?;
        Ok(named.is_some_and(|token| token.is_live(now)) || service.flatten().is_some())
    }
}

impl Seen {
    fn note(&mut self, record: Record) {
        let mount = record.mount.unwrap_or_else(|| BUILT_IN_MOUNT.to_owned());
        // A batch has no version for a secret that it didn't return, and its own name is that of a folder.
        let single =
            record.name.filter(|_| record.secrets.is_empty() && record.action != Action::SecretBatchRead);
        let single = single.map(|name| (name, record.version.unwrap_or(u64::MAX)));
        let batch = record.secrets.into_iter().filter_map(|secret| Some((secret.name, secret.version?)));
        for (name, version) in single.into_iter().chain(batch) {
            self.add(
                (mount.clone(), name),
                Disclosed {
                    first: record.time,
                    last: record.time,
                    known_at: record.time,
                    lowest: version,
                    version,
                },
            );
        }
    }

    fn add(&mut self, secret: (String, String), new: Disclosed) {
        let all = self.0.entry(secret).or_insert(new);
        *all = Disclosed {
            first: all.first.min(new.first),
            last: all.last.max(new.last),
            known_at: all.known_at.max(new.known_at),
            lowest: all.lowest.min(new.lowest),
            version: all.version.max(new.version),
        };
    }

    /// Both sides of a copy made `at` have `version`, so a later read of one side also discloses the other.
    fn share(&mut self, version: u64, at: Timestamp, (read, other): ((String, String), (String, String))) {
        let known = self
            .0
            .get(&read)
            .filter(|known| known.last > at && (known.lowest..=known.version).contains(&version));
        if let Some(&known) = known {
            self.add(other, Disclosed { first: at, known_at: at, lowest: version, version, ..known });
        }
    }

    /// A move or copy takes the known versions to another name.
    fn follow(&mut self, record: &Record) {
        let [from, to] = record.secrets.as_slice() else { return };
        let key =
            |name: &str| (record.mount.as_deref().unwrap_or(BUILT_IN_MOUNT).to_owned(), name.to_owned());
        if let Some(version) = record.version.filter(|_| record.action == Action::SecretCopy) {
            self.share(version, record.time, (key(&from.name), key(&to.name)));
            self.share(version, record.time, (key(&to.name), key(&from.name)));
        }
        let known = self.0.get(&key(&from.name)).filter(|known| known.first <= record.time);
        let Some(&known) = known else { return };
        if record.action == Action::SecretMove && known.last <= record.time {
            self.0.remove(&key(&from.name));
        }
        self.add(key(&to.name), Disclosed { known_at: record.time, ..known });
    }
}
