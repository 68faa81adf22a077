//! Property tests that compare random command sequences with a storage-independent model of versioning.

use proptest::prelude::*;

use super::*;
use crate::auth::SecretsMount;
use crate::state::command::secret_rows;
use crate::state::content::{self, ContentRecord};
use crate::state::slot::InSlot;
use crate::state::{CorruptRow, discard_damaged_secrets};
use crate::state::{Slot, StateFault};
use crate::token::TokenFingerprint;
use crate::wrap::{WrapEpoch, wrapped_fingerprint};

const NAMES: [&str; 3] = ["a", "a/b", "ab"];
const MAX: u64 = 3;

/// The expected state after the steps run so far.
#[derive(Clone, Default)]
struct Model {
    secrets: BTreeMap<SecretName, Versions>,
}

#[derive(Clone, Default)]
struct Versions {
    grace_ms: u64,
    life_ms: Option<u64>,
    current: u64,
    /// Number of past versions to retain.
    max: usize,
    known: BTreeMap<u64, Expected>,
}

#[derive(Clone)]
struct Expected {
    mark: u8,
    /// When the version was superseded, and whether histories were enabled at the time.
    superseded_at: Option<(u64, bool)>,
    deleted_at: Option<u64>,
    is_destroyed: bool,
}

impl Versions {
    fn write(&mut self, mark: u8, now: u64, has_histories: bool) {
        if let Some(version) = self.known.get_mut(&self.current) {
            version.superseded_at = Some((now, has_histories));
        }
        self.current += 1;
        let deleted_at = self.life_ms.map(|lifetime| now + lifetime);
        let added = Expected { mark, superseded_at: None, deleted_at, is_destroyed: false };
        self.known.insert(self.current, added);
    }

    fn is_past(&self, version: &Expected, now: u64) -> bool {
        version.superseded_at.is_some_and(|(at, _)| version.is_destroyed || at + self.grace_ms <= now)
    }

    fn is_live(version: &Expected, now: u64) -> bool {
        !version.is_destroyed && version.deleted_at.is_none_or(|at| now < at)
    }

    fn accepted(&self, now: u64) -> Vec<u8> {
        let accepted =
            self.known.values().filter(|one| Versions::is_live(one, now) && !self.is_past(one, now));
        accepted.map(|version| version.mark).collect()
    }

    /// Returns the past versions that must still be readable: those within the retention limit that were superseded
    /// after histories were enabled.
    fn readable(&self, now: u64) -> Vec<(u64, u8)> {
        let past = self.known.iter().rev().filter(|(_, version)| self.is_past(version, now)).take(self.max);
        let kept =
            past.filter(|(_, version)| version.superseded_at.is_some_and(|(_, has_histories)| has_histories));
        kept.filter(|(_, one)| Versions::is_live(one, now)).map(|(number, one)| (*number, one.mark)).collect()
    }
}

#[derive(Debug, Clone)]
enum Step {
    Create { name: usize, grace_secs: u64, life_secs: u64, is_automatic: bool },
    Write(usize),
    Rotate(usize),
    Delete(usize, u64),
    Undelete(usize, u64),
    Destroy(usize, u64),
    Remove(usize),
    Hide(usize),
    UndeleteSecret(usize),
    Copy { from: usize, to: usize, moves: bool },
    Expire,
    Wait(u64),
    Restore,
    Rewrap,
    Raise,
}

fn step() -> impl Strategy<Value = Step> {
    let name = 0..NAMES.len();
    prop_oneof![
        3 => (name.clone(), 0..3_u64, 0..3_u64, any::<bool>()).prop_map(|(name, grace, lifetime, is_automatic)| {
            Step::Create { name, grace_secs: grace * 20, life_secs: lifetime * 50, is_automatic }
        }),
        8 => name.clone().prop_map(Step::Write),
        3 => name.clone().prop_map(Step::Rotate),
        2 => (name.clone(), 0..6_u64).prop_map(|(name, back)| Step::Delete(name, back)),
        2 => (name.clone(), 0..6_u64).prop_map(|(name, back)| Step::Undelete(name, back)),
        1 => (name.clone(), 0..6_u64).prop_map(|(name, back)| Step::Destroy(name, back)),
        1 => name.clone().prop_map(Step::Remove),
        2 => name.clone().prop_map(Step::Hide),
        2 => name.clone().prop_map(Step::UndeleteSecret),
        2 => (name.clone(), name, any::<bool>()).prop_map(|(from, to, moves)| Step::Copy { from, to, moves }),
        2 => Just(Step::Expire),
        4 => (1..30_000_u64).prop_map(Step::Wait),
        1 => Just(Step::Restore),
        1 => Just(Step::Rewrap),
        2 => Just(Step::Raise),
    ]
}

