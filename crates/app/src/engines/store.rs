//! Stores the rows of secrets engines, encrypted and authenticated under the key of their mount.
//!
//! That key is a secret version which no request can name, so rewrapping, recovery copies and backups cover it.

mod commit;
mod keys;
mod mount_key;
mod recent_reads;
mod rows;
mod scan;

use std::sync::Arc;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::engine_row::LEASE_TABLE;
use hyperion_vault_core::mount::FixedMount;
use hyperion_vault_core::policy::{Permit, call};
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::{EnableEngine, EngineCommand, PutClusterSetting, SetEnginePause};
use hyperion_vault_engine::{OnRestore, Table};

pub use commit::{CommitError, LeaseChange, LeaseStep};
pub use mount_key::{MountKey, MountPhase};
pub use rows::{LeaseRow, MountRows};

use crate::error::AppError;
use crate::keys::envelope::Envelopes;
use crate::mounts::{KvMountChange, SecretMounts};
use crate::reused_names::Name;
use crate::state::replica::Replica;

/// The leases of a mount, by lease ID.
pub const LEASES: Table =
    Table { id: LEASE_TABLE, name: "leases", on_restore: OnRestore::Keep, is_external: true };

pub struct EngineStore {
    replica: Arc<Replica>,
    pub(super) envelopes: Arc<Envelopes>,
    entropy: Arc<dyn Entropy>,
    keys: keys::RecentKeys,
}

impl EngineStore {
    #[must_use]
    pub fn new(replica: Arc<Replica>, envelopes: Arc<Envelopes>, entropy: Arc<dyn Entropy>) -> EngineStore {
        EngineStore { replica, envelopes, entropy, keys: keys::RecentKeys::default() }
    }

    /// Mounts an engine of type `kind` with a new key.
    ///
    /// # Errors
    /// [`AppError::Invalid`] if the path is reserved, or [`AppError::Conflict`] if it overlaps another mount.
    pub async fn enable(
        &self,
        mounts: &SecretMounts,
        permit: &Permit<call::EnableMount<'_>>,
        kind: &str,
        settings: &KvMountChange,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        self.create(mounts.new_engine_mount(permit, kind, settings)?, audit).await?;
        Name::SecretsMount(permit.target().to_string()).announce_taken(&self.replica, audit).await;
        Ok(())
    }

    pub(super) async fn create_fixed(
        &self,
        mounts: &SecretMounts,
        fixed: FixedMount,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        self.create(mounts.new_fixed_mount(fixed)?, audit).await
    }

    async fn create(
        &self,
        (id, mount): ([u8; 16], PutClusterSetting),
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let key = MountKey::create(
            &self.replica.view(),
            &self.envelopes,
            &id,
            mount_key::random_key(&*self.entropy),
        )
        .await?;
        self.replica
            .change(Command::Engine(EngineCommand::Enable(Box::new(EnableEngine { mount, key }))), audit)
            .await?;
        Ok(())
    }

    /// Returns access to the rows of an enabled or disabled mount.
    ///
    /// # Errors
    /// [`AppError::Unavailable`] if the key is not cached and the KMS is unreachable.
    pub async fn open(&self, mount: &[u8; 16]) -> Result<MountRows, AppError> {
        let key = if *mount == FixedMount::NO_ID { None } else { Some(self.key(mount).await?) };
        Ok(MountRows::new(*mount, key))
    }

    /// Ends the pause that follows a restore from another cluster. The caller must have authorized this.
    pub async fn resume(&self, audit: &mut AuditContext) -> Result<(), AppError> {
        self.replica.change(Command::Engine(EngineCommand::SetPause(SetEnginePause::Resume)), audit).await?;
        Ok(())
    }
}
