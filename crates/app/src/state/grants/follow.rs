//! Keeps this node's keys in step with the replicated key ring.

use std::sync::Arc;

use hyperion_vault_cluster::InternalCall;
use hyperion_vault_core::state::Rows;
use hyperion_vault_core::state::command::{ProtectedRecord, ProtectedRows};
use hyperion_vault_core::state::content::ContentRecord;
use hyperion_vault_core::state::sealed::Sealable;
use hyperion_vault_core::state::table::meta::{self, KeyRing};
use hyperion_vault_crypto::IntegrityKey;
use hyperion_vault_kms::KeyProvider;

use super::{GrantVerifier, KeySet, NOT_READY, Phase, unwrap_integrity_key};
use crate::error::AppError;
use crate::state::replica::Replica;

/// Bounds the delay that the search for a sealed row adds to the start of a vault that has none.
const SEARCHED_PAGES_MAX: usize = 512;

impl GrantVerifier {
    /// Installs an unwrapped key with the ring that was stored beside it.
    pub fn open_ring(
        &self,
        key: IntegrityKey,
        ring: Option<&KeyRing>,
        rows: &dyn Rows,
    ) -> Result<(), AppError> {
        let opened = KeySet::open(Arc::new(key), ring);
        let mut keys = opened.ok_or_else(|| {
            AppError::unavailable(
                "the record of the integrity key was altered; replace this node's data or restore a backup",
                "the key ring failed authentication",
            )
        })?;
        if ring.is_none() && meta::key_ring(rows)?.is_none() && has_sealed_row(rows) {
            tracing::error!(
                own_files = true,
                "the key ring was removed from this node's data; unencrypted rows stay refused"
            );
            keys.phase = Phase::Settled;
        }
        self.install(Arc::new(keys));
        Ok(())
    }

    /// Returns the keys for the ring in `rows`, without calling the KMS.
    ///
    /// # Errors
    /// [`AppError::Unavailable`] if this node has not unwrapped that ring's key.
    pub fn keys_for(&self, _: InternalCall, rows: &dyn Rows) -> Result<Arc<KeySet>, AppError> {
        let known = self.keys()?;
        let ring = meta::key_ring(rows)?;
        if ring.is_none() || ring == known.ring {
            return Ok(known);
        }
        let opened = known.in_use().find_map(|key| KeySet::open(Arc::clone(key), ring.as_ref()));
        let keys = Arc::new(opened.ok_or_else(|| {
            AppError::unavailable(NOT_READY, "the new integrity key has not been unwrapped yet")
        })?);
        self.install(Arc::clone(&keys));
        Ok(keys)
    }

    /// Fails if the cluster uses a key that this node has not unwrapped.
    pub fn check_current(&self) -> Result<(), AppError> {
        let Some(consensus) = self.consensus.get().and_then(std::sync::Weak::upgrade) else { return Ok(()) };
        self.keys_for(InternalCall, &*consensus.view()).map(drop)
    }

    /// Unwraps the current and the announced key, unless this node has them.
    pub async fn follow(
        &self,
        _: InternalCall,
        replica: &Replica,
        kms: &dyn KeyProvider,
    ) -> Result<Arc<KeySet>, AppError> {
        let view = replica.view();
        let stored = meta::cluster(&*view)?.zip(meta::integrity_key(&*view)?);
        let is_known = self.keys_for(InternalCall, &*view).is_ok();
        drop(view);
        let (cluster, stored) = stored.ok_or_else(|| AppError::internal("the integrity key is missing"))?;
        if !is_known {
            let key = unwrap_integrity_key(InternalCall, kms, stored.clone(), &cluster.id).await?;
            self.open_ring(key, stored.ring.as_ref(), &*replica.view())?;
        }
        let keys = self.keys()?;
        if let (Phase::Announced(next), None) = (&keys.phase, &keys.next) {
            let next =
                Some(Arc::new(unwrap_integrity_key(InternalCall, kms, (**next).clone(), &cluster.id).await?));
            self.install(Arc::new(KeySet { next, ..(*keys).clone() }));
        }
        self.keys()
    }

    /// Never goes back to an earlier ring.
    pub(super) fn install(&self, keys: Arc<KeySet>) {
        let progress = |keys: &KeySet| (keys.revision(), keys.next.is_some());
        let mut installed = self.keys.write();
        if installed.as_deref().is_none_or(|installed| progress(installed) < progress(&keys)) {
            *installed = Some(keys);
        }
    }
}

/// Skips damaged pages, which the periodic check reports.
fn has_sealed_row(rows: &dyn Rows) -> bool {
    let mut table = ProtectedRows::of_integrity_key();
    let pages = std::iter::from_fn(|| table.next_page(rows).transpose()).take(SEARCHED_PAGES_MAX);
    pages.flatten().flatten().any(|row| match row.record {
        ProtectedRecord::Access(record) => ContentRecord::Access(record).is_sealed(),
        ProtectedRecord::Secret(secret) => secret.is_sealed(),
        ProtectedRecord::Fact(_) => true,
        ProtectedRecord::Role(_)
        | ProtectedRecord::Token(_)
        | ProtectedRecord::Receipt(_)
        | ProtectedRecord::Revocation(..)
        | ProtectedRecord::EngineRow(_) => false,
    })
}
