//! Keeps the policies that restrict access when `null` clears those of a user, login role or mapping.

use hyperion_vault_core::auth::{
    AppRole, AuthName, CertificateRole, ClusterSetting, JwtRole, KubernetesRole, MethodRole, User,
};
use hyperion_vault_core::policy::{DEFAULT_POLICY, Policy};
use hyperion_vault_core::policy_name::{PolicyName, PolicyNames};
use hyperion_vault_core::state::table::policies;

use super::Logins;
use crate::access::identity::{IdentityReader, RightsReader};
use crate::error::AppError;

impl Logins {
    /// If `new` has lost all policies of `old`, gives it back those that restrict access, and returns a warning about them.
    pub(super) fn keep_restricting_policies(
        &self,
        row: (&AuthName, &AuthName),
        mut old: ClusterSetting,
        new: &mut ClusterSetting,
    ) -> Result<Option<String>, AppError> {
        let is_cleared = policies_of(new).is_some_and(|names| names.as_slice().is_empty());
        let Some(former) = policies_of(&mut old).filter(|_| is_cleared) else { return Ok(None) };
        let kept = self.restricting(row, former.as_slice(), new)?;
        let Some(names) = policies_of(new).filter(|_| !kept.is_empty()) else { return Ok(None) };
        let list = Vec::from_iter(kept.iter().map(PolicyName::as_str)).join(", ");
        *names = PolicyNames::new(kept).map_err(AppError::internal)?;
        Ok(Some(format!(
            "token_policies keeps the policies that restrict access, with all that they grant: {list}. To remove \
             them too, send [] instead of null"
        )))
    }

    /// Returns the policies that deny something, or that narrow what a login with `setting` gets in another way.
    fn restricting(
        &self,
        (mount, name): (&AuthName, &AuthName),
        former: &[PolicyName],
        setting: &ClusterSetting,
    ) -> Result<Vec<PolicyName>, AppError> {
        let view = self.replica.view();
        let rights = RightsReader::new(IdentityReader::new(&view, &self.grants))?;
        let entity = rights.login_with(mount, name, setting)?.and_then(|login| login.entity);
        let has_default = setting.token_settings().is_none_or(|token| !token.no_default_policy);
        let default = PolicyName::parse(DEFAULT_POLICY).ok().filter(|_| has_default);
        let acl = |names: &[PolicyName]| {
            let all = PolicyNames::new(names.iter().chain(&default).cloned());
            let all = all.or_else(|_| PolicyNames::new(names.to_vec())).map_err(AppError::internal)?;
            self.acls.of((&all, setting.roles()), entity.as_ref(), &view, &self.grants)
        };
        let Some(before) = acl(former)? else { return Ok(former.to_vec()) };
        let widens = |names: &[PolicyName]| acl(names).map(|acl| acl.is_none_or(|acl| acl.exceeds(&before)));
        let denying = self.denying(former)?;
        if !widens(&denying)? {
            return Ok(denying);
        }
        // A policy that only narrows another can go once that one has gone, so there are two passes.
        let mut kept = former.to_vec();
        for candidate in former.iter().chain(former).filter(|name| !denying.contains(name)) {
            let fewer = Vec::from_iter(kept.iter().filter(|name| *name != candidate).cloned());
            if !widens(&fewer)? {
                kept = fewer;
            }
        }
        Ok(kept)
    }

    /// A denial counts even if nothing grants its path now, because a login can bring further groups.
    fn denying(&self, names: &[PolicyName]) -> Result<Vec<PolicyName>, AppError> {
        let view = self.replica.view();
        let mut denying = Vec::new();
        for name in names {
            let Some(stored) = self.grants.verified(policies::get(&*view, name)?)? else { continue };
            if Policy::parse(&stored.text).ok().is_none_or(|policy| policy.restriction().is_some()) {
                denying.push(name.clone());
            }
        }
        Ok(denying)
    }
}

fn policies_of(setting: &mut ClusterSetting) -> Option<&mut PolicyNames> {
    match setting {
        ClusterSetting::AppRole(AppRole { token, .. })
        | ClusterSetting::CertificateRole(CertificateRole { token, .. })
        | ClusterSetting::JwtRole(JwtRole { token, .. })
        | ClusterSetting::KubernetesRole(KubernetesRole { token, .. })
        | ClusterSetting::MethodRole(MethodRole { token, .. })
        | ClusterSetting::User(User { token, .. }) => Some(&mut token.policies),
        ClusterSetting::Group(group) => Some(&mut group.policies),
        ClusterSetting::UserMapping(user) => Some(&mut user.rights.policies),
        _ => None,
    }
}
