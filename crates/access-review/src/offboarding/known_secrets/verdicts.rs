//! Gives a [`Verdict`] to each key that a person saw in a secret.
//!
//! Only a rotation by the vault proves that the old value no longer works. An edit does not: a changed connection
//! string may contain the same password, and a replaced API key may never have been revoked.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_app::secrets::annotations::Annotations;
use hyperion_vault_app::secrets::digests::Digests;
use hyperion_vault_core::policy::Operation;
use hyperion_vault_core::secret::SecretKind;
use hyperion_vault_core::time::Timestamp;

use super::{CleanUpAction, Finding, Hashes, Item, SecretHistory, State, item};
use crate::offboarding::confirmations::Confirmations;
use crate::record::{Basis, Verdict};

/// The results for the secrets that were compared so far.
#[derive(Default)]
pub(super) struct Results {
    pub items: Vec<Item>,
    findings: Vec<(Finding, Values)>,
}

#[derive(Default)]
struct Values {
    /// What they saw in this key.
    seen: Hashes,
    /// What they saw anywhere, and this key still has.
    in_use: Hashes,
}

/// What is known about one key.
struct Key {
    verdict: Verdict,
    seen_versions: BTreeSet<u64>,
    values: Values,
}

#[derive(Default)]
struct Keys(BTreeMap<Option<String>, Key>);

impl Keys {
    /// Records a verdict for a key. If the key already has one, the worse of the two is kept.
    fn note(&mut self, name: Option<String>, verdict: Verdict) -> &mut Key {
        let new = Key { verdict, seen_versions: BTreeSet::new(), values: Values::default() };
        let key = self.0.entry(name).or_insert(new);
        key.verdict = key.verdict.min(verdict);
        key
    }
}

impl Results {
    /// Adds the findings for a secret's keys, and an item if it has or may have one of the `known` values.
    pub(super) fn add(&mut self, stored: &SecretHistory, known: &Hashes, now: Timestamp) {
        let in_use = stored.assess(known, now);
        let is_in_grace = in_use.as_ref().is_some_and(|item| item.state == State::Superseded);
        let mut keys = stored.seen_keys();
        for name in stored.keys_in_grace(known, now) {
            keys.note(name, Verdict::Unchanged);
        }
        for (name, hash) in stored.current.iter().flatten().filter(|(_, hash)| known.contains(hash)) {
            // If they saw a secret before the key became plain, that secret decides the verdict.
            if !stored.is_plain_now(name.as_ref()) || stored.saw_only_plain(name.as_ref()) {
                keys.note(name.clone(), Verdict::Unchanged).values.in_use.insert(*hash);
            }
        }
        if let Some(whole) = in_use.as_ref().filter(|item| item.keys.is_empty() && !is_in_grace) {
            // What the vault can still rotate counts as in use, or a confirmation would cancel the rotation.
            let is_in_use = whole.state == State::Current || whole.is_planned();
            keys.note(None, if is_in_use { Verdict::Unchanged } else { Verdict::Unknown });
        }
        self.findings.extend(keys.0.into_iter().map(|(name, key)| stored.finding(name, key)));
        self.items.extend(in_use);
        if let Some(at) = stored.unknown_at {
            self.items.push(item(stored.place.clone(), stored.at, State::Unverified));
            self.findings
                .push((Finding::whole(stored.place.clone(), Verdict::Unknown, Some(at)), Values::default()));
        }
    }

    /// Returns the results. A key whose old value is still in use in another key gets the verdict `Elsewhere`, unless
    /// that other key is plain, or an admin has confirmed it as harmless.
    pub(super) fn finish(
        self,
        confirmations: &Confirmations,
        is_kms_available: bool,
    ) -> (Vec<Item>, Vec<Finding>) {
        let is_confirmed = |finding: &Finding| confirmations.of(finding).is_some();
        let mut in_use = Hashes::new();
        let mut harmful = Hashes::new();
        for (finding, values) in &self.findings {
            in_use.extend(&values.in_use);
            if !finding.is_plain && !is_confirmed(finding) {
                harmful.extend(&values.in_use);
            }
        }
        let findings = self.findings.into_iter().map(|(finding, values)| {
            let own = finding.verdict;
            let shared = Finding {
                verdict: own.min(Verdict::Elsewhere),
                is_provisional: !is_kms_available,
                ..finding
            };
            // If this key was itself confirmed with the verdict `Elsewhere`, keep that verdict, because a change would
            // reopen it.
            let others = if is_confirmed(&shared) { &in_use } else { &harmful };
            if values.seen.is_disjoint(others) { Finding { verdict: own, ..shared } } else { shared }
        });
        (self.items, findings.collect())
    }
}

impl SecretHistory {
    fn current_marks(&self) -> Option<&Annotations> {
        self.marks.get(&self.secret.current.get())
    }

    fn is_plain_now(&self, key: Option<&String>) -> bool {
        self.current_marks().zip(key).is_some_and(|(marks, key)| marks.is_plain(key))
    }

