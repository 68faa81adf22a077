//! What the replicated state has scheduled for a job, found without reading work that is not due.

use hyperion_vault_core::state::StateFault;
use hyperion_vault_core::time::Timestamp;

/// The numbers that decide when a job next has work, such as its earliest deadline. They are only compared: the
/// supervisor wakes the job early if a write has changed them.
pub type Agenda = Vec<u64>;

/// The start of a deadline index.
pub(crate) struct Deadlines<T> {
    /// The entries that are due, earliest first.
    pub due: Vec<T>,
    /// The first deadline that is not due.
    pub next: Option<Timestamp>,
    deadline: fn(&T) -> Timestamp,
}

impl<T> Deadlines<T> {
    /// Reads up to `due_max` due entries. `first` returns the given number of entries from the start of the index. It
    /// is asked for one if nothing is due, and never for more than twice as many as are due.
    pub(crate) fn read(
        first: impl Fn(usize) -> Result<Vec<T>, StateFault>,
        deadline: fn(&T) -> Timestamp,
        now: Timestamp,
        due_max: usize,
    ) -> Result<Deadlines<T>, StateFault> {
        let mut limit = 1;
        loop {
            let mut due = first(limit)?;
            let next = due.iter().map(deadline).find(|at| *at > now);
            if next.is_some() || due.len() < limit || limit >= due_max {
                due.retain(|entry| deadline(entry) <= now);
                return Ok(Deadlines { due, next, deadline });
            }
            limit = due_max.min(2 * limit);
        }
    }

    /// Includes the due entries, so that one that is stuck does not hide new deadlines behind it.
    pub(crate) fn agenda(&self) -> Agenda {
        self.due.iter().map(self.deadline).chain(self.next).map(Timestamp::as_unix_ms).collect()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// Reads an index with a deadline at each millisecond from 1 to `entries`. Also returns the number of entries read.
    fn read(entries: u64, now_ms: u64) -> (Deadlines<Timestamp>, usize) {
        let entries_read = Cell::new(0);
        let first = |limit| {
            let found: Vec<_> = (1..=entries).take(limit).map(Timestamp::from_unix_ms).collect();
            entries_read.set(entries_read.get() + found.len());
            Ok(found)
        };
        let deadlines = Deadlines::read(first, |at| *at, Timestamp::from_unix_ms(now_ms), 100).unwrap();
        (deadlines, entries_read.get())
    }

    #[test]
    fn later_entries_cost_nothing() {
        let (deadlines, entries_read) = read(10_000, 0);
        assert_eq!(deadlines.agenda(), [1]);
        assert_eq!(entries_read, 1);
        assert_eq!(read(10_000, 5).1, read(10, 5).1);
    }

    #[test]
    fn finds_due_entries_and_the_next_deadline() {
        for (entries, now_ms, due, next_ms) in
            [(0, 5, 0, None), (4, 5, 4, None), (9, 4, 4, Some(5)), (9, 5, 5, Some(6)), (500, 400, 100, None)]
        {
            let (deadlines, _) = read(entries, now_ms);
            assert_eq!(deadlines.due.len(), due, "{entries} at {now_ms}");
            assert_eq!(deadlines.next.map(Timestamp::as_unix_ms), next_ms, "{entries} at {now_ms}");
        }
    }
}