impl Vault {
    pub(super) fn back_up(&self) -> Vec<ContentRecord> {
        let mut records = Vec::new();
        content::walk(&visible_rows(&self.rows), &mut |record| {
            records.push(record);
            Ok::<(), StateFault>(())
        })
        .unwrap();
        records
    }

    /// Restores `records` as [`caller`], which must be an admin token.
    pub(super) fn restore(&mut self, id: [u8; 16], prefix: Option<&str>, records: Vec<ContentRecord>) {
        let prefix = prefix.map(str::to_owned);
        self.run(Command::BeginRestore(BeginRestore { id, prefix, revive_tokens: false, is_exact: None }))
            .unwrap();
        self.run(Command::StageRecords(StageRecords { id, chunk: 0, records })).unwrap();
        self.run(Command::SwitchRestore(SwitchRestore {
            id,
            chunks: 1,
            caller: caller(),
            merges_with: None,
        }))
        .unwrap();
        self.run(Command::SweepRestore(SweepRestore {})).unwrap();
    }
}

struct Run {
    vault: Vault,
    model: Model,
    mark: u8,
}

impl Run {
    fn at_level(level: u32) -> Run {
        let mut vault = Vault::at_level(level);
        vault.run(Command::Bootstrap(Bootstrap { fingerprint: caller(), mac: None })).unwrap();
        Run { vault, model: Model::default(), mark: 0 }
    }

    fn has_histories(&self) -> bool {
        meta::feature_level(&self.vault.rows).unwrap() >= HISTORY_SINCE
    }

    fn step(&mut self, step: Step) {
        self.mark = self.mark.wrapping_add(1);
        let (mark, now) = (self.mark, self.vault.now_ms);
        match step {
            Step::Wait(ms) => self.vault.now_ms += ms,
            Step::Raise => self.vault.raise(HISTORY_SINCE),
            Step::Expire => drop(self.vault.expire()),
            Step::Restore => self.restore(),
            Step::Rewrap => self.rewrap(),
            Step::Create { name, grace_secs, life_secs, is_automatic } => {
                self.create(NAMES[name], grace_secs, life_secs, is_automatic);
            }
            Step::Write(name) => self.on(NAMES[name], |run, name, _| {
                let has_histories = run.has_histories();
                run.vault.write(name, mark).unwrap();
                run.expected(name).write(mark, now, has_histories);
            }),
            Step::Rotate(name) => self.on(NAMES[name], |run, name, secret| {
                let Secret { name: own, id, current, .. } = secret;
                let rotate =
                    RotateSecret { name: own, id, expected: current, sealed: sealed(mark), author: None };
                let has_histories = run.has_histories();
                if run.vault.secret(Command::RotateSecret(rotate)).is_ok() {
                    run.expected(name).write(mark, now, has_histories);
                }
            }),
            Step::Remove(name) => self.on(NAMES[name], |run, name, _| {
                run.vault.run(Command::DeleteSecret(DeleteSecret { name: secret_name(name) })).unwrap();
                run.model.secrets.remove(&secret_name(name));
            }),
            later if self.has_histories() => self.later_step(later),
            _ => {}
        }
        if meta::feature_level(&self.vault.rows).unwrap() < HISTORY_SINCE {
            assert!(
                !self.vault.rows.keys().any(|key| (16..19).contains(&key[0])),
                "older members do not support these rows"
            );
        }
    }

