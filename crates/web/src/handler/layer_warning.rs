//! Asks the check of writes beforehand what a removal of secrets would break, so that the user can insist on it.

use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::Operation;
use hyperion_vault_pipeline::Call;

use crate::display::pluralize;
use crate::frontend::WebUi;
use crate::session::User;

const NAMED_MAX: usize = 5;
const ROTATIONS_NAMED_MAX: usize = 20;

/// Names the first rotated secrets that the user may see, and counts the others.
pub(super) fn rotations(user: &User, rotated: &[SecretName]) -> Vec<String> {
    let visible = rotated.iter().filter(|name| user.may(Operation::Describe, name));
    let mut names = Vec::from_iter(visible.take(ROTATIONS_NAMED_MAX).map(ToString::to_string));
    let others = rotated.len() - names.len();
    if others > 0 {
        names.push(pluralize(others as u64, "other secret"));
    }
    names
}

pub(super) async fn text(
    ui: &WebUi,
    user: &User,
    secrets: &[&SecretName],
    call: &mut Call,
) -> Option<String> {
    // Only someone who can remove a secret learns what depends on it.
    let mut going = secrets.to_vec();
    going.retain(|name| user.may(Operation::DeleteRecoverably, name) || user.may(Operation::Delete, name));
    match Box::pin(ui.variables(call).check_removal(&user.principal, &going)).await {
        Ok(broken) if broken.is_empty() => None,
        Ok(broken) => {
            let reasons =
                Vec::from_iter(broken.iter().take(NAMED_MAX).map(|reason| format!("Removing {reason}.")));
            Some(format!(
                "{} To rename or delete an environment, select Manage on its project’s page.",
                reasons.join(" ")
            ))
        }
        // A secret must remain deletable while the KMS is unavailable or a value is damaged.
        Err(error) => Some(format!("An environment may need this, which could not be checked: {error}.")),
    }
}
