//! Creates and manages the issuers and keys of a mount.

mod additions;
pub(crate) mod generate;
pub(crate) mod import;
pub(crate) mod in_use;
pub(crate) mod issuers;
pub(crate) mod keys;
pub(crate) mod request;
mod revoked_key;
pub(crate) mod self_issued;

use hyperion_vault_engine::{EngineError, Request};

use crate::catalog::DEFAULT;

/// Returns the issuer that is to sign a CA: the one in the path, or else in the body.
fn signer_reference(request: &Request<'_>) -> Result<String, EngineError> {
    let in_body = request.fields.text("issuer_ref")?.filter(|reference| !reference.is_empty());
    Ok(request.parameters.first().copied().or(in_body.as_deref()).unwrap_or(DEFAULT).to_owned())
}
