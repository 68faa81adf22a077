//! Group and user mappings, which give the clients of an identity provider or directory further policies and roles.

use std::collections::BTreeSet;

use hyperion_vault_core::auth::{AuthName, Group, UserMapping};
use hyperion_vault_engine::FieldKind::List;
use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::{Field, Inputs, inputs, join};
use serde_json::{Map, Value, json};

use crate::token_input::{policies, roles};
use crate::{AuthError, Request, Response, Verb, name, token_fields};

pub(crate) const GROUP_FIELDS: &[Field] = &[
    Field::new("policies", List, "The policies that the mapping adds to a login.")
        .cleared_by_null()
        .api_only(),
    Field::new("token_policies", List, "").cleared_by_null().api_only(),
    Field::new("token_roles", List, "The roles that the mapping adds to a login.").api_only(),
];
pub(crate) const USER_FIELDS: &[Field] = join!(UserFields::FIELDS, GROUP_FIELDS);

inputs! {
    /// The fields that a user mapping has in addition to those of a group mapping.
    pub struct UserFields {
        /// One per line, in addition to those in the directory.
        groups: Option<Vec<String>>,
    }
}

/// Reads or writes a group mapping.
pub async fn manage(request: &mut Request<'_>) -> Result<Response, AuthError> {
    let dialect = Dialect::of(request);
    if request.route.verb != Verb::Write {
        return request.read(|group: Group| dialect.response(&group));
    }
    let change = RightsChange::read(request.fields, dialect)?;
    request.change(|old: Option<Group>| change.apply(old.unwrap_or_default())).await
}

/// Reads or writes a user mapping.
pub async fn manage_user(request: &mut Request<'_>) -> Result<Response, AuthError> {
    let dialect = Dialect::of(request);
    if request.route.verb != Verb::Write {
        return request.read(|user: UserMapping| {
            let groups = Vec::from_iter(user.groups.iter().map(AuthName::as_str));
            let groups = if dialect == Dialect::Vault { json!(groups.join(",")) } else { json!(groups) };
            let mut response = dialect.response(&user.rights);
            response.insert("groups".to_owned(), groups);
            response
        });
    }
    let change = RightsChange::read(request.fields, dialect)?;
    let groups = UserFields::default().updated(request.fields)?.groups.or(change.replaces.then(Vec::new));
    let groups = groups.as_deref().map(group_names).transpose()?;
    if let Some(account) = request.host.setting::<UserMapping>(request.name)?.and_then(|old| old.account)
        && !request.host.has_name(&account, request.name)?
    {
        let warning = "This mapping belongs to an account that no longer has this name. To give it to another \
                       account, delete it and write it again.";
        request.target.warn(warning.to_owned());
    }
    let apply = |old: Option<UserMapping>| {
        let old = old.unwrap_or_default();
        Ok(UserMapping {
            rights: change.apply(old.rights)?,
            groups: groups.clone().unwrap_or(old.groups),
            account: old.account,
        })
    };
    request.change(apply).await
}

fn group_names(texts: &[String]) -> Result<Vec<AuthName>, AuthError> {
    let texts = BTreeSet::from_iter(texts.iter().map(|text| text.trim().to_lowercase()));
    texts.iter().filter(|text| !text.is_empty()).map(|text| name("each of groups", text)).collect()
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Dialect {
    /// Vault's `groups/` and `users/`, which report `policies`.
    Vault,
    /// Forms, and the `group/` extension of JWT methods.
    Native,
}

impl Dialect {
    fn of(request: &Request<'_>) -> Dialect {
        if request.route.ignores_case() && !request.is_form { Dialect::Vault } else { Dialect::Native }
    }

    fn response(self, rights: &Group) -> Map<String, Value> {
        let mut response = Map::new();
        let is_native = self == Dialect::Native;
        let key = if is_native { "token_policies" } else { "policies" };
        response.insert(key.to_owned(), rights.policies.iter().map(ToString::to_string).collect());
        if is_native || !rights.roles.is_empty() {
            response.insert("token_roles".to_owned(), rights.roles.iter().map(ToString::to_string).collect());
        }
        response
    }
}

/// `None` leaves a field unchanged.
struct RightsChange {
    policies: Option<Vec<String>>,
    roles: Option<Vec<String>>,
    /// As in Vault, a write clears the omitted fields, unless it sets roles, which Vault's clients don't know.
    replaces: bool,
}

impl RightsChange {
    fn read(fields: &Fields<'_>, dialect: Dialect) -> Result<RightsChange, AuthError> {
        // Clients repeat the name in the body.
        for repeated in ["name", "role_name"] {
            let _ = fields.raw(repeated);
        }
        let roles = fields.strings("token_roles")?;
        let replaces = dialect == Dialect::Vault && roles.is_none();
        Ok(RightsChange {
            policies: token_fields::policies(fields)?.or(replaces.then(Vec::new)),
            roles,
            replaces,
        })
    }

    fn apply(&self, old: Group) -> Result<Group, AuthError> {
        Ok(Group {
            policies: self.policies.as_deref().map_or(Ok(old.policies), policies)?,
            roles: self.roles.as_deref().map_or(Ok(old.roles), roles)?,
            policy_roles: old.policy_roles,
        })
    }
}
