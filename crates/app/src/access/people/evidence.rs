//! Searches the audit logs of all nodes for what a person saw and created, and for what was then done with those credentials.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_audit::{Action, Outcome, PAGE_RECORDS_MAX, Query, Record};
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::mount::{BUILT_IN_MOUNT, CUBBYHOLE_MOUNT};
use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_engine::{Access, Verb};

use super::People;
use super::certificates::UnstoredCertificates;
use super::holdings::{Credential, Holding, Holdings, Stamp, is_login};
use super::names::{Names, OwnRecords};
use crate::error::AppError;
use crate::operations::audit_trails::Cursor;

/// For all searches together. Each page has up to 1,000 matching records, or covers at least 16 MiB of each log.
const PAGES_MAX: usize = 30_000;
/// The most actors and credentials in one query.
const KEYS_MAX: usize = 2_000;
/// The actions that put a credential in the caller's hands.
const ACQUISITIONS: [Action; 7] = [
    Action::TokenIssue,
    Action::SecretIdWrite,
    Action::LogIn,
    Action::SessionBegin,
    Action::LoginSettingWrite,
    Action::LoginSettingRead,
    Action::LoginSetUp,
];
/// The actions that replace a credential, or bring back one that was replaced.
const REPLACEMENTS: [Action; 5] = [
    Action::TokenIssue,
    Action::LoginSettingWrite,
    Action::LoginSetUp,
    Action::PasswordChange,
    Action::BackupRestore,
];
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
    pub certificates: UnstoredCertificates,
    /// Anyone's moves and copies of secrets.
    pub transfers: Vec<Transfer>,
    /// Anyone's copies of one key to another map.
    pub key_copies: Vec<Transfer>,
    /// Oldest first.
    mount_moves: Vec<Transfer>,
    pub holdings: Holdings,
    /// When they issued secret IDs for each `METHOD/ROLE`, under a release that did not record the accessor.
    pub unnamed_secret_ids: BTreeMap<String, Vec<Timestamp>>,
    pub unreachable: BTreeSet<u64>,
    pub lost: Vec<u64>,
    pub is_partial: bool,
    pages: usize,
}

impl People {
    /// Searches for the person's own records, and then for those of each generation of credentials.
    pub(super) async fn evidence(&self, caller: &Principal, names: &Names) -> Result<Evidence, AppError> {
        let mut actions = [&DISCLOSURES[..], &ACQUISITIONS].concat();
        for engine in self.engines.all() {
            for route in engine.routes() {
                let may_sign = engine.authority().is_some()
                    && route.verb == Verb::Write
                    && route.access != Access::Public;
                actions
                    .extend((may_sign || route.disclosure.is_some()).then(|| Action::engine(route.action)));
            }
        }
        let lost = self.audit_trails.lost_since(&*self.replica.view(), names.since.unwrap_or_default())?;
        let certificates = UnstoredCertificates::valid_at(self.replica.settled_time()?);
        let mut evidence = Evidence { lost, certificates, ..Evidence::default() };
        let mut own = OwnRecords::new(names.clone());
        let mut visit = |evidence: &mut Evidence, record: &Record| self.note(evidence, &mut own, record);
        let successes = Query { actions, outcomes: vec![Outcome::Ok], ..Query::default() };
        let query = Query { involving: names.actors(), ..successes.clone() };
        self.search(caller, query, &mut evidence, &mut visit).await?;
        if let Some(user) = &names.sso_user {
            let query = Query { actor_part: format!("/{}", user.name), ..successes.clone() };
            self.search(caller, query, &mut evidence, &mut visit).await?;
        }
        self.search_anyones(caller, names, &mut evidence).await?;
        while let Some(next) = evidence.holdings.next_search(KEYS_MAX).filter(|_| !evidence.is_partial) {
            let actions = if next.is_certain { successes.actions.clone() } else { ACQUISITIONS.to_vec() };
            let query = Query { involving: next.keys, from: Some(next.since), actions, ..successes.clone() };
            self.search(caller, query, &mut evidence, &mut visit).await?;
        }
        Ok(evidence)
    }

