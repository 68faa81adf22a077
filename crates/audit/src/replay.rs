//! Builds a [`Digest`] from the files, for the records that are no longer in memory.

use std::fs::File;
use std::io::{self, BufReader, Seek, SeekFrom};
use std::path::Path;

use hyperion_vault_core::time::Timestamp;

use crate::chain::check;
use crate::lines::{ForwardLines, Line};
use crate::masking::lacks_stored_name;
use crate::seek::end_of_records_before;
use crate::segment::{Files, open};
use crate::{AuditError, AuditLog, Backlog, Digest, Head, Record, contains_head};

/// The most records that one call reads.
const RECORDS_MAX: usize = 50_000;

/// A part of the log.
#[derive(Debug)]
pub struct Replayed {
    /// It ends where it starts if no record was found.
    pub digest: Digest,
    /// The time of its last record.
    pub time: Option<Timestamp>,
    /// The time of the last record that follows deleted or damaged ones, or in which a needed name is masked.
    pub missing_until: Option<Timestamp>,
    records: usize,
}

impl AuditLog {
    /// Reads the first of the records after `after`, up to and including number `until`.
    pub async fn replay(&self, after: Head, until: u64) -> io::Result<Replayed> {
        let mut part = Replayed { digest: Digest::after(after), time: None, missing_until: None, records: 0 };
        #[cfg(feature = "simulation")]
        if self.discards {
            return Ok(part);
        }
        let path = self.path().to_owned();
        let reading = tokio::task::spawn_blocking(move || part.read(&path, until).map(|()| part));
        reading.await.map_err(io::Error::other)?
    }

    /// Whether the files still have this record.
    pub async fn has_record(&self, head: Head) -> io::Result<bool> {
        #[cfg(feature = "simulation")]
        if self.discards {
            return Ok(false);
        }
        let path = self.path().to_owned();
        let search = tokio::task::spawn_blocking(move || contains_head(&path, &head, head.seq));
        search.await.map_err(io::Error::other)?
    }

    /// Makes sure that no crash takes back the records written so far.
    pub async fn make_durable(&self) -> Result<(), AuditError> {
        #[cfg(feature = "simulation")]
        if self.discards {
            return Ok(());
        }
        self.synced_head().await.map(drop)
    }
}

impl Replayed {
    fn read(&mut self, active: &Path, until: u64) -> io::Result<()> {
        let Files { segments, newest, .. } = Files::of(active)?;
        let next = self.digest.to.seq + 1;
        let first = segments.iter().rposition(|segment| segment.first_seq <= next).unwrap_or(0);
        for file in segments.iter().skip(first).map(|segment| open(&segment.path)).chain([Ok(newest)]) {
            if let Some(file) = file?
                && !self.read_file(file, until)?
            {
                break;
            }
        }
        Ok(())
    }

    /// Returns whether to continue with the next file.
    fn read_file(&mut self, mut file: File, until: u64) -> io::Result<bool> {
        let start = end_of_records_before(&file, file.metadata()?.len(), self.digest.to.seq + 1)?;
        file.seek(SeekFrom::Start(start.unwrap_or(0)))?;
        let mut lines = ForwardLines::new(BufReader::new(file));
        while let Some(line) = lines.next()? {
            let Line::Complete(line) = line else { continue };
            let Some(link) = check(line).ok().filter(|link| link.seq > self.digest.to.seq) else { continue };
            if link.seq > until || self.records >= RECORDS_MAX || self.digest.backlog() == Backlog::NearlyFull
            {
                return Ok(false);
            }
            let Ok(record) = serde_json::from_slice::<Record>(line) else { continue };
            if link.prev != self.digest.to.hash || lacks_stored_name(&record) {
                self.missing_until = Some(record.time);
            }
            self.time = Some(record.time);
            self.records += 1;
            self.digest.extend([record], link.head());
        }
        Ok(true)
    }
}
