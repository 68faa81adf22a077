//! Checks the on-disk log against a previously anchored head.

use std::fs::File;
use std::io::{self, BufReader, Seek};
use std::path::Path;

use super::chain::{Head, check, seq_of};
use super::lines::{ForwardLines, Line};
use super::segment::Files;

/// Whether the log at `active` holds the record of `head`, as it was, and begins with record `begins_by` or an earlier one.
/// Later ones were not removed for their age. It may be written meanwhile. Blocks on the disk.
///
/// # Errors
/// When the files can't be read.
pub fn contains_head(active: &Path, head: &Head, begins_by: u64) -> io::Result<bool> {
    let Files { segments, newest } = Files::of(active)?;
    let first_seq = match (segments.first(), &newest) {
        (Some(oldest), _) => first_seq(&File::open(&oldest.path)?)?,
        (None, Some(newest)) => first_seq(newest)?,
        (None, None) => None,
    };
    if first_seq.is_none_or(|first_seq| first_seq > begins_by) {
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
        Some(Line::Whole(line)) => seq_of(line),
        _ => None,
    })
}

/// Returns whether record `head.seq` has the expected hash, or `None` if it is not in this file.
fn find(mut file: &File, head: &Head) -> io::Result<Option<bool>> {
    file.rewind()?;
    let mut lines = ForwardLines::new(BufReader::new(file));
    while let Some(line) = lines.next()? {
        if let Line::Whole(line) = line
            && seq_of(line) == Some(head.seq)
        {
            return Ok(Some(check(line).is_ok_and(|link| link.hash == head.hash)));
        }
    }
    Ok(None)
}
