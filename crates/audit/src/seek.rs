//! Binary search by sequence number within a log file.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use super::chain::{LINE_BYTES_MAX, parse_seq};

/// Large enough for a partial line followed by a complete one.
const WINDOW_BYTES_MAX: usize = 2 * (LINE_BYTES_MAX + 1);
/// The same for lines of the usual length.
const WINDOW_BYTES: usize = 2 << 10;

/// Returns the end offset of the records numbered below `before`, searching the first `len` bytes. Returns `None` if it
/// encounters a malformed line.
pub(super) fn end_of_records_before(file: &File, len: u64, before: u64) -> io::Result<Option<u64>> {
    // Lines that start before `low` are below `before`; lines that start at `high` or later are not.
    let mut low = 0;
    let mut high = len;
    while low < high {
        let middle = low + (high - low) / 2;
        let mut probe = line_from(file, len, low, middle, WINDOW_BYTES)?;
        if !matches!(probe, Probe::Line { .. }) {
            probe = line_from(file, len, low, middle, WINDOW_BYTES_MAX)?;
        }
        match probe {
            Probe::Line { start, end, seq } if start < high && seq < before => low = end,
            Probe::Line { .. } | Probe::NoLine => high = middle,
            Probe::Damaged => return Ok(None),
        }
    }
    Ok(Some(low))
}

enum Probe {
    /// The first line that starts at or after the probed offset.
    Line {
        start: u64,
        end: u64,
        seq: u64,
    },
    NoLine,
    Damaged,
}

/// Finds the first line at or after `from`. `known_start` must be the start of a line, at or before `from`.
fn line_from(file: &File, len: u64, known_start: u64, from: u64, window_bytes: usize) -> io::Result<Probe> {
    let at_start = from == known_start;
    // Include the preceding byte to detect a line that starts exactly at `from`.
    let window_start = if at_start { from } else { from - 1 };
    let window = read_window(file, len, window_start, window_bytes)?;
    let skipped = if at_start { Some(0) } else { line_end(&window) };
    let Some(skipped) = skipped else {
        let at_end = window_start + window.len() as u64 == len;
        return Ok(if at_end { Probe::NoLine } else { Probe::Damaged });
    };
    let rest = window.get(skipped..).unwrap_or_default();
    if rest.is_empty() {
        return Ok(Probe::NoLine);
    }
    let start = window_start + skipped as u64;
    Ok(match (parse_seq(rest), line_end(rest)) {
        (Some(seq), Some(line_len)) => Probe::Line { start, end: start + line_len as u64, seq },
        _ => Probe::Damaged,
    })
}

fn read_window(file: &File, len: u64, start: u64, bytes_max: usize) -> io::Result<Vec<u8>> {
    let window_len = usize::try_from(len - start).unwrap_or(usize::MAX).min(bytes_max);
    let mut window = vec![0; window_len];
    file.read_exact_at(&mut window, start)?;
    Ok(window)
}

/// Returns the offset just past the first newline.
fn line_end(bytes: &[u8]) -> Option<usize> {
    memchr::memchr(b'\n', bytes).map(|at| at + 1)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

    use std::io::Write;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn binary_search_matches_linear_scan(
            paddings in prop::collection::vec(0..2_000usize, 0..40),
            first in 1..1_000u64,
            offset in 0..50u64,
        ) {
            let mut file = tempfile::tempfile().unwrap();
            let (mut len, mut expected) = (0, 0);
            let before = (first + offset).saturating_sub(5);
            for (seq, padding) in (first..).zip(paddings) {
                let line = format!("{{\"v\":1,\"seq\":{seq},\"x\":\"{}\"}}\n", "x".repeat(padding));
                file.write_all(line.as_bytes()).unwrap();
                len += line.len() as u64;
                if seq < before {
                    expected = len;
                }
            }
            prop_assert_eq!(end_of_records_before(&file, len, before).unwrap(), Some(expected));
        }
    }

    #[test]
    fn reports_malformed_file() {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(&[b'x'; 100_000]).unwrap();
        assert_eq!(end_of_records_before(&file, 100_000, 5).unwrap(), None);
    }
}
