//! Masks credentials that a client sent where a name or a reason belongs.
//!
//! A successful read or write keeps its names, whatever they look like. They are those of stored things, and masking
//! them would let someone hide what they read behind a well-chosen name. The use cases refuse to store a valid credential
//! as such a name. Actors and the names in `rights` are kept for the same reasons.

use hyperion_vault_core::redact::mask_in_place;

use crate::{AccessClass, Action, Event, Outcome};

pub(super) fn mask_event(event: &mut Event) {
    let is_stored = names_stored_things(event);
    // A batch succeeds even if it finds nothing.
    if !is_stored || event.action == Action::SecretBatchRead {
        event.name.iter_mut().for_each(mask_in_place);
    }
    if !is_stored {
        event.mount.iter_mut().for_each(mask_in_place);
    }
    let is_read = event.action.access_class() == AccessClass::Read;
    for secret in &mut event.secrets {
        if !is_stored || (is_read && secret.version.is_none()) {
            mask_in_place(&mut secret.name);
        }
    }
    let rights =
        event.rights.iter_mut().flat_map(|change| change.added.iter_mut().chain(&mut change.removed));
    rights.filter_map(|right| right.reason.as_mut()).for_each(mask_in_place);
}

/// Whether the access record takes the event's names for things that exist.
fn names_stored_things(event: &Event) -> bool {
    let class = event.action.access_class();
    // The deletion of what never existed succeeds too.
    let is_deletion = matches!(class, AccessClass::Engine(action) if action.is_deletion());
    event.outcome == Outcome::Ok && class != AccessClass::Untracked && !is_deletion
}
