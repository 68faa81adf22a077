//! Reads, validates and writes Kubernetes roles.

use hyperion_vault_auth::token_fields::{self, TokenFields};
use hyperion_vault_auth::{AuthError, LoginOption, invalid, merged, non_empty};
use hyperion_vault_core::auth::KubernetesRole;
use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::{EngineError, Field, FieldKind, Input, Inputs, inputs};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::LabelSelector;

/// Maximum entries in each of a role's account and namespace lists.
const NAMES_MAX: usize = 256;
pub(super) const ALIAS_SOURCE: LoginOption<AliasSource> = LoginOption::new("alias_name_source");

inputs! {
    #[derive(Serialize)]
    pub(super) struct RoleFields {
        bound_service_account_names: Vec<String> => labeled("Service accounts") keyed("accounts"),
        bound_service_account_namespaces: Vec<String> => labeled("Namespaces") keyed("namespaces"),
        /// Also allows namespaces by label, as in matchLabels: {team: shop}.
        bound_service_account_namespace_selector: String => labeled("Namespace selector")
            shown_as(FieldKind::Lines),
        audience: String,
        /// What identifies an entity: `serviceaccount_uid` (default) or `serviceaccount_name`.
        alias_name_source: AliasSource => api_only one_of(&["serviceaccount_uid", "serviceaccount_name"]),
    }
}

/// What names the alias of a login. An account that is deleted and created again has a new UID, and so a new entity.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum AliasSource {
    #[default]
    #[serde(rename = "serviceaccount_uid")]
    Uid,
    #[serde(rename = "serviceaccount_name")]
    Name,
}

impl Input for AliasSource {
    const KIND: FieldKind = FieldKind::Text;

    fn read(fields: &Fields<'_>, field: &Field) -> Result<Option<Self>, EngineError> {
        let parse = |text: String| if text == "serviceaccount_name" { Self::Name } else { Self::Uid };
        Ok(String::read(fields, field)?.map(parse))
    }
}

impl RoleFields {
    fn of(role: &KubernetesRole) -> RoleFields {
        RoleFields {
            bound_service_account_names: role.service_accounts.clone(),
            bound_service_account_namespaces: role.namespaces.clone(),
            bound_service_account_namespace_selector: role.namespace_selector.clone().unwrap_or_default(),
            audience: role.audience.clone().unwrap_or_default(),
            alias_name_source: ALIAS_SOURCE.get(&role.inert),
        }
    }
}

pub(super) fn response(role: KubernetesRole) -> Value {
    merged([json!(RoleFields::of(&role)), json!(TokenFields::new(&role.token))])
}

pub(super) fn apply(old: Option<KubernetesRole>, fields: &Fields<'_>) -> Result<KubernetesRole, AuthError> {
    let old = old.unwrap_or_default();
    let new = RoleFields::of(&old).updated(fields)?;
    let mut role = KubernetesRole {
        service_accounts: new.bound_service_account_names,
        namespaces: new.bound_service_account_namespaces,
        namespace_selector: Some(new.bound_service_account_namespace_selector)
            .filter(|text| !text.trim().is_empty()),
        audience: non_empty(new.audience),
        token: token_fields::read(fields)?.apply(old.token)?,
        inert: old.inert,
    };
    ALIAS_SOURCE.set(&mut role.inert, &new.alias_name_source);
    clear_null_namespaces(&mut role, fields);
    check(&role)?;
    Ok(role)
}

/// The list and the selector each admit namespaces, so `null` takes one away, provided that the other remains.
fn clear_null_namespaces(role: &mut KubernetesRole, fields: &Fields<'_>) {
    let list = fields.is_null("bound_service_account_namespaces");
    match (list, fields.is_null("bound_service_account_namespace_selector")) {
        (true, false) if role.namespace_selector.is_some() => role.namespaces.clear(),
        (false, true) if !role.namespaces.is_empty() => role.namespace_selector = None,
        _ => {}
    }
}

fn check(role: &KubernetesRole) -> Result<(), AuthError> {
    let selector = role.namespace_selector.as_deref().map(LabelSelector::parse).transpose();
    let selector = selector.map_err(|error| invalid("bound_service_account_namespace_selector", error))?;
    for (field, names, is_required) in [
        ("bound_service_account_names", &role.service_accounts, true),
        ("bound_service_account_namespaces", &role.namespaces, selector.is_none()),
    ] {
        if (is_required && names.is_empty()) || names.len() > NAMES_MAX || names.iter().any(String::is_empty)
        {
            return Err(invalid(
                field,
                format_args!("must contain 1 to {NAMES_MAX} non-empty names; use * to match any"),
            ));
        }
    }
    Ok(())
}

/// See [`Declaration::risk`](hyperion_vault_auth::Declaration::risk). An audience is no obstacle, because a pod chooses it.
pub(super) fn risk(role: &KubernetesRole) -> Option<&'static str> {
    let has_wildcard = |names: &[String]| names.iter().any(|name| name.chars().all(|ch| ch == '*'));
    let selects_all = |text: &str| LabelSelector::parse(text).is_ok_and(|selector| selector.is_empty());
    let is_anywhere =
        has_wildcard(&role.namespaces) || role.namespace_selector.as_deref().is_some_and(selects_all);
    (has_wildcard(&role.service_accounts) && is_anywhere && token_fields::grants_rights(&role.token))
        .then_some("gives its policies to every pod in the cluster; name its service accounts or namespaces to restrict it")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(old: Option<KubernetesRole>, body: Value) -> Result<KubernetesRole, AuthError> {
        apply(old, &Fields::parse(body.to_string().as_bytes()).unwrap())
    }

    fn bound(accounts: &[&str], namespaces: &[&str], audience: &str) -> Result<KubernetesRole, AuthError> {
        let body = json!({"bound_service_account_names": accounts, "bound_service_account_namespaces": namespaces,
            "audience": audience});
        write(None, body)
    }

    #[test]
    fn requires_accounts_and_namespaces() {
        assert!(bound(&["app"], &["*"], "").is_ok());
        assert!(bound(&["app"], &[], "").is_err());
        assert!(bound(&[], &["prod"], "").is_err());
        assert!(bound(&[""], &["a"], "").is_err());
        let any = bound(&["*"], &["a", "**"], "").unwrap();
        assert!(risk(&any).is_none());
        assert!(risk(&write(Some(any), json!({"policies": "shop"})).unwrap()).is_some());
    }

    #[test]
    fn alias_source_is_stored_as_released_nodes_read_it() {
        let by_uid = bound(&["app"], &["prod"], "").unwrap();
        assert_eq!(by_uid.inert, None);
        let by_name =
            write(Some(by_uid.clone()), json!({"alias_name_source": "serviceaccount_name"})).unwrap();
        assert_eq!(
            by_name.inert.as_ref().unwrap().get("alias_name_source"),
            Some(r#""serviceaccount_name""#)
        );
        assert_eq!(write(Some(by_name.clone()), json!({})).unwrap(), by_name);
        assert!(write(Some(by_name.clone()), json!({"alias_name_source": "name"})).is_err());
        assert_eq!(write(Some(by_name), json!({"alias_name_source": ""})).unwrap(), by_uid);
    }
}