    /// Runs a step that requires history support.
    fn later_step(&mut self, step: Step) {
        let now = self.vault.now_ms;
        let change = |name: usize, back: u64, which: usize, act: fn(&mut Expected, u64)| {
            move |run: &mut Run| {
                run.on(NAMES[name], |run, name, secret| {
                    let number = secret.current.get().saturating_sub(back);
                    let mut lists: [&[u64]; 3] = [&[], &[], &[]];
                    let numbers = [number];
                    lists[which] = &numbers;
                    run.vault.change(name, lists).unwrap();
                    let version = run.expected(name).known.get_mut(&number);
                    if let Some(version) = version.filter(|version| !version.is_destroyed) {
                        act(version, now);
                    }
                });
            }
        };
        match step {
            Step::Delete(name, back) => change(name, back, 0, |version, now| {
                version.deleted_at = Some(version.deleted_at.map_or(now, |at| at.min(now)));
            })(self),
            Step::Undelete(name, back) => change(name, back, 1, |version, now| {
                version.deleted_at = version.deleted_at.filter(|at| now < *at);
            })(self),
            Step::Destroy(name, back) => {
                change(name, back, 2, |version, _| version.is_destroyed = true)(self)
            }
            Step::Hide(name) => self.on(NAMES[name], |run, name, _| {
                let hidden = run.vault.hide(name).unwrap();
                let versions = run.model.secrets.remove(&secret_name(name)).unwrap();
                run.model.secrets.insert(hidden, versions);
            }),
            Step::UndeleteSecret(name) => {
                let deleted =
                    secrets::deleted_by_name(&self.vault.rows, &secret_name(NAMES[name]), None, 1).unwrap();
                if let Some(Secret { name, .. }) = deleted.first()
                    && self.vault.undelete(name).is_ok()
                {
                    let versions = self.model.secrets.remove(name).unwrap();
                    self.model.secrets.insert(name.visible(), versions);
                }
            }
            Step::Copy { from, to, moves } => self.on(NAMES[from], |run, from, _| {
                if run.vault.copy(from, NAMES[to], moves).is_ok() {
                    let versions = run.expected(from).clone();
                    run.model.secrets.insert(secret_name(NAMES[to]), versions);
                    if moves {
                        run.model.secrets.remove(&secret_name(from));
                    }
                }
            }),
            _ => unreachable!(),
        }
    }

    fn on(&mut self, name: &'static str, act: impl FnOnce(&mut Run, &'static str, Secret)) {
        if let Some(secret) = secrets::get(&self.vault.rows, &secret_name(name)).unwrap() {
            act(self, name, secret);
        }
    }

    fn expected(&mut self, name: &str) -> &mut Versions {
        self.model.secrets.get_mut(&secret_name(name)).unwrap()
    }

    fn create(&mut self, name: &'static str, grace_secs: u64, life_secs: u64, is_automatic: bool) {
        let (mark, now, has_histories) = (self.mark, self.vault.now_ms, self.has_histories());
        let lifetime = (life_secs > 0 && !is_automatic && has_histories).then_some(life_secs);
        let create = |create: &mut CreateSecret| {
            create.grace_period = Seconds::new(grace_secs);
            if is_automatic {
                automatic(create);
            }
            if has_histories {
                let delete_after = lifetime.map(Seconds::new);
                create.history = settings(MAX).map(|settings| HistorySettings { delete_after, ..settings });
            }
        };
        if self.vault.create_as(name, mark, create).is_ok() {
            let kept = if is_automatic { 0 } else { usize::from(PAST_VERSIONS_DEFAULT) };
            let max = if has_histories { usize::try_from(MAX).unwrap() } else { kept };
            let life_ms = lifetime.map(|secs| secs * 1_000);
            let mut versions = Versions { grace_ms: grace_secs * 1_000, life_ms, max, ..Versions::default() };
            versions.write(mark, now, has_histories);
            self.model.secrets.insert(secret_name(name), versions);
        }
    }

    /// Backs up and restores the current state, asserting that data and indexes are unchanged.
    fn restore(&mut self) {
        let (before, records) = (visible_rows(&self.vault.rows), self.vault.back_up());
        self.vault.restore([self.mark; 16], None, records);
        let after = visible_rows(&self.vault.rows);
        let is_content = |(key, _): &(&Vec<u8>, &Vec<u8>)| key[0] != 1;
        assert!(before.iter().filter(is_content).eq(after.iter().filter(is_content)));
        // Undo the slot switch, because the test helpers read the first slot directly.
        self.vault.rows = before;
    }

    /// Rewraps every data key, including those of past, deleted and hidden versions.
    fn rewrap(&mut self) {
        let target = WrapEpoch { kms_key_id: "k".to_owned(), rotation_at: Some(self.vault.now()) };
        let begun = self.vault.run(Command::BeginRewrap(BeginRewrap { target: target.clone() }));
        let Ok(Effect::RewrapBegun { number: pass }) = begun else { panic!("{begun:?}") };
        let pending = wraps::pending(&self.vault.rows, &target, None, 1_000).unwrap();
        let rewrapped = pending.into_iter().map(|wrap| {
            let stored = versions::get(&self.vault.rows, &wrap.name, wrap.version).unwrap().unwrap();
            let replaces = wrapped_fingerprint(&stored.sealed.wrapped_data_key);
            let key = RewrappedKey { replaces, kms_key_id: "k".to_owned(), wrapped: vec![self.mark; 9] };
            RewrappedVersion { name: wrap.name, version: wrap.version, key }
        });
        let (versions, integrity_key) = (rewrapped.collect(), None);
        let rewrap = RewrapKeys { pass, versions, integrity_key, scanned: 0, failed: 0 };
        self.vault.run(Command::RewrapKeys(rewrap)).unwrap();
        let ended = self.vault.run(Command::EndRewrap(EndRewrap { pass }));
        assert!(matches!(ended, Ok(Effect::RewrapEnded(ended)) if ended.complete));
    }

    fn check(&self) {
        self.vault.check();
        let (rows, now) = (&self.vault.rows, self.vault.now());
        let existing = secrets::page_all(rows, "", None, 1_000).unwrap();
        let existing: Vec<_> = existing
            .into_iter()
            .filter(|one| one.hidden.as_ref().is_none_or(|hidden| !hidden.is_copy))
            .collect();
        assert_eq!(existing.len(), self.model.secrets.len());
        for secret in existing {
            if let Some(history) = histories::get(rows, &secret.name).unwrap() {
                let past = history.versions.iter().filter(|version| version.has_expired).count();
                assert!(
                    past <= usize::from(history.versions_max(secret.kind, &SecretsMount::default()).get()),
                    "{past}"
                );
            }
            let expected = &self.model.secrets[&secret.name];
            let accepted = if secret.hidden.is_some() { vec![] } else { expected.accepted(now.as_unix_ms()) };
            let live = versions::live(rows, &secret, now).unwrap();
            assert_eq!(live.iter().map(|(_, one)| one.sealed.ciphertext[0]).collect::<Vec<_>>(), accepted);
            for (number, mark) in expected.readable(now.as_unix_ms()) {
                let found = versions::find(rows, &secret, VersionNumber::new(number), now).unwrap().unwrap();
                assert_eq!((found.state, found.version.unwrap().sealed.ciphertext[0]), (Past, mark));
            }
        }
    }
}

