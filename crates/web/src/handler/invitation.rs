//! `/ui/invitation`: an invited user chooses a password, and continues with a sign-in, which enrolls their second factor.
//!
//! Only an accepted password uses the link up, so a preview does not, even if it runs scripts and presses the button.

use axum::http::StatusCode;
use hyperion_vault_app::access::logins::VerifiedUser;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::shares::{FoundOneTime, parse_code};
use hyperion_vault_audit::Action;
use hyperion_vault_pipeline::Call;
use zeroize::Zeroizing;

use crate::failure::{HandlerError, HandlerResult, sentence};
use crate::form::Form;
use crate::frontend::WebUi;
use crate::html::RenderMode;
use crate::response::render_view;
use crate::session::check_origin;
use crate::view::{ChoosePassword, Invitation};

const INCOMPLETE: &str = "This link is incomplete. Paste all of it, with the part after the #.";
const ENDED: &str = "This invitation has expired, was withdrawn or was already used. Unless you used it yourself, tell the sender.";

pub(crate) async fn show(_: &WebUi, call: &mut Call) -> HandlerResult {
    ask_for_link(StatusCode::OK, None, call)
}

pub(crate) async fn submit(ui: &WebUi, call: &mut Call) -> HandlerResult {
    check_origin(call)?;
    if !call.has_allowed_host() {
        return Err(HandlerError::Csrf);
    }
    let form = Form::read(call).await?;
    let Ok(code) = parse_code(form.text("code").rsplit('#').next().unwrap_or_default()) else {
        return ask_for_link(StatusCode::BAD_REQUEST, Some(INCOMPLETE), call);
    };
    let share = ui.shares.find(&code).await?;
    let user = share.as_ref().map(|share| ui.logins.invited_user(share)).transpose()?.flatten();
    // People return to dead links, and 256 bits cannot be guessed, so this does not count toward a lockout.
    let Some((share, user)) = share.zip(user) else {
        return ask_for_link(StatusCode::NOT_FOUND, Some(ENDED), call);
    };
    let mount = user.mount().to_string();
    let name = user.name().to_string();
    call.audit.set_name(&format!("{mount}/{name}"));
    let Some(password) = form.all("password").next() else { return ask_for_password(&form, name, None) };
    match accept(ui, (share, user), &form, call).await {
        Ok(()) => {
            call.audit.begin_next(Action::SessionBegin);
            call.audit.set_name(&format!("{mount}/{name}"));
            ui.sign_in_with_password((&mount, &name), password, "", call).await
        }
        Err(AppError::Invalid(reason) | AppError::Rejected(_, reason)) => {
            ask_for_password(&form, name, Some(sentence(&reason)))
        }
        Err(AppError::Conflict(_)) => ask_for_link(StatusCode::NOT_FOUND, Some(ENDED), call),
        Err(error) => Err(error.into()),
    }
}

/// Sets the password first, so that a failure leaves either a link or a password that works.
async fn accept(
    ui: &WebUi,
    (share, user): (FoundOneTime, VerifiedUser),
    form: &Form,
    call: &mut Call,
) -> Result<(), AppError> {
    let password = form.text("password");
    if password != form.text("repeated") {
        return Err(AppError::Invalid("the two passwords differ".to_owned()));
    }
    call.audit.refine_action(Action::PasswordChange);
    call.audit.actor(&format!("{}/{}", user.mount(), user.name()));
    call.audit.detail("with an invitation");
    ui.logins.change_own_password(user, Zeroizing::new(password.to_owned()), &mut call.audit).await?;
    call.audit.begin_next(Action::ShareOpen);
    match ui.shares.open(share, &mut call.audit).await {
        Ok(_) | Err(AppError::NotFound(_)) => Ok(()),
        Err(error) => Err(error),
    }
}

fn ask_for_link(status: StatusCode, error: Option<&str>, call: &Call) -> HandlerResult {
    let page = Invitation { vault: call.host().to_owned(), error: error.map(str::to_owned) };
    render_view(status, &page, RenderMode::Page)
}

fn ask_for_password(form: &Form, username: String, error: Option<String>) -> HandlerResult {
    let status = if error.is_some() { StatusCode::BAD_REQUEST } else { StatusCode::OK };
    let page = ChoosePassword { code: form.text("code").to_owned().into(), username, error };
    render_view(status, &page, RenderMode::Page)
}
