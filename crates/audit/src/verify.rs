//! Verifies that no audit record is missing, modified or out of order, in a single pass with bounded memory.
//!
//! The files alone cannot reveal truncation at a line boundary or a complete rewrite. Detecting those requires a head
//! stored elsewhere. Retention moves the start of the log ([`Summary::first_seq`]), and only anchored heads can
//! distinguish that from malicious deletion.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use flate2::read::MultiGzDecoder;
use thiserror::Error;

use super::archive::ArchiveName;
use super::chain::{Hash, Head, Link, check, parse_seq};
use super::error::LineError;
use super::lines::{ForwardLines, Line};
use super::segment::{Files, Segment};

/// Maximum number of attempts when retention deletes a segment during verification.
const LISTINGS_MAX: usize = 16;
/// Maximum number of times to poll for an in-progress write to finish its line.
const NEWLINE_POLLS_MAX: usize = 25;
const NEWLINE_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The result of a successful verification.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Summary {
    /// Oldest retained sequence number. 1 if the log is empty or nothing has been deleted.
    pub first_seq: u64,
    /// Newest sequence number, or 0 if the log is empty.
    pub last_seq: u64,
    pub head: Head,
    /// Number of rotated segments.
    pub segments: u64,
}

/// The first integrity failure found in a log.
#[derive(Debug, Error)]
#[error("{}:{line}: record {seq}: {kind}", file.display())]
pub struct VerifyError {
    pub file: PathBuf,
    /// Line number, starting at 1.
    pub line: u64,
    /// The sequence number expected on this line.
    pub seq: u64,
    pub kind: Damage,
}

/// The kind of integrity failure.
#[derive(Debug, Error)]
pub enum Damage {
    #[error("{0}")]
    Line(LineError),
    #[error("records are missing from here through {last}")]
    Removed { last: u64 },
    #[error("found record {found} instead; lines were reordered or duplicated")]
    Reordered { found: u64 },
    #[error("broken hash chain: this record or the previous one was replaced")]
    Unlinked,
    #[error("the line is truncated")]
    Truncated,
    #[error("the segment is empty: its records were removed")]
    Emptied,
    #[error("records are missing from here through {last}: a segment was deleted or truncated")]
    MissingSegment { last: u64 },
    #[error("the segment was replaced: it does not continue the previous segment")]
    ReplacedSegment,
    #[error("the log is truncated: expected records up to {last}")]
    TruncatedTail { last: u64 },
    #[error("the log was rewritten: the hash does not match the expected head")]
    Rewritten,
    #[error("the expected head is older than the oldest retained record")]
    HeadNotRetained,
    #[error("the compressed data is damaged: {0}")]
    Compression(io::Error),
    #[error("audit log not found")]
    NoLog,
    #[error("cannot read: {0}")]
    Unreadable(#[from] io::Error),
}

impl Damage {
    /// Whether the files contradict an expected head, rather than themselves.
    #[must_use]
    pub fn is_head_mismatch(&self) -> bool {
        matches!(self, Damage::TruncatedTail { .. } | Damage::Rewritten | Damage::HeadNotRetained)
    }
}

/// Verifies the log at `active` and checks it against the `expected` heads, stopping at the first error.
///
/// Performs blocking I/O. Safe to call while the log is being written, but newer records may not be checked.
pub fn verify(active: &Path, expected: impl IntoIterator<Item = Head>) -> Result<Summary, VerifyError> {
    let mut expected: Vec<_> = expected.into_iter().collect();
    expected.sort_by_key(|head| head.seq);
    for _ in 1..LISTINGS_MAX {
        match verify_listed(active, &expected) {
            Err(VerifyError { kind: Damage::Unreadable(error), .. })
                if error.kind() == io::ErrorKind::NotFound => {}
            found => return found,
        }
    }
    verify_listed(active, &expected)
}

/// Verifies the current set of files. Fails if a segment is deleted before it is read.
fn verify_listed(active: &Path, expected: &[Head]) -> Result<Summary, VerifyError> {
    let unreadable =
        |error| VerifyError { file: active.to_owned(), line: 0, seq: 0, kind: Damage::Unreadable(error) };
    let Files { segments, newest } = Files::of(active).map_err(unreadable)?;
    let newest_expected = expected.last().copied();
    let mut verifier =
        Verifier { expected: expected.iter().copied().collect(), newest_expected, ..Verifier::default() };
    for segment in &segments {
        verifier.segment(active, segment)?;
    }
    match &newest {
        Some(newest) => verifier.active(active, newest)?,
        None if segments.is_empty() => return Err(verifier.error_at(active, Damage::NoLog)),
        None => {}
    }
    verifier.finish(active)?;
    let head = verifier.head;
    Ok(Summary { first_seq: verifier.first_seq, last_seq: head.seq, head, segments: segments.len() as u64 })
}

/// Returns the file's length, waiting briefly for an in-progress write to finish its line. A line that stays incomplete
/// is included, so that it is reported as truncated.
#[expect(clippy::disallowed_methods, reason = "verification runs on a blocking thread")]
fn written_len(file: &File) -> io::Result<u64> {
    for _ in 0..NEWLINE_POLLS_MAX {
        let len = file.metadata()?.len();
        let mut last = *b"\n";
        if len > 0 {
            file.read_at(&mut last, len - 1)?;
        }
        if last == *b"\n" {
            return Ok(len);
        }
        std::thread::sleep(NEWLINE_POLL_INTERVAL);
    }
    Ok(file.metadata()?.len())
}

/// Verifies the archived segments of one log, which must be passed in order.
pub struct ArchiveVerifier(Verifier);

impl ArchiveVerifier {
    /// Heads outside the archive are ignored.
    #[must_use]
    pub fn new(mut expected: Vec<Head>) -> ArchiveVerifier {
        expected.sort_by_key(|head| head.seq);
        ArchiveVerifier(Verifier { expected: expected.into(), ..Verifier::default() })
    }

