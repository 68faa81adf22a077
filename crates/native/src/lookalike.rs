//! Handles a name in the built-in mount that looks like a full path that lacks its leading slash.

use axum::http::HeaderValue;
use axum::response::Response;
use hyperion_vault_api::secrets::LOOKALIKE_HEADER;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::mounts::SecretMounts;
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::policy::Principal;
use hyperion_vault_pipeline::Call;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

const ESCAPED: &AsciiSet = &CONTROLS.add(b' ').add(b'%');

/// Refuses such a name for a new secret, unless the request has named its mount.
pub(crate) fn check_new(
    name: &str,
    mounts: &SecretMounts,
    caller: &Principal,
    call: &mut Call,
) -> Result<(), AppError> {
    if call.take_mount_parameter()?.is_some() || FullPath::is_full(name) {
        return Ok(());
    }
    mounts.check_bare_name(caller, name)
}

/// Adds the header unless the request has named its mount. The request has succeeded, so this never fails.
pub(crate) fn with_warning(
    mut response: Response,
    name: &str,
    mounts: &SecretMounts,
    caller: &Principal,
    call: &mut Call,
) -> Response {
    if matches!(call.take_mount_parameter(), Ok(None))
        && let Ok(path) = FullPath::parse(&format!("/{name}"))
        && mounts
            .lookalike(name)
            .is_ok_and(|found| found.is_some_and(|mount| caller.can_see_mount(mount.path())))
        && let Ok(value) = HeaderValue::from_str(&utf8_percent_encode(path.as_str(), ESCAPED).to_string())
    {
        response.headers_mut().insert(LOOKALIKE_HEADER, value);
    }
    response
}
