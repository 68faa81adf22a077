//! The second step of a sign-in: entering a code, or enrolling a second factor.

use axum::http::StatusCode;
use hyperion_vault_app::access::logins::LoginError;
use hyperion_vault_app::access::logins::mfa::{Challenge, Enrollment, Passcode};
use hyperion_vault_app::error::AppError;
use hyperion_vault_pipeline::Call;

use crate::failure::{HandlerResult, sentence};
use crate::form::Form;
use crate::frontend::WebUi;
use crate::html::RenderMode;
use crate::response::{self, render_view};
use crate::session::SESSION_MAX;
use crate::view::{CodePrompt, NewKey, Plaintext, SecondFactor, SignInProblem};

const NOT_ENROLLED: &str =
    "this sign-in needs a second factor that you don't have; ask an admin to enroll you";

impl From<Enrollment> for NewKey {
    fn from(enrollment: Enrollment) -> NewKey {
        let codes = Vec::from_iter(enrollment.recovery_codes.iter().map(|code| code.as_str()));
        NewKey {
            seed: enrollment.seed().to_owned().into(),
            recovery_codes: codes.join("\n").into(),
            barcode: Some(enrollment.barcode).filter(|png| !png.is_empty()).map(Plaintext::new),
        }
    }
}

/// Asks for a code of each enrolled factor that an enforcement accepts, or else offers a new key.
pub(super) fn ask(
    ui: &WebUi,
    challenge: &Challenge,
    next: &str,
    problem: Option<String>,
    call: &mut Call,
) -> HandlerResult {
    let mut prompts: Vec<CodePrompt> = Vec::new();
    for any in challenge.constraints.values() {
        let Some(first) = any.first().filter(|first| first.is_enrolled || first.can_enroll) else {
            return start_again(ui, NOT_ENROLLED, next, call);
        };
        for choice in [first].into_iter().chain(any.iter().filter(|choice| choice.is_enrolled)) {
            let method_id = choice.method.id.to_string();
            if prompts.iter().all(|prompt| prompt.method_id != method_id) {
                let enroll = || ui.logins.self_enroll(&challenge.request_id, &method_id, &mut call.audit);
                let new_key = (!choice.is_enrolled).then(enroll).transpose()?.map(NewKey::from);
                prompts.push(CodePrompt { method_id, issuer: choice.method.issuer.clone(), new_key });
            }
        }
    }
    let status = if problem.is_some() { StatusCode::UNAUTHORIZED } else { StatusCode::OK };
    let request_id = challenge.request_id.to_string().into();
    render_view(
        status,
        &SecondFactor { request_id, next: next.to_owned(), prompts, problem },
        RenderMode::Page,
    )
}

pub(super) async fn submit(ui: &WebUi, form: &Form, next: &str, call: &mut Call) -> HandlerResult {
    let request_id = form.text("request_id");
    let codes = Vec::from_iter(
        form.all("method").zip(form.all("code")).map(|(method, code)| Passcode::new(method, code)),
    );
    let reason = match ui
        .logins
        .finish_login(request_id, &codes, (call.client, Some(SESSION_MAX)), &mut call.audit)
        .await
    {
        Ok(issued) => {
            let mut response = response::redirect(ui.landing_page(next, &issued.token, call))?;
            ui.set_session_cookie(&mut response, &issued, call)?;
            return Ok(response);
        }
        Err(LoginError::App(error)) if !matches!(error, AppError::Invalid(_)) => return Err(error.into()),
        Err(error) => error.to_string(),
    };
    match ui.logins.challenge(request_id, &mut call.audit) {
        Ok(challenge) => ask(ui, &challenge, next, Some(sentence(&reason)), call),
        Err(AppError::Invalid(_)) => start_again(ui, &reason, next, call),
        Err(error) => Err(error.into()),
    }
}

fn start_again(ui: &WebUi, reason: &str, next: &str, call: &Call) -> HandlerResult {
    let problem = SignInProblem::SingleSignOn { reason: sentence(reason) };
    render_view(StatusCode::UNAUTHORIZED, &ui.sign_in(call.host(), next, Some(problem)), RenderMode::Page)
}
