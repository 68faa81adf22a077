//! Iterates over a table while holding only one page of it in memory.

use std::sync::LazyLock;

use hyperion_vault_core::auth::{AppRoleSecretId, AuthName, SettingKind};
use hyperion_vault_core::engine_row::EngineRow;
use hyperion_vault_core::identity::{IdentityKind, StoredIdentity};
use hyperion_vault_core::policy::Role;
use hyperion_vault_core::secret::Secret;
use hyperion_vault_core::service_token::ServiceToken;
use hyperion_vault_core::state::table::cluster_settings::{self, StoredSetting};
use hyperion_vault_core::state::table::policies::{self, StoredPolicy};
use hyperion_vault_core::state::table::rotation_due::{self, RotationDue};
use hyperion_vault_core::state::table::{
    engine_rows, identities, roles, secret_ids, secrets, service_tokens, tokens,
};
use hyperion_vault_core::state::{Rows, StateFault};
use hyperion_vault_core::token::Token;
use hyperion_vault_telemetry::throttle::LogThrottle;

use crate::error::AppError;
use crate::ports::View;

pub const PAGE_ROWS: usize = 256;
/// For rows that are large, or slow to process.
pub const SMALL_PAGE_ROWS: usize = 128;

pub(crate) type Page<T> = Result<Vec<T>, StateFault>;

/// How much of its table a bounded scan has visited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use = "a truncated scan must not be treated as complete"]
pub enum Extent {
    Complete,
    Truncated,
}

impl Extent {
    pub fn is_complete(self) -> bool {
        self == Extent::Complete
    }

    /// Logs a truncated scan at most once a minute, for a caller whose result cannot say so.
    pub fn warn_if_truncated(self, subject: &str, rows_max: usize) {
        static THROTTLE: LazyLock<LogThrottle> = LazyLock::new(LogThrottle::default);
        if !self.is_complete() && THROTTLE.allows(subject) {
            tracing::warn!("checked only the first {rows_max} {subject}");
        }
    }
}

/// An iterator over rows. It ends after the first error.
#[must_use]
pub struct Scan<T, F> {
    read: F,
    cursor: Cursor<T>,
}

/// Scans a whole table. The result is not `Send`, so use [`Scan::new`] to hold a scan across an `await`.
pub fn scan_table<T: TableRow>(rows: &dyn Rows) -> Scan<T, impl Fn(Option<&T>, usize) -> Page<T>> {
    Scan::new(move |last: Option<&T>, limit| T::page(rows, last, limit))
}

pub fn scan_secrets(
    rows: &dyn Rows,
    scope: secrets::Scope<'_>,
) -> Scan<Secret, impl Fn(Option<&Secret>, usize) -> Page<Secret>> {
    Scan::new(move |last: Option<&Secret>, limit| {
        secrets::page(rows, scope, last.map(|last| last.name.as_str()), limit)
    })
}

pub fn scan_identities(
    rows: &dyn Rows,
    kind: IdentityKind,
) -> Scan<StoredIdentity, impl Fn(Option<&StoredIdentity>, usize) -> Page<StoredIdentity>> {
    Scan::new(move |last: Option<&StoredIdentity>, limit| {
        identities::page(rows, kind, last.map(|last| last.identity.id), limit)
    })
}

pub fn scan_settings(
    rows: &dyn Rows,
    mount: &AuthName,
    kind: SettingKind,
) -> Scan<StoredSetting, impl Fn(Option<&StoredSetting>, usize) -> Page<StoredSetting>> {
    Scan::new(move |last: Option<&StoredSetting>, limit| {
        cluster_settings::page(rows, mount, kind, last.map(|last| &last.name), limit)
    })
}

/// Visits up to `rows_max` rows of a table, and lets other tasks run between pages.
pub(crate) async fn visit_table<T: TableRow>(
    view: &View,
    rows_max: usize,
    mut visit: impl FnMut(T),
) -> Result<Extent, AppError> {
    let visit = |row| {
        visit(row);
        Ok(())
    };
    Scan::new(|last, limit| T::page(&**view, last, limit)).visit_yielding(rows_max, visit).await
}

