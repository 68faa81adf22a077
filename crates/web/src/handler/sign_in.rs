//! Signing in and out.

use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::logins::{LoginError, Origin};
use hyperion_vault_app::service_tokens::MadeToken;
use hyperion_vault_app::shares::parse_code;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_pipeline::{Call, RequestError, ShownToken};
use zeroize::Zeroizing;

use super::single_sign_on::CALLBACK;
use crate::answer::{self, screen};
use crate::failure::{Answered, Failure, sentence};
use crate::form::Form;
use crate::frontend::Page;
use crate::html::Extent;
use crate::origin;
use crate::session::{SESSION_MAX, check_origin, ended_cookie, session_cookie};
use crate::view::{Onward, SignIn, SignInProblem, SignInWith, TroubleAlone};

const FIRST_PAGE: &str = "/ui/secrets/";
const WITH_PASSWORD: &str = "password";

pub(crate) async fn ask(page: &Page, call: &mut Call) -> Answered {
    let next = call.query(["next"]).map(|[next]| next.unwrap_or_default()).unwrap_or_default();
    screen(StatusCode::OK, &page.sign_in(call.host(), own_page(&next), None), Extent::Page)
}

pub(crate) async fn enter(page: &Page, call: &mut Call) -> Answered {
    // There is no CSRF token before sign-in, so rely on the origin check.
    if !origin::is_own(&call.headers, call.host()) || !call.names_own_host() {
        call.audit.detail("a form from another origin");
        return Err(Failure::Forged);
    }
    let form = Form::read(call).await?;
    let next = own_page(form.text("next")).to_owned();
    // A one-time sign-in link fills the token field, which takes precedence over the selected method.
    if form.text("with") == WITH_PASSWORD && form.text("token").is_empty() {
        return page.enter_by_password(&form, &next, call).await;
    }
    let token = page.token_of(form.text("token").trim(), call).await?;
    call.shows(ShownToken::new(&token));
    match page.begin_session(&token, call).await {
        Ok(session) => {
            call.judge_guess(true)?;
            let mut response = answer::see(first_page(&next))?;
            answer::set_cookie(&mut response, &session_cookie(&session, page.is_secure(&call.headers)))?;
            Ok(response)
        }
        Err(Failure::Request(RequestError::App(error @ AppError::Unauthenticated { .. }))) => {
            if error.may_be_guess() {
                call.judge_guess(false)?;
            }
            let again = page.sign_in(call.host(), &next, Some(SignInProblem::Token));
            screen(StatusCode::UNAUTHORIZED, &again, Extent::Page)
        }
        Err(other) => Err(other),
    }
}

pub(crate) async fn leave(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    visitor.form(call).await?;
    page.end_session(&visitor, call).await?;
    let mut response = answer::see("/ui/sign-in")?;
    answer::set_cookie(&mut response, &ended_cookie(page.is_secure(&call.headers)))?;
    Ok(response)
}

/// Returns the session's CSRF token, for a form rendered in an earlier session. Uses `POST` so that the origin can be
/// checked: for `GET`, browsers report it only over secure connections.
///
/// The request is audited as a token lookup. Only probe routes skip auditing, and they also bypass lockouts, which
/// would allow unlimited guessing of session tokens.
pub(crate) async fn form_token(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    if let Err(refused) = check_origin(call) {
        // What else is shown to somebody who is signed in has forms, and so has the token.
        let alone = TroubleAlone { kind: refused.kind(), request_id: call.audit.request_id().to_owned() };
        return screen(refused.status(), &alone, Extent::Page);
    }
    Ok(answer::value(Zeroizing::new(visitor.form_token().into_bytes())))
}

