//! Signing in and out.

use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use hyperion_vault_app::access::logins::{LoginError, Origin};
use hyperion_vault_app::access::service_tokens::IssuedServiceToken;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::shares::parse_code;
use hyperion_vault_auth::Credential;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_pipeline::{Call, PresentedToken, RequestError};
use zeroize::Zeroizing;

use super::second_factor;
use super::single_sign_on::CALLBACK;
use crate::failure::{HandlerError, HandlerResult, sentence};
use crate::form::Form;
use crate::frontend::WebUi;
use crate::html::RenderMode;
use crate::origin;
use crate::response::{self, render_view};
use crate::session::{SESSION_MAX, check_origin, removal_cookie, session_cookie};
use crate::view::{ClientRedirect, SignIn, SignInProblem, SignInWith, StandaloneErrorPage};

const WITH_PASSWORD: &str = "password";

pub(crate) async fn show_form(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let next = call.query(["next"]).map(|[next]| next.unwrap_or_default()).unwrap_or_default();
    render_view(StatusCode::OK, &ui.sign_in(call.host(), safe_redirect_path(&next), None), RenderMode::Page)
}

pub(crate) async fn submit(ui: &WebUi, call: &mut Call) -> HandlerResult {
    // There is no CSRF token before sign-in, so rely on the origin check.
    check_origin(call)?;
    let form = Form::read(call).await?;
    let next = safe_redirect_path(form.text("next")).to_owned();
    if form.button("request_id").is_some() {
        return second_factor::submit(ui, &form, &next, call).await;
    }
    // A one-time sign-in link fills the token field, which takes precedence over the selected method.
    if form.text("with") == WITH_PASSWORD && form.text("token").is_empty() {
        let user = (form.text("method"), form.text("username").trim());
        return ui.sign_in_with_password(user, form.text("password"), &next, call).await;
    }
    let token = ui.resolve_token(form.text("token").trim(), call).await?;
    call.set_token(PresentedToken::new(&token))?;
    match ui.begin_session(&token, call).await {
        Ok(session) => {
            call.record_guess(true)?;
            let mut response = response::redirect(ui.landing_page(&next, &session, call))?;
            response::set_cookie(&mut response, &session_cookie(&session, ui.is_secure(call)))?;
            Ok(response)
        }
        Err(HandlerError::Request(RequestError::App(error @ AppError::Unauthenticated { .. }))) => {
            if error.may_be_guess() {
                call.record_unknown_token()?;
            }
            let retry_page = ui.sign_in(call.host(), &next, Some(SignInProblem::Token(call.client)));
            render_view(StatusCode::UNAUTHORIZED, &retry_page, RenderMode::Page)
        }
        Err(other) => Err(other),
    }
}

pub(crate) async fn sign_out(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    user.form(call).await?;
    if let Err(failure) = ui.end_session(&user, call).await {
        return sign_out_locally(ui, failure.status(), call);
    }
    let mut response = response::redirect("/ui/sign-in")?;
    response::set_cookie(&mut response, &removal_cookie(ui.is_secure(call)))?;
    Ok(response)
}

/// Removes the cookie of a session that could not be revoked, so that the next user of the browser cannot use it.
pub(super) fn sign_out_locally(ui: &WebUi, status: StatusCode, call: &Call) -> HandlerResult {
    let page = ui.sign_in(call.host(), "", Some(SignInProblem::NotRevoked));
    let mut response = render_view(status, &page, RenderMode::Page)?;
    response::set_cookie(&mut response, &removal_cookie(ui.is_secure(call)))?;
    Ok(response)
}

/// Returns the session's CSRF token, for a form rendered in an earlier session. Uses `POST` so that the origin can be
/// checked: for `GET`, browsers report it only over secure connections.
///
/// The request is audited as a token lookup. Only probe routes skip auditing, and they also bypass lockouts, which
/// would allow unlimited guessing of session tokens.
pub(crate) async fn form_token(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    if let Err(refused) = check_origin(call) {
        // Use the standalone error page because the signed-in layout contains the CSRF token.
        let error_page =
            StandaloneErrorPage { kind: refused.kind(), request_id: call.audit.request_id().to_owned() };
        return render_view(refused.status(), &error_page, RenderMode::Page);
    }
    Ok(response::value(Zeroizing::new(user.form_token().into_bytes())))
}

