//! The JSON forms of entities, groups and aliases. As in Vault, most empty lists and maps are `null`.

use std::collections::BTreeMap;

use hyperion_vault_api::time::rfc3339;
use hyperion_vault_app::access::auth_mounts::NamedMount;
use hyperion_vault_app::access::identity::{IdentityDetails, IdentitySummary};
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::identity::{Alias, IdentityId, IdentityKind};
use hyperion_vault_core::permissions::Assignee;
use hyperion_vault_core::service_token::TokenMetadata;
use serde_json::{Map, Value, json};

use crate::VaultApi;

pub(super) type Object = Map<String, Value>;

pub(super) const NAMESPACE: &str = "root";

/// The enabled auth methods by accessor.
pub(super) struct AuthMounts(BTreeMap<String, NamedMount>);

impl AuthMounts {
    pub(super) fn load(api: &VaultApi) -> Result<AuthMounts, AppError> {
        let mounts = api.mounts.logins()?.into_iter();
        Ok(AuthMounts(mounts.map(|named| (named.mount.api_accessor(), named)).collect()))
    }

    pub(super) fn get(&self, accessor: &str) -> Option<&NamedMount> {
        self.0.get(accessor)
    }
}

pub(super) fn details(details: &IdentityDetails, mounts: &AuthMounts) -> Object {
    let identity = &details.identity.clone().into_written();
    let mut aliases = identity.aliases.iter().map(|one| alias(identity.id, one, mounts));
    let shared = object([
        ("creation_time", json!(rfc3339(identity.created_at))),
        ("id", json!(identity.id.to_string())),
        ("last_update_time", json!(rfc3339(identity.updated_at))),
        ("metadata", metadata(&identity.metadata)),
        ("name", json!(identity.name.as_str())),
        ("namespace_id", json!(NAMESPACE)),
        ("policies", strings(identity.policies.iter())),
    ]);
    let specific = match identity.kind {
        IdentityKind::Entity => object([
            ("aliases", aliases.collect()),
            ("direct_group_ids", strings(&identity.groups)),
            ("disabled", json!(identity.is_disabled)),
            ("group_ids", strings(identity.groups.iter().chain(&details.inherited_groups))),
            ("inherited_group_ids", strings(&details.inherited_groups)),
            ("merged_entity_ids", ids(&identity.merged)),
        ]),
        IdentityKind::Group => object([
            ("alias", without(aliases.next().unwrap_or_default(), &["custom_metadata", "local"]).into()),
            ("member_entity_ids", ids(&details.member_entities)),
            ("member_group_ids", ids(&details.member_groups)),
            ("modify_index", json!(identity.revision)),
            ("parent_group_ids", ids(&identity.groups)),
            ("type", json!(if identity.is_external { "external" } else { "internal" })),
        ]),
    };
    let roles = identity.roles.as_ref().map(|roles| ("roles".to_owned(), strings(roles)));
    let ends = details.member_ends.iter().map(|(id, end)| (id.to_string(), json!(rfc3339(*end))));
    let ends = (!details.member_ends.is_empty())
        .then(|| ("member_confirmed_until".to_owned(), Value::Object(ends.collect())));
    shared.into_iter().chain(specific).chain(roles).chain(ends).collect()
}

/// Returns the `key_info` of an entity or group.
pub(super) fn summary(summary: &IdentitySummary, mounts: &AuthMounts) -> Object {
    let identity = &summary.identity;
    let mut info = object([("name", json!(identity.name.as_str()))]);
    let aliases: Vec<Value> = identity.aliases.iter().map(|one| brief_alias(one, mounts).into()).collect();
    if identity.kind == IdentityKind::Group {
        info.extend(aliases.into_iter().map(|alias| ("alias".to_owned(), alias)));
        info.insert("num_member_entities".to_owned(), json!(summary.member_entities));
        info.insert("num_parent_groups".to_owned(), json!(identity.groups.len()));
    } else if !aliases.is_empty() {
        info.insert("aliases".to_owned(), aliases.into());
    }
    info
}

pub(super) fn alias(owner: IdentityId, alias: &Alias, mounts: &AuthMounts) -> Object {
    let mut fields = brief_alias(alias, mounts);
    fields.extend(object([
        ("canonical_id", json!(owner.to_string())),
        ("creation_time", json!(rfc3339(alias.created_at))),
        ("custom_metadata", metadata(&alias.custom_metadata)),
        ("last_update_time", json!(rfc3339(alias.updated_at))),
        ("local", json!(false)),
        ("merged_from_canonical_ids", ids(&alias.merged_from)),
        ("metadata", metadata(&alias.metadata)),
    ]));
    if alias.known_name() != alias.name.as_str() {
        fields.extend(object([("known_as", json!(alias.known_name()))]));
    }
    fields
}

/// Returns the `key_info` of an alias.
pub(super) fn listed_alias(owner: IdentityId, listed: &Alias, mounts: &AuthMounts) -> Object {
    let omitted = ["creation_time", "id", "last_update_time", "merged_from_canonical_ids"];
    without(alias(owner, listed, mounts), &omitted)
}

/// Omits the mount's path and type if the auth method has been disabled.
fn brief_alias(alias: &Alias, mounts: &AuthMounts) -> Object {
    let mut fields = object([
        ("id", json!(alias.id.to_string())),
        ("mount_accessor", json!(alias.mount_accessor.as_str())),
        ("name", json!(alias.name.as_str())),
    ]);
    if let Some(NamedMount { name, mount }) = mounts.get(alias.mount_accessor.as_str()) {
        fields.extend(object([
            ("mount_path", json!(format!("auth/{name}/"))),
            ("mount_type", json!(mount.type_name())),
        ]));
    }
    fields
}

fn object<const N: usize>(fields: [(&str, Value); N]) -> Object {
    fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

fn without(mut fields: Object, names: &[&str]) -> Object {
    fields.retain(|name, _| !names.contains(&name.as_str()));
    fields
}

fn strings<T: ToString>(items: impl IntoIterator<Item = T>) -> Value {
    items.into_iter().map(|item| item.to_string()).collect()
}

fn ids<'a>(ids: impl IntoIterator<Item = &'a IdentityId>) -> Value {
    let ids = strings(ids);
    if ids == json!([]) { Value::Null } else { ids }
}

fn metadata(metadata: &TokenMetadata) -> Value {
    if metadata.iter().len() == 0 { Value::Null } else { metadata.iter().collect() }
}