    /// Finds the moves of secrets and mounts, and the replacements of credentials.
    async fn search_anyones(
        &self,
        caller: &Principal,
        names: &Names,
        evidence: &mut Evidence,
    ) -> Result<(), AppError> {
        let mut actions = vec![Action::SecretMove, Action::SecretCopy, Action::MountMove];
        if names.may_be_admin || evidence.holdings.has_any() {
            actions.extend(REPLACEMENTS);
        }
        // A change that fails after it was audited has a second, later record.
        let outcomes = vec![Outcome::Ok, Outcome::Unavailable, Outcome::Error, Outcome::Conflict];
        let mut failed = BTreeSet::new();
        let mut visit = |evidence: &mut Evidence, record: &Record| {
            let request = (record.node, record.request_id.clone());
            if record.outcome != Outcome::Ok {
                failed.insert(request);
            } else if !REPLACEMENTS.contains(&record.action) {
                evidence.note_transfer(record);
            } else if record.action == Action::BackupRestore || !failed.contains(&request) {
                evidence.holdings.note_replacement(record, self.logins.credentials_in(record)?);
            }
            Ok(())
        };
        self.search(caller, Query { actions, outcomes, ..Query::default() }, evidence, &mut visit).await?;
        evidence.mount_moves.sort_by_key(|moved| moved.at);
        Ok(())
    }

    /// Visits the matching records, newest first, and notes if some are missing.
    pub(super) async fn search(
        &self,
        caller: &Principal,
        query: Query,
        evidence: &mut Evidence,
        visit: &mut (impl FnMut(&mut Evidence, &Record) -> Result<(), AppError> + Send),
    ) -> Result<(), AppError> {
        let query = Query { limit: PAGE_RECORDS_MAX, ..query };
        let mut next = Some(Cursor::default());
        while let Some(cursor) = next {
            if evidence.pages >= PAGES_MAX || evidence.holdings.is_full() {
                evidence.is_partial = true;
                break;
            }
            evidence.pages += 1;
            let found = self.audit_trails.search(caller.authorize_admin()?, &query, &cursor).await?;
            evidence.unreachable.extend(found.unreachable);
            for record in &found.records {
                visit(evidence, record)?;
            }
            next = found.next;
        }
        Ok(())
    }

    /// Ignores a record unless its request came from the person, or used a credential that they hold.
    fn note(&self, evidence: &mut Evidence, own: &mut OwnRecords, record: &Record) -> Result<(), AppError> {
        let holdings = &mut evidence.holdings;
        if record.detail.as_deref() == Some(CLEAN_UP_DETAIL) {
            return Ok(());
        }
        let is_own = own.contains(record)?;
        if is_login(record) {
            if !is_own {
                holdings.note_login(record);
            } else if own.learn_name(record) {
                holdings.search_for(record.actor.clone(), Timestamp::EPOCH, true);
            }
            return Ok(());
        }
        let Some(is_certain) = is_own.then_some(true).or_else(|| holdings.token_of(record)) else {
            return Ok(());
        };
        let holding = Holding { at: Stamp::of(record), is_certain, fingerprint: None, source: None };
        let accessors = record.secrets.iter().map(|secret| secret.name.clone());
        match record.action {
            Action::TokenIssue => holdings.hold_all(record.name.clone().map(Credential::Token), &holding),
            Action::SessionBegin => holdings.hold_all(accessors.map(Credential::Token), &holding),
            Action::SecretIdWrite if record.secrets.is_empty() => evidence.note_unnamed_secret_id(record),
            Action::SecretIdWrite => holdings.hold_all(accessors.map(Credential::SecretId), &holding),
            Action::LoginSettingWrite | Action::LoginSettingRead | Action::LoginSetUp => {
                for handled in self.logins.credentials_in(record)? {
                    let is_certain = is_certain && handled.is_certain;
                    let holding = Holding { is_certain, fingerprint: handled.fingerprint, ..holding.clone() };
                    holdings.hold_all([Credential::Setting(handled.path)], &holding);
                }
            }
            // Otherwise the list would have everything that a user has read whose first password they set.
            _ if is_certain => evidence.note_disclosure(record),
            _ => {}
        }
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

    fn note_unnamed_secret_id(&mut self, record: &Record) {
        let name = record.name.clone().unwrap_or_default();
        let path = name.strip_suffix("/secret-id").or(name.strip_suffix("/custom-secret-id"));
        let role =
            path.and_then(|path| path.rsplit_once("/role/")).map(|(method, role)| format!("{method}/{role}"));
        self.unnamed_secret_ids.entry(role.unwrap_or(name).to_lowercase()).or_default().push(record.time);
    }

    fn note_disclosure(&mut self, record: &Record) {
        let at = (record.time, record.seq);
        let name = record.name.clone().unwrap_or_default();
        match record.action {
            Action::Engine(action) => {
                self.certificates.note(full_path(record, ""), record);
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

    fn note_transfer(&mut self, record: &Record) {
        let at = (record.time, record.seq);
        match (record.action, &record.name, record.secrets.as_slice()) {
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
