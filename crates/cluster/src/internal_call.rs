//! Keeps the frontends from calling what only the layers of the use cases may share.

/// The first argument of a function that is public only for a higher layer of the use cases, and that writes without an
/// audit record, or hands out keys or credentials without a permit.
///
/// Only a crate that depends on this one can name the value, and `cargo xtask tidy` refuses that dependency to the
/// frontends. So never re-export it, return it or implement `Default` for it.
pub struct InternalCall;
