//! The group mappings of JWT and OIDC methods, which appear among the groups as `METHOD/NAME`.

use super::{Group, GroupChange, GroupSummary};
use crate::error::{invalid, unless_denied};
use crate::listing::strings;
use crate::resource::Kind;
use crate::{Admin, Fields, Login, Resource, Result, TokenChange};

fn folder(method: &str) -> String {
    format!("auth/{method}/group")
}

fn summary(method: &str, name: &str, fields: Option<&Fields>) -> GroupSummary {
    GroupSummary {
        name: format!("{method}/{name}"),
        kind: Some("mapping".to_owned()),
        policies: fields.map(|fields| strings(fields, "token_policies")),
        roles: fields.map(|fields| strings(fields, "token_roles")),
        member_count: None,
        sso: Some(Login { path: method.to_owned(), name: name.to_owned() }),
    }
}

pub(super) fn details(mapping: &Resource, fields: &Fields) -> Group {
    let method = mapping.folder.strip_prefix("auth/").and_then(|rest| rest.strip_suffix("/group"));
    let summary = summary(method.unwrap_or_default(), &mapping.name, Some(fields));
    Group {
        summary,
        id: String::new(),
        members: Vec::new(),
        member_groups: Vec::new(),
        parent_groups: Vec::new(),
    }
}

impl Resource {
    #[must_use]
    pub fn is_group_mapping(&self) -> bool {
        self.kind == Kind::GroupMapping
    }
}

impl Admin {
    /// Finds a group by the name that [`Admin::groups`] gives it. An identity group takes precedence over a mapping.
    pub async fn find_group(&self, name: &str) -> Result<Resource> {
        let group = Resource::group(name)?;
        if !name.contains('/') || self.exists(&group).await? == Some(true) {
            return Ok(group);
        }
        for method in self.mapping_methods().await?.unwrap_or_default() {
            if let Some(name) = name.strip_prefix(&format!("{method}/")) {
                let mapping = Resource::new(Kind::GroupMapping, folder(&method), name)?;
                return Ok(if self.exists(&mapping).await? == Some(true) { mapping } else { group });
            }
        }
        Ok(group)
    }

    pub(super) async fn group_mappings(&self) -> Result<Vec<GroupSummary>> {
        let Some(methods) = self.mapping_methods().await? else {
            self.warn("group mappings are not shown, because the token lacks read on sys/auth");
            return Ok(Vec::new());
        };
        let mut all = Vec::new();
        for method in methods {
            let folder = folder(&method);
            match unless_denied(self.records(&folder).await)? {
                Some(records) => all.extend(
                    records.iter().map(|record| summary(&method, &record.name, record.fields.as_ref())),
                ),
                None => self.warn(&format!(
                    "some group mappings are not shown, because the token lacks list on {folder}"
                )),
            }
        }
        Ok(all)
    }

    /// Returns `None` if the token cannot list auth methods.
    async fn mapping_methods(&self) -> Result<Option<Vec<String>>> {
        let Some(mut methods) = unless_denied(self.auth_methods().await)? else { return Ok(None) };
        methods.retain(|method| matches!(method.kind.as_str(), "jwt" | "oidc"));
        Ok(Some(methods.into_iter().map(|method| method.path).collect()))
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
        let (revision, current) = (self.revision(&mapping.path()).await?, self.fields(mapping).await?);
        self.put_if(&mapping.path(), &revision, &token.body(&current, mapping)?).await?;
        self.warn_of_missing_policies(&change.policies).await;
        self.warn("a change to a group mapping applies at each member's next login");
        Ok(())
    }
}
