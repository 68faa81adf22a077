//! Requires second factors, and enrolls and resets people by the names with which they log in.

use hyperion_vault_api::client::{MfaEnrollment, PathVerb};
use serde_json::Value;

use crate::error::{invalid, not_found};
use crate::listing::text;
use crate::request::unreadable;
use crate::{Admin, AdminError, Body, Fields, Person, Result};

const METHODS: &str = "identity/mfa/method/totp";
const ENFORCEMENTS: &str = "identity/mfa/login-enforcement";

/// Where `method` is `None`, there must be only one to choose from.
impl Admin {
    /// Returns the enforcements by name.
    pub async fn mfa_enforcements(&self) -> Result<Fields> {
        Ok(self.list(ENFORCEMENTS, &[]).await?.key_info)
    }

    /// Creates an enforcement, and an MFA method with self-enrollment if there is none.
    pub async fn require_mfa(
        &self,
        name: &str,
        (auth_paths, groups): (&[String], &[String]),
        method: Option<&str>,
    ) -> Result<()> {
        let path = format!("{ENFORCEMENTS}/{name}");
        if self.get::<Fields>(&path).await?.is_some() {
            return Err(AdminError::Exists { item: format!("MFA enforcement {name}") });
        }
        let mut accessors = Vec::new();
        let mut group_ids = Vec::new();
        for path in auth_paths {
            accessors.push(self.auth_method(path).await?.accessor);
        }
        let mut mappings = Vec::new();
        for name in groups {
            let read = async |name: &str| self.get::<Fields>(&format!("identity/group/name/{name}")).await;
            let group = match read(name).await {
                Ok(Some(group)) => Some(group),
                Err(error) if !error.is_denied() => return Err(error),
                missing => match self.listed_group(name).await? {
                    Some(listed) if listed.is_mapping() => {
                        mappings.push(listed.name);
                        continue;
                    }
                    Some(listed) => read(&listed.name).await?,
                    None => missing?,
                },
            };
            group_ids.push(text(&group.ok_or_else(|| not_found(format!("group {name}")))?, "id").to_owned());
        }
        if method.is_none() && self.list(METHODS, &[]).await?.keys.is_empty() {
            let body = Body::default().with("method_name", "totp").with("issuer", "hyperion-vault");
            self.put(METHODS, &body.with("enable_self_enrollment", true)).await?;
        }
        let body = Body::default().with("mfa_method_ids", self.mfa_method(method).await?);
        let body = body.with_optional("group_mappings", (!mappings.is_empty()).then_some(mappings));
        self.put(&path, &body.with("auth_method_accessors", accessors).with("identity_group_ids", group_ids))
            .await
    }

    pub async fn remove_mfa_enforcement(&self, name: &str) -> Result<()> {
        let path = format!("{ENFORCEMENTS}/{name}");
        self.get::<Fields>(&path).await?.ok_or_else(|| not_found(format!("MFA enforcement {name}")))?;
        self.delete(&path).await.map(drop)
    }

    /// Also returns the person's full name.
    pub async fn enroll(
        &self,
        (auth_path, name): (Option<&str>, &str),
        method: Option<&str>,
    ) -> Result<(String, MfaEnrollment)> {
        let body = Body::default().with("method_id", self.mfa_method(method).await?);
        let entity = self.ensure_entities(auth_path, &[name.to_owned()]).await?.pop();
        let entity = entity.ok_or_else(|| not_found(format!("user {name}")))?;
        let enrollment =
            self.post(&format!("{METHODS}/admin-generate"), &body.with("entity_id", entity.id)).await?;
        let exists = || AdminError::Exists { item: format!("a second factor of {name}") };
        Ok((entity.full_name, enrollment.ok_or_else(exists)?))
    }

    /// Removes all of a person's second factors.
    pub async fn reset_factors(&self, person: &Person) -> Result<()> {
        let entity = self.entity_of_person(person).await?.unwrap_or_default();
        let methods = enrolled_methods(&entity);
        if methods.is_empty() {
            return Err(not_found(format!("a second factor of {}", person.short_name())));
        }
        for method in methods {
            let body = Body::default().with("entity_id", text(&entity, "id")).with("method_id", method);
            self.put(&format!("{METHODS}/admin-destroy"), &body).await?;
        }
        Ok(())
    }

    /// Exchanges a current code or a recovery code for a new key.
    pub async fn replace_own_factor(&self, method: Option<&str>, code: &str) -> Result<MfaEnrollment> {
        let own: Fields = self.get("identity/mfa/self").await?.unwrap_or_default();
        let method = method.map_or_else(
            || only(enrolled_methods(&own), "your second factor"),
            |method| Ok(method.to_owned()),
        )?;
        let path = "identity/mfa/self/replace";
        let body = Body::default().with("method_id", method).with_secret("passcode", code);
        self.post(path, &body).await?.ok_or_else(|| unreadable(PathVerb::Write, path))
    }

    async fn mfa_method(&self, method: Option<&str>) -> Result<String> {
        match method {
            Some(method) => Ok(method.to_owned()),
            None => only(self.list(METHODS, &[]).await?.keys, "an MFA method"),
        }
    }
}

fn enrolled_methods(entity: &Fields) -> Vec<String> {
    let factors = entity.get("mfa_factors").and_then(Value::as_array).into_iter().flatten();
    factors.filter_map(|factor| Some(factor.get("method_id")?.as_str()?.to_owned())).collect()
}

fn only(mut methods: Vec<String>, item: &str) -> Result<String> {
    if methods.len() > 1 {
        return Err(invalid(format!(
            "choose one of these MFA methods with --mfa-method: {}",
            methods.join(", ")
        )));
    }
    methods.pop().ok_or_else(|| not_found(item))
}
