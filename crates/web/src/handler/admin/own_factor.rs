//! `/ui/second-factor`: a user moves to a new device, or gets new recovery codes.

use hyperion_vault_app::access::logins::mfa::{FactorStatus, Passcode};
use hyperion_vault_pipeline::Call;

use super::edits::Edits;
use crate::failure::{HandlerError, HandlerResult};
use crate::frontend::WebUi;
use crate::handler::start::SECRETS;
use crate::session::User;
use crate::view::{AdminPage, Block, Input, InputKind, Link};

const NO_FACTOR: &str =
    "You have no second factor. Ask an admin to require one, and you enroll it when you next sign in.";
const TAKE_OVER: &str = "Your old key and recovery codes work until you first sign in with the new key.";

pub(super) fn describe(factor: &FactorStatus) -> String {
    if factor.is_lost {
        return format!("{} (needs a reset: the key stayed with an earlier entity)", factor.method.issuer);
    }
    format!("{} (unused recovery codes: {})", factor.method.issuer, factor.recovery_codes_left)
}

fn page(ui: &WebUi, user: &User, call: &Call) -> Result<AdminPage, HandlerError> {
    let parent = Link::new("Secrets", SECRETS);
    let mut page = AdminPage::new(user, call, parent, "Your second factor", "/ui/second-factor".to_owned());
    let factors = ui.logins.own_factors(&user.principal)?;
    if factors.is_empty() {
        page.blocks.push(Block::Text(NO_FACTOR.to_owned()));
        return Ok(page);
    }
    let options = factors.iter().map(|factor| (factor.method.id.to_string(), describe(factor))).collect();
    let inputs = vec![
        Input::new(InputKind::Select(options), "method", "Second factor", ""),
        Input::password("code", "Current code").hint("From your authenticator app, or a recovery code."),
    ];
    page.add_form("Get a new key and recovery codes", inputs, ("replace", "Replace"));
    Ok(page)
}

pub(crate) async fn show(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    page(ui, &user, call)?.respond(call)
}

pub(crate) async fn submit(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let form = user.form(call).await?;
    let mut page = page(ui, &user, call)?;
    let edits = Edits::new(&page, &form, true);
    let proof = Passcode::new(form.text("method"), form.text("code"));
    match ui.logins.replace_own_factor(&user.principal, &proof, &mut call.audit).await {
        Ok(enrollment) => {
            page.blocks = vec![Block::Warning(TAKE_OVER.to_owned()), Block::NewKey(enrollment.into())];
            page.respond(call)
        }
        Err(error) => page.reject(error.into(), edits, call),
    }
}