    /// Whether the key is plain, and its mark covers each value that they saw in it.
    fn saw_only_plain(&self, key: Option<&String>) -> bool {
        let Some(current) = self.current.as_ref().filter(|_| self.is_plain_now(key)) else { return false };
        let Some((marks, key)) = self.current_marks().zip(key) else { return false };
        let unmarked = Annotations::default();
        self.seen.iter().all(|(number, seen)| {
            let is_current = values_of(&seen.values, Some(key.as_str()))
                .all(|hash| current.contains(&(Some(key.clone()), *hash)));
            marks.covers(key, (self.marks.get(number).unwrap_or(&unmarked), key.as_str()), is_current)
        })
    }

    /// Returns the keys in which a version in its grace period has, or may have, a secret that they saw. A version that they
    /// did not read can have the same value, as in a copy. `None` stands for the whole secret.
    fn keys_in_grace(&self, known: &Hashes, now: Timestamp) -> Vec<Option<String>> {
        if self.current.is_none() {
            return Vec::new();
        }
        let is_unidentified = |number| self.seen.get(number).is_some_and(|seen| seen.values.is_empty());
        match &self.in_grace {
            Some(values) if !self.numbers_in_grace(now).iter().any(is_unidentified) => values
                .iter()
                .filter(|(key, hash)| known.contains(hash) && !self.saw_only_plain(key.as_ref()))
                .map(|(key, _)| key.clone())
                .collect(),
            _ => vec![None],
        }
    }

    /// Returns the secret's item, or `None` if nothing that the person saw is in use.
    fn assess(&self, known: &Hashes, now: Timestamp) -> Option<Item> {
        let secrets = self.current.iter().flatten().filter(|(key, _)| !self.is_plain_now(key.as_ref()));
        let in_use = Vec::from_iter(secrets.filter(|(_, hash)| known.contains(hash)));
        let is_current_seen = self.current.is_none() && self.seen.contains_key(&self.secret.current.get());
        let state = if !in_use.is_empty() || is_current_seen || self.knows_other_role() {
            State::Current
        } else if self.current.is_none() {
            State::Unverified
        } else {
            (!self.keys_in_grace(known, now).is_empty()).then_some(State::Superseded)?
        };
        let mut item = item(self.place.clone(), self.at, state);
        item.keys =
            Vec::from_iter(BTreeSet::from_iter(in_use.into_iter().filter_map(|(key, _)| key.clone())));
        if state == State::Current && !self.is_seen {
            item.advice = "They saw the same value in another secret. Replace it here too.";
        }
        if self.secret.kind == SecretKind::Automatic
            && state != State::Superseded
            && let Ok(permit) = self.caller.authorize(Operation::Rotate, &self.secret.name)
        {
            item.step = CleanUpAction::RotateSecret(permit);
            item.advice = if self.alternates() {
                "Its two roles take two rotations. Its clients must read the new value after each."
            } else {
                "Its clients must read the new value."
            };
        }
        Some(item)
    }

    /// Returns a first verdict for each key that the person saw, which is `rotated` where that is proven.
    /// [`Results::add`] overrides it if the key still has a value that they saw.
    fn seen_keys(&self) -> Keys {
        let mut keys = Keys::default();
        for (&number, seen) in &self.seen {
            if !seen.is_unproven {
                keys.note(None, Verdict::Rotated)
                    .values
                    .seen
                    .extend(seen.values.iter().map(|(_, hash)| hash));
            }
            let Some(current) = self.current.as_ref().filter(|_| seen.is_unproven) else { continue };
            for (name, hash) in &seen.values {
                let exists = values_of(current, name.as_deref()).next().is_some();
                let key = keys.note(name.clone(), if exists { Verdict::Changed } else { Verdict::Removed });
                key.seen_versions.insert(number);
                key.values.seen.insert(*hash);
            }
        }
        keys
    }

    fn finding(&self, name: Option<String>, key: Key) -> (Finding, Values) {
        let is_equal = |earlier: &Digests| match (&self.current, &name) {
            (Some(current), Some(name)) => values_of(current, Some(name)).eq(values_of(earlier, Some(name))),
            (Some(current), None) => current == earlier,
            (None, _) => false,
        };
        let equal_versions =
            self.confirmed.iter().filter(|(_, values)| is_equal(values)).map(|(mark, _)| *mark).collect();
        // Further rotations must not reopen another finding about the same secret.
        let current = self.mark(self.secret.current.get()).filter(|_| key.verdict != Verdict::Rotated);
        let basis = Basis { current, seen: key.seen_versions, seen_at: None };
        let is_plain = self.saw_only_plain(name.as_ref());
        let whole = Finding::whole(self.place.clone(), key.verdict, None);
        (Finding { key: name, is_plain, basis, equal_versions, ..whole }, key.values)
    }
}

fn values_of<'a>(digests: &'a Digests, key: Option<&str>) -> impl Iterator<Item = &'a [u8; 32]> + use<'a> {
    let key = key.map(str::to_owned);
    digests.range((key.clone(), [0; 32])..=(key, [u8::MAX; 32])).map(|(_, hash)| hash)
}
