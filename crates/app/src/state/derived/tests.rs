#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};

use hyperion_vault_core::state::table::Tag;
use hyperion_vault_core::state::{RawRow, Rows, StorageFault};

use super::*;

fn view_of(rows: &[(&str, &str)]) -> View {
    let rows = rows.iter().map(|(key, value)| (key.as_bytes().to_vec(), value.as_bytes().to_vec()));
    Arc::new(rows.collect::<BTreeMap<_, _>>())
}

/// Caches a value that depends on the rows `a` and `b`, and on those from `m` to `n`.
fn derive(cache: &DerivedCache<u32, u32>, key: u32, view: &View) {
    let recording = Recording::of(view);
    let rows = recording.view();
    let _ = (rows.get(b"a"), rows.get(b"b"), rows.scan(b"m", Some(b"n"), 10));
    cache.insert(key, Arc::new(key), recording);
}

#[test]
fn value_is_returned_only_for_identical_reads() {
    let (cache, first) = (DerivedCache::new(10_000), view_of(&[("a", "1"), ("m1", "1")]));
    derive(&cache, 7, &first);
    let cases = [
        ("unrelated row", &[("a", "1"), ("m1", "1"), ("z", "1")][..], true),
        ("changed row", &[("a", "2"), ("m1", "1")], false),
        ("removed row", &[("m1", "1")], false),
        ("row that was missing", &[("a", "1"), ("b", "1"), ("m1", "1")], false),
        ("new row in the range", &[("a", "1"), ("m1", "1"), ("m2", "1")], false),
        ("changed row in the range", &[("a", "1"), ("m1", "2")], false),
        ("same rows", &[("a", "1"), ("m1", "1")], true),
    ];
    for (case, rows, is_hit) in cases {
        let view = view_of(rows);
        for _ in 0..2 {
            assert_eq!(cache.get(&7, &view).unwrap().is_some(), is_hit, "{case}");
        }
    }
    assert_eq!(cache.get(&7, &first).unwrap().as_deref(), Some(&7));
    assert_eq!(cache.get(&8, &first).unwrap(), None);
}

#[test]
fn entry_does_not_keep_its_view_alive() {
    let (cache, view) = (DerivedCache::new(10_000), view_of(&[]));
    derive(&cache, 7, &view);
    assert_eq!(Arc::strong_count(&view), 1);
}

#[test]
fn failed_read_is_never_cached_or_confirmed() {
    struct Broken;
    impl Rows for Broken {
        fn get(&self, _: &[u8]) -> Result<Option<Vec<u8>>, StorageFault> {
            Err(StorageFault("broken".to_owned()))
        }

        fn scan(&self, _: &[u8], _: Option<&[u8]>, _: usize) -> Result<Vec<RawRow>, StorageFault> {
            Ok(Vec::new())
        }
    }
    let (cache, broken) = (DerivedCache::new(10_000), Arc::new(Broken) as View);
    derive(&cache, 7, &broken);
    assert_eq!(cache.get(&7, &broken).unwrap(), None);
    derive(&cache, 7, &view_of(&[]));
    assert!(cache.get(&7, &broken).is_err());
}

#[test]
fn size_is_bounded() {
    let (cache, view) = (DerivedCache::new(10_000), view_of(&[("a", &"x".repeat(1_000))]));
    let cached = || (0..100).filter(|key| cache.get(key, &view).unwrap().is_some()).count();
    derive(&cache, 0, &view);
    (0..50).for_each(|_| derive(&cache, 1, &view));
    assert_eq!(cached(), 2, "replacing an entry must not fill the cache");
    for key in 2..100 {
        derive(&cache, key, &view);
        assert!((1..10).contains(&cached()));
    }
    let large = view_of(&[("a", &"x".repeat(10_000))]);
    derive(&cache, 100, &large);
    assert_eq!(cache.get(&100, &large).unwrap(), None);
}

#[test]
fn value_inherits_the_reads_of_a_cached_value_that_it_uses() {
    let (inner, outer, view) = (DerivedCache::new(10_000), DerivedCache::new(10_000), view_of(&[("a", "1")]));
    derive(&inner, 7, &view);
    for key in 0..2_u32 {
        let recording = Recording::of(&view);
        outer.insert(key, inner.get(&7, &recording.view()).unwrap().unwrap(), recording);
        assert!(outer.get(&key, &view_of(&[("a", "1")])).unwrap().is_some());
        assert_eq!(outer.get(&key, &view_of(&[("a", "2")])).unwrap(), None);
    }
}

#[test]
fn large_values_from_small_rows_are_bounded() {
    let (cache, view) = (DerivedCache::new(100_000).with_entry_overhead(10_000), view_of(&[]));
    (0..100).for_each(|key| derive(&cache, key, &view));
    assert!((1..10).contains(&(0..100).filter(|key| cache.get(key, &view).unwrap().is_some()).count()));
}

