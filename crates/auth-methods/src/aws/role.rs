//! Login roles, which bind IAM roles and users.

use std::collections::BTreeMap;

use hyperion_vault_auth::inert::{self, Kind};
use hyperion_vault_auth::token_fields::{self, TokenFields};
use hyperion_vault_auth::{AuthError, Host, Request, Response, invalid, merged, name, non_empty};
use hyperion_vault_core::auth::{MethodRole, MethodSetting, SettingKind};
use hyperion_vault_engine::{Inputs, inputs};
use minicbor::{Decode, Encode};
use serde::Serialize;
use serde_json::json;

use super::arn::{Principal, is_bindable};
use super::calls::Calls;
use super::row;
use crate::approle::role::random_id;

const ARNS: &str = "bound_iam_principal_arn";
const IDS: &str = "bound_iam_principal_id";
const RESOLVE: &str = "resolve_aws_unique_ids";
const ARNS_MAX: usize = 256;
/// The restrictions of Vault's `ec2` type and of its inference of instances. Only their defaults are accepted.
pub(super) const UNSUPPORTED: &inert::Table = &[
    ("allow_instance_migration", Kind::Flag(false)),
    ("auth_type", Kind::Choice(&["iam", "ec2"])),
    ("bound_account_id", Kind::List),
    ("bound_ami_id", Kind::List),
    ("bound_ec2_instance_id", Kind::List),
    ("bound_iam_instance_profile_arn", Kind::List),
    ("bound_iam_role_arn", Kind::List),
    ("bound_region", Kind::List),
    ("bound_subnet_id", Kind::List),
    ("bound_vpc_id", Kind::List),
    ("disallow_reauthentication", Kind::Flag(false)),
    ("inferred_aws_region", Kind::Text),
    ("inferred_entity_type", Kind::Text),
    ("role_tag", Kind::Text),
];

#[derive(Default, Encode, Decode)]
pub(super) struct Role {
    /// The default alias of its logins.
    #[n(0)]
    pub id: String,
    #[n(1)]
    arns: Vec<String>,
    /// The unique ID for each ARN without a wildcard, or `None` if the role binds by name alone.
    #[n(2)]
    unique_ids: Option<UniqueIds>,
}

type UniqueIds = BTreeMap<String, String>;

impl Role {
    /// Yields the required unique ID, if any, for each ARN that names the principal.
    pub(super) fn ids_of<'a>(&'a self, principal: &'a Principal) -> impl Iterator<Item = Option<&'a str>> {
        self.principals()
            .filter(move |(_, bound)| bound.is_same(principal))
            .map(move |(arn, _)| self.unique_id(&arn))
    }

    /// Yields what precedes each wildcard.
    pub(super) fn prefixes(&self) -> impl Iterator<Item = &str> {
        self.arns.iter().filter_map(|arn| arn.strip_suffix('*'))
    }

    fn principals(&self) -> impl Iterator<Item = (String, Principal)> {
        self.arns.iter().filter_map(|arn| Some((arn.clone(), Principal::parse(arn)?)))
    }

    fn unique_id(&self, arn: &str) -> Option<&str> {
        self.unique_ids.as_ref()?.get(arn).map(String::as_str)
    }

    fn unresolved(&self) -> Vec<(String, Principal)> {
        self.principals()
            .filter(|(arn, _)| self.unique_ids.as_ref().is_some_and(|ids| !ids.contains_key(arn)))
            .collect()
    }
}

inputs! {
    #[derive(Serialize)]
    pub(super) struct RoleFields {
        /// ARNs such as arn:aws:iam::123456789012:role/shop. Each may end with *.
        bound_iam_principal_arn: Option<Vec<String>> => labeled("IAM roles and users"),
        /// Refuses a principal that is recreated under the same name. The vault needs iam:GetRole or iam:GetUser.
        resolve_aws_unique_ids: Option<bool> => labeled("Bind to unique IDs") initially("true"),
        /// Set by the server, unless a migration supplies it.
        role_id: String => api_only,
        /// Set by the server, unless a migration supplies them.
        bound_iam_principal_id: Vec<String> => api_only,
    }
}

pub(super) fn read(request: &Request<'_>) -> Result<Response, AuthError> {
    let Some(stored) = request.stored::<MethodRole>()? else { return Ok(Response::NotFound) };
    let role: Role = row::decode(&stored.data)?;
    let declared = RoleFields {
        bound_iam_principal_id: role
            .arns
            .iter()
            .filter_map(|arn| role.unique_id(arn))
            .map(str::to_owned)
            .collect(),
        bound_iam_principal_arn: Some(role.arns),
        resolve_aws_unique_ids: Some(role.unique_ids.is_some()),
        role_id: role.id,
    };
    let token = TokenFields::new(&stored.token);
    Response::json(&merged([json!(declared), json!(token), inert::values(UNSUPPORTED, None).into()]))
}

