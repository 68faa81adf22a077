//! Timestamp and duration types. This module never reads a clock.

use minicbor::{Decode, Encode};

/// A point in time: milliseconds since the Unix epoch, UTC.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Encode, Decode)]
#[cbor(transparent)]
pub struct Timestamp(#[n(0)] u64);

impl Timestamp {
    pub const EPOCH: Timestamp = Timestamp(0);

    #[must_use]
    pub const fn from_unix_ms(ms: u64) -> Timestamp {
        Timestamp(ms)
    }

    #[must_use]
    pub const fn as_unix_ms(self) -> u64 {
        self.0
    }

    /// Adds a duration, saturating on overflow.
    #[must_use]
    pub const fn plus(self, span: Seconds) -> Timestamp {
        Timestamp(self.0.saturating_add(span.0.saturating_mul(1_000)))
    }

    /// Adds milliseconds, saturating on overflow.
    #[must_use]
    pub const fn plus_ms(self, ms: u64) -> Timestamp {
        Timestamp(self.0.saturating_add(ms))
    }

    /// Subtracts milliseconds, saturating at the epoch.
    #[must_use]
    pub const fn minus_ms(self, ms: u64) -> Timestamp {
        Timestamp(self.0.saturating_sub(ms))
    }

    /// Returns the milliseconds elapsed since `earlier`, saturating at zero.
    #[must_use]
    pub const fn ms_since(self, earlier: Timestamp) -> u64 {
        self.0.saturating_sub(earlier.0)
    }

    /// Returns the seconds elapsed since `earlier`, rounded up and saturating at zero.
    #[must_use]
    pub const fn since(self, earlier: Timestamp) -> Seconds {
        Seconds(self.ms_since(earlier).div_ceil(1_000))
    }

    /// Replaces the first five bytes of a random ID with the low 40 bits of this time.
    ///
    /// Rows with such keys are stored side by side, so a flush writes one page for many of them, instead of one for
    /// each. Nothing else may rely on the order: the bits wrap, and earlier releases made wholly random IDs.
    #[must_use]
    pub fn ordered_id<const BYTES: usize>(self, mut random: [u8; BYTES]) -> [u8; BYTES] {
        let [_, _, _, time @ ..] = self.0.to_be_bytes();
        random.iter_mut().zip(time).for_each(|(byte, of_time)| *byte = of_time);
        random
    }
}

/// A duration in whole seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Encode, Decode)]
#[cbor(transparent)]
pub struct Seconds(#[n(0)] u64);

impl Seconds {
    pub const ZERO: Seconds = Seconds(0);

    #[must_use]
    pub const fn new(seconds: u64) -> Seconds {
        Seconds(seconds)
    }

    #[must_use]
    pub const fn get(self) -> u64 {
        self.0
    }
}