pub(super) fn caller() -> TokenFingerprint {
    TokenFingerprint::of(b"caller")
}

fn visible_rows(rows: &Table) -> Table {
    Slot::in_use(rows).unwrap().visible_rows(rows.clone().into_iter().collect()).into_iter().collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn versioning_matches_model(
        is_upgraded: bool,
        steps in prop::collection::vec(step(), 1..50),
    ) {
        let mut run = Run::at_level(if is_upgraded { HISTORY_SINCE - 1 } else { HISTORY_SINCE });
        for step in steps {
            run.step(step);
            run.check();
        }
    }

    /// Discarding a secret with a flipped bit in any of its rows leaves the same state as deleting it.
    #[test]
    fn salvage_matches_deletion(
        steps in prop::collection::vec(step(), 10..40),
        (row, byte) in any::<(prop::sample::Index, prop::sample::Index)>(),
    ) {
        let mut run = Run::at_level(HISTORY_SINCE);
        steps.into_iter().for_each(|step| run.step(step));
        let mut salvaged = run.vault.rows.clone();
        let of_secret = |key: &&Vec<u8>| CorruptRow::detect(key, &[]).unwrap().is_of_secret();
        let keys: Vec<_> = run.vault.rows.keys().filter(of_secret).collect();
        prop_assume!(!keys.is_empty());
        let (mut key, mut value) = salvaged.remove_entry(*row.get(&keys)).unwrap();
        // The last byte of the key, or any byte of the value.
        let at = byte.index(value.len() + 1);
        *value.get_mut(at).or(key.last_mut()).unwrap() ^= 0x80;
        salvaged.insert(key.clone(), value);

        let discarded = Vec::from_iter(discard_damaged_secrets(&mut salvaged, &[key]).unwrap());
        let [name] = discarded.try_into().unwrap();
        let secret = secrets::get(&visible_rows(&run.vault.rows), &name).unwrap().unwrap();
        secret_rows::remove(&mut InSlot::in_use(&mut run.vault.rows).unwrap(), &secret).unwrap();
        prop_assert_eq!(salvaged, run.vault.rows);
    }
}
