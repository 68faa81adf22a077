//! Suspects the source and the copies of a secret that a person saw, once that secret is gone and can't be compared.

use std::collections::BTreeSet;

use hyperion_vault_core::project::ProjectId;
use hyperion_vault_core::time::Timestamp;

use super::{Environments, Member, Seen, Stored, Trace, UNSPECIFIED_SLACK};

/// A secret of a family.
pub(super) struct Relative<'a> {
    pub trace: &'a Trace,
    /// The project in which they saw it, if [`Environments`] compares the other secrets there.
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

/// A version that is gone may have held any value that the family had when its secret last took part in a copy. That value
/// may have been passed on by other secrets that are gone, so the last copy of any of them counts.
pub(super) fn suspect_copies(family: &mut [Relative<'_>], environments: &Environments) {
    let (gone, present): (Vec<_>, Vec<_>) = family.iter_mut().partition(|relative| relative.is_gone());
    let Some(copied_at) = gone.iter().filter_map(|relative| relative.trace.copied_at).max() else { return };
    let sightings =
        BTreeSet::from_iter(present.iter().map(|relative| relative.trace).flat_map(|trace| &trace.seen));
    let is_comparable = |trace: &Trace| {
        trace.seen.iter().all(|(part, at)| trace.shares(*part) && sightings.contains(&(part, at)))
    };
    let lost =
        gone.iter().filter(|relative| relative.trace.copied_at.is_some() && !is_comparable(relative.trace));
    let lost_in = BTreeSet::from_iter(lost.map(|relative| relative.project));
    for Member { stored, .. } in present.into_iter().filter_map(|relative| relative.member.as_mut()) {
        let is_outside = |id: ProjectId| !environments.is_in(id, &stored.secret.name);
        if lost_in.iter().any(|project| project.is_none_or(is_outside)) {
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