    pub fn segment(&mut self, name: &ArchiveName, compressed: impl Read) -> Result<(), VerifyError> {
        let verifier = &mut self.0;
        let path = PathBuf::from(name.to_string());
        verifier.begin_segment(name.first_seq).map_err(|kind| verifier.error_at(&path, kind))?;
        match verifier.file(&path, MultiGzDecoder::new(compressed), true) {
            Err(VerifyError { kind: Damage::Unreadable(error), .. }) if error.raw_os_error().is_none() => {
                Err(verifier.error_at(&path, Damage::Compression(error)))
            }
            Ok(()) if verifier.head.seq < name.last_seq => {
                Err(verifier.error_at(&path, Damage::MissingSegment { last: name.last_seq }))
            }
            checked => checked,
        }
    }

    /// Returns the last verified record.
    #[must_use]
    pub fn head(&self) -> Head {
        self.0.head
    }
}

/// Verification state at the current line.
struct Verifier {
    /// Expected heads not yet reached, oldest first.
    expected: VecDeque<Head>,
    newest_expected: Option<Head>,
    /// The last verified record.
    head: Head,
    /// Expected `prev` hash of the next record. `None` at the start of a log whose oldest segments were deleted.
    prev: Option<Hash>,
    first_seq: u64,
    line: u64,
}

impl Default for Verifier {
    fn default() -> Verifier {
        Verifier {
            expected: VecDeque::new(),
            newest_expected: None,
            head: Head::GENESIS,
            prev: Some(Hash::ZERO),
            first_seq: 1,
            line: 1,
        }
    }
}

impl Verifier {
    fn next_seq(&self) -> u64 {
        self.head.seq.saturating_add(1)
    }

    fn error_at(&self, file: &Path, kind: Damage) -> VerifyError {
        VerifyError { file: file.to_owned(), line: self.line, seq: self.next_seq(), kind }
    }

    fn begin_segment(&mut self, first_seq: u64) -> Result<(), Damage> {
        let is_oldest = self.head == Head::GENESIS && self.line == 1;
        if is_oldest && first_seq > 1 {
            self.start_at(first_seq);
        }
        self.line = 1;
        if first_seq > self.next_seq() {
            return Err(Damage::MissingSegment { last: first_seq - 1 });
        }
        if first_seq < self.next_seq() { Err(Damage::ReplacedSegment) } else { Ok(()) }
    }

