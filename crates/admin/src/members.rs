//! Describes the entities that groups store by the names with which their people log in.

use std::collections::BTreeMap;

use hyperion_vault_api::client::PathVerb;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::error::unless_denied;
use crate::listing::{concurrently, strings, text};
use crate::request::data;
use crate::{Admin, AuthMethod, Body, Fields, Listing, Result};

pub(crate) const LOOKUP: &str = "identity/lookup/entity";
const ENTITIES: &str = "identity/entity/id";
const ALIASES: &str = "identity/entity-alias/id";
/// The members of a smaller group are read one by one.
const LISTED_MEMBERS_MIN: usize = 200;
/// Keeps the two lists cheaper than a request per member, however many other entities there are.
const LISTED_PER_MEMBER_MAX: usize = 4;

/// An entity in a group.
#[derive(Debug, Serialize)]
pub struct Member {
    pub entity_id: String,
    /// `None` if the token cannot read the entity.
    pub entity_name: Option<String>,
    pub logins: Vec<Login>,
    /// By the path of the auth method, the name that colleagues know in place of a login's ID.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub known_as: BTreeMap<String, String>,
    /// When an external group stops counting for the member's other logins, unless its provider confirms it first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub confirmed_until: Option<String>,
}

/// A name at an auth method.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Login {
    /// The path of the auth method.
    pub path: String,
    pub name: String,
}

/// The parts of a user's access that belong to its entity, and so outlast the user.
#[derive(Debug, Default, Serialize)]
pub struct UserIdentity {
    /// Includes inherited groups. A group that the token cannot read appears as its ID.
    pub groups: Vec<String>,
    pub entity_policies: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub entity_roles: Vec<String>,
    pub disabled: bool,
}

impl Login {
    /// Returns `None` if the alias belongs to an auth method that has been disabled.
    pub(crate) fn from_alias(alias: &Value) -> Option<Login> {
        let path = alias.get("mount_path")?.as_str()?.strip_prefix("auth/")?.trim_end_matches('/');
        Some(Login { path: path.to_owned(), name: alias.get("name")?.as_str()?.to_owned() })
    }
}

impl Admin {
    /// Returns `None` if the token cannot look up entities.
    pub async fn user_identity(&self, method: &str, name: &str) -> Result<Option<UserIdentity>> {
        let entity = async { self.entity_of(&self.auth_method(method).await?, name).await };
        let Some(entity) = unless_denied(entity.await)? else { return Ok(None) };
        let entity = entity.unwrap_or_default();
        Ok(Some(UserIdentity {
            groups: self.group_names(strings(&entity, "group_ids")).await?,
            entity_policies: strings(&entity, "policies"),
            entity_roles: strings(&entity, "roles"),
            disabled: entity.get("disabled") == Some(&Value::Bool(true)),
        }))
    }

    /// Returns the entity of the person who logs in with `name`. The server asks their directory, if they have one.
    pub(crate) async fn entity_of(&self, method: &AuthMethod, name: &str) -> Result<Option<Fields>> {
        self.look_up_alias(method, name, true).await
    }

    pub(crate) async fn look_up_alias(
        &self,
        method: &AuthMethod,
        name: &str,
        as_login: bool,
    ) -> Result<Option<Fields>> {
        let alias = Body::default().with("alias_name", alias_name(method, name)).with("as_login", as_login);
        self.post(LOOKUP, &alias.with("alias_mount_accessor", method.accessor.as_str())).await
    }

    pub(crate) async fn members(&self, ids: Vec<String>) -> Result<Vec<Member>> {
        let (entities, aliases) = &self.entities_and_aliases(ids.len()).await?;
        let read = |id: String| async move {
            match listed_entity(&id, entities, aliases) {
                Some(entity) => Ok(Some(entity)),
                None => self.by_id("entity", &id).await,
            }
        };
        let entities = concurrently(ids.iter().cloned().map(read)).await?;
        let mut members: Vec<_> =
            ids.into_iter().zip(entities).map(|(id, found)| member(id, found)).collect();
        if members.iter().any(|member| member.entity_name.is_none()) {
            self.warn("some members are shown by ID, because the token lacks read on identity/entity/id/*");
        }
        members.sort_by_cached_key(|member| member.logins.first().map(|login| login.name.clone()));
        Ok(members)
    }

