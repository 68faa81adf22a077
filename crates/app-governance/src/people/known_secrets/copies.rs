//! Suspects the source and the copies of a secret that a person saw, once that secret is gone and can't be compared.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_core::project::ProjectId;
use hyperion_vault_core::time::Timestamp;

use super::{Environments, Member, Seen, Stored, Trace, UNSPECIFIED_SLACK};

/// A secret of a family.
pub(super) struct Relative<'a> {
    pub trace: &'a Trace,
    /// The project in which they saw it. [`Environments`] compares the other secrets there.
    pub project: Option<ProjectId>,
    /// The secret that has its path now.
    pub member: Option<Member>,
}

impl Relative<'_> {
    /// Whether its path is vacant, or has a secret with another history.
    fn is_gone(&self) -> bool {
        let Some(Member { stored, .. }) = &self.member else { return true };
        let is_other_version = |(part, at): (&Seen, &Timestamp)| {
            let (Seen::Version(number) | Seen::Patch(number)) = *part else { return false };
            number > stored.secret.current.get()
                || stored.mark(number).is_some_and(|version| version.created_at > at.plus(UNSPECIFIED_SLACK))
        };
        self.trace.is_displaced
            || stored.predecessor_seen_at.is_some()
            || self.trace.seen.iter().any(is_other_version)
    }
}

/// A version that is gone may have held any value that the family had when its secret last took part in a copy.
pub(super) fn suspect_copies(family: &mut [Relative<'_>], environments: &Environments) {
    let (gone, present): (Vec<_>, Vec<_>) = family.iter_mut().partition(|relative| relative.is_gone());
    if gone.is_empty() {
        return;
    }
    let sightings =
        BTreeSet::from_iter(present.iter().map(|relative| relative.trace).flat_map(|trace| &trace.seen));
    let mut last_copies = BTreeMap::new();
    for Relative { trace, project, .. } in gone {
        let is_comparable =
            trace.seen.iter().all(|(part, at)| trace.shares(*part) && sightings.contains(&(part, at)));
        if !is_comparable {
            let last = last_copies.entry(*project).or_insert(None);
            *last = trace.copied_at.max(*last);
        }
    }
    for Member { stored, .. } in present.into_iter().filter_map(|relative| relative.member.as_mut()) {
        let outside = last_copies.iter().filter(|(project, _)| {
            project.is_none_or(|project| !environments.is_in(project, &stored.secret.name))
        });
        if let Some(copied_at) = outside.filter_map(|(_, copied_at)| *copied_at).max() {
            stored.suspect_until(copied_at);
        }
    }
}

impl Stored {
    /// The first version always counts. It stands for those that were pruned, and for a later copy without history.
    fn suspect_until(&mut self, at: Timestamp) {
        let earlier = self.history().filter(|version| version.created_at <= at.plus(UNSPECIFIED_SLACK));
        let numbers = Vec::from_iter(earlier.map(|version| version.number.get()).chain([1]));
        self.suspected.extend(numbers.into_iter().map(|number| (number, false)));
    }
}
