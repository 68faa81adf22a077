//! Authenticates all engine rows on this node, to report altered ones before they are used.

use hyperion_vault_core::engine_row::{EngineRow, LEASE_TABLE};
use hyperion_vault_core::state::table::cluster_settings::StoredSetting;
use hyperion_vault_core::state::table::{engine_rows, kv_mounts};

use super::{EngineStore, MountRows};
use crate::error::AppError;
use crate::ports::View;
use crate::state::grants::AlteredRow;
use crate::state::scan::Scan;

/// The scan of a mount stops after this many altered rows.
const ALTERED_ROWS_MAX: usize = 1_000;

impl EngineStore {
    /// Skips a mount whose key is unavailable, because that says nothing about its rows.
    pub async fn find_altered(&self) -> Result<Vec<AlteredRow>, AppError> {
        let stored = kv_mounts::all(&*self.replica.view())?;
        let mut altered = Vec::new();
        for mount in stored.iter().filter_map(StoredSetting::engine_mount) {
            let path = mount.path.to_string();
            match self.open(&mount.id).await {
                Ok(rows) => {
                    let view = self.replica.view();
                    let scan = tokio::task::spawn_blocking(move || {
                        scan(&rows, &view, &path).unwrap_or_else(|_| vec![AlteredRow::Engine(path)])
                    });
                    altered.extend(scan.await.map_err(AppError::internal)?);
                }
                Err(AppError::Internal { .. }) => {
                    altered.push(AlteredRow::Engine(format!("{path}: mount key")))
                }
                Err(error) => {
                    tracing::warn!(path, detail = error.detail(), "cannot verify a mount's rows: {error}")
                }
            }
        }
        Ok(altered)
    }
}

fn scan(rows: &MountRows, view: &View, path: &str) -> Result<Vec<AlteredRow>, AppError> {
    let mut altered = Vec::new();
    let page = |last: Option<&EngineRow>, limit| {
        engine_rows::page(&**view, Some(&rows.mount), last.map(|last| &last.id), limit)
    };
    for row in Scan::new(page).small_pages() {
        let row = row?;
        if rows.decrypt(view, &row).is_err_and(|error| !error.is_unavailability()) {
            if altered.len() == ALTERED_ROWS_MAX {
                tracing::warn!(mount = path, "reporting only the first {ALTERED_ROWS_MAX} altered rows");
                break;
            }
            let id = &row.id;
            // The last segment of a lease ID allows renewal.
            let public = id.key.rsplit_once('/').filter(|_| id.table == LEASE_TABLE);
            let key = public.map_or(id.key.as_str(), |(prefix, _)| prefix);
            altered.push(AlteredRow::Engine(format!("{path}: table {}, {key:?}", id.table)));
        }
    }
    Ok(altered)
}
