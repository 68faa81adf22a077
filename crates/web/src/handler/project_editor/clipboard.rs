//! Sends what a program gets to the clipboard or to a file, without putting it on the page.

use std::slice;

use hyperion_vault_app::error::AppError;
use hyperion_vault_audit::Action as AuditAction;
use hyperion_vault_pipeline::Call;

use super::layers::Inheritance;
use super::stored::{audit, side_of};
use crate::failure::HandlerResult;
use crate::frontend::WebUi;
use crate::handler::export;
use crate::handler::locate::Location;
use crate::handler::secret::{read_secret, read_whole};
use crate::payload::select_value;
use crate::response::{copied_value, wants_text};
use crate::view::Place;

/// The audit log records a read of the secrets that supply the cell's value, which may be layers.
pub(super) async fn copy(ui: &WebUi, sides: &[Location], cell: &Place, call: &mut Call) -> HandlerResult {
    let side = side_of(sides, cell)?;
    let cell = &cell.on(0);
    let inheritance = Inheritance::load(ui, "", slice::from_ref(side), call).await?;
    let check = |stored: &[u8]| match inheritance.problem(cell, stored) {
        Some(problem) => Err(AppError::Invalid(problem.clone())),
        None => Ok(()),
    };
    let is_secret = cell.key.is_empty() && ui.describe(side, &cell.name)?.is_some();
    let inherited = inheritance.inherited(cell).filter(|_| !is_secret);
    if let Some(variable) = inheritance.own(cell).or(inherited) {
        check(&variable.stored.bytes)?;
        inheritance.record_copy(slice::from_ref(side), cell, variable, call)?;
        return Ok(copied_value(variable.value.bytes.clone()));
    }
    let name = side.secret(&cell.name)?;
    audit(AuditAction::SecretRead, 200, &side.user, &name, call);
    let payload = if cell.key.is_empty() {
        read_whole(ui, &side.user, &name, call).await?
    } else {
        read_secret(ui, &side.user, &name, None, call).await?.payload
    };
    let value = select_value(&payload, &cell.key)?;
    check(&value)?;
    Ok(copied_value(value))
}

/// Copies or downloads a whole environment.
pub(super) async fn export(ui: &WebUi, environment: &Location, call: &mut Call) -> HandlerResult {
    let Location { user, name: folder } = environment;
    let name = environment.secret("")?;
    audit(AuditAction::SecretRead, 200, user, &name, call);
    let file = match ui.describe(environment, "")? {
        Some(_) => export::secret(ui, user, &name, call).await?,
        None => export::folder(ui, user, folder, call).await?,
    };
    Ok(if wants_text(&call.headers) { copied_value(file.bytes) } else { file.download() })
}
