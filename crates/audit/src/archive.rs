//! The format of an archive: one gzip file for each closed segment, whose name says what it holds.

use std::fmt;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use hyperion_vault_api::time::{parse_rfc3339, rfc3339};
use hyperion_vault_core::time::Timestamp;

use super::lines::{BackwardLines, Line};
use super::query::first_record;
use super::record::Record;
use super::segment::{open, segments};

const SUFFIX: &str = ".jsonl.gz";

/// `<cluster>-<trail>-<first record>-<last record>-<first time>-<last time>.jsonl.gz`. Sorts in the order of writing.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ArchiveName {
    /// The first digits of the cluster ID.
    pub cluster: String,
    /// The generation of the node's log, as in its anchors.
    pub trail: u64,
    pub first_seq: u64,
    pub last_seq: u64,
    pub since: Timestamp,
    pub until: Timestamp,
}

impl ArchiveName {
    #[must_use]
    pub fn parse(text: &str) -> Option<ArchiveName> {
        let mut parts = text.strip_suffix(SUFFIX)?.split('-');
        let name = ArchiveName {
            cluster: parts.next().filter(|id| id.bytes().all(|byte| byte.is_ascii_hexdigit()))?.to_owned(),
            trail: parts.next()?.parse().ok()?,
            first_seq: parts.next()?.parse().ok()?,
            last_seq: parts.next()?.parse().ok()?,
            since: parse_rfc3339(parts.next()?).ok()?,
            until: parse_rfc3339(parts.next()?).ok()?,
        };
        (name.to_string() == text).then_some(name)
    }
}

impl fmt::Display for ArchiveName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ArchiveName { cluster, trail, first_seq, last_seq, .. } = self;
        let [since, until] = [self.since, self.until].map(|time| rfc3339(time).replace(['-', ':'], ""));
        write!(f, "{cluster}-{trail:04}-{first_seq:020}-{last_seq:020}-{since}-{until}{SUFFIX}")
    }
}

/// A segment to which nothing more is written. All methods perform blocking I/O.
#[derive(Debug, Clone)]
pub struct ClosedSegment {
    pub first_seq: u64,
    path: PathBuf,
}

impl ClosedSegment {
    /// Lists those of the log at `active`, oldest first.
    pub fn list(active: &Path) -> io::Result<Vec<ClosedSegment>> {
        let found = segments(active)?.into_iter();
        Ok(found.map(|segment| ClosedSegment { first_seq: segment.first_seq, path: segment.path }).collect())
    }

    /// Returns `None` if the segment is gone or has no record. A damaged one gets a name, because it is evidence.
    pub fn name(&self, cluster: &str, trail: u64) -> io::Result<Option<ArchiveName>> {
        let Some(file) = open(&self.path)? else { return Ok(None) };
        let Some(last) = last_record(&file)? else { return Ok(None) };
        Ok(Some(ArchiveName {
            cluster: cluster.to_owned(),
            trail,
            first_seq: self.first_seq,
            last_seq: last.seq,
            since: first_record(&file)?.map_or(last.time, |first| first.time),
            until: last.time,
        }))
    }

    pub fn compress(&self, out: &mut dyn Write) -> io::Result<()> {
        // Most of the output is hashes, on which higher levels only spend time.
        let mut gzip = GzEncoder::new(out, Compression::new(2));
        io::copy(&mut File::open(&self.path)?, &mut gzip)?;
        gzip.finish().map(drop)
    }

    /// Returns whether `compressed` is a complete and undamaged copy of this segment.
    pub fn matches(&self, compressed: impl Read) -> io::Result<bool> {
        let mut own = BufReader::new(File::open(&self.path)?);
        let mut copy = MultiGzDecoder::new(compressed);
        let mut found = Vec::new();
        loop {
            let expected = own.fill_buf()?;
            if expected.is_empty() {
                return Ok(matches!(copy.read(&mut [0]), Ok(0)));
            }
            found.resize(expected.len(), 0);
            if copy.read_exact(&mut found).is_err() || found != expected {
                return Ok(false);
            }
            own.consume(found.len());
        }
    }
}

pub(super) fn last_record(file: &File) -> io::Result<Option<Record>> {
    let mut lines = BackwardLines::new(file, file.metadata()?.len());
    while let Some(line) = lines.next()? {
        if let Line::Complete(line) = line
            && let Ok(record) = serde_json::from_slice(line)
        {
            return Ok(Some(record));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_format_is_stable() {
        let text = "0a1b2c3d-0002-00000000000000000007-00000000000000000009-\
                    19700101T000001.000Z-20260102T030405.678Z.jsonl.gz";
        let name = ArchiveName::parse(text).unwrap();
        assert_eq!((name.trail, name.first_seq, name.last_seq), (2, 7, 9));
        assert_eq!([name.since, name.until].map(Timestamp::as_unix_ms), [1_000, 1_767_323_045_678]);
        assert_eq!(ArchiveName::parse(&text.replace("-0002-", "-2-")), None);
    }
}
