//! The secrets that this node has served lately, whose next keys it unwraps early (ADR 0105).
//!
//! Only a read of the current version extends the use of a secret. A write, a rotation or an early unwrap does not. The
//! key of an engine mount is a secret too.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Bound;
use std::time::Duration;

use hyperion_vault_calendar::Instant;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::secret::SealedVersion;
use parking_lot::Mutex;

/// How often per period the pending keys are offered to the cache again, because no read refreshes them. The cache makes
/// a call only late in a key's lifetime.
const PENDING_CHECKS_PER_PERIOD: u32 = 5;

/// Tells one wrapped key from another, and reveals nothing about either.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyHash(u64);

impl KeyHash {
    #[must_use]
    pub fn of(sealed: &SealedVersion) -> KeyHash {
        let mut hasher = DefaultHasher::new();
        (&sealed.kms_key_id, &sealed.wrapped_data_key).hash(&mut hasher);
        KeyHash(hasher.finish())
    }
}

/// The versions of a secret that readers need, now or next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    Current,
    /// A database may already have its password, and the promotion needs no KMS.
    Pending,
}

pub struct SecretsInUse {
    /// How long a secret stays in use after a read.
    period: Duration,
    entries_max: usize,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    entries: BTreeMap<SecretName, Entry>,
    /// Whether an entry may lack its stored key for another reason than a change of the state.
    needs_check: bool,
    pending_offered_at: Option<Instant>,
}

struct Entry {
    used_at: Instant,
    /// The keys that were last unwrapped, or tried. They may have left the cache since.
    current: Option<KeyHash>,
    pending: Option<KeyHash>,
}

impl Entry {
    fn new(used_at: Instant, current: Option<KeyHash>) -> Entry {
        Entry { used_at, current, pending: None }
    }

    fn key(&mut self, stage: Stage) -> &mut Option<KeyHash> {
        match stage {
            Stage::Current => &mut self.current,
            Stage::Pending => &mut self.pending,
        }
    }
}

impl SecretsInUse {
    #[must_use]
    pub fn new(period: Duration, entries_max: usize) -> SecretsInUse {
        SecretsInUse { period, entries_max, state: Mutex::default() }
    }

    /// Records a read, with the key that it got, if any.
    pub fn record(&self, name: &SecretName, key: Option<KeyHash>) {
        let used_at = Instant::now();
        let State { entries, needs_check, .. } = &mut *self.state.lock();
        // The version may have been replaced while the read waited for its key.
        if let Some(entry) = entries.get_mut(name) {
            *needs_check |= key.is_some_and(|key| entry.current.replace(key) != Some(key));
            *needs_check |= used_at - std::mem::replace(&mut entry.used_at, used_at) >= self.period;
            return;
        }
        // A check also makes room, by removing the secrets that are no longer in use.
        *needs_check = true;
        if entries.len() < self.entries_max {
            entries.insert(name.clone(), Entry::new(used_at, key));
        }
    }

    /// Puts `to` in use for as long as `from` is.
    pub fn follow_move(&self, from: &SecretName, to: &SecretName) {
        let entries = &mut self.state.lock().entries;
        let Some(moved) = entries.get(from).map(|entry| entry.used_at) else { return };
        if entries.len() >= self.entries_max {
            entries.remove(from);
        }
        let used_at = entries.get(to).map_or(moved, |entry| entry.used_at.max(moved));
        entries.insert(to.clone(), Entry::new(used_at, None));
    }

    #[must_use]
    pub fn contains(&self, name: &SecretName) -> bool {
        self.state.lock().entries.get(name).is_some_and(|entry| self.is_live(entry))
    }

    /// Whether the secret is in use, and nobody has unwrapped this key yet.
    #[must_use]
    pub fn lacks(&self, name: &SecretName, stage: Stage, key: KeyHash) -> bool {
        let entries = &mut self.state.lock().entries;
        entries.get_mut(name).is_some_and(|entry| self.is_live(entry) && *entry.key(stage) != Some(key))
    }