impl<T: Clone, F: Fn(Option<&T>, usize) -> Page<T>> Scan<T, F> {
    /// `read(last, limit)` returns the `limit` rows after `last`. Returning fewer ends the scan, so it must not skip
    /// rows or use a lower limit. It may keep one view, or take a new one for each page.
    pub fn new(read: F) -> Self {
        let cursor =
            Cursor { page: Vec::new().into_iter(), page_rows: PAGE_ROWS, last: None, has_more: true };
        Scan { read, cursor }
    }

    /// Reads [`SMALL_PAGE_ROWS`] at a time.
    pub fn small_pages(mut self) -> Self {
        self.cursor.page_rows = SMALL_PAGE_ROWS;
        self
    }

    /// Returns the next row, and lets other tasks run between pages.
    pub async fn next_yielding(&mut self) -> Result<Option<T>, StateFault> {
        if self.cursor.is_between_pages() {
            tokio::task::yield_now().await;
        }
        self.next().transpose()
    }

    pub fn visit_up_to(
        self,
        rows_max: usize,
        mut visit: impl FnMut(T) -> Result<(), AppError>,
    ) -> Result<Extent, AppError> {
        for (visited, row) in self.enumerate() {
            let row = row?;
            if visited == rows_max {
                return Ok(Extent::Truncated);
            }
            visit(row)?;
        }
        Ok(Extent::Complete)
    }

    /// Like [`Scan::visit_up_to`], but lets other tasks run between pages.
    pub(crate) async fn visit_yielding(
        mut self,
        rows_max: usize,
        mut visit: impl FnMut(T) -> Result<(), AppError>,
    ) -> Result<Extent, AppError> {
        let mut visited = 0;
        while let Some(row) = self.next_yielding().await? {
            if visited == rows_max {
                return Ok(Extent::Truncated);
            }
            visit(row)?;
            visited += 1;
        }
        Ok(Extent::Complete)
    }
}

impl<T: Clone, F: Fn(Option<&T>, usize) -> Page<T>> Iterator for Scan<T, F> {
    type Item = Result<T, StateFault>;

    fn next(&mut self) -> Option<Self::Item> {
        self.cursor.advance(&self.read).transpose()
    }
}

/// Separate from [`Scan`], so that the paging is compiled once per row type instead of once per caller.
struct Cursor<T> {
    page: std::vec::IntoIter<T>,
    page_rows: usize,
    /// The last row of the current page, if that page is full.
    last: Option<T>,
    has_more: bool,
}

impl<T: Clone> Cursor<T> {
    fn is_between_pages(&self) -> bool {
        self.page.as_slice().is_empty() && self.last.is_some()
    }

    #[inline(never)]
    fn advance(&mut self, read: &dyn Fn(Option<&T>, usize) -> Page<T>) -> Result<Option<T>, StateFault> {
        if self.page.as_slice().is_empty() && std::mem::take(&mut self.has_more) {
            let page = read(self.last.take().as_ref(), self.page_rows)?;
            if page.len() >= self.page_rows {
                self.has_more = true;
                self.last = page.last().cloned();
            }
            self.page = page.into_iter();
        }
        Ok(self.page.next())
    }
}

/// A row whose type identifies its table.
pub trait TableRow: Clone {
    /// Reads up to `limit` rows after `last`.
    fn page(rows: &dyn Rows, last: Option<&Self>, limit: usize) -> Page<Self>;
}

impl TableRow for Role {
    fn page(rows: &dyn Rows, last: Option<&Self>, limit: usize) -> Page<Self> {
        roles::page(rows, last.map(|last| &last.name), limit)
    }
}

impl TableRow for Token {
    fn page(rows: &dyn Rows, last: Option<&Self>, limit: usize) -> Page<Self> {
        tokens::page(rows, last.map(|last| &last.name), limit)
    }
}

impl TableRow for StoredPolicy {
    fn page(rows: &dyn Rows, last: Option<&Self>, limit: usize) -> Page<Self> {
        policies::page(rows, last.map(|last| &last.name), limit)
    }
}

