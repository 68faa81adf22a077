//! Rate limit quotas. Their settings are replicated, and each node counts its own requests.
//!
//! `table.rs` selects the quota for a path, `windows.rs` counts, and `meter.rs` connects both to a request.

mod manage;
pub mod meter;
mod mounts;
mod table;
mod windows;

use std::net::IpAddr;
use std::sync::Arc;

use hyperion_vault_core::auth::{ClusterSetting, Quotas, SettingKind};
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::state::Rows;
use hyperion_vault_core::state::table::cluster_settings::{self, StoredSetting};

pub use manage::RateLimitInput;
pub use table::ActiveLimit;
pub use windows::Usage;

use self::meter::Meter;
use self::table::Table;
use self::windows::Windows;
use crate::cluster_settings::ClusterSettings;
use crate::error::AppError;
use crate::state::derived::DerivedCache;
use crate::state::grants::GrantVerifier;
use crate::state::replica::Replica;

/// Enough for the setting and the record of one mount per quota.
const TABLE_BYTES_MAX: usize = 32 * 1024 * 1024;

pub struct RateLimits {
    replica: Arc<Replica>,
    grants: Arc<GrantVerifier>,
    settings: ClusterSettings,
    entropy: Arc<dyn Entropy>,
    table: DerivedCache<(), Table>,
    windows: Arc<Windows>,
}

impl RateLimits {
    #[must_use]
    pub fn new(replica: Arc<Replica>, grants: Arc<GrantVerifier>, entropy: Arc<dyn Entropy>) -> RateLimits {
        let settings = ClusterSettings::new(Arc::clone(&replica), Arc::clone(&grants));
        let table = DerivedCache::new(TABLE_BYTES_MAX);
        RateLimits { replica, grants, settings, entropy, table, windows: Arc::default() }
    }

    /// Returns the meter for one request, or `None` if there is no quota.
    pub fn meter(&self, client: IpAddr) -> Result<Option<Meter>, AppError> {
        let table = self.table()?;
        Ok((!table.limits().is_empty()).then(|| Meter::new(table, Arc::clone(&self.windows), client)))
    }

    fn table(&self) -> Result<Arc<Table>, AppError> {
        self.table.get_or_derive((), &self.replica.view(), |view| {
            let stored = into_quotas(self.authentic(stored_row(&**view)?)?);
            let mut limits = Vec::new();
            for limit in stored.rate_limits {
                if let mounts::Status::Enabled(prefix) = self.mount_status(&**view, &limit.scope.mount)? {
                    limits.push(ActiveLimit::new(&prefix, limit));
                }
            }
            Ok(Table::new(stored.config, limits))
        })
    }

    /// An altered row raises the integrity alarm and is ignored. An error would also refuse the requests that repair it.
    fn authentic(&self, row: Option<StoredSetting>) -> Result<Option<ClusterSetting>, AppError> {
        let Some(row) = row else { return Ok(None) };
        Ok(self.grants.authentic(row)?.map(|row| row.setting))
    }
}

fn stored_row(rows: &dyn Rows) -> Result<Option<StoredSetting>, AppError> {
    let (mount, name) = Quotas::setting_key();
    Ok(cluster_settings::get(rows, &mount, SettingKind::Quotas, &name)?)
}

fn into_quotas(setting: Option<ClusterSetting>) -> Quotas {
    match setting {
        Some(ClusterSetting::Quotas(quotas)) => quotas,
        _ => Quotas::default(),
    }
}
