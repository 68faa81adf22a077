//! The roles and policies that are assigned to a token, user, group or login role.
//!
//! A role and a policy may have the same name, so a reference always keeps its kind.

mod assignment;

use minicbor::data::Type;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

pub use self::assignment::{Assignee, Assignment, ROLE_PREFIX, as_policy};
use crate::limits::{IDENTITY_ROLES_MAX, TOKEN_POLICIES_MAX, TOKEN_ROLES_MAX};
use crate::name::{NameError, RoleName};
use crate::policy::ADMIN_ROLE;
use crate::policy_name::{PolicyName, PolicyNames};
use crate::short_text::ShortTextError;

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Permissions {
    /// Sorted, without duplicates.
    pub roles: Vec<RoleName>,
    pub policies: PolicyNames,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PermissionsError {
    #[error("role name {0}")]
    RoleName(NameError),
    #[error("policy name {0}")]
    PolicyName(ShortTextError),
    #[error("at most {TOKEN_ROLES_MAX} roles can be assigned")]
    TooManyRoles,
    #[error("a person or group can have at most {IDENTITY_ROLES_MAX} roles")]
    TooManyIdentityRoles,
    #[error("at most {TOKEN_POLICIES_MAX} policies can be assigned")]
    TooManyPolicies,
    #[error("policies cannot contain root; assign the role admin instead")]
    Root,
}

/// Validates, sorts and deduplicates the roles of a token, or of anything that passes its roles to tokens.
pub fn parse_roles(names: &[String]) -> Result<Vec<RoleName>, PermissionsError> {
    let roles = distinct_roles(names)?;
    if roles.len() > TOKEN_ROLES_MAX { Err(PermissionsError::TooManyRoles) } else { Ok(roles) }
}

/// Like [`parse_roles`] for an entity or group, whose record has `None` in place of an empty list.
pub fn parse_identity_roles(names: &[String]) -> Result<Option<Vec<RoleName>>, PermissionsError> {
    let roles = distinct_roles(names)?;
    if roles.len() > IDENTITY_ROLES_MAX {
        return Err(PermissionsError::TooManyIdentityRoles);
    }
    Ok(Some(roles).filter(|roles| !roles.is_empty()))
}

fn distinct_roles(names: &[String]) -> Result<Vec<RoleName>, PermissionsError> {
    let names: Result<Vec<_>, _> = names.iter().map(|name| RoleName::parse(name)).collect();
    let mut names = names.map_err(PermissionsError::RoleName)?;
    names.sort_unstable();
    names.dedup();
    Ok(names)
}

/// Validates the names of policies to assign. As in Vault, blank names are ignored and `root` is refused.
pub fn parse_policies(names: &[String]) -> Result<PolicyNames, PermissionsError> {
    let names = names.iter().map(|name| name.trim()).filter(|name| !name.is_empty());
    let names: Result<Vec<_>, _> = names.map(PolicyName::parse).collect();
    let names = PolicyNames::new(names.map_err(PermissionsError::PolicyName)?);
    let names = names.map_err(|_| PermissionsError::TooManyPolicies)?;
    if names.contains_root() { Err(PermissionsError::Root) } else { Ok(names) }
}

impl Permissions {
    pub fn parse(roles: &[String], policies: &[String]) -> Result<Permissions, PermissionsError> {
        Ok(Permissions { roles: parse_roles(roles)?, policies: parse_policies(policies)? })
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.roles.is_empty() && self.policies.as_slice().is_empty()
    }

    /// Returns the role, if there is exactly one and no policy.
    #[must_use]
    pub fn single_role(&self) -> Option<&RoleName> {
        match (self.roles.as_slice(), self.policies.as_slice()) {
            ([role], []) => Some(role),
            _ => None,
        }
    }

    #[must_use]
    pub fn has_built_in_admin(&self) -> bool {
        self.roles.iter().any(|role| role.as_str() == ADMIN_ROLE)
    }
}

impl From<RoleName> for Permissions {
    fn from(role: RoleName) -> Permissions {
        Permissions { roles: vec![role], policies: PolicyNames::default() }
    }
}

/// A single role is encoded as its name, which every release reads. Anything else is an array, so that an older build
/// refuses the row instead of dropping a policy's `deny`.
impl<C> Encode<C> for Permissions {
    fn encode<W: encode::Write>(
        &self,
        encoder: &mut Encoder<W>,
        context: &mut C,
    ) -> Result<(), encode::Error<W::Error>> {
        match self.single_role() {
            Some(role) => role.encode(encoder, context),
            None => (&self.roles, &self.policies).encode(encoder, context),
        }
    }
}

impl<'b, C> Decode<'b, C> for Permissions {
    fn decode(decoder: &mut Decoder<'b>, context: &mut C) -> Result<Permissions, decode::Error> {
        if decoder.datatype()? == Type::String {
            return RoleName::decode(decoder, context).map(Permissions::from);
        }
        let (roles, policies) = decoder.decode_with(context)?;
        Ok(Permissions { roles, policies })
    }
}
