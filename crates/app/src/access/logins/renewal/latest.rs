//! Compares a token with its holder's latest sign-on. An issuer cannot be asked about a person, so that is all it has said.

use std::collections::BTreeSet;

use hyperion_vault_core::auth::{AuthName, ClusterSetting, JwtRole, SettingKind};
use hyperion_vault_core::identity::{Alias, IdentityKind};
use hyperion_vault_core::service_token::{TokenGrant, TokenMetadata};
use hyperion_vault_core::state::table::identities::UniqueKey;

use crate::access::identity::IdentityReader;
use crate::access::logins::sessions::Standing;
use crate::access::logins::{Logins, MountedAuthMethod, login_rights};
use crate::error::AppError;

impl Logins {
    /// Confirms the token unless the person's groups have changed since, in a way that matters to its login role.
    pub(in crate::access::logins) fn standing_by_latest_login(
        &self,
        mounted: &MountedAuthMethod,
        grant: &TokenGrant,
    ) -> Result<Standing, AppError> {
        let view = self.replica.view();
        let reader = IdentityReader::caching(&view, &self.grants);
        let Some((role, id)) = self.jwt_role_in(mounted, &grant.metadata)?.zip(grant.entity) else {
            return Ok(Standing::Confirmed);
        };
        let entity = reader.find(IdentityKind::Entity, UniqueKey::Id(id))?;
        let alias =
            entity.as_ref().and_then(|stored| stored.identity.alias_at(&mounted.mount().api_accessor()));
        // Jobs that share an alias can each have groups of their own.
        let Some(alias) = alias.filter(|alias| role.is_interactive || alias.account.is_some()) else {
            return Ok(Standing::Confirmed);
        };
        let Some(last) =
            self.jwt_role_in(mounted, &alias.metadata)?.filter(|last| last.groups_claim.is_some())
        else {
            return Ok(Standing::Confirmed);
        };
        if self.has_left_bound_groups(mounted, alias, &role, &last) {
            return Ok(Standing::Refused);
        }
        if last.groups_claim != role.groups_claim || has_same_groups(grant, alias) {
            return Ok(Standing::Confirmed);
        }
        match login_rights(
            &reader,
            (mounted.name(), mounted.method()),
            role.token,
            &alias.last_groups(),
            None,
        ) {
            // A login would exceed the limits on roles or policies.
            Err(AppError::Invalid(_)) => Ok(Standing::Refused),
            current => Ok(Standing::after(self.compare(reader, grant, &current?.token)?.as_ref())),
        }
    }

    /// Whether `role` admits only groups that the login with `last` did not report.
    fn has_left_bound_groups(
        &self,
        mounted: &MountedAuthMethod,
        alias: &Alias,
        role: &JwtRole,
        last: &JwtRole,
    ) -> bool {
        // The alias may have its name from another claim than this role's, so only the groups are compared.
        let role = ClusterSetting::JwtRole(JwtRole { user_claim: String::new(), ..role.clone() });
        let last = ClusterSetting::JwtRole(last.clone());
        !(self.declaration(mounted.method()).may_admit)(&role, alias, Some(&last))
    }

    /// Returns the role that the metadata of a token or alias names, if this is a JWT or OIDC method.
    pub(super) fn jwt_role_in(
        &self,
        mounted: &MountedAuthMethod,
        metadata: &TokenMetadata,
    ) -> Result<Option<JwtRole>, AppError> {
        let Some((SettingKind::JwtRole, key)) = mounted.method().role_kind() else { return Ok(None) };
        let name = metadata.get(key).and_then(|name| AuthName::parse(name).ok());
        name.map_or(Ok(None), |name| self.settings.find(mounted.name(), &name))
    }
}

fn has_same_groups(grant: &TokenGrant, alias: &Alias) -> bool {
    let at_login = grant.groups.iter().chain(&grant.unmapped_groups).flatten().map(AuthName::as_str);
    grant.groups.is_some() && BTreeSet::from_iter(at_login) == BTreeSet::from_iter(alias.last_groups())
}