#[test]
fn repeated_read_counts_once() {
    let (cache, view) = (DerivedCache::new(10_000), view_of(&[("a", &"x".repeat(1_000))]));
    let recording = Recording::of(&view);
    (0..100).for_each(|_| drop(recording.view().get(b"a")));
    cache.insert(7, Arc::new(7), recording);
    assert_eq!(cache.get(&7, &view).unwrap().as_deref(), Some(&7));
}

/// A view of the replica with a thousand roles, which counts the reads from it.
struct ManyRoles {
    stored: View,
    reads: AtomicUsize,
}

impl ManyRoles {
    const COUNT: u16 = 1_000;

    fn key(number: u16) -> Vec<u8> {
        [&[Tag::Roles as u8][..], &number.to_be_bytes()].concat()
    }

    fn at(revision: u64, last_role: &str) -> Arc<ManyRoles> {
        let mut rows = BTreeMap::from_iter((0..Self::COUNT).map(|number| (Self::key(number), vec![0; 100])));
        rows.insert(Self::key(Self::COUNT - 1), last_role.into());
        (0..revision).for_each(|_| meta::advance_settings_revision(&mut rows).unwrap());
        Arc::new(ManyRoles { stored: Arc::new(rows), reads: AtomicUsize::new(0) })
    }

    /// Returns a cache of a hundred values that each inherit the reads of all roles from another cache.
    fn cached_at(revision: u64) -> DerivedCache<u32, ()> {
        let view: View = Self::at(revision, "first");
        let [inner, outer] = [(); 2].map(|()| DerivedCache::new(100_000).with_shared_part(|()| 1));
        let recording = Recording::of(&view);
        (0..Self::COUNT).for_each(|number| drop(recording.view().get(&Self::key(number))));
        inner.insert(0, Arc::new(()), recording);
        for key in 0..100 {
            let recording = Recording::of(&view);
            outer.insert(key, inner.get(&0, &recording.view()).unwrap().unwrap(), recording);
        }
        outer
    }

    /// Returns how many of the values are still cached, and how often all roles were read to find that out.
    fn hits_and_passes(self: Arc<Self>, cache: &DerivedCache<u32, ()>) -> (usize, usize) {
        let view = Arc::clone(&self) as View;
        let hits = (0..100).filter(|key| cache.get(key, &view).unwrap().is_some()).count();
        (hits, self.reads.load(Ordering::Relaxed) / usize::from(Self::COUNT))
    }
}

impl Rows for ManyRoles {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageFault> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        self.stored.get(key)
    }

    fn scan(&self, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<RawRow>, StorageFault> {
        self.stored.scan(from, to, limit)
    }

    fn without_keys(&self) -> Option<&View> {
        Some(&self.stored)
    }
}

#[test]
fn many_roles_are_read_once_for_each_change_of_settings() {
    let cache = ManyRoles::cached_at(1);
    assert_eq!(ManyRoles::at(2, "first").hits_and_passes(&cache), (100, 1));
    assert_eq!(ManyRoles::at(2, "first").hits_and_passes(&cache), (100, 0));
    assert_eq!(ManyRoles::at(3, "changed").hits_and_passes(&cache).0, 0);
}

#[test]
fn many_roles_are_always_read_without_a_settings_revision() {
    let cache = ManyRoles::cached_at(0);
    assert_eq!(ManyRoles::at(0, "first").hits_and_passes(&cache).0, 100);
    assert_eq!(ManyRoles::at(0, "changed").hits_and_passes(&cache).0, 0);
}

/// Stored rows that know when their tables changed.
struct Revised(View, TableRevisions);

impl Rows for Revised {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageFault> {
        self.0.get(key)
    }

    fn scan(&self, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<RawRow>, StorageFault> {
        self.0.scan(from, to, limit)
    }

    fn table_revisions(&self) -> Option<&TableRevisions> {
        Some(&self.1)
    }
}

#[test]
fn only_reads_of_changed_tables_are_repeated() {
    let mut rows = BTreeMap::new();
    let mut tables = TableRevisions::starting_at(0);
    let [older, cached, other_table, other_row, changed] = ["z", "a", "y", "a2", "m1"].map(|key| {
        rows.insert(key.as_bytes().to_vec(), vec![1_u8]);
        tables.advance(tables.current() + 1, [key.as_bytes()].into_iter());
        let stored = Arc::new(Revised(Arc::new(rows.clone()), tables.clone()));
        Arc::new(ManyRoles { stored, reads: AtomicUsize::new(0) })
    });
    let cache = DerivedCache::new(10_000);
    derive(&cache, 7, &(cached as View));
    let is_hit = |view: &Arc<ManyRoles>| cache.get(&7, &(Arc::clone(view) as View)).unwrap().is_some();
    assert!(is_hit(&other_table) && is_hit(&other_row));
    assert_eq!([&other_table, &other_row].map(|view| view.reads.load(Ordering::Relaxed)), [0, 1]);
    assert!(!is_hit(&changed) && !is_hit(&older));

    let recording = Recording::of(&(other_row as View));
    assert!(cache.get(&7, &recording.view()).unwrap().is_some());
    assert_eq!(recording.finish().unwrap().1.len(), 4, "a recording inherits every read");
}