impl WebUi {
    /// Signs in with a password. The login token is unique and expires, so it serves directly as the session token.
    pub(super) async fn sign_in_with_password(
        &self,
        (method, username): (&str, &str),
        password: &str,
        next: &str,
        call: &mut Call,
    ) -> HandlerResult {
        let issued = match self.logins.for_passwords(method)? {
            Some(mounted) => {
                let path = format!("auth/{}/login/{username}", mounted.name());
                let origin = Origin { path: &path, client: call.client, session_max: Some(SESSION_MAX) };
                let password = Zeroizing::new(password.to_owned());
                let guess = mounted.password_guess(username);
                call.admit_password(&guess)?;
                let result = self
                    .logins
                    .log_in(
                        &mounted,
                        Credential::Password { name: username, password },
                        origin,
                        &mut call.audit,
                    )
                    .await;
                if !matches!(result, Err(LoginError::App(_))) {
                    call.record_password(&guess, !matches!(result, Err(LoginError::WrongCredentials(_))))?;
                }
                result
            }
            None => Err(LoginError::UnknownRole("password sign-in is not enabled")),
        };
        let problem = match issued {
            Ok(issued) => {
                let mut response = response::redirect(self.landing_page(next, &issued.token, call))?;
                self.set_session_cookie(&mut response, &issued, call)?;
                return Ok(response);
            }
            Err(LoginError::App(error)) => return Err(error.into()),
            Err(LoginError::NeedsSecondFactor(challenge)) => {
                return second_factor::ask(self, &challenge, next, None, call);
            }
            Err(LoginError::WrongCredentials(_)) => SignInProblem::Password,
            Err(other) => SignInProblem::SingleSignOn { reason: sentence(&other.to_string()) },
        };
        let retry_page = SignIn {
            with: SignInWith::Password,
            username: username.to_owned(),
            method: method.to_owned(),
            ..self.sign_in(call.host(), next, Some(problem))
        };
        render_view(StatusCode::UNAUTHORIZED, &retry_page, RenderMode::Page)
    }

    /// Stores the token in the session cookie.
    pub(crate) fn set_session_cookie(
        &self,
        response: &mut Response,
        issued: &IssuedServiceToken,
        call: &Call,
    ) -> Result<(), HandlerError> {
        response::set_cookie(response, &session_cookie(&issued.token, self.is_secure(call)))
    }

    /// Builds the sign-in page with the currently enabled auth methods.
    pub(crate) fn sign_in(&self, host: &str, next: &str, problem: Option<SignInProblem>) -> SignIn {
        // The lookups fail until the node has state, in which case neither method is offered.
        let methods = self.logins.password_methods().unwrap_or_default();
        let usual = self.logins.usual_password_method().unwrap_or_default();
        SignIn {
            vault: host.to_owned(),
            has_single_sign_on: self
                .logins
                .for_single_sign_on(host, CALLBACK)
                .is_ok_and(|found| found.is_some()),
            with: match usual.is_none() || matches!(problem, Some(SignInProblem::Token(_))) {
                true => SignInWith::Token,
                false => SignInWith::Password,
            },
            password_methods: methods.iter().map(|found| found.name().to_string()).collect(),
            method: usual.map(|found| found.name().to_string()).unwrap_or_default(),
            username: String::new(),
            problem,
            session_max: SESSION_MAX,
            next: next.to_owned(),
            now: Timestamp::EPOCH,
        }
    }

    /// Redeems the input if it is a one-time sign-in code. Otherwise, treats it as the token itself.
    async fn resolve_token(&self, input: &str, call: &mut Call) -> Result<Zeroizing<Vec<u8>>, HandlerError> {
        let as_token = || Zeroizing::new(input.as_bytes().to_vec());
        let Ok(code) = parse_code(input) else { return Ok(as_token()) };
        let Some(found) = self.shares.find(&code).await? else { return Ok(as_token()) };
        let token = self.shares.open(found, &mut call.audit).await?;
        Ok(Zeroizing::new(token.expose().to_vec()))
    }
}

/// Responds to an unauthenticated request for a page that requires a session.
pub(crate) fn require_sign_in(ui: &WebUi, call: &Call) -> HandlerResult {
    let status = StatusCode::UNAUTHORIZED;
    if call.headers.contains_key("hx-request") {
        // Make htmx reload the full page, which is then handled below.
        let mut response = render_view(status, &ui.sign_in(call.host(), "", None), RenderMode::Page)?;
        response.headers_mut().insert("hx-refresh", HeaderValue::from_static("true"));
        return Ok(response);
    }
    let target = safe_redirect_path(call.target());
    // Browsers omit the session cookie on cross-site navigation. Retry with a same-site redirect.
    if !call.has_token() && origin::is_cross_site(&call.headers) {
        return render_view(status, &ClientRedirect { address: target.to_owned() }, RenderMode::Page);
    }
    let problem = call.has_token().then_some(SignInProblem::Ended);
    render_view(status, &ui.sign_in(call.host(), target, problem), RenderMode::Page)
}

/// Returns `address` if it is a web UI path, or an empty string otherwise. Prevents open redirects.
pub(crate) fn safe_redirect_path(address: &str) -> &str {
    let is_same_origin = address.starts_with("/ui/") && address.bytes().all(|byte| byte.is_ascii_graphic());
    if is_same_origin { address } else { "" }
}

/// Renders the sign-in page for a locked-out client.
pub(crate) fn locked_out(ui: &WebUi, retry_after: Seconds) -> HandlerResult {
    let problem = SignInProblem::LockedOut { until: Timestamp::EPOCH.plus(retry_after) };
    render_view(StatusCode::TOO_MANY_REQUESTS, &ui.sign_in("", "", Some(problem)), RenderMode::Page)
}
