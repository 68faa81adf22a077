//! Verifies an export in a single pass, with nothing but the file.
//!
//! Its hashes have no key, so someone could rebuild all of them after a change. Only a checksum that was kept
//! elsewhere, or the nodes' own logs, can reveal that.

mod line;
mod saved_text;

use std::io::{self, Read};

use hyperion_vault_api::time::{parse_rfc3339, rfc3339};
use hyperion_vault_core::time::Timestamp;
use serde::Deserialize;
use sha2::{Digest, Sha256};
use thiserror::Error;

use self::line::EXPORT_LINE_START;
pub use self::line::{EXPORT_FORMAT, ExportLine};
use self::saved_text::SavedLines;
use crate::chain::{Hash, Head, LineError, check};

/// No export has more reasons to be incomplete.
const MISSING_MAX: usize = 4_096;

/// What a file that was given for verification is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileKind {
    Export,
    /// Records without their hashes, as a search prints them.
    SearchOutput,
    /// A node's log, or anything else.
    Log,
}

/// An export that is as it was written. It is complete only if `missing` is empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifiedExport {
    pub since: Timestamp,
    pub until: Timestamp,
    pub nodes: Vec<ExportedNode>,
    /// What could not be exported.
    pub missing: Vec<String>,
    pub sha256: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ExportedNode {
    pub id: u64,
    pub first_seq: u64,
    pub head: Head,
    /// The number of records inside the period.
    pub records: u64,
}

/// The first fault of an export.
#[derive(Debug, Error)]
#[error("{line}: {fault}")]
pub struct ExportError {
    pub line: u64,
    pub fault: ExportFault,
}

#[derive(Debug, Error)]
pub enum ExportFault {
    #[error("the first line of the export is missing or was modified")]
    NoStart,
    #[error("the export has format {0}, which needs a newer release")]
    UnknownFormat(u32),
    #[error("the end of the export is missing")]
    NoEnd,
    #[error("this line was added, moved or modified")]
    Unexpected,
    #[error("{}", LineError::TooLong)]
    TooLong,
    #[error("node {node}, record {seq}: {error}")]
    Record { node: u64, seq: u64, error: LineError },
    #[error("node {node}, record {seq}: the record is missing or out of order")]
    MissingRecord { node: u64, seq: u64 },
    #[error("node {node}, record {seq}: broken hash chain: this record or the previous one was replaced")]
    Unlinked { node: u64, seq: u64 },
    #[error("the records of node {node} begin only at {}, so earlier ones may be missing", rfc3339(*.time))]
    LateStart { node: u64, time: Timestamp },
    #[error("the records of node {node} end before the period does, so later ones may be missing")]
    EarlyEnd { node: u64 },
    #[error("the records of node {0} are missing")]
    MissingNode(u64),
    #[error("the checksum does not match: a line was added, removed or modified")]
    Checksum,
    #[error("cannot read: {0}")]
    Unreadable(#[from] io::Error),
}

/// The one field of a record that verification needs, so that it accepts the actions of later releases.
#[derive(Deserialize)]
struct Dated<'a> {
    time: &'a str,
}

fn time_of(line: &[u8]) -> Option<Timestamp> {
    parse_rfc3339(serde_json::from_slice::<Dated<'_>>(line).ok()?.time).ok()
}

/// Tells the kinds of file apart. One line with a hash makes it a log, so that a damaged log is reported as such.
///
/// # Errors
/// Fails at a line that is too long, and if the file cannot be read.
pub fn file_kind(file: impl Read) -> Result<FileKind, ExportFault> {
    let mut lines = SavedLines::new(file);
    let mut kind = FileKind::Log;
    while let Some(line) = lines.next()? {
        if line.starts_with(EXPORT_LINE_START.as_bytes()) {
            return Ok(FileKind::Export);
        }
        if memchr::memmem::find(&line, br#""hash":"#).is_some() {
            return Ok(FileKind::Log);
        }
        if time_of(&line).is_some() {
            kind = FileKind::SearchOutput;
        }
    }
    Ok(kind)
}

/// Checks that an export is unchanged, and that each node's records enclose its period without a gap.
pub fn verify_export(file: impl Read) -> Result<VerifiedExport, ExportError> {
    let lines = SavedLines::new(file);
    let mut verifier = Verifier { lines, checksum: Sha256::new() };
    verifier.export().map_err(|fault| ExportError { line: verifier.lines.number, fault })
}

struct Verifier<'a> {
    lines: SavedLines<'a>,
    checksum: Sha256,
}

