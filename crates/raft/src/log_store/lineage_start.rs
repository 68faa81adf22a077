//! Starts a new cluster lineage during recovery from quorum loss.

use super::file::{LogFile, LogWrite};
use crate::fault::Fault;
use crate::identity::LineageId;
use crate::types::{Entry, LogId, Vote};

impl LogFile {
    /// Atomically appends `entry` after `last`, records a committed vote for its leader, and sets `lineage_id`. If
    /// the state is ahead of the log, the log is first purged through `last`.
    pub(crate) fn begin_lineage(
        &mut self,
        last: LogId,
        entry: &Entry,
        lineage_id: LineageId,
    ) -> Result<(), Fault> {
        let leader = entry.log_id.leader_id;
        let vote = Vote::new_committed(leader.term, leader.node_id);
        let state_is_ahead = self.recover()?.last < Some(last);
        let purged = state_is_ahead.then_some(LogWrite::Purged(last));
        let appended = [
            LogWrite::Append(std::slice::from_ref(entry)),
            LogWrite::Vote(vote),
            LogWrite::Lineage(lineage_id),
        ];
        self.commit(purged.into_iter().chain(appended))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::panic)]
mod tests {
    use std::sync::Arc;

    use tempfile::TempDir;

    use super::*;
    use crate::disk::DataDir;
    use crate::disk::header::DiskIdentity;
    use crate::stats::StorageStats;
    use crate::types::{CommittedLeaderId, EntryPayload};

    const NEW: LineageId = LineageId([9; 16]);

    fn id(term: u64, index: u64) -> LogId {
        LogId { leader_id: CommittedLeaderId { term, node_id: 1 }, index }
    }

    fn blank(term: u64, index: u64) -> Entry {
        Entry { log_id: id(term, index), payload: EntryPayload::Blank }
    }

    /// A log with the entries 0 to 5 of term 2.
    fn log() -> (LogFile, TempDir) {
        let directory = tempfile::tempdir().unwrap();
        let disk = DataDir::open(directory.path()).unwrap();
        let (mut log, _) = LogFile::open(&disk, &Arc::new(StorageStats::default())).unwrap();
        log.initialise(&DiskIdentity { node_id: 1, disk_id: [1; 16] }).unwrap();
        let entries: Vec<Entry> = (0..=5).map(|index| blank(2, index)).collect();
        log.commit([LogWrite::Append(&entries), LogWrite::Vote(Vote::new(2, 1))].into_iter()).unwrap();
        (log, directory)
    }

    #[test]
    fn begins_new_term_and_lineage() {
        let (mut log, _directory) = log();
        log.begin_lineage(id(2, 5), &blank(3, 6), NEW).unwrap();
        let recovered = log.recover().unwrap();
        assert_eq!((recovered.last, recovered.purged), (Some(id(3, 6)), None));
        assert_eq!((recovered.vote, recovered.lineage_id), (Some(Vote::new_committed(3, 1)), Some(NEW)));
        assert_eq!(log.read(0..7, usize::MAX).unwrap().len(), 7, "nothing is lost");
    }

    #[test]
    fn purges_log_when_state_is_ahead() {
        let (mut log, _directory) = log();
        log.begin_lineage(id(2, 8), &blank(3, 9), NEW).unwrap();
        let recovered = log.recover().unwrap();
        assert_eq!((recovered.last, recovered.purged), (Some(id(3, 9)), Some(id(2, 8))));
        assert_eq!(recovered.first_entry, Some(9), "no gap between entries");
    }
}