    fn segment(&mut self, active: &Path, segment: &Segment) -> Result<(), VerifyError> {
        if let Err(kind) = self.begin_segment(segment.first_seq) {
            // A missing segment is reported under the name that it would have.
            let culprit = Segment::new(active, segment.first_seq.min(self.next_seq()));
            return Err(self.error_at(&culprit.path, kind));
        }
        let file = File::open(&segment.path).map_err(|error| self.error_at(&segment.path, error.into()))?;
        self.file(&segment.path, file, true)?;
        if self.line == 1 {
            return Err(self.error_at(&segment.path, Damage::Emptied));
        }
        Ok(())
    }

    fn active(&mut self, active: &Path, file: &File) -> Result<(), VerifyError> {
        self.line = 1;
        let len = written_len(file).map_err(|error| self.error_at(active, error.into()))?;
        self.file(active, file.take(len), false)
    }

    /// Starts at `first_seq`, assuming that retention deleted the earlier records.
    fn start_at(&mut self, first_seq: u64) {
        self.first_seq = first_seq;
        self.head.seq = first_seq.saturating_sub(1);
        self.prev = None;
    }

    fn file(&mut self, path: &Path, file: impl Read, is_segment: bool) -> Result<(), VerifyError> {
        let mut lines = ForwardLines::new(BufReader::new(file));
        loop {
            let checked = match lines.next().map_err(|error| self.error_at(path, error.into()))? {
                None => return Ok(()),
                Some(Line::Complete(line)) => check(line).map_err(Damage::Line),
                Some(Line::Torn(_)) => Err(Damage::Truncated),
                Some(Line::TooLong) => Err(Damage::Line(LineError::TooLong)),
            };
            let link = checked.map_err(|kind| self.error_at(path, kind))?;
            self.check_link(&link, is_segment, &mut lines).map_err(|kind| self.error_at(path, kind))?;
            self.head = link.head();
            self.prev = Some(link.hash);
            self.line += 1;
        }
    }

    /// Checks that a valid record has the expected sequence number and previous hash.
    fn check_link(
        &mut self,
        link: &Link,
        is_segment: bool,
        rest: &mut ForwardLines<impl io::BufRead>,
    ) -> Result<(), Damage> {
        let next = self.next_seq();
        if link.seq < next {
            let starts_file = is_segment && self.line == 1;
            return Err(if starts_file {
                Damage::ReplacedSegment
            } else {
                Damage::Reordered { found: link.seq }
            });
        }
        if link.seq > next {
            return Err(match contains_seq(rest, next)? {
                true => Damage::Reordered { found: link.seq },
                false => Damage::Removed { last: link.seq - 1 },
            });
        }
        if self.prev.is_some_and(|prev| prev != link.prev) {
            let starts_file = is_segment && self.line == 1;
            return Err(if starts_file { Damage::ReplacedSegment } else { Damage::Unlinked });
        }
        self.compare(link)
    }

    /// Checks a record against the expected heads.
    fn compare(&mut self, link: &Link) -> Result<(), Damage> {
        while let Some(expected) = self.expected.pop_front_if(|expected| expected.seq <= link.seq) {
            let is_mismatch = (link.seq == expected.seq && link.hash != expected.hash)
                || (link.seq == expected.seq.saturating_add(1) && link.prev != expected.hash);
            if is_mismatch {
                return Err(Damage::Rewritten);
            }
        }
        Ok(())
    }

    fn finish(&self, active: &Path) -> Result<(), VerifyError> {
        let Some(expected) = self.newest_expected else { return Ok(()) };
        if expected.seq > self.head.seq {
            return Err(self.error_at(active, Damage::TruncatedTail { last: expected.seq }));
        }
        if expected.seq.saturating_add(1) < self.first_seq {
            return Err(self.error_at(active, Damage::HeadNotRetained));
        }
        Ok(())
    }
}

/// Returns whether record `seq` appears later in the file, before any line that is too long.
fn contains_seq(rest: &mut ForwardLines<impl io::BufRead>, seq: u64) -> io::Result<bool> {
    while let Some(Line::Complete(line)) = rest.next()? {
        if parse_seq(line) == Some(seq) {
            return Ok(true);
        }
    }
    Ok(false)
}
