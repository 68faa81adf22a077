//! The `?mount=` parameter, which selects the KV mount of a request.

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::mounts::SecretMounts;
use hyperion_vault_core::mount::Mount;
use hyperion_vault_pipeline::{Call, RequestError};

use crate::endpoints::Endpoint;
use crate::spec::MountUse;

pub(crate) fn select(mounts: &SecretMounts, endpoint: Endpoint, call: &mut Call) -> Result<(), RequestError> {
    let path = if endpoint.spec().mount.is_some() { call.take_mount_parameter()? } else { None };
    path.map_or(Ok(()), |path| call.select_mount(mounts, &path))
}

/// Returns the mount whose secrets a request uses, without authorizing the caller.
pub(crate) fn named(
    mounts: &SecretMounts,
    endpoint: Endpoint,
    call: &mut Call,
) -> Result<Option<Mount>, AppError> {
    if endpoint.spec().mount != Some(MountUse::Secrets) {
        return Ok(None);
    }
    match call.take_mount_parameter() {
        Ok(Some(path)) => mounts.at(&path)?.map(|mount| mounts.as_served(mount)).transpose(),
        Ok(None) => mounts.as_served(Mount::default()).map(Some),
        // The request still counts, and `select` then reports the error.
        Err(_) => Ok(None),
    }
}
