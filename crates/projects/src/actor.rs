//! Names who changes the access to a project, and which project, for records and notifications.

use hyperion_vault_core::access_event::{AccessEvent, AccessEventKind};
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::policy::ProjectPermit;
use hyperion_vault_core::time::Timestamp;

pub fn full_folder(permit: &ProjectPermit) -> FullPath {
    FullPath::of(permit.caller().mount.path(), permit.folder().as_str())
}

/// Returns the name of the caller's login or token, to record who gave the access.
pub fn caller_name(permit: &ProjectPermit) -> String {
    let caller = permit.caller();
    caller.entity.as_ref().map_or(caller.token.as_str(), |entity| entity.login.as_str()).to_owned()
}

/// Builds an event whose actor is the caller. `access` has pairs of an environment and a level.
pub fn direct_event(
    permit: &ProjectPermit,
    kind: AccessEventKind,
    holder: &str,
    access: Vec<(String, String)>,
    at: Timestamp,
) -> AccessEvent {
    AccessEvent {
        project: full_folder(permit).to_string(),
        access,
        holder: holder.to_owned(),
        actor: caller_name(permit),
        ..AccessEvent::new(kind, at)
    }
}
