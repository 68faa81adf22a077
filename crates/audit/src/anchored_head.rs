//! Checks the on-disk log against a previously anchored head.

use std::fs::File;
use std::io::{self, BufReader, Seek};
use std::path::Path;

use super::chain::{Head, check, parse_seq};
use super::lines::{ForwardLines, Line};
use super::segment::Files;

/// Returns whether the log at `active` contains `head` unmodified and starts at or before record `first_seq_max`.
/// A later start means that records were deleted outside of retention.
///
/// Performs blocking I/O. Safe to call while the log is being written.
pub fn contains_head(active: &Path, head: &Head, first_seq_max: u64) -> io::Result<bool> {
    let Files { segments, newest } = Files::of(active)?;
    // An emptied segment has no first record. Its loss shows in the later start of the next file.
    let oldest = segments.iter().find(|segment| !segment.path.metadata().is_ok_and(|found| found.len() == 0));
    let first_seq = match (oldest, &newest) {
        (Some(oldest), _) => first_seq(&File::open(&oldest.path)?)?,
        (None, Some(newest)) => first_seq(newest)?,
        (None, None) => None,
    };
    if first_seq.is_none_or(|first_seq| first_seq > first_seq_max) {
        return Ok(false);
    }
    // The record is in the last segment that starts at or before it, or in the active file.
    let segment = segments.iter().rev().find(|segment| segment.first_seq <= head.seq);
    if let Some(segment) = segment
        && let Some(found) = find(&File::open(&segment.path)?, head)?
    {
        return Ok(found);
    }
    Ok(newest.map(|newest| find(&newest, head)).transpose()?.flatten().unwrap_or(false))
}

/// Returns the file's first sequence number, or `None` if the file does not start with a record.
fn first_seq(file: &File) -> io::Result<Option<u64>> {
    Ok(match ForwardLines::new(BufReader::new(file)).next()? {
        Some(Line::Complete(line)) => parse_seq(line),
        _ => None,
    })
}

/// Returns whether record `head.seq` has the expected hash, or `None` if it is not in this file.
fn find(mut file: &File, head: &Head) -> io::Result<Option<bool>> {
    file.rewind()?;
    let mut lines = ForwardLines::new(BufReader::new(file));
    while let Some(line) = lines.next()? {
        if let Line::Complete(line) = line
            && parse_seq(line) == Some(head.seq)
        {
            return Ok(Some(check(line).is_ok_and(|link| link.hash == head.hash)));
        }
    }
    Ok(None)
}
