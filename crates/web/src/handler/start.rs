//! The start page and static assets.

use hyperion_vault_pipeline::{Call, PresentedToken, RequestError};

use crate::asset;
use crate::failure::HandlerResult;
use crate::frontend::WebUi;
use crate::response;

/// Lists the secrets, or leads on to the projects if the user has any.
pub(super) const HOME: &str = "/ui/secrets/?home";
pub(super) const PROJECTS: &str = "/ui/compare";
pub(super) const SECRETS: &str = "/ui/secrets/";

impl WebUi {
    /// Returns the redirect target for a new session: `next`, or else the page that [`HOME`] would show.
    pub(super) fn landing_page<'a>(&self, next: &'a str, session_token: &str, call: &Call) -> &'a str {
        if !next.is_empty() {
            return next;
        }
        let user = call.holder_of(&PresentedToken::new(session_token.as_bytes()));
        match user.and_then(|user| self.projects.list(&user).ok()) {
            Some(projects) if projects.is_empty() => SECRETS,
            Some(_) => PROJECTS,
            // The sign-in has succeeded, so leave any error to the next request.
            None => HOME,
        }
    }
}

/// Redirects home if a session cookie is present, or to sign-in. The target validates the session, because this route
/// bypasses lockouts and must not confirm a guessed token.
pub(crate) async fn redirect_home(_: &WebUi, call: &mut Call) -> HandlerResult {
    response::redirect(if call.has_token() { HOME } else { "/ui/sign-in" })
}

pub(crate) async fn asset(_: &WebUi, call: &mut Call) -> HandlerResult {
    let found = asset::find(&format!("/ui/assets/{}", call.parameter)).ok_or(RequestError::NoSuchPath)?;
    Ok(response::asset(found))
}