impl Verifier<'_> {
    fn line(&mut self) -> Result<Vec<u8>, ExportFault> {
        let line = self.lines.next()?.ok_or(ExportFault::NoEnd)?;
        self.checksum.update(&line);
        self.checksum.update(b"\n");
        Ok(line)
    }

    /// Returns an export without records, and the nodes that it must have.
    fn start(&mut self) -> Result<(VerifiedExport, Vec<u64>), ExportFault> {
        let Ok(ExportLine::Start { format, since, until, nodes }) = serde_json::from_slice(&self.line()?)
        else {
            return Err(ExportFault::NoStart);
        };
        if format != EXPORT_FORMAT {
            return Err(ExportFault::UnknownFormat(format));
        }
        let since = parse_rfc3339(&since).map_err(|_| ExportFault::NoStart)?;
        let until = parse_rfc3339(&until).map_err(|_| ExportFault::NoStart)?;
        if nodes.is_empty() {
            return Err(ExportFault::NoStart);
        }
        Ok((
            VerifiedExport { since, until, nodes: Vec::new(), missing: Vec::new(), sha256: String::new() },
            nodes,
        ))
    }

    fn export(&mut self) -> Result<VerifiedExport, ExportFault> {
        let (mut export, mut awaited) = self.start()?;
        let stated = loop {
            export.sha256 = hex::encode(self.checksum.clone().finalize());
            match serde_json::from_slice(&self.line()?) {
                Ok(ExportLine::End { sha256 }) => break sha256,
                Ok(ExportLine::Missing { reason }) if export.missing.len() < MISSING_MAX => {
                    export.missing.push(reason);
                }
                Ok(ExportLine::Node { node, first, last }) if awaited.contains(&node) && first <= last => {
                    awaited.retain(|other| *other != node);
                    let node = self.records(&export, node, first, last)?;
                    export.nodes.push(node);
                }
                Ok(ExportLine::Start { .. } | ExportLine::Missing { .. } | ExportLine::Node { .. })
                | Err(_) => {
                    return Err(ExportFault::Unexpected);
                }
            }
        };
        if let Some(node) = awaited.first().filter(|_| export.missing.is_empty()) {
            return Err(ExportFault::MissingNode(*node));
        }
        if stated != export.sha256 {
            return Err(ExportFault::Checksum);
        }
        if self.lines.next()?.is_some() { Err(ExportFault::Unexpected) } else { Ok(export) }
    }

    fn records(
        &mut self,
        export: &VerifiedExport,
        node: u64,
        first: u64,
        last: u64,
    ) -> Result<ExportedNode, ExportFault> {
        let mut exported = ExportedNode { id: node, first_seq: first, head: Head::GENESIS, records: 0 };
        let mut prev = (first == 1).then_some(Hash::ZERO);
        for seq in first..=last {
            let line = self.line()?;
            if line.starts_with(EXPORT_LINE_START.as_bytes()) {
                return Err(ExportFault::MissingRecord { node, seq });
            }
            let link = check(&line).map_err(|error| ExportFault::Record { node, seq, error })?;
            let time =
                time_of(&line).ok_or(ExportFault::Record { node, seq, error: LineError::Malformed })?;
            if link.seq != seq {
                return Err(ExportFault::MissingRecord { node, seq });
            }
            if prev.is_some_and(|prev| prev != link.prev) {
                return Err(ExportFault::Unlinked { node, seq });
            }
            // An export that says what it lacks is still checked for changes.
            if prev.is_none() && time >= export.since && export.missing.is_empty() {
                return Err(ExportFault::LateStart { node, time });
            }
            if seq == last && time < export.until {
                return Err(ExportFault::EarlyEnd { node });
            }
            exported.records += u64::from((export.since..export.until).contains(&time));
            exported.head = link.head();
            prev = Some(link.hash);
        }
        Ok(exported)
    }
}
