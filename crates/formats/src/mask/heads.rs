//! Finds the positions at which a form may start.
//!
//! Most text matches nothing, so the search tests only every few positions against a set of bits. Where that hits, it
//! tests the first bytes of the text against a second set.

use std::ops::Range;

use super::patterns::{Form, HEAD_BYTES};

const WINDOW_BYTES: usize = 4;
/// A filter has 2 to this power of bits, which fit in a processor's second-level cache.
const FILTER_BITS_LOG: u32 = 20;

/// Any `form_bytes_min` bytes contain a window that starts at a multiple of the result.
pub(super) const fn stride(form_bytes_min: usize) -> usize {
    form_bytes_min - WINDOW_BYTES + 1
}

/// A set of numbers that can have false members.
struct Filter(Box<[u8; 1 << (FILTER_BITS_LOG - 3)]>);

impl Filter {
    fn new() -> Filter {
        Filter(Box::new([0; _]))
    }

    /// Returns the index of a byte, and a bit of it.
    fn place(number: u64) -> (usize, u8) {
        let hash = number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (u64::BITS - FILTER_BITS_LOG);
        ((hash >> 3) as usize, 1 << (hash & 7))
    }

    fn insert(&mut self, number: u64) {
        let (index, bit) = Filter::place(number);
        self.0.get_mut(index).into_iter().for_each(|byte| *byte |= bit);
    }

    fn contains(&self, number: u64) -> bool {
        let (index, bit) = Filter::place(number);
        self.0.get(index).is_some_and(|byte| byte & bit != 0)
    }
}

/// `STRIDE` is the [`stride`] for the shortest form, which must not need more than eight bytes.
pub(super) struct Heads<const STRIDE: usize> {
    /// The windows within the first bytes of each form.
    windows: Filter,
    /// The long head of each form, or the short one if it has no other.
    heads: Filter,
}

impl<const STRIDE: usize> Heads<STRIDE> {
    const FORM_BYTES_MIN: usize = STRIDE + WINDOW_BYTES - 1;

    pub(super) fn of(forms: &[Form]) -> Self {
        let mut windows = Filter::new();
        let mut heads = Filter::new();
        for form in forms {
            let head = form.head(HEAD_BYTES.min(form.len()));
            heads.insert(long_head(head).or(Self::short_head(head)).unwrap_or_default());
            for window in form.head(Self::FORM_BYTES_MIN).array_windows() {
                windows.insert(u32::from_le_bytes(*window).into());
            }
        }
        Heads { windows, heads }
    }

    /// Reports in order each position before `end` at which the text has the head of a form, and a few others.
    pub(super) fn find(&self, text: &[u8], end: usize, found: &mut dyn FnMut(usize)) {
        // A group's window is at its end, so every form that starts in the group contains it.
        let groups = text.get(STRIDE - 1..).unwrap_or_default();
        let groups = groups.get(..groups.len().min(end + WINDOW_BYTES - 1)).unwrap_or_default();
        let mut start = 0;
        while let Some(window) = groups.get(start..start + WINDOW_BYTES).and_then(<[u8]>::first_chunk) {
            if self.windows.contains(u32::from_le_bytes(*window).into()) {
                self.confirm(text, start..end.min(start + STRIDE), found);
            }
            start += STRIDE;
        }
    }

    #[inline(never)]
    fn confirm(&self, text: &[u8], starts: Range<usize>, found: &mut dyn FnMut(usize)) {
        for start in starts {
            let rest = text.get(start..).unwrap_or_default();
            let is_head = |head: Option<u64>| head.is_some_and(|head| self.heads.contains(head));
            if is_head(Self::short_head(rest)) || is_head(long_head(rest)) {
                found(start);
            }
        }
    }

    fn short_head(text: &[u8]) -> Option<u64> {
        let mut head = [0; 8];
        head.get_mut(..Self::FORM_BYTES_MIN)?.copy_from_slice(text.get(..Self::FORM_BYTES_MIN)?);
        Some(u64::from_le_bytes(head))
    }
}

/// Tells a URL from the word `postgres`, which a log can have on every line.
fn long_head(text: &[u8]) -> Option<u64> {
    let (first, rest) = text.split_first_chunk()?;
    Some(u64::from_le_bytes(*first).rotate_left(29) ^ u64::from_le_bytes(*rest.first_chunk()?))
}
