//! The only source of randomness in a run.

use std::ops::Range;
use std::time::Duration;

use hyperion_vault_core::ports::Entropy;
use parking_lot::Mutex;

pub(crate) struct Random(Mutex<fastrand::Rng>);

impl Random {
    pub(crate) fn new(seed: u64) -> Random {
        Random(Mutex::new(fastrand::Rng::with_seed(seed)))
    }

    pub(crate) fn seed(&self) -> u64 {
        self.0.lock().u64(..)
    }

    pub(crate) fn number(&self, range: Range<u64>) -> u64 {
        self.0.lock().u64(range)
    }

    pub(crate) fn index(&self, length: usize) -> usize {
        self.number(0..length as u64) as usize
    }

    pub(crate) fn percent(&self, chance: u64) -> bool {
        self.number(0..100) < chance
    }

    pub(crate) fn millis(&self, range: Range<u64>) -> Duration {
        Duration::from_millis(self.number(range))
    }

    pub(crate) fn pick<T: Clone>(&self, items: &[T]) -> T {
        items[self.index(items.len())].clone()
    }
}

impl Entropy for Random {
    fn fill(&self, bytes: &mut [u8]) {
        self.0.lock().fill(bytes);
    }
}