pub(super) async fn write(request: &mut Request<'_>, calls: &Calls) -> Result<Response, AuthError> {
    let mut input = RoleInput::parse(request)?;
    let token = token_fields::read(request.fields)?;
    request.target.check_fields()?;
    let planned = input.apply(request.host, request.stored::<MethodRole>()?.as_ref())?;
    for (arn, principal) in planned.unresolved() {
        let id = calls.unique_id(request.host, &principal).await?;
        input.unique_ids.insert(arn, id);
    }
    let host = request.host;
    let change = |old: Option<MethodRole>| {
        let role = input.apply(host, old.as_ref())?;
        if !role.unresolved().is_empty() {
            return Err(AuthError::unavailable(
                "the role was changed concurrently; try again",
                "unresolved ARN",
            ));
        }
        Ok(MethodRole {
            token: token.apply(old.map(|old| old.token).unwrap_or_default())?,
            summary: format!("IAM principals {}", role.arns.join(", ")),
            is_for_people: false,
            has_groups: false,
            data: row::encode(&role)?,
        })
    };
    request.change(change).await
}

/// Unlike in Vault, the role ID and the unique IDs can be written, so that a migration preserves them.
struct RoleInput {
    id: Option<String>,
    random_id: String,
    arns: Option<Vec<String>>,
    resolves: Option<bool>,
    unique_ids: UniqueIds,
    /// Writing an ARN again admits its recreated principal. Saving a form must not do that as a side effect.
    keeps_unique_ids: bool,
}

impl RoleInput {
    fn parse(request: &Request<'_>) -> Result<RoleInput, AuthError> {
        let fields = request.fields;
        // hvac repeats the name in the body.
        let _ = fields.raw("role");
        if let Some((field, _)) =
            inert::read(UNSUPPORTED, fields)?.0.iter().find(|(_, value)| value.is_some())
        {
            return Err(invalid(
                field,
                format!("asks for EC2 instance checks, which aren't supported; use auth_type=iam and {ARNS}"),
            ));
        }
        let sent = RoleFields::default().updated(fields)?;
        let arns = sent.bound_iam_principal_arn;
        if let Some(at) = arns.iter().flatten().position(|arn| !is_bindable(arn)) {
            let rule = "must name roles or users, as in arn:aws:iam::123456789012:role/shop, and may end with * after the account";
            return Err(invalid(ARNS, format!("{rule}; entry {} is invalid", at + 1)));
        }
        let id = non_empty(sent.role_id);
        Ok(RoleInput {
            id: id.map(|id| name("role_id", &id).map(|id| id.to_string())).transpose()?,
            random_id: random_id(request.host)?.to_string(),
            resolves: sent.resolve_aws_unique_ids,
            unique_ids: given_ids(sent.bound_iam_principal_id, arns.as_deref().unwrap_or_default())?,
            keeps_unique_ids: request.is_form || arns.is_none(),
            arns,
        })
    }

    fn apply(&self, host: &dyn Host, old: Option<&MethodRole>) -> Result<Role, AuthError> {
        let resolves_by_default = old.is_none();
        let old: Role = match old {
            Some(old) => row::decode(&old.data)?,
            None => Role { id: self.random_id.clone(), ..Role::default() },
        };
        let resolves = self.resolves.unwrap_or(resolves_by_default || old.unique_ids.is_some());
        if !resolves && (old.unique_ids.is_some() || !self.unique_ids.is_empty()) {
            return Err(invalid(
                RESOLVE,
                "cannot be turned off for a role that binds unique IDs; create another role",
            ));
        }
        if let Some(id) = self.id.as_ref().filter(|id| **id != old.id) {
            check_unused(host, id)?;
        }
        let arns = self.arns.clone().unwrap_or(old.arns);
        if arns.is_empty() || arns.len() > ARNS_MAX {
            return Err(invalid(ARNS, format!("must contain 1 to {ARNS_MAX} ARNs")));
        }
        let mut ids = old.unique_ids.filter(|_| self.keeps_unique_ids).unwrap_or_default();
        ids.extend(self.unique_ids.clone());
        ids.retain(|arn, _| arns.contains(arn));
        Ok(Role { id: self.id.clone().unwrap_or(old.id), arns, unique_ids: resolves.then_some(ids) })
    }
}

fn given_ids(ids: Vec<String>, arns: &[String]) -> Result<UniqueIds, AuthError> {
    let exact = arns.iter().filter(|arn| !arn.ends_with('*'));
    if !ids.is_empty() && ids.len() != exact.clone().count() {
        return Err(invalid(IDS, "must be omitted, or have one ID for each ARN without a wildcard"));
    }
    Ok(exact.cloned().zip(ids).collect())
}

/// Two roles with one ID would share an entity and its policies. Aliases ignore case.
fn check_unused(host: &dyn Host, id: &str) -> Result<(), AuthError> {
    for other in host.all(SettingKind::MethodRole)?.into_iter().filter_map(MethodRole::from_setting) {
        if row::decode::<Role>(&other.data)?.id.to_lowercase() == id.to_lowercase() {
            return Err(invalid("role_id", "is already in use; omit it to get a new one"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_is_stable() {
        let unique_ids = Some([("n".to_owned(), "u".to_owned())].into());
        let role = Role { id: "i".to_owned(), arns: vec!["n".to_owned()], unique_ids };
        assert_eq!(row::encode(&role).unwrap().as_bytes(), b"\x83\x61i\x81\x61n\xa1\x61n\x61u");
    }
}
