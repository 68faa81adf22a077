//! Changes to lists and to the token settings that users and login roles share.

use hyperion_vault_core::permissions::ROLE_PREFIX;

use crate::error::{invalid, unless_denied};
use crate::listing::strings;
use crate::revision::Revision;
use crate::{Admin, AdminError, Body, Fields, Resource, Result};

/// A change to a list of names. The default changes nothing.
#[derive(Debug, Clone, Default)]
pub struct ListChange {
    /// Replaces the list, before `remove` and `add` apply.
    pub set: Option<Vec<String>>,
    pub add: Vec<String>,
    pub remove: Vec<String>,
}

impl ListChange {
    #[must_use]
    pub fn adding(add: &[String]) -> ListChange {
        ListChange { add: add.to_vec(), ..ListChange::default() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.set.is_none() && self.add.is_empty() && self.remove.is_empty()
    }

    pub(crate) fn needs_current(&self) -> bool {
        self.set.is_none() && !self.is_empty()
    }

    /// The server stores policy names in lower case.
    pub(crate) fn lowercase(&self) -> ListChange {
        let lower = |names: &Vec<String>| names.iter().map(|name| name.to_lowercase()).collect();
        ListChange { set: self.set.as_ref().map(lower), add: lower(&self.add), remove: lower(&self.remove) }
    }

    /// Returns the new list, or `None` if the change is empty. Removing an absent name fails, so that a typo cannot
    /// pass for a revocation.
    pub(crate) fn apply(
        &self,
        current: Vec<String>,
        of: &Resource,
        noun: &str,
    ) -> Result<Option<Vec<String>>> {
        let mut names = self.set.clone().unwrap_or(current);
        if let Some(absent) = self.remove.iter().find(|name| !names.contains(name)) {
            return Err(AdminError::NoSuchEntry { item: of.to_string(), entry: format!("{noun} {absent}") });
        }
        names.retain(|name| !name.is_empty() && !self.remove.contains(name));
        names.extend(self.add.iter().cloned());
        names.sort_unstable();
        names.dedup();
        Ok((!self.is_empty()).then_some(names))
    }
}

/// Refuses to take away a role that would stay as `role/NAME` among the `current` policies. Removing that name unasked
/// could widen access, because it may also be a policy that denies something.
pub(crate) fn check_roles_go(
    roles: &ListChange,
    policies: &ListChange,
    current: &[String],
    of: &Resource,
) -> Result<()> {
    let roles = roles.lowercase();
    let policies = policies.lowercase();
    let is_mentioned = |name: &String| {
        policies.set.is_some() || policies.add.contains(name) || policies.remove.contains(name)
    };
    for name in current.iter().filter(|name| !is_mentioned(name)) {
        let Some(role) = name.strip_prefix(ROLE_PREFIX).map(str::to_owned) else { continue };
        if roles.remove.contains(&role) || roles.set.as_ref().is_some_and(|set| !set.contains(&role)) {
            return Err(invalid(format!(
                "{of} has the role {role} in its list of policies, so nothing was changed; take it away with \
                 --remove-policy {name}, or keep it with --add-policy {name}"
            )));
        }
    }
    Ok(())
}

/// A change to the tokens that a login issues. `None` leaves a setting unchanged.
#[derive(Debug, Clone, Default)]
pub struct TokenChange {
    pub policies: ListChange,
    /// Native roles.
    pub roles: ListChange,
    /// 0 selects the auth method's default, as it does for `max_ttl_secs`.
    pub ttl_secs: Option<u64>,
    pub max_ttl_secs: Option<u64>,
    /// An empty list allows every address.
    pub allowed_ips: Option<Vec<String>>,
}

impl TokenChange {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.policies.is_empty() && self.affects_only_policies()
    }

    pub(crate) fn affects_only_policies(&self) -> bool {
        self.roles.is_empty()
            && self.ttl_secs.is_none()
            && self.max_ttl_secs.is_none()
            && self.allowed_ips.is_none()
    }

    pub(crate) fn needs_current(&self) -> bool {
        self.policies.needs_current() || self.roles.needs_current()
    }

    pub(crate) fn body(&self, current: &Fields, of: &Resource) -> Result<Body> {
        let policies = strings(current, "token_policies");
        check_roles_go(&self.roles, &self.policies, &policies, of)?;
        let policies = self.policies.lowercase().apply(policies, of, "policy")?;
        Ok(Body::default()
            .with_optional("token_policies", policies)
            .with_optional("token_roles", self.roles.apply(strings(current, "token_roles"), of, "role")?)
            .with_optional("token_ttl", self.ttl_secs)
            .with_optional("token_max_ttl", self.max_ttl_secs)
            .with_optional("token_bound_cidrs", self.allowed_ips.clone()))
    }
}

impl Admin {
    /// Creates a user or login role from its token settings and the other fields in `body`.
    pub async fn create(&self, resource: &Resource, change: &TokenChange, mut body: Body) -> Result<()> {
        body.merge(change.body(&Fields::new(), resource)?)?;
        self.expect_absent(resource).await?;
        self.put_if(&resource.path(), &Revision::absent(), &body).await?;
        self.warn_of_missing_policies(&change.policies).await;
        Ok(())
    }

    /// Changes the named settings of an existing user or login role.
    pub async fn edit(&self, resource: &Resource, change: &TokenChange, mut body: Body) -> Result<()> {
        let (revision, mut current) = match change.needs_current() || body.has_single_keys() {
            true => (self.revision(&resource.path()).await?, self.fields(resource).await?),
            false => self.expect_present(resource).await.map(|()| Default::default())?,
        };
        if current.is_empty() && change.roles.set.is_some() {
            // Replacing the roles needs no read access, but a token that has it learns of those that would stay.
            current = unless_denied(self.fields(resource).await)?.unwrap_or_default();
        }
        body.keep_other_keys(&current);
        body.merge(change.body(&current, resource)?)?;
        self.put_if(&resource.path(), &revision, &body).await?;
        self.warn_of_missing_policies(&change.policies).await;
        Ok(())
    }
}
