//! `/ui/password`: a user changes their own password.

use hyperion_vault_app::error::AppError;
use hyperion_vault_pipeline::Call;

use super::edits::Edits;
use crate::failure::{HandlerError, HandlerResult};
use crate::frontend::WebUi;
use crate::handler::start::SECRETS;
use crate::notice::{Notice, NoticeKind};
use crate::session::User;
use crate::view::{AdminPage, Input, Link};

fn page(user: &User, call: &Call) -> AdminPage {
    let mut page = AdminPage::new(
        user,
        call,
        Link::new("Secrets", SECRETS),
        "Change your password",
        "/ui/password".to_owned(),
    );
    let inputs = vec![
        Input::password("current_password", "Current password"),
        Input::password("new_password", "New password"),
        Input::password("repeated_password", "New password again"),
    ];
    page.add_form("", inputs, ("save", "Change password"));
    page
}

pub(crate) async fn show(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    ui.logins.own_user(&user.principal)?.ok_or(AppError::NotFound("no such user"))?;
    page(&user, call).respond(call)
}

pub(crate) async fn submit(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let form = user.form(call).await?;
    let page = page(&user, call);
    let edits = Edits::new(&page, &form, true);
    match change(ui, &user, &edits, call).await {
        Ok(()) => ui.redirect_with_notice(call, &Notice::new(NoticeKind::Saved, "Password"), SECRETS),
        Err(error) => page.reject(error, edits, call),
    }
}

async fn change(ui: &WebUi, user: &User, edits: &Edits<'_>, call: &mut Call) -> Result<(), HandlerError> {
    let [current, new, repeated] = ["current_password", "new_password", "repeated_password"]
        .map(|key| edits.secret(key).unwrap_or_default());
    if new != repeated {
        return Err(AppError::Invalid("the two new passwords differ".to_owned()).into());
    }
    let guess = ui.logins.own_password_guess(&user.principal)?;
    call.admit_password(&guess)?;
    let verified = ui.logins.verify_own_password(&user.principal, current).await?;
    call.record_password(&guess, verified.is_some())?;
    let verified = verified.ok_or_else(|| AppError::Invalid("the current password is wrong".to_owned()))?;
    Ok(ui.logins.change_own_password(verified, new, &mut call.audit).await?)
}
