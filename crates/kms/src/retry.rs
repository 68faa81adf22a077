//! Retry delays with exponential backoff and jitter.

use std::time::Duration;

use hyperion_vault_backoff::Backoff;
use hyperion_vault_core::ports::Entropy;

use crate::provider::Outage;

const DELAY_MAX: Duration = Duration::from_secs(2);
/// Backoff for outages. The first five attempts fit within one second.
const BOUNDS: Backoff = Backoff::new(Duration::from_millis(50), DELAY_MAX);
/// Throttled calls back off for longer to reduce load.
const BOUNDS_THROTTLED: Backoff = Backoff::new(Duration::from_millis(200), DELAY_MAX);

/// Returns a random delay up to a bound that doubles with each failure ("full jitter"), so that concurrent callers do
/// not retry in lockstep. `failures` starts at 1.
pub(crate) fn pause(outage: Outage, failures: u32, entropy: &dyn Entropy) -> Duration {
    let bounds = if outage == Outage::Throttled { BOUNDS_THROTTLED } else { BOUNDS };
    let mut random = [0; 4];
    entropy.fill(&mut random);
    bounds.pause(failures).mul_f64(f64::from(u32::from_be_bytes(random)) / f64::from(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Constant(u8);

    impl Entropy for Constant {
        fn fill(&self, bytes: &mut [u8]) {
            bytes.fill(self.0);
        }
    }

    #[test]
    fn maximum_delay_doubles_up_to_two_seconds() {
        let longest = |outage| {
            (1..=8).map(|failures| pause(outage, failures, &Constant(0xff)).as_millis()).collect::<Vec<_>>()
        };
        assert_eq!(longest(Outage::Unreachable), [50, 100, 200, 400, 800, 1_600, 2_000, 2_000]);
        assert_eq!(longest(Outage::Throttled), [200, 400, 800, 1_600, 2_000, 2_000, 2_000, 2_000]);
        assert_eq!(pause(Outage::Faulty, u32::MAX, &Constant(0xff)), DELAY_MAX);
    }

    #[test]
    fn jitter_covers_full_range() {
        assert_eq!(pause(Outage::Unreachable, 3, &Constant(0)), Duration::ZERO);
        let middle = pause(Outage::Unreachable, 3, &Constant(0x80));
        assert!((Duration::from_millis(99)..Duration::from_millis(102)).contains(&middle), "{middle:?}");
    }
}
