//! The findings of an offboarding list, which are what an admin works through and confirms.
//!
//! A [`Finding`] gives a [`Verdict`] on one key that the person saw, such as `Unchanged` or `Rotated`. An item without
//! keys, such as a token, gets a single finding if it needs a step.

use std::collections::BTreeSet;

use hyperion_vault_api::offboarding::{KeyVerdict, OffboardingResult};
use hyperion_vault_core::time::Timestamp;

use super::evidence::Evidence;
use super::exposure::{CleanUpAction, Item, Place, State};
use crate::record::{Basis, SignOff, Verdict, VersionMark};

#[derive(Debug, Clone)]
pub struct Finding {
    pub place: Place,
    /// `None` for a whole item, and for the keys of a map that the vault cannot name.
    pub key: Option<String>,
    pub verdict: Verdict,
    pub confirmed: Option<SignOff>,
    /// Whether they saw only plain values in the key, which then needs no step.
    pub is_plain: bool,
    /// Whether it is the current value of an environment's variable, which can be marked as plain.
    pub is_markable: bool,
    pub(super) basis: Basis,
    /// The confirmed versions in which the key has the same value as now.
    pub(super) equal_versions: BTreeSet<VersionMark>,
    /// Whether the KMS failed during the comparison, so that the value may well be in use.
    pub(super) is_provisional: bool,
}

impl Verdict {
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Verdict::Unchanged => "unchanged",
            Verdict::Elsewhere => "elsewhere",
            Verdict::Unknown => "unknown",
            Verdict::Deleted => "deleted",
            Verdict::Removed => "removed",
            Verdict::Changed => "changed",
            Verdict::Rotated => "rotated",
        }
    }

    #[must_use]
    pub const fn advice(self) -> &'static str {
        match self {
            Verdict::Unchanged => {
                "It is still in use. Replace it, unless it is harmless. If you have, wait until its grace period ends."
            }
            Verdict::Elsewhere => "Another listed key still has the value that they saw. Replace it there.",
            Verdict::Unknown => "The vault cannot tell what they have. Check that it no longer works.",
            Verdict::Deleted => "Deleting a secret does not revoke it. Check that it no longer works.",
            Verdict::Removed => "Removing a key does not revoke its value. Check that it no longer works.",
            Verdict::Changed => {
                "The text differs, but a password in it may be the same. Check that the old one no longer works."
            }
            Verdict::Rotated => "The vault has replaced it.",
        }
    }

    /// Whether the vault can prove that the value is still in use.
    #[must_use]
    pub const fn is_in_use(self) -> bool {
        matches!(self, Verdict::Unchanged | Verdict::Elsewhere)
    }
}

impl Finding {
    /// Returns a finding for a whole item that has no versions.
    pub(super) fn whole(place: Place, verdict: Verdict, seen_at: Option<Timestamp>) -> Finding {
        let basis = Basis { seen_at, ..Basis::default() };
        Finding {
            place,
            key: None,
            verdict,
            confirmed: None,
            is_plain: false,
            is_markable: false,
            basis,
            equal_versions: BTreeSet::new(),
            is_provisional: false,
        }
    }

    /// Whether nothing is left to do.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        self.verdict == Verdict::Rotated || self.is_plain || self.confirmed.is_some()
    }

    #[must_use]
    pub fn advice(&self) -> &'static str {
        if self.is_plain { "It is marked as plain, so it is no secret." } else { self.verdict.advice() }
    }

    #[must_use]
    pub fn result(&self) -> OffboardingResult {
        if self.is_settled() {
            OffboardingResult::Settled
        } else if self.verdict.is_in_use() {
            OffboardingResult::ToChange
        } else {
            OffboardingResult::Unknown
        }
    }

    pub(super) fn report(&self) -> KeyVerdict {
        KeyVerdict {
            id: self.place.id(),
            key: self.key.clone(),
            verdict: self.verdict.as_str().into(),
            result: self.result(),
            settled: self.is_settled(),
            plain: self.is_plain,
            markable: self.is_markable && !self.is_plain,
            advice: self.advice().into(),
            confirmed: self.confirmed.as_ref().map(SignOff::report),
        }
    }

    /// Returns `None` for an item that needs no step, or whose keys have their own findings.
    fn of_item(item: &Item) -> Option<Finding> {
        let seen_at = match item.place {
            Place::Secret { .. } if item.state != State::Missing => return None,
            // A project's item is dated at the time of the report. Using that time would invalidate every confirmation.
            Place::Project(_) => None,
            Place::Secret { .. }
            | Place::Engine { .. }
            | Place::Token(_)
            | Place::SecretId(_)
            | Place::SecondFactor(_) => Some(item.at),
        };
        let verdict = match item.state {
            State::Current | State::Superseded => Verdict::Unchanged,
            // An item that the vault can still revoke or rotate counts as in use.
            State::Unverified if item.is_planned() => Verdict::Unchanged,
            State::Unverified | State::Used => Verdict::Unknown,
            State::Missing => Verdict::Deleted,
        };
        (!matches!(item.step, CleanUpAction::None))
            .then(|| Finding::whole(item.place.clone(), verdict, seen_at))
    }
}

/// Adds the findings for whole items to those for keys, and attaches the confirmations. Returns the worst finding for
/// each place and key, in that order.
pub(super) fn complete(mut findings: Vec<Finding>, items: &[Item], evidence: &Evidence) -> Vec<Finding> {
    findings.extend(items.iter().filter_map(Finding::of_item));
    findings.extend(
        evidence
            .holdings
            .overwritten_settings()
            .map(|(path, at)| Finding::whole(Place::route(path), Verdict::Changed, Some(at.time))),
    );
    findings.sort_by(|one, other| {
        (&one.place, &one.key, one.verdict).cmp(&(&other.place, &other.key, other.verdict))
    });
    findings.dedup_by(|later, first| {
        let is_same = later.place == first.place && later.key == first.key;
        if is_same {
            first.is_provisional |= later.is_provisional;
            first.is_plain &= later.is_plain;
            first.basis.current = first.basis.current.max(later.basis.current);
            first.basis.seen_at = first.basis.seen_at.max(later.basis.seen_at);
            first.basis.seen.append(&mut later.basis.seen);
        }
        is_same
    });
    for finding in &mut findings {
        finding.confirmed = evidence.confirmations.of(finding).cloned();
    }
    findings
}