    /// Records an early unwrap, or with `None`, that it must be repeated.
    pub fn set_key(&self, name: &SecretName, stage: Stage, key: Option<KeyHash>) {
        let state = &mut *self.state.lock();
        if let Some(entry) = state.entries.get_mut(name) {
            *entry.key(stage) = key;
            state.needs_check |= key.is_none();
        }
    }

    /// Whether a read, a failed unwrap or the age of a pending key is a reason to compare the keys with the stored ones.
    pub fn take_needs_check(&self) -> bool {
        let state = &mut *self.state.lock();
        if state.pending_offered_at.is_none_or(|at| at.elapsed() >= self.period / PENDING_CHECKS_PER_PERIOD) {
            state.pending_offered_at = Some(Instant::now());
            for entry in state.entries.values_mut() {
                state.needs_check |= entry.pending.take().is_some();
            }
        }
        std::mem::take(&mut state.needs_check)
    }

    /// Returns the name that follows `last`. It may have just gone out of use.
    #[must_use]
    pub fn next_after(&self, last: Option<&SecretName>) -> Option<SecretName> {
        let range = (last.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        self.state.lock().entries.range::<SecretName, _>(range).next().map(|(name, _)| name.clone())
    }

    /// Forgets the secret unless it is in use, and returns whether it is.
    pub fn keep_if_in_use(&self, name: &SecretName) -> bool {
        let entries = &mut self.state.lock().entries;
        let is_live = entries.get(name).is_some_and(|entry| self.is_live(entry));
        if !is_live {
            entries.remove(name);
        }
        is_live
    }

    fn is_live(&self, entry: &Entry) -> bool {
        entry.used_at.elapsed() < self.period
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const PERIOD: Duration = Duration::from_secs(300);
    const CURRENT: KeyHash = KeyHash(1);
    const NEXT: KeyHash = KeyHash(2);

    /// Regression test: followers lost the key of a rotation that stayed pending for longer than the cache's lifetime.
    #[tokio::test(start_paused = true)]
    async fn pending_key_stays_ready_while_its_secret_is_in_use() {
        let in_use = SecretsInUse::new(PERIOD, 10);
        let name = SecretName::parse("db").unwrap();
        let is_due_after_read = || {
            in_use.record(&name, Some(CURRENT));
            (in_use.take_needs_check(), in_use.lacks(&name, Stage::Pending, NEXT))
        };
        for _ in 0..3 {
            assert_eq!(is_due_after_read(), (true, true));
            in_use.set_key(&name, Stage::Pending, Some(NEXT));
            advance(PERIOD / 10).await;
            assert_eq!(is_due_after_read(), (false, false));
            advance(PERIOD / 10).await;
        }
        // It must not expire between two reads either.
        for _ in 0..4 {
            assert!(in_use.take_needs_check() && in_use.lacks(&name, Stage::Pending, NEXT));
            in_use.set_key(&name, Stage::Pending, Some(NEXT));
            advance(PERIOD / 5).await;
        }
        advance(PERIOD).await;
        assert!(!in_use.lacks(&name, Stage::Pending, KeyHash(3)));
    }

    #[tokio::test(start_paused = true)]
    async fn full_list_admits_a_secret_once_another_is_out_of_use() {
        let in_use = SecretsInUse::new(PERIOD, 1);
        let [old, new] = ["old", "new"].map(|name| SecretName::parse(name).unwrap());
        in_use.record(&old, Some(CURRENT));
        in_use.record(&new, Some(CURRENT));
        assert!(in_use.keep_if_in_use(&old) && !in_use.contains(&new));
        advance(PERIOD).await;
        assert!(!in_use.keep_if_in_use(&old));
        in_use.record(&new, Some(CURRENT));
        assert!(in_use.lacks(&new, Stage::Current, NEXT));
    }
}