impl Page {
    /// Signs in with a password. The login token is unique and expires, so it serves directly as the session token.
    async fn enter_by_password(&self, form: &Form, next: &str, call: &mut Call) -> Answered {
        let username = form.text("username").trim();
        let made = match self.logins.for_passwords()? {
            Some(mounted) => {
                let path = format!("auth/{}/login/{username}", mounted.name());
                let origin = Origin { path: &path, client: call.client, session_max: Some(SESSION_MAX) };
                let password = Zeroizing::new(form.text("password").to_owned());
                self.logins.log_in_by_password(&mounted, (username, password), origin, &mut call.audit).await
            }
            None => Err(LoginError::UnknownRole("nobody signs in with a password here")),
        };
        let problem = match made {
            Ok(made) => {
                call.judge_guess(true)?;
                let mut response = answer::see(first_page(next))?;
                self.give_session(&mut response, &made, call)?;
                return Ok(response);
            }
            Err(LoginError::App(error)) => return Err(error.into()),
            Err(LoginError::WrongCredentials(_)) => {
                call.judge_guess(false)?;
                SignInProblem::Password
            }
            Err(other) => SignInProblem::SingleSignOn { reason: sentence(&other.to_string()) },
        };
        let again = SignIn {
            with: SignInWith::Password,
            username: username.to_owned(),
            ..self.sign_in(call.host(), next, Some(problem))
        };
        screen(StatusCode::UNAUTHORIZED, &again, Extent::Page)
    }

    /// Stores the token in the session cookie.
    pub(crate) fn give_session(
        &self,
        response: &mut Response,
        made: &MadeToken,
        call: &Call,
    ) -> Result<(), Failure> {
        answer::set_cookie(response, &session_cookie(&made.token, self.is_secure(&call.headers)))
    }

    /// Builds the sign-in page with the currently enabled auth methods.
    pub(crate) fn sign_in(&self, host: &str, next: &str, problem: Option<SignInProblem>) -> SignIn {
        SignIn {
            vault: host.to_owned(),
            // The lookups fail until the node has state, in which case neither method is offered.
            has_single_sign_on: self
                .logins
                .for_single_sign_on(host, CALLBACK)
                .is_ok_and(|found| found.is_some()),
            has_passwords: self.logins.for_passwords().is_ok_and(|found| found.is_some()),
            with: SignInWith::Token,
            username: String::new(),
            problem,
            session_max: SESSION_MAX,
            next: next.to_owned(),
            now: Timestamp::EPOCH,
        }
    }

    /// The token that somebody signs in with: what was typed, or what a link has that signs in once.
    async fn token_of(&self, typed: &str, call: &mut Call) -> Result<Zeroizing<Vec<u8>>, Failure> {
        let own = || Zeroizing::new(typed.as_bytes().to_vec());
        let Ok(code) = parse_code(typed) else { return Ok(own()) };
        let Some(found) = self.shares.find(&code).await? else { return Ok(own()) };
        let token = self.shares.open(found, &mut call.audit).await?;
        Ok(Zeroizing::new(token.expose().to_vec()))
    }
}

/// Responds to an unauthenticated request for a page that requires a session.
pub(crate) fn instead(page: &Page, call: &Call) -> Answered {
    let status = StatusCode::UNAUTHORIZED;
    if call.headers.contains_key("hx-request") {
        // Make htmx reload the full page, which is then handled below.
        let mut response = screen(status, &page.sign_in(call.host(), "", None), Extent::Page)?;
        response.headers_mut().insert("hx-refresh", HeaderValue::from_static("true"));
        return Ok(response);
    }
    let asked = own_page(call.target());
    // Nor does a browser send the session with what another site's link asks for. What the page itself asks for, it does.
    if !call.has_token() && origin::is_led_by_another_site(&call.headers) {
        return screen(status, &Onward { address: asked.to_owned() }, Extent::Page);
    }
    let problem = call.has_token().then_some(SignInProblem::Ended);
    screen(status, &page.sign_in(call.host(), asked, problem), Extent::Page)
}

/// Returns the redirect target after sign-in.
pub(crate) fn first_page(next: &str) -> &str {
    if next.is_empty() { FIRST_PAGE } else { next }
}

/// Returns `address` if it is a web UI path, or an empty string otherwise. Prevents open redirects.
pub(crate) fn own_page(address: &str) -> &str {
    let is_own = address.starts_with("/ui/") && address.bytes().all(|byte| byte.is_ascii_graphic());
    if is_own { address } else { "" }
}

/// Renders the sign-in page for a locked-out client.
pub(crate) fn locked_out(page: &Page, retry_after: Seconds) -> Answered {
    let problem = SignInProblem::LockedOut { until: Timestamp::EPOCH.plus(retry_after) };
    screen(StatusCode::TOO_MANY_REQUESTS, &page.sign_in("", "", Some(problem)), Extent::Page)
}
