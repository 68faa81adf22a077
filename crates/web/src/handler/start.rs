//! The root redirect and static assets.

use hyperion_vault_pipeline::{Call, RequestError};

use crate::asset;
use crate::failure::HandlerResult;
use crate::frontend::WebUi;
use crate::response;

/// Lists the secrets, or leads on to the projects if the user has any.
pub(crate) const HOME: &str = "/ui/secrets/?home";

/// Redirects home if a session cookie is present, or to sign-in. The target validates the session.
pub(crate) async fn redirect_home(_: &WebUi, call: &mut Call) -> HandlerResult {
    response::redirect(if call.has_token() { HOME } else { "/ui/sign-in" })
}

pub(crate) async fn asset(_: &WebUi, call: &mut Call) -> HandlerResult {
    let found = asset::find(&format!("/ui/assets/{}", call.parameter)).ok_or(RequestError::NoSuchPath)?;
    Ok(response::asset(found))
}
