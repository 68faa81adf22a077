//! OpenID Connect sign-in: the redirect to the identity provider and the callback.

use axum::http::StatusCode;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyperion_vault_app::access::logins::{LoginError, OAuthError, Origin, SignOn, SignOnCallback};
use hyperion_vault_app::access::service_tokens::IssuedServiceToken;
use hyperion_vault_app::error::AppError;
use hyperion_vault_auth::Credential;
use hyperion_vault_pipeline::{Call, RequestError};
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use zeroize::Zeroizing;

use super::second_factor;
use super::sign_in::safe_redirect_path;
use crate::failure::{HandlerResult, sentence};
use crate::form::Form;
use crate::frontend::WebUi;
use crate::html::RenderMode;
use crate::response::{self, render_view};
use crate::session::{SESSION_MAX, cookie};
use crate::view::{ClientRedirect, SignInProblem};

/// Path of the OIDC redirect URI.
pub(crate) const CALLBACK: &str = "/ui/signed-in";
const COOKIE: &str = "vault_sign_on";
/// Time allowed to complete a sign-in.
const COOKIE_MAX_AGE_SECONDS: u32 = 600;
/// Length of the nonce that binds a sign-in to the browser that started it.
const CLIENT_NONCE_BYTES: usize = 32;

/// State stored in a cookie while the user is at the identity provider.
#[derive(Debug, Default, PartialEq, Eq)]
struct SignOnCookie {
    client_nonce: String,
    /// Redirect target after sign-in, or empty for the default.
    next: String,
}

impl SignOnCookie {
    /// Uses `SameSite=Lax` because the callback is a cross-site navigation. The cookie is scoped to the callback path.
    fn cookie(&self, max_age_seconds: u32, is_secure: bool) -> Zeroizing<String> {
        let nonce = &self.client_nonce;
        let next = utf8_percent_encode(&self.next, NON_ALPHANUMERIC);
        let secure = if is_secure { "; Secure" } else { "" };
        let rest =
            format!(".{next}; HttpOnly; SameSite=Lax; Path={CALLBACK}; Max-Age={max_age_seconds}{secure}");
        Zeroizing::new([COOKIE, "=", nonce.as_str(), &rest].concat())
    }

    fn parse(cookie: &[u8]) -> Option<SignOnCookie> {
        let (nonce, next) = std::str::from_utf8(cookie).ok()?.split_once('.')?;
        let next = percent_decode_str(next).decode_utf8().ok()?;
        let state =
            SignOnCookie { client_nonce: nonce.to_owned(), next: safe_redirect_path(&next).to_owned() };
        Some(state).filter(|state| !state.client_nonce.is_empty())
    }
}

pub(crate) async fn start(ui: &WebUi, call: &mut Call) -> HandlerResult {
    if !call.has_allowed_host() {
        let message = "host name is not allowed: add it to VAULT_ALLOWED_HOSTS";
        return Err(AppError::denied(message).into());
    }
    let next = call.query(["next"]).map(|[next]| next.unwrap_or_default()).unwrap_or_default();
    let next = safe_redirect_path(&next).to_owned();
    let method = ui.logins.for_single_sign_on(call.host(), CALLBACK)?.ok_or(RequestError::NoSuchPath)?;
    let mut nonce = [0; CLIENT_NONCE_BYTES];
    ui.entropy.fill(&mut nonce);
    let state = SignOnCookie { client_nonce: URL_SAFE_NO_PAD.encode(nonce), next };
    let request = SignOn { role: "", redirect_uri: &method.redirect_uri, client_nonce: &state.client_nonce };
    match ui.logins.begin_sign_on(&method.mounted, request).await {
        Ok(address) => {
            let mut response = response::redirect(&address)?;
            let cookie = state.cookie(COOKIE_MAX_AGE_SECONDS, ui.is_secure(call));
            response::set_cookie(&mut response, &cookie)?;
            Ok(response)
        }
        Err(error) => render_login_error(ui, error, &state.next, call),
    }
}

pub(crate) async fn callback(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let state = cookie(&call.headers, COOKIE).and_then(SignOnCookie::parse).unwrap_or_default();
    let mut response = match ui.finish(&state, call).await {
        Ok(issued) => {
            // An HTTP redirect would still count as cross-site and omit the session cookie, so redirect from a page.
            let redirect =
                ClientRedirect { address: ui.landing_page(&state.next, &issued.token, call).to_owned() };
            let mut response = render_view(StatusCode::OK, &redirect, RenderMode::Page)?;
            ui.set_session_cookie(&mut response, &issued, call)?;
            response
        }
        Err(LoginError::NeedsSecondFactor(challenge)) => {
            second_factor::ask(ui, &challenge, &state.next, None, call)?
        }
        Err(error) => render_login_error(ui, error, &state.next, call)?,
    };
    response::set_cookie(&mut response, &SignOnCookie::default().cookie(0, ui.is_secure(call)))?;
    Ok(response)
}

impl WebUi {
    async fn finish(&self, state: &SignOnCookie, call: &mut Call) -> Result<IssuedServiceToken, LoginError> {
        let params = Form::parse(call.raw_query())?;
        if let Some(error) = params.button("error") {
            return Err(LoginError::NotAdmitted {
                detail: "sign-in refused by the identity provider",
                reason: OAuthError::describe(error),
            });
        }
        // Require the nonce cookie to prevent login CSRF.
        let method = self.logins.for_single_sign_on(call.host(), CALLBACK)?;
        let method = method.filter(|_| !state.client_nonce.is_empty() && call.has_allowed_host());
        let method = method.ok_or(LoginError::UnknownRole(
            "no sign-in is in progress for this browser and host: start again",
        ))?;
        let path = format!("auth/{}/oidc/callback", method.mounted.name());
        let origin = Origin { path: &path, client: call.client, session_max: Some(SESSION_MAX) };
        let signed_on = SignOnCallback {
            state: params.text("state"),
            code: Zeroizing::new(params.text("code").to_owned()),
            issuer: params.button("iss"),
            client_nonce: &state.client_nonce,
        };
        self.logins.log_in(&method.mounted, Credential::SignOn(signed_on), origin, &mut call.audit).await
    }
}

fn render_login_error(ui: &WebUi, error: LoginError, next: &str, call: &Call) -> HandlerResult {
    if let LoginError::App(error) = error {
        return Err(error.into());
    }
    let problem = SignInProblem::SingleSignOn { reason: sentence(&error.to_string()) };
    render_view(StatusCode::UNAUTHORIZED, &ui.sign_in(call.host(), next, Some(problem)), RenderMode::Page)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn cookie_round_trips_and_drops_external_redirect() {
        let state = |next: &str| SignOnCookie { client_nonce: "a-_Z".to_owned(), next: next.to_owned() };
        let returned = |state: &SignOnCookie| {
            let cookie = state.cookie(1, true);
            let value = cookie.strip_prefix("vault_sign_on=").unwrap().split(';').next().unwrap();
            SignOnCookie::parse(value.as_bytes())
        };
        for next in ["", "/ui/audit?actor=a;b&x=%20"] {
            assert_eq!(returned(&state(next)), Some(state(next)));
        }
        assert_eq!(returned(&state("https://attacker.example/ui/")), Some(state("")));
        assert_eq!(returned(&SignOnCookie::default()), None);
        let cookie = state("").cookie(600, true);
        assert!(cookie.ends_with("; HttpOnly; SameSite=Lax; Path=/ui/signed-in; Max-Age=600; Secure"));
    }
}
