//! Group mappings, which give the members of an identity provider's group further policies and roles.

use hyperion_vault_core::auth::Group;
use hyperion_vault_engine::fields::Fields;
use serde::Serialize;

use crate::token_input::{policies, roles};
use crate::{AuthError, Request, Response, SettingInput, Verb, token_fields};

/// An update to a group mapping. `None` leaves a field unchanged.
#[derive(Debug, Clone, Default)]
struct GroupInput {
    policies: Option<Vec<String>>,
    /// Native API roles.
    roles: Option<Vec<String>>,
}

impl SettingInput for GroupInput {
    type Setting = Group;

    fn apply(&self, old: Option<Group>) -> Result<Group, AuthError> {
        let old = old.unwrap_or_default();
        Ok(Group {
            policies: self.policies.as_deref().map_or(Ok(old.policies), policies)?,
            roles: self.roles.as_deref().map_or(Ok(old.roles), roles)?,
        })
    }
}

/// Group mappings are an extension. Vault and OpenBao use identity groups and aliases instead.
#[derive(Serialize)]
struct GroupResponse {
    token_policies: Vec<String>,
    token_roles: Vec<String>,
}

impl GroupResponse {
    fn new(group: Group) -> GroupResponse {
        GroupResponse {
            token_policies: group.policies.iter().map(ToString::to_string).collect(),
            token_roles: group.roles.iter().map(ToString::to_string).collect(),
        }
    }
}

fn group_input(fields: &Fields<'_>) -> Result<GroupInput, AuthError> {
    Ok(GroupInput { policies: token_fields::policies(fields)?, roles: fields.strings("token_roles")? })
}

/// Reads or writes a group mapping.
pub async fn manage(request: &mut Request<'_>) -> Result<Response, AuthError> {
    match request.route.verb {
        Verb::Write => request.write(group_input).await,
        _ => request.read(GroupResponse::new),
    }
}
