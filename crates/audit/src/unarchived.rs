//! Remembers across a restart which closed segments an archive lacks, so that their loss is recorded even if the archive
//! is off by then, or they were deleted in the meantime.

use std::io;
use std::ops::Range;
use std::path::Path;

use super::file_note::FileNote;

pub(super) struct Unarchived {
    note: FileNote,
    records: Option<Range<u64>>,
}

impl Unarchived {
    pub(super) fn open(active: &Path) -> io::Result<Unarchived> {
        let note = FileNote::open(active, ".unarchived-")?;
        Ok(Unarchived { records: note.text().and_then(parse_records), note })
    }

    pub(super) fn records(&self) -> Option<Range<u64>> {
        self.records.clone()
    }

    pub(super) fn save(&mut self, records: Option<Range<u64>>) {
        self.records = records.filter(|records| !records.is_empty());
        self.note.save(self.records.as_ref().map(|records| format!("{}-{}", records.start, records.end - 1)));
    }
}

/// Parses `FIRST-LAST`.
pub(super) fn parse_records(numbers: &str) -> Option<Range<u64>> {
    let (first, last) = numbers.split_once('-')?;
    Some(first.parse().ok()?..last.parse::<u64>().ok()?.checked_add(1)?)
}
