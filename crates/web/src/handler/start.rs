//! The root redirect and static assets.

use hyperion_vault_pipeline::{Call, RequestError};

use crate::answer;
use crate::asset;
use crate::failure::Answered;
use crate::frontend::Page;

/// Redirects to the secret list if a session cookie is present, or to sign-in. The target validates the session.
pub(crate) async fn lead_on(_: &Page, call: &mut Call) -> Answered {
    answer::see(if call.has_token() { "/ui/secrets/" } else { "/ui/sign-in" })
}

pub(crate) async fn asset(_: &Page, call: &mut Call) -> Answered {
    let found = asset::find(&format!("/ui/assets/{}", call.parameter)).ok_or(RequestError::NoSuchPath)?;
    Ok(answer::asset(found))
}
