//! Finds and creates the record of a [`FixedMount`]. Until the first write, its engine sees empty tables.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::mount::FixedMount;
use hyperion_vault_core::policy::Principal;

use super::{EngineMount, Engines, NO_SUCH_MOUNT};
use crate::error::AppError;

impl From<FixedMount> for EngineMount {
    fn from(fixed: FixedMount) -> EngineMount {
        EngineMount { id: FixedMount::NO_ID, path: fixed.path.to_owned(), kind: fixed.kind }
    }
}

impl Engines {
    /// Returns the fixed mounts that `caller` can see, and that [`Engines::mounts`] omits because they are still unused.
    pub fn unused_mounts(&self, caller: &Principal) -> Result<Vec<EngineMount>, AppError> {
        let mut unused = Vec::new();
        for fixed in FixedMount::ALL.into_iter().filter(|fixed| caller.can_see_mount(fixed.path)) {
            if self.of_kind(fixed.kind).is_some() && self.mounted_at(fixed.path)?.is_none() {
                unused.push(fixed.into());
            }
        }
        Ok(unused)
    }

    /// Says why the engine at `path` has no route for it, if it has a reason.
    pub fn why_unsupported(&self, path: &str) -> Result<Option<&'static str>, AppError> {
        let found = self.secret_mounts.engine_containing(path)?.and_then(|record| self.describe(&record));
        let found = found.or_else(|| FixedMount::containing(path).map(EngineMount::from));
        Ok(found.and_then(|mount| {
            let rest = path.get(mount.path.len()..)?.trim_matches('/');
            self.of_kind(mount.kind)?.why_unsupported(rest)
        }))
    }

    /// Returns the stored form of a fixed mount that was named without its ID, if it has a record.
    pub(super) fn stored_form(&self, mount: &EngineMount) -> Result<Option<EngineMount>, AppError> {
        if mount.id == FixedMount::NO_ID { self.mounted_at(&mount.path) } else { Ok(None) }
    }

    /// The caller must have authorized a write to the mount.
    pub(super) async fn create_fixed(
        &self,
        mount: &EngineMount,
        audit: &mut AuditContext,
    ) -> Result<EngineMount, AppError> {
        let fixed = FixedMount::of_kind(mount.kind).ok_or(NO_SUCH_MOUNT)?;
        let created = self.store.create_fixed(&self.secret_mounts, fixed, audit).await;
        // If a concurrent request was first, its mount serves this one too.
        self.mounted_at(fixed.path)?.ok_or_else(|| created.err().unwrap_or(NO_SUCH_MOUNT))
    }
}