impl TableRow for ServiceToken {
    fn page(rows: &dyn Rows, last: Option<&Self>, limit: usize) -> Page<Self> {
        service_tokens::page(rows, last.map(|last| &last.grant.accessor), limit)
    }
}

impl TableRow for StoredSetting {
    fn page(rows: &dyn Rows, last: Option<&Self>, limit: usize) -> Page<Self> {
        cluster_settings::page_all(rows, last, limit)
    }
}

impl TableRow for StoredIdentity {
    fn page(rows: &dyn Rows, last: Option<&Self>, limit: usize) -> Page<Self> {
        identities::page_all(rows, last, limit)
    }
}

impl TableRow for AppRoleSecretId {
    fn page(rows: &dyn Rows, last: Option<&Self>, limit: usize) -> Page<Self> {
        secret_ids::page_all(rows, last, limit)
    }
}

impl TableRow for EngineRow {
    fn page(rows: &dyn Rows, last: Option<&Self>, limit: usize) -> Page<Self> {
        engine_rows::page(rows, None, last.map(|last| &last.id), limit)
    }
}

impl TableRow for RotationDue {
    fn page(rows: &dyn Rows, last: Option<&Self>, limit: usize) -> Page<Self> {
        rotation_due::page(rows, last, limit)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::cell::Cell;
    use std::task::{Context, Waker};

    use hyperion_vault_core::state::StorageFault;

    use super::*;

    fn numbers(count: usize, last: Option<&usize>, limit: usize) -> Vec<usize> {
        (last.map_or(0, |last| last + 1)..count).take(limit).collect()
    }

    #[test]
    fn returns_each_row_once_and_stops_at_a_short_page() {
        for count in [0, 1, PAGE_ROWS - 1, PAGE_ROWS, PAGE_ROWS + 1, 3 * PAGE_ROWS] {
            let reads = Cell::new(0);
            let scan = Scan::new(|last, limit| {
                reads.set(reads.get() + 1);
                Ok(numbers(count, last, limit))
            });
            assert_eq!(scan.collect::<Page<usize>>(), Ok(Vec::from_iter(0..count)));
            assert_eq!(reads.get(), count / PAGE_ROWS + 1);
        }
    }

    #[test]
    fn ends_after_an_error() {
        let fault = StateFault::from(StorageFault("damaged".to_owned()));
        let scan = Scan::new(|last: Option<&usize>, limit| match last {
            None => Ok(vec![0; limit]),
            Some(_) => Err(fault.clone()),
        });
        let mut rest = scan.small_pages().skip(SMALL_PAGE_ROWS);
        assert_eq!(rest.next(), Some(Err(fault.clone())));
        assert_eq!(rest.next(), None);
    }

    #[tokio::test]
    async fn reports_truncation_only_if_rows_remain() {
        for max in [0, 3, PAGE_ROWS] {
            for (count, extent) in [(max, Extent::Complete), (max + 1, Extent::Truncated)] {
                let page = |last: Option<&usize>, limit| Ok(numbers(count, last, limit));
                let mut seen = Vec::new();
                let mut visit = |row: usize| {
                    seen.push(row);
                    Ok(())
                };
                assert_eq!(Scan::new(page).visit_up_to(max, &mut visit).unwrap(), extent);
                assert_eq!(Scan::new(page).visit_yielding(max, &mut visit).await.unwrap(), extent);
                assert_eq!(seen, Vec::from_iter((0..max).chain(0..max)));
            }
        }
    }

    #[test]
    fn yields_only_between_pages() {
        for (count, expected) in [(PAGE_ROWS - 1, 0), (2 * PAGE_ROWS + 1, 2)] {
            let scan = Scan::new(|last, limit| Ok(numbers(count, last, limit)));
            let mut visiting = Box::pin(scan.visit_yielding(count, |_| Ok(())));
            let mut yields = 0;
            while visiting.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending() {
                yields += 1;
            }
            assert_eq!(yields, expected);
        }
    }
}
