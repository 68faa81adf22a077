//! The group mappings of auth methods, which appear among the groups as `METHOD/NAME`.

use hyperion_vault_core::auth::SettingKind;
use hyperion_vault_core::identity::{Ambiguous, Fit, IdentityKind, Naming};

use super::{Group, GroupChange, GroupSummary};
use crate::auth_methods::folder_of;
use crate::error::{invalid, unless_denied};
use crate::listing::strings;
use crate::resource::Kind;
use crate::{Admin, AuthMethod, Fields, Login, Resource, Result, TokenChange};

/// Returns where the mappings are, or `None` if the method's logins report no groups.
pub(super) fn folder(method: &AuthMethod) -> Option<String> {
    let segment = folder_of(&method.kind, SettingKind::Group)?;
    Some(format!("auth/{}/{segment}", method.path))
}

/// The field's name depends on the type of the method.
fn policies(fields: &Fields) -> Vec<String> {
    [strings(fields, "token_policies"), strings(fields, "policies")].concat()
}

pub(super) fn details(mapping: &Resource, fields: &Fields) -> Group {
    let method = mapping.folder.strip_prefix("auth/").and_then(|rest| Some(rest.rsplit_once('/')?.0));
    let method = method.unwrap_or_default();
    let summary = GroupSummary {
        name: format!("{method}/{}", mapping.name),
        kind: Some("mapping".to_owned()),
        policies: Some(policies(fields)),
        roles: Some(strings(fields, "token_roles")),
        member_count: None,
        sso: Some(Login { path: method.to_owned(), name: mapping.name.clone() }),
    };
    Group {
        summary,
        id: String::new(),
        members: Vec::new(),
        member_groups: Vec::new(),
        parent_groups: Vec::new(),
    }
}

impl GroupSummary {
    pub(crate) fn is_mapping(&self) -> bool {
        self.kind.as_deref() == Some("mapping")
    }

    fn naming(&self) -> Naming<'_> {
        let source = self.sso.as_ref().map(|source| (source.path.as_str(), source.name.as_str()));
        match source.filter(|_| self.is_mapping()) {
            Some((path, name)) => Naming::new(IdentityKind::Group, Some(path), name),
            None => Naming { source, ..Naming::new(IdentityKind::Group, None, &self.name) },
        }
    }
}

impl Admin {
    /// Finds a group by its full name, or by another one if the token can list groups.
    pub async fn find_group(&self, name: &str) -> Result<Resource> {
        let group = self.group_by_full_name(name).await?;
        if self.exists(&group).await? != Some(false) {
            return Ok(group);
        }
        match self.listed_group(name).await {
            Ok(Some(listed)) => self.group_by_full_name(&listed.name).await,
            Err(error) if !error.is_denied() && !error.is_unsupported() => Err(error),
            Ok(None) | Err(_) => Ok(group),
        }
    }

    pub(crate) async fn listed_group(&self, name: &str) -> Result<Option<GroupSummary>> {
        let found = Fit::best(self.groups().await?, |group| group.naming().fit(name));
        Ambiguous::check(found, name, GroupSummary::naming).map_err(invalid)
    }

    /// Finds a group by the name that [`Admin::groups`] gives it. An identity group takes precedence over a mapping.
    pub async fn group_by_full_name(&self, name: &str) -> Result<Resource> {
        let group = Resource::group(name)?;
        if !name.contains('/') || self.exists(&group).await? == Some(true) {
            return Ok(group);
        }
        for (method, folder) in self.mapping_methods().await?.unwrap_or_default() {
            if let Some(name) = name.strip_prefix(&format!("{method}/")) {
                let mapping = Resource::new(Kind::GroupMapping, folder, name)?;
                return Ok(if self.exists(&mapping).await? == Some(true) { mapping } else { group });
            }
        }
        Ok(group)
    }

    /// Returns the path and folder of each, or `None` if the token cannot list auth methods.
    async fn mapping_methods(&self) -> Result<Option<Vec<(String, String)>>> {
        let Some(methods) = unless_denied(self.auth_methods().await)? else { return Ok(None) };
        Ok(Some(methods.iter().filter_map(|method| Some((method.path.clone(), folder(method)?))).collect()))
    }

    pub(super) async fn edit_group_mapping(&self, mapping: &Resource, change: &GroupChange) -> Result<()> {
        if change.changes_members() || !change.external.is_empty() {
            return Err(invalid(format!(
                "only the roles and policies of {mapping} can change; the identity provider sets its members"
            )));
        }
        let token = TokenChange {
            policies: change.policies.clone(),
            roles: change.roles.clone(),
            ..TokenChange::default()
        };
        let revision = self.revision(&mapping.path()).await?;
        let mut current = self.fields(mapping).await?;
        current.insert("token_policies".to_owned(), policies(&current).into());
        self.put_if(&mapping.path(), &revision, &token.body(&current, mapping)?).await?;
        self.warn_of_missing_policies(&change.policies).await;
        self.warn("members lose access at once, and get added access at their next login");
        Ok(())
    }
}
