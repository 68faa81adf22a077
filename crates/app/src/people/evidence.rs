//! Searches the audit logs of all nodes for what a person saw and created.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_audit::{Action, Outcome, PAGE_RECORDS_MAX, Query, Record};
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::mount::{BUILT_IN_MOUNT, CUBBYHOLE_MOUNT};
use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::time::Timestamp;

use super::{Names, People};
use crate::audit_trails::Cursor;
use crate::error::AppError;

/// Each page has up to 1,000 matching records, or covers at least 16 MiB of each log.
const PAGES_MAX: usize = 10_000;
/// The actions on KV secrets that disclose a value to the caller, or take one from them.
const DISCLOSURES: [Action; 7] = [
    Action::SecretRead,
    Action::SecretBatchRead,
    Action::SecretCreate,
    Action::SecretUpdate,
    Action::SecretPatch,
    Action::SecretRotate,
    Action::SecretImport,
];
/// Marks the records of a clean-up, whose rotations show the new values to nobody.
pub(super) const CLEAN_UP_DETAIL: &str = "offboarding";

/// Marks the record of a copy that added one key to an existing map.
pub const KEY_COPY_DETAIL: &str = "one key copied on the server";

/// Orders records: their time, and their sequence number on one node.
pub(super) type Moment = (Timestamp, u64);

/// The part of a secret that one request showed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Seen {
    Version(u64),
    /// The keys that differ from the previous version.
    Patch(u64),
    /// Any version that existed at the time.
    Unspecified,
}

/// A move or copy, between full paths.
pub(super) struct Transfer {
    pub at: Moment,
    pub from: String,
    pub to: String,
    /// The newest version of a copy.
    pub copied: Option<u64>,
}

#[derive(Default)]
pub(super) struct Evidence {
    /// The first and last sighting, by full path.
    pub secrets: BTreeMap<(String, Seen), [Moment; 2]>,
    /// The same for secrets engines, by the mount's full path, the action and the item.
    pub engine_items: BTreeMap<(String, String, String), [Moment; 2]>,
    /// Anyone's moves and copies of secrets.
    pub transfers: Vec<Transfer>,
    /// Anyone's copies of one key to another map.
    pub key_copies: Vec<Transfer>,
    /// Oldest first.
    mount_moves: Vec<Transfer>,
    /// The names and accessors of the tokens that they issued.
    pub tokens: BTreeMap<String, Moment>,
    /// The accessors of the secret IDs that they issued.
    pub secret_ids: BTreeSet<String>,
    /// When they issued secret IDs for each `METHOD/ROLE`, under a release that did not record the accessor.
    pub unnamed_secret_ids: BTreeMap<String, Vec<Timestamp>>,
    pub unreachable: BTreeSet<u64>,
    pub lost: Vec<u64>,
    pub is_partial: bool,
}

impl People {
    pub(super) async fn evidence(&self, caller: &Principal, names: &Names) -> Result<Evidence, AppError> {
        let mut actions = [&DISCLOSURES[..], &[Action::TokenIssue, Action::SecretIdWrite]].concat();
        for route in self.engines.all().iter().flat_map(|engine| engine.routes()) {
            actions.extend(route.disclosure.map(|_| Action::engine(route.action)));
        }
        let lost = self.audit_trails.lost_since(&*self.replica.view(), names.since.unwrap_or_default())?;
        let mut evidence = Evidence { lost, ..Evidence::default() };
        for actor in names.actors() {
            self.search(caller, (Some(actor), actions.clone()), &mut evidence, Evidence::note_own).await?;
        }
        let mut actions = vec![Action::SecretMove, Action::SecretCopy, Action::MountMove];
        actions.extend((!evidence.tokens.is_empty()).then_some(Action::TokenIssue));
        self.search(caller, (None, actions), &mut evidence, Evidence::note_anyones).await?;
        evidence.mount_moves.sort_by_key(|moved| moved.at);
        Ok(evidence)
    }

    /// Visits the records of successful requests, and notes if some are missing.
    async fn search(
        &self,
        caller: &Principal,
        (actor, actions): (Option<String>, Vec<Action>),
        evidence: &mut Evidence,
        visit: fn(&mut Evidence, &Record),
    ) -> Result<(), AppError> {
        let outcomes = vec![Outcome::Ok];
        let query = Query { actor, actions, outcomes, limit: PAGE_RECORDS_MAX, ..Query::default() };
        let mut next = Some(Cursor::default());
        for _ in 0..PAGES_MAX {
            let Some(cursor) = next else { break };
            let found = self.audit_trails.search(caller.authorize_admin()?, &query, &cursor).await?;
            evidence.unreachable.extend(found.unreachable);
            found.records.iter().for_each(|record| visit(evidence, record));
            next = found.next;
        }
        evidence.is_partial |= next.is_some();
        Ok(())
    }
}

