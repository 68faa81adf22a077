//! Destination, interval and retention of scheduled backups.

use std::path::PathBuf;

use hyperion_vault_app_operations::backup::Schedule;
use hyperion_vault_core::time::Seconds;

use super::environment::Environment;
use super::error::quote;
use super::settings_table::{BACKUP_DIR, BACKUP_INTERVAL_SECS, BACKUP_KEEP, BACKUP_READ_ONLY, BACKUP_S3_URL};
use crate::adapters::s3::S3Location;

/// Scheduled backups are disabled unless at least one destination is set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backup {
    pub directory: Option<PathBuf>,
    pub s3: Option<S3Location>,
    pub schedule: Schedule,
    /// Whether the destinations serve only for restores.
    pub is_read_only: bool,
}

impl Backup {
    pub(super) fn read(env: &mut Environment) -> Backup {
        Backup {
            directory: env.path(&BACKUP_DIR),
            s3: env.parse(&BACKUP_S3_URL, |text| {
                S3Location::parse(text)
                    .ok_or_else(|| format!("{} is not of the form s3://bucket/prefix", quote(text)))
            }),
            is_read_only: env.flag(&BACKUP_READ_ONLY),
            schedule: Schedule {
                interval: Seconds::new(env.number(&BACKUP_INTERVAL_SECS)),
                keep: u32::try_from(env.number(&BACKUP_KEEP)).unwrap_or(u32::MAX),
            },
        }
    }
}
