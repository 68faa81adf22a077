//! Finds the KV secrets, and the keys of maps, that still have a value that a person saw.
//!
//! The access record has the ID of each secret that the person saw, and the number of the version. This module decrypts
//! that version, and compares the hashes of its values with the current values of the *group*: the secrets that
//! recorded moves and copies connect with it. For example, Ada read version 3 of a map, and version 4 changed only
//! `DB_PASSWORD`. She still knows every other key.
//!
//! If the version cannot be identified, because it is gone or its record has no ID, the whole group is unknown.

mod environments;
mod history;
mod verdicts;

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::digests::Digests;
use hyperion_vault_app::secrets::environments::environment_id;
use hyperion_vault_core::policy::{Operation, Principal};
use hyperion_vault_core::secret::{SecretFormat, VersionNumber};
use hyperion_vault_core::state::WHOLE_ENVIRONMENTS_SINCE;
use hyperion_vault_core::state::table::meta;
use hyperion_vault_core::time::Timestamp;

use self::environments::ProjectSearch;
use self::history::SecretHistory;
use self::verdicts::Results;
use super::disclosures::Disclosures;
use super::evidence::Evidence;
use super::exposure::{CleanUpAction, Item, Place, State};
use super::{Finding, People};
use crate::record::{Provenance, Seen, Span, Transfer, Verdict};

/// The hashes of values.
type Hashes = BTreeSet<[u8; 32]>;

/// The requests that showed the person one part of one secret.
struct RecordedRead<'a> {
    /// The full path at that time.
    path: &'a str,
    provenance: Option<Provenance>,
    part: Seen,
    span: Span,
}

/// The secrets that moves and copies connect, and what the person knows of them.
#[derive(Default)]
struct Group {
    paths: BTreeSet<String>,
    /// The secrets that are stored at those paths, followed by the deleted ones.
    secrets: Vec<SecretHistory>,
    has_copies: bool,
    is_retargeted: bool,
    known: Hashes,
    /// When they last saw a version that cannot be identified.
    unknown_at: Option<Timestamp>,
}

/// Decrypts versions with the caller's rights, and hashes their values. A version that cannot be read is no error,
/// because offboarding must work even then.
struct Comparison<'a> {
    people: &'a People,
    caller: &'a Principal,
    evidence: &'a Evidence,
    now: Timestamp,
    /// Since when changes of rotation targets are recorded.
    proofs_since: Timestamp,
    /// Cleared when the KMS fails, so that the request waits for it only once.
    is_kms_available: bool,
    projects: ProjectSearch,
    results: Results,
}

/// The caller may not read a version, or it can't be decrypted.
struct Unreadable;

impl People {
    /// Returns the items and findings for the KV secrets in `seen`. Only secrets whose current full path passes
    /// `is_included` are examined.
    pub(super) async fn known_secrets(
        &self,
        caller: &Principal,
        evidence: &Evidence,
        seen: &Disclosures,
        is_included: &(dyn Fn(&str) -> bool + Sync),
    ) -> Result<(Vec<Item>, Vec<Finding>), AppError> {
        let mut comparison = Comparison {
            people: self,
            caller,
            evidence,
            now: self.replica.now(&self.replica.view())?,
            proofs_since: evidence.recorded.proofs_since()?,
            is_kms_available: true,
            projects: ProjectSearch::new(self.projects.all(&self.replica.view())?),
            results: Results::default(),
        };
        let mut by_path = BTreeMap::<_, Vec<_>>::new();
        for (&(ref path, provenance, part), &span) in &seen.secrets {
            by_path.entry(path).or_default().push(RecordedRead { path, provenance, part, span });
        }
        while let Some((path, mut reads)) = by_path.pop_first() {
            let group = comparison.load(path, is_included)?;
            reads.extend(group.paths.iter().filter_map(|path| by_path.remove(path)).flatten());
            if group.paths.iter().any(|path| is_included(path)) {
                Box::pin(comparison.compare(group, &reads)).await?;
            }
        }
        Box::pin(comparison.search_projects()).await?;
        let (items, mut findings) =
            comparison.results.finish(&evidence.confirmations, comparison.is_kms_available);
        if meta::feature_level(&*self.replica.view())? >= WHOLE_ENVIRONMENTS_SINCE {
            let projects = self.projects.all(&self.replica.view())?;
            for finding in
                findings.iter_mut().filter(|one| one.key.is_some() && one.verdict == Verdict::Unchanged)
            {
                let Some((_, name)) = self.locate(caller, &finding.place.id())? else { continue };
                finding.is_markable = projects.iter().any(|project| environment_id(project, &name).is_some());
            }
        }
        Ok((items, findings))
    }
}

