//! Resolves full paths against the mount table.

use hyperion_vault_core::auth::KvMount;
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::mount::{BUILT_IN_MOUNT, Mount};
use hyperion_vault_core::policy::{Denied, Principal};
use hyperion_vault_core::state::table::secrets;

use super::SecretMounts;
use crate::error::AppError;

/// What a full path refers to.
pub enum Resolved<'a> {
    /// `name` ends in a slash for a folder, and is empty for the whole mount.
    Kv {
        mount: Mount,
        name: &'a str,
    },
    Engine {
        mount: Box<KvMount>,
        route: &'a str,
    },
    /// A path outside the mount table, such as `/sys/mounts`.
    Unmounted,
}

impl SecretMounts {
    /// Finds the mount of a path, without authorizing anyone.
    pub fn resolve<'a>(&self, path: &'a FullPath) -> Result<Resolved<'a>, AppError> {
        if let Some(name) = path.within(BUILT_IN_MOUNT) {
            return Ok(Resolved::Kv { mount: Mount::default(), name });
        }
        let found = self.record_containing(path.trimmed())?;
        Ok(match found.and_then(|found| Some((path.within(found.path.as_str())?, found))) {
            Some((route, found)) if found.engine.is_some() => {
                Resolved::Engine { mount: Box::new(found), route }
            }
            Some((name, found)) => Resolved::Kv { mount: found.mount(), name },
            None => Resolved::Unmounted,
        })
    }

    /// Resolves a secret or folder that `caller` has named by a full path, or by a bare name in the caller's own mount.
    /// Returns the caller's principal for that mount, and the name in it.
    ///
    /// # Errors
    /// As for [`SecretMounts::select`], or [`AppError::Invalid`] for a malformed path.
    pub fn locate(&self, caller: &Principal, text: &str) -> Result<(Principal, String), AppError> {
        if !FullPath::is_full(text) {
            return Ok((caller.clone(), text.to_owned()));
        }
        let path =
            FullPath::parse(text).map_err(|error| AppError::Invalid(format!("a full path {error}")))?;
        match self.resolve(&path)? {
            Resolved::Kv { mount, name } if mount.is_built_in() || caller.can_see_mount(mount.path()) => {
                Ok((Principal { mount, ..caller.clone() }, name.to_owned()))
            }
            Resolved::Engine { mount, .. } if caller.can_see_mount(mount.path.as_str()) => {
                Err(AppError::Invalid(format!("/{} is a secrets engine, not a KV mount", mount.path)))
            }
            // This caller could see any mount that contained the path.
            Resolved::Unmounted if caller.can_see_mount(path.trimmed()) => Err(AppError::Invalid(format!(
                "no mount contains {path}; a full path starts with a mount, as in /{BUILT_IN_MOUNT}{path}"
            ))),
            Resolved::Kv { .. } | Resolved::Engine { .. } | Resolved::Unmounted => {
                Err(Denied::outside_rules(text).into())
            }
        }
    }

    /// If a name in the built-in mount starts with the path of another KV mount, returns that mount. Only a caller who
    /// can see the mount may be told.
    pub fn lookalike(&self, name: &str) -> Result<Option<Mount>, AppError> {
        let Some((folder, _)) = name.rsplit_once('/') else { return Ok(None) };
        Ok(self.containing(folder)?.filter(|mount| !mount.is_built_in()))
    }

    /// Refuses a bare name for a new secret if it probably lacks the slash of a full path. In the built-in mount, the
    /// value would have other readers, and might need no token.
    ///
    /// A folder that exists there is taken as meant, so that a new mount stops no program that uses the folder.
    pub fn check_bare_name(&self, caller: &Principal, name: &str) -> Result<(), AppError> {
        let Some(other) = self.lookalike(name)?.filter(|other| caller.can_see_mount(other.path())) else {
            return Ok(());
        };
        let other = other.path();
        let folder = secrets::Scope { mount: None, prefix: &format!("{other}/") };
        if !secrets::page(&*self.replica.view(), folder, None, 1)?.is_empty() {
            return Ok(());
        }
        Err(AppError::Invalid(format!(
            "the name starts with the path of the mount {other}, so nothing was changed; write /{other}/… for that \
             mount, or /{BUILT_IN_MOUNT}/{other}/… for the built-in one (in the API, pass ?mount=)"
        )))
    }
}
