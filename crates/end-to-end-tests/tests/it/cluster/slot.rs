//! Allocates a machine-wide number to each test cluster, from which its addresses and names are derived.

use std::fs::{self, File};

/// Maximum number of concurrent test clusters.
const SLOTS: u8 = 64;

/// Held through a file lock, so that it is released even if the process is killed.
pub(super) struct Slot {
    pub(super) number: u8,
    _lock: File,
}

impl Slot {
    /// Takes the first free slot. Calls `tidy` on every free slot to clean up after crashed tests.
    pub(super) fn take(tidy: impl Fn(u8)) -> Slot {
        let directory = std::env::temp_dir().join("hyperion-vault-tests");
        fs::create_dir_all(&directory).unwrap();
        let mut taken = None;
        for number in 1..=SLOTS {
            let path = directory.join(format!("cluster-{number}.lock"));
            // The file may belong to another user, and locking needs only read access.
            let lock = File::open(&path).or_else(|_| File::create(&path)).unwrap();
            if lock.try_lock().is_ok() {
                tidy(number);
                // Release the other slots immediately, because concurrent tests may need them.
                taken.get_or_insert(Slot { number, _lock: lock });
            }
        }
        taken.expect("no free cluster slot")
    }
}

#[test]
fn concurrent_slots_are_unique() {
    let taken: Vec<_> = std::thread::scope(|scope| {
        let taking: Vec<_> = (0..8).map(|_| scope.spawn(|| Slot::take(|_| ()))).collect();
        taking.into_iter().map(|slot| slot.join().unwrap()).collect()
    });
    let numbers: std::collections::BTreeSet<_> = taken.iter().map(|slot| slot.number).collect();
    assert_eq!(numbers.len(), taken.len());
}
