//! What logins and reviews need to know about projects: who owns one, and how its logins are confined.

use hyperion_vault_core::auth::TokenSettings;
use hyperion_vault_core::grant::GrantMac;
use hyperion_vault_core::policy::Policy;
use hyperion_vault_core::policy_name::{PolicyName, PolicyNames};
use hyperion_vault_core::project::Project;
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::PutPolicy;
use hyperion_vault_core::state::table::policies;

pub use crate::state::holders::is_owner;

use crate::error::AppError;
use crate::ports::View;
use crate::state::grants::GrantVerifier;

/// Takes the place of `default`, to which an admin may have added rules for other secrets.
pub const BASE_POLICY: &str = "project-default";

/// Returns the settings of a login that a project's owners create. Adds the command that creates its policy, if needed.
pub fn confined_settings(
    view: &View,
    grants: &GrantVerifier,
    project: &Project,
    commands: &mut Vec<Command>,
) -> Result<TokenSettings, AppError> {
    let name = PolicyName::parse(BASE_POLICY).map_err(AppError::internal)?;
    let text = Policy::built_in_default().text().to_owned();
    match grants.verified(policies::get(&**view, &name)?)? {
        Some(stored) if stored.text == text => {}
        Some(_) => {
            return Err(AppError::Conflict(format!(
                "the policy {name} differs from the built-in default policy, and could give access outside the \
                 project; ask an admin to delete it, and then try again"
            )));
        }
        None => {
            let mac = GrantMac::from_bytes([0; 32]);
            let mut put = PutPolicy { name: name.clone(), text, mac, sealed: None, allows_slashes: None };
            put.mac = grants.mac(&put.mac_input())?;
            commands.push(Command::PutPolicy(put));
        }
    }
    Ok(TokenSettings {
        policies: PolicyNames::new([name]).map_err(AppError::internal)?,
        no_default_policy: true,
        project: Some(project.id),
        ..TokenSettings::default()
    })
}
