//! Walks the index of deadlines to find late work.

use hyperion_vault_core::state::table::engine_due::{self, DueRow};
use hyperion_vault_core::time::{Seconds, Timestamp};

use crate::ports::View;
use crate::state::scan::{Page, Scan};

/// How long after its deadline unfinished work counts as overdue.
pub(super) const OVERDUE_AFTER: Seconds = Seconds::new(60);
/// Limits the work per report. Whatever lies beyond is reported once the older work is done.
pub(super) const REPORTED_ROWS_MAX: usize = 10_000;

/// Scans the entries that have been due for at least `delay`, earliest first. Calls `view` for each page.
pub(super) fn scan_due(
    view: impl Fn() -> View,
    delay: Seconds,
    now: Timestamp,
) -> Scan<DueRow, impl Fn(Option<&DueRow>, usize) -> Page<DueRow>> {
    Scan::new(move |last: Option<&DueRow>, limit| {
        let mut page = engine_due::page(&*view(), last, limit)?;
        page.retain(|due| due.at.plus(delay) <= now);
        Ok(page)
    })
}
