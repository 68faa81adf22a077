//! Maps a client's groups and name to additional policies and roles.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_auth::Verified;
use hyperion_vault_core::auth::{AuthKind, Group, TokenSettings, UserMapping};
use hyperion_vault_core::limits::TOKEN_ROLES_MAX;
use hyperion_vault_core::policy_name::PolicyNames;

use super::issue::Memberships;
use super::{Logins, MountedAuthMethod};
use crate::error::AppError;

/// Maximum total length of the unmapped group names in a token, whose row is verified on every request.
const UNMAPPED_NAMES_BYTES_MAX: usize = 2_048;

impl Logins {
    /// Adds the rights and groups of the client's user mapping, if it has one.
    pub(super) fn with_user_mapping(
        &self,
        mounted: &MountedAuthMethod,
        mut verified: Verified,
    ) -> Result<Verified, AppError> {
        let Some(groups) = &mut verified.groups else { return Ok(verified) };
        let username = verified.metadata.iter().find(|(key, _)| key == UserMapping::USERNAME);
        for name in UserMapping::names(username.map(|(_, name)| name.as_str()), &verified.alias.name) {
            if let Some(user) = self.settings.find::<UserMapping>(mounted.name(), &name)? {
                groups.extend(user.groups.iter().map(ToString::to_string));
                verified.token = with_group_rights(verified.token, [user.rights].into_iter())?;
                break;
            }
        }
        Ok(verified)
    }

    /// Adds the rights of the mapped groups to `settings`. Every group is looked up, because skipping one could drop a
    /// `deny` rule. Each method limits their number.
    pub(super) fn with_groups(
        &self,
        mounted: &MountedAuthMethod,
        settings: TokenSettings,
        groups: &[String],
    ) -> Result<(TokenSettings, Memberships), AppError> {
        let route = self.declaration(mounted.method()).route_for(AuthKind::Group);
        // An invalid name cannot have a mapping.
        let names: BTreeSet<_> = groups.iter().filter_map(|name| route?.row_name(name).ok()).collect();
        let (mut mapped, mut unmapped) = (BTreeMap::new(), Vec::new());
        for name in names {
            if let Some(group) = self.settings.find::<Group>(mounted.name(), &name)? {
                mapped.insert(name, group);
            } else {
                unmapped.push(name);
            }
        }
        let unmapped_bytes: usize = unmapped.iter().map(|name| name.as_str().len()).sum();
        let memberships = Memberships {
            mapped: mapped.keys().cloned().collect(),
            unmapped: (unmapped_bytes <= UNMAPPED_NAMES_BYTES_MAX).then_some(unmapped),
        };
        Ok((with_group_rights(settings, mapped.into_values())?, memberships))
    }
}

pub(crate) fn with_group_rights(
    mut settings: TokenSettings,
    groups: impl Iterator<Item = Group>,
) -> Result<TokenSettings, AppError> {
    let mut policies: Vec<_> = settings.policies.iter().cloned().collect();
    for group in groups {
        policies.extend(group.policies.iter().cloned());
        settings.roles.extend(group.roles);
    }
    settings.roles.sort_unstable();
    settings.roles.dedup();
    if settings.roles.len() > TOKEN_ROLES_MAX {
        return Err(AppError::Invalid(format!(
            "the login role and groups grant more than {TOKEN_ROLES_MAX} roles in total"
        )));
    }
    let policies = PolicyNames::new(policies);
    settings.policies =
        policies.map_err(|error| AppError::Invalid(format!("a token with these groups {error}")))?;
    Ok(settings)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use hyperion_vault_core::name::RoleName;
    use hyperion_vault_core::policy_name::PolicyName;

    use super::*;

    #[test]
    fn merges_group_permissions() {
        let names = |texts: &[&str]| {
            PolicyNames::new(texts.iter().map(|text| PolicyName::parse(text).unwrap())).unwrap()
        };
        let role = |text: &str| RoleName::parse(text).unwrap();
        let group = |policy: &str, role| Group { policies: names(&[policy]), roles: vec![role] };
        let own = TokenSettings { policies: names(&["own"]), ..TokenSettings::default() };
        let groups = [group("b", role("ops")), group("a", role("ops"))];
        let settings = with_group_rights(own, groups.into_iter()).unwrap();
        assert_eq!((settings.policies, settings.roles), (names(&["a", "b", "own"]), vec![role("ops")]));
        let many = (0..=TOKEN_ROLES_MAX).map(|number| group("a", role(&number.to_string())));
        assert!(with_group_rights(TokenSettings::default(), many).is_err());
    }
}