impl Comparison<'_> {
    fn load(&self, path: &str, is_included: &dyn Fn(&str) -> bool) -> Result<Group, AppError> {
        let Evidence { links, holdings, .. } = self.evidence;
        let mut group = Group { paths: links.group(path), ..Group::default() };
        for path in &group.paths {
            group.has_copies |= links.copy_destinations.contains(path);
            // A restore after a move can leave the value in two secrets.
            group.has_copies |= links.first_moves.get(path).is_some_and(|at| holdings.is_restored_after(*at));
            group.is_retargeted |= links.retargeted.contains(path);
            if is_included(path) {
                group.secrets.extend(self.people.secrets_at(self.caller, path)?);
            }
        }
        group.secrets.sort_by_key(|stored| stored.secret.is_deleted());
        Ok(group)
    }

    async fn compare(&mut self, mut group: Group, reads: &[RecordedRead<'_>]) -> Result<(), AppError> {
        let at = reads.iter().map(|read| read.span.last.time).max().unwrap_or_default();
        for stored in group.secrets.iter_mut().filter(|stored| !stored.secret.is_deleted()) {
            self.decrypt_current(stored).await;
        }
        for read in reads {
            if !self.identify(&mut group, read).await? {
                group.unknown_at = group.unknown_at.max(Some(read.span.last.time));
            }
        }
        let (deleted, live): (Vec<_>, Vec<_>) =
            group.secrets.into_iter().partition(|stored| stored.secret.is_deleted());
        let links = &self.evidence.links;
        let live_paths = BTreeSet::from_iter(live.iter().map(|stored| stored.place.id()));
        for copy in group.paths.intersection(&links.copy_destinations) {
            if links.secret_paths(copy).is_disjoint(&live_paths) {
                self.results.items.push(item(self.people.place_of(copy)?, at, State::Missing));
            }
        }
        for stored in deleted.iter().filter(|stored| stored.is_seen) {
            self.results.items.push(item(stored.place.clone(), at, State::Missing));
        }
        self.projects.inform(deleted.iter().filter(|stored| stored.is_seen).chain(&live), &group.known, at);
        for stored in live {
            let stored = SecretHistory { at, unknown_at: group.unknown_at, ..stored };
            if let Some(stored) = self.projects.defer(stored) {
                self.results.add(&stored, &group.known, self.now);
            }
        }
        Ok(())
    }

    /// Adds what a recorded read showed to the group. Returns whether that is exactly known, or was provably rotated.
    async fn identify(&mut self, group: &mut Group, read: &RecordedRead<'_>) -> Result<bool, AppError> {
        let last = read.span.last.time;
        let (positions, last_path) = self.find(group, read);
        if positions.is_empty() {
            self.results.items.push(item(self.people.place_of(&last_path)?, last, State::Missing));
        }
        let mut is_identified = false;
        let mut is_comparable = !positions.is_empty();
        for &position in &positions {
            let Some(stored) = group.secrets.get_mut(position) else { continue };
            stored.is_seen = true;
            let is_rotated = !group.has_copies && self.is_rotated(stored, read, group.is_retargeted);
            let seen = self.see(stored, read, is_rotated).await;
            is_identified |= matches!(seen, Ok(true));
            is_comparable &= seen.is_ok();
        }
        if group.has_copies {
            is_comparable &= self.see_copies(group, &positions, read).await.is_ok();
        }
        let seen = group.secrets.iter().flat_map(|stored| stored.seen.values());
        group.known.extend(seen.flat_map(|seen| &seen.values).map(|(_, hash)| hash));
        if !is_comparable && let Some((caller, name)) = self.people.locate(self.caller, &last_path)? {
            self.projects.doubt(&caller, &name, last);
        }
        Ok(is_identified)
    }

    /// Returns the positions in `group` of the secrets that a recorded read can be of, and the last known path of its secret.
    /// With an ID, that is at most one secret.
    fn find(&self, group: &Group, read: &RecordedRead<'_>) -> (Vec<usize>, String) {
        let Evidence { links, holdings, .. } = self.evidence;
        let secrets = group.secrets.iter().enumerate();
        let Some(Provenance { id, .. }) = read.provenance else {
            let paths = links.secret_paths(read.path);
            let found = secrets.filter(|(_, stored)| paths.contains(&stored.place.id()));
            return (found.map(|(position, _)| position).collect(), read.path.to_owned());
        };
        // If a restore brought the ID back after a move, they saw another secret than the moved one.
        let is_same = |moved: &Transfer| !holdings.is_restored_between(moved.at.time, read.span.last.time);
        let moves = links.moves_of(id, is_same);
        let ids = BTreeSet::from_iter(moves.iter().filter_map(|moved| Some(moved.ids?.1)).chain([id]));
        let found = secrets.filter(|(_, stored)| ids.contains(&stored.id())).take(1);
        let last_path = moves.into_iter().max().map_or(read.path, |moved| &moved.to);
        (found.map(|(position, _)| position).collect(), last_path.to_owned())
    }

    /// Whether rotations of the very secret that they saw have made that version useless.
    fn is_rotated(&self, stored: &SecretHistory, read: &RecordedRead<'_>, is_retargeted: bool) -> bool {
        let (Seen::Version(number), Some(seen)) = (read.part, read.provenance) else { return false };
        let has_same_target = !is_retargeted && stored.created_at() >= self.proofs_since;
        !self.evidence.holdings.is_restored_after(read.span.first)
            && stored.was_rotated(number, seen.is_generated, has_same_target)
    }

    /// Notes in `stored` the versions that count as seen. Returns whether they are exactly those of the recorded read.
    async fn see(
        &mut self,
        stored: &mut SecretHistory,
        read: &RecordedRead<'_>,
        is_rotated: bool,
    ) -> Result<bool, Unreadable> {
        let Span { first, last } = read.span;
        if let Seen::Version(number) | Seen::Patch(number) = read.part {
            let created_at =
                stored.versions.iter().find(|it| it.number.get() == number).map(|it| it.created_at);
            // A restore can give the number to another version, before or after they saw it.
            let is_same = created_at.is_some_and(|at| {
                let holdings = &self.evidence.holdings;
                holdings.restores_since(first.time).next().is_none()
                    || !holdings.is_restored_between(at.min(first.time), at.max(last.time))
            });
            if is_same || is_rotated {
                self.see_version(stored, number, read.part == Seen::Patch(number), is_rotated).await?;
                return Ok(read.provenance.is_some());
            }
            // The other role may still have the password of a version that is gone.
            if created_at.is_none() && stored.alternates() {
                self.see_version(stored, number, false, false).await?;
            }
        }
        let earlier = stored.versions.iter().filter(|version| version.created_at <= last.time);
        for number in Vec::from_iter(earlier.map(|version| version.number.get())) {
            if stored.seen.get(&number).is_none_or(|seen| !seen.is_whole) {
                self.see_version(stored, number, false, false).await?;
            }
        }
        Ok(false)
    }

    /// If the version that they read from one of `sources` is gone, a copy may still have its value. The versions of the
    /// copies that are old enough for that then count as seen. A map stays unknown, because it may have got only some keys.
    async fn see_copies(
        &mut self,
        group: &mut Group,
        sources: &[usize],
        read: &RecordedRead<'_>,
    ) -> Result<(), Unreadable> {
        let Seen::Version(number) = read.part else { return Ok(()) };
        let last = read.span.last.time;
        let versions = || sources.iter().filter_map(|&at| group.secrets.get(at)).flat_map(|it| &it.versions);
        if versions().any(|version| version.number.get() == number && version.created_at <= last) {
            return Ok(());
        }
        let replaced_at = versions().map(|version| version.created_at).filter(|at| *at > last).min();
        for (position, copy) in group.secrets.iter_mut().enumerate() {
            if sources.contains(&position) || copy.secret.format == SecretFormat::Map {
                continue;
            }
            // A copy without the history dates its first version by the time of copying.
            let old = copy.versions.iter().filter(|version| {
                version.created_at <= last
                    || version.number.get() == 1 && replaced_at.is_none_or(|at| version.created_at < at)
            });
            for number in Vec::from_iter(old.map(|version| version.number.get())) {
                self.see_version(copy, number, false, false).await?;
            }
        }
        Ok(())
    }

    /// Someone who patched a version knows only the keys that it changed.
    async fn see_version(
        &mut self,
        stored: &mut SecretHistory,
        number: u64,
        is_patch: bool,
        is_rotated: bool,
    ) -> Result<(), Unreadable> {
        let seen = stored.seen.entry(number).or_default();
        seen.is_whole |= !is_patch;
        seen.is_unproven |= !is_rotated;
        let mut values = self.digests(stored, number).await?;
        if is_patch {
            values = &values - &self.digests(stored, number.saturating_sub(1)).await?;
        }
        stored.seen.entry(number).or_default().values.extend(values);
        Ok(())
    }

    /// Returns nothing for a version that is gone.
    async fn digests(&mut self, stored: &mut SecretHistory, number: u64) -> Result<Digests, Unreadable> {
        if let Some(current) = stored.current.as_ref().filter(|_| number == stored.secret.current.get()) {
            return Ok(current.clone());
        }
        let name = &stored.secret.name;
        let permit = stored.caller.authorize(Operation::Read, &name.visible()).ok();
        let permit = permit.filter(|_| self.is_kms_available).ok_or(Unreadable)?;
        let digests = self.people.secrets.digests(&permit, name, VersionNumber::new(number)).await;
        let (digests, marks) = digests.map(Option::unwrap_or_default).map_err(|error| {
            tracing::warn!(detail = error.detail(), "offboarding cannot compare a secret: {error}");
            self.is_kms_available = !error.is_unavailability();
            Unreadable
        })?;
        stored.marks.insert(number, marks);
        Ok(digests)
    }

    async fn digests_in_grace(&mut self, stored: &mut SecretHistory) -> Result<Digests, Unreadable> {
        let mut all = Digests::new();
        for number in stored.numbers_in_grace(self.now) {
            all.extend(self.digests(stored, number).await?);
        }
        Ok(all)
    }

    /// Decrypts the current version, those in their grace period, and those that were current at a confirmation.
    async fn decrypt_current(&mut self, stored: &mut SecretHistory) {
        let number = stored.secret.current.get();
        stored.current = self.digests(stored, number).await.ok();
        stored.in_grace = self.digests_in_grace(stored).await.ok();
        for version in self.evidence.confirmations.versions(&stored.place) {
            if stored
                .versions
                .iter()
                .any(|it| (it.number.get(), it.created_at) == (version.number, version.created_at))
                && let Ok(values) = self.digests(stored, version.number).await
            {
                stored.confirmed.insert(version, values);
            }
        }
    }
}

fn item(place: Place, at: Timestamp, state: State) -> Item {
    let (step, advice) = match state {
        State::Current => {
            (CleanUpAction::Manual, "Replace the value where it was issued, and store the new one.")
        }
        State::Unverified => (
            CleanUpAction::Manual,
            "The version that they saw cannot be compared. Replace what has not changed since.",
        ),
        State::Missing => {
            (CleanUpAction::Manual, "It was deleted. Make sure that its value no longer works.")
        }
        State::Superseded | State::Used => {
            (CleanUpAction::None, "The old value is accepted until its grace period ends.")
        }
    };
    Item::new(place, "secret".to_owned(), at, (state, step, advice))
}