impl Evidence {
    /// Returns where the mount moves after `at` have taken a full path.
    pub(super) fn current_path(&self, path: &str, at: Moment) -> String {
        self.mount_moves.iter().filter(|moved| moved.at > at).fold(path.to_owned(), |path, moved| {
            path.strip_prefix(&moved.from).map(|rest| [&moved.to, rest].concat()).unwrap_or(path)
        })
    }

    fn note_own(&mut self, record: &Record) {
        let (at, name) = ((record.time, record.seq), record.name.clone().unwrap_or_default());
        match record.action {
            _ if record.detail.as_deref() == Some(CLEAN_UP_DETAIL) => {}
            Action::TokenIssue => {
                let latest = self.tokens.entry(name).or_insert(at);
                *latest = at.max(*latest);
            }
            Action::SecretIdWrite if record.secrets.is_empty() => {
                let path = name.strip_suffix("/secret-id").or(name.strip_suffix("/custom-secret-id"));
                let role = path
                    .and_then(|path| path.rsplit_once("/role/"))
                    .map(|(method, role)| format!("{method}/{role}"));
                self.unnamed_secret_ids
                    .entry(role.unwrap_or(name).to_lowercase())
                    .or_default()
                    .push(record.time);
            }
            Action::SecretIdWrite => self.secret_ids.extend(record.secrets.iter().map(|id| id.name.clone())),
            Action::Engine(action) => {
                widen(&mut self.engine_items, (full_path(record, ""), action.as_str().to_owned(), name), at)
            }
            _ if record.mount.as_deref() == Some(CUBBYHOLE_MOUNT) => {}
            _ => self.note_secrets(record),
        }
    }

    fn note_secrets(&mut self, record: &Record) {
        let seen = match (record.action, record.version) {
            (Action::SecretImport, _) | (_, None) => Seen::Unspecified,
            (Action::SecretPatch, Some(version)) => Seen::Patch(version),
            (_, Some(version)) => Seen::Version(version),
        };
        // A batch has no version for a secret that it didn't return, and its own name is that of a folder.
        let single = record
            .name
            .as_ref()
            .filter(|_| record.secrets.is_empty() && record.action != Action::SecretBatchRead);
        let batch =
            record.secrets.iter().filter_map(|secret| Some((&secret.name, Seen::Version(secret.version?))));
        for (name, seen) in single.map(|name| (name, seen)).into_iter().chain(batch) {
            widen(&mut self.secrets, (full_path(record, name), seen), (record.time, record.seq));
        }
    }

    fn note_anyones(&mut self, record: &Record) {
        let at = (record.time, record.seq);
        match (record.action, &record.name, record.secrets.as_slice()) {
            // Someone else has used the name again.
            (Action::TokenIssue, Some(name), _) if self.tokens.get(name).is_some_and(|own| *own < at) => {
                self.tokens.remove(name);
            }
            (Action::MountMove, Some(to), _) if record.mount.is_some() => {
                self.mount_moves.push(Transfer {
                    at,
                    from: full_path(record, ""),
                    to: format!("/{to}/"),
                    copied: None,
                });
            }
            (Action::SecretMove | Action::SecretCopy, _, [from, to]) => {
                let copied = (record.action == Action::SecretCopy).then(|| record.version.unwrap_or(0));
                let is_key = record.detail.as_deref() == Some(KEY_COPY_DETAIL);
                let list = if is_key { &mut self.key_copies } else { &mut self.transfers };
                list.push(Transfer {
                    at,
                    from: full_path(record, &from.name),
                    to: full_path(record, &to.name),
                    copied,
                });
            }
            _ => {}
        }
    }
}

fn full_path(record: &Record, name: &str) -> String {
    match FullPath::is_full(name) {
        true => name.to_owned(),
        false => FullPath::of(record.mount.as_deref().unwrap_or(BUILT_IN_MOUNT), name).to_string(),
    }
}

fn widen<K: Ord>(spans: &mut BTreeMap<K, [Moment; 2]>, key: K, at: Moment) {
    let [first, last] = spans.entry(key).or_insert([at; 2]);
    (*first, *last) = (at.min(*first), at.max(*last));
}
