//! The mount that a request addresses. The request's principal authorizes only secrets of that mount.

use hyperion_vault_app::error::{AppError, TokenProblem};
use hyperion_vault_app::mounts::SecretMounts;
use hyperion_vault_core::mount::{BUILT_IN_MOUNT, Mount};

use crate::call::Call;
use crate::error::RequestError;

impl Call {
    #[must_use]
    pub fn mount(&self) -> &Mount {
        &self.mount
    }

    pub fn set_mount(&mut self, mount: Mount) {
        self.audit.set_mount(mount.additional_path());
        self.mount = mount;
    }

    /// Selects the mount that the client has named. Every mount but the built-in one requires a token.
    ///
    /// # Errors
    /// See [`SecretMounts::select`].
    pub fn select_mount(&mut self, mounts: &SecretMounts, path: &str) -> Result<(), RequestError> {
        let path = path.trim_matches('/');
        if path == BUILT_IN_MOUNT {
            return Ok(());
        }
        self.audit.set_mount(Some(path));
        // Routes that allow tokenless reads are served to locked-out addresses, so the lockout is enforced here.
        let caller =
            if self.used_token.is_some() { Some(self.principal()?) } else { self.optional_principal()? };
        let token = if self.has_token() { TokenProblem::Invalid } else { TokenProblem::Missing };
        let caller =
            caller.ok_or(AppError::Unauthenticated { detail: "no valid token for a mount", token })?;
        self.set_mount(mounts.select(&caller, path)?);
        Ok(())
    }
}