    /// Lists them by ID for a large group. Only an admin is sure to be allowed to read every listed entity.
    async fn entities_and_aliases(&self, members: usize) -> Result<(Fields, Fields)> {
        if members < LISTED_MEMBERS_MIN
            || unless_denied(self.capabilities(ENTITIES).await)?.unwrap_or_default() != ["root"]
        {
            return Ok((Fields::new(), Fields::new()));
        }
        let limit = (members * LISTED_PER_MEMBER_MAX).to_string();
        Ok((self.first_page(ENTITIES, &limit).await?, self.first_page(ALIASES, &limit).await?))
    }

    async fn first_page(&self, path: &str, limit: &str) -> Result<Fields> {
        let response = self.send_quietly(PathVerb::List, path, &[("limit", limit)], None).await?;
        Ok(data::<Listing>(response, PathVerb::List, path)?.unwrap_or_default().key_info)
    }

    /// Keeps the ID of a group that the token cannot read.
    pub(crate) async fn group_names(&self, ids: Vec<String>) -> Result<Vec<String>> {
        let groups = concurrently(ids.iter().map(|id| self.by_id("group", id))).await?;
        let name = |(id, group): (String, Option<Option<Fields>>)| {
            group.flatten().map_or(id, |group| text(&group, "name").to_owned())
        };
        let mut names: Vec<_> = ids.into_iter().zip(groups).map(name).collect();
        names.sort_unstable();
        Ok(names)
    }

    /// Reads an entity or group through whichever of its two routes the token may use.
    async fn by_id(&self, kind: &str, id: &str) -> Result<Option<Fields>> {
        match unless_denied(self.get(&format!("identity/{kind}/id/{id}")).await)? {
            Some(found) => Ok(found),
            None => self.post(&format!("identity/lookup/{kind}"), &Body::default().with("id", id)).await,
        }
    }
}

/// Returns `None` unless the lists have the entity and all its aliases. Only the list of aliases has `known_as`.
fn listed_entity(id: &str, entities: &Fields, aliases: &Fields) -> Option<Fields> {
    let mut entity = entities.get(id)?.as_object()?.clone();
    for alias in entity.get_mut("aliases").and_then(Value::as_array_mut).into_iter().flatten() {
        let listed = aliases.get(alias.get("id")?.as_str()?)?;
        alias.clone_from(listed);
    }
    Some(entity)
}

fn member(entity_id: String, entity: Option<Option<Fields>>) -> Member {
    let entity = entity.flatten();
    let aliases = entity.as_ref().and_then(|entity| entity.get("aliases")?.as_array());
    let logins = aliases.into_iter().flatten().filter_map(Login::from_alias).collect();
    let known =
        |alias: &Value| Some((Login::from_alias(alias)?.path, alias.get("known_as")?.as_str()?.to_owned()));
    let known_as = aliases.into_iter().flatten().filter_map(known).collect();
    let entity_name = entity.map(|entity| text(&entity, "name").to_owned());
    Member { entity_id, known_as, entity_name, logins, confirmed_until: None }
}

/// A userpass login converts the username to lower case, also outside ASCII.
pub(crate) fn alias_name(method: &AuthMethod, name: &str) -> String {
    if method.has_users() { name.to_lowercase() } else { name.to_owned() }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn uses_lists_only_for_complete_members() {
        let entities = json!({
            "1": {"name": "ada", "aliases": [{"id": "a"}]},
            "2": {"name": "bob", "aliases": [{"id": "on the next page"}]},
            "3": {"name": "without login"},
        });
        let aliases = json!({"a": {"name": "00u1", "mount_path": "auth/oidc/", "known_as": "Ada"}});
        let find = |id: &str| listed_entity(id, entities.as_object()?, aliases.as_object()?);
        assert_eq!(["2", "3", "4"].map(|id| find(id).is_some()), [false, true, false]);
        let ada = member("1".to_owned(), Some(find("1")));
        assert_eq!(ada.entity_name.as_deref(), Some("ada"));
        assert_eq!(ada.logins, [Login { path: "oidc".to_owned(), name: "00u1".to_owned() }]);
        assert_eq!(ada.known_as.get("oidc").map(String::as_str), Some("Ada"));
    }
}
