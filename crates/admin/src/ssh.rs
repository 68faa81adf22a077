//! Requests SSH certificates, and sets up a mount for them.

use hyperion_vault_api::client::PathVerb;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::engine::{Engine, Named};
use crate::error::invalid;
use crate::mounts::mount_path;
use crate::{Admin, AdminError, Body, Fields, MountSettings, MountType, Resource, Result};

const KIND: &str = "ssh";

pub struct SshRequest<'a> {
    pub mount: &'a str,
    pub role: &'a str,
    pub public_key: &'a str,
    pub principal: &'a str,
    pub ttl_secs: u64,
    /// Empty for the role's defaults.
    pub extensions: &'a [String],
}

pub struct SshSetup<'a> {
    pub mount: &'a str,
    pub role: &'a str,
    /// Accounts that everyone with the policy may use.
    pub users: &'a [String],
    /// An auth method. People may also use the account that has their name there.
    pub names_from: Option<&'a str>,
    pub max_ttl_secs: u64,
}

impl SshSetup<'_> {
    #[must_use]
    pub fn policy_name(&self) -> String {
        format!("{}-{}", self.mount.trim_matches('/').replace('/', "-"), self.role).to_lowercase()
    }
}

impl Admin {
    /// Returns the contents of a `-cert.pub` file.
    pub async fn sign_ssh_key(&self, request: &SshRequest<'_>) -> Result<String> {
        #[derive(Deserialize)]
        struct Signed {
            signed_key: String,
        }
        let extensions: Fields = request.extensions.iter().map(|name| (name.clone(), json!(""))).collect();
        let body = Body::default()
            .with("public_key", request.public_key)
            .with("valid_principals", request.principal)
            .with("ttl", request.ttl_secs)
            .with("extensions", extensions);
        let (engine, role) =
            (Engine::new(self, KIND, request.mount)?, Named { noun: "role", name: request.role });
        Ok(engine.call::<Signed>(PathVerb::Write, "sign/{}", role, Some(&body)).await?.signed_key)
    }

    /// Creates whichever of the mount, CA, role and policy are missing, and names them. It replaces nothing.
    pub async fn set_up_ssh(&self, setup: &SshSetup<'_>) -> Result<Vec<String>> {
        let (mount, name) = (mount_path(setup.mount)?, setup.role);
        if name.is_empty() || !name.chars().all(|ch| ch.is_ascii_alphanumeric() || "_-.".contains(ch)) {
            return Err(invalid("the name of the role must consist of letters, digits, `_`, `-` and `.`"));
        }
        let (role, role_path) = (self.ssh_role(setup).await?, format!("{mount}/roles/{name}"));
        let rule = format!("path \"{mount}/sign/{name}\" {{\n  capabilities = [\"update\"]\n}}\n");
        let policy = Resource::policy(&setup.policy_name())?;
        let has_policy =
            exists(self.policy_text(&policy).await.map(|text| text == rule), &policy.to_string())?;
        let mut created = Vec::new();
        if !exists(self.mount(mount).await.map(|found| found.kind == KIND), &format!("mount {mount}"))? {
            self.create_mount(mount, MountType::Engine(KIND), &MountSettings::default()).await?;
            created.push(format!("mount {mount}"));
        }
        match self.get::<Fields>(&role_path).await? {
            Some(stored) if role.iter().all(|(field, value)| stored.get(field) == Some(value)) => {}
            Some(_) => return Err(differs(&format!("role /{role_path}"))),
            None => {
                self.put(&role_path, &Body::default().with_defaults(&role)).await?;
                created.push(format!("role /{role_path}"));
            }
        }
        match self.put(&format!("{mount}/config/ca"), &Body::default().with("key_type", "ed25519")).await {
            Ok(()) => created.push("an Ed25519 CA key".to_owned()),
            Err(error) if error.mentions("keys are already configured") => {}
            Err(error) => return Err(error),
        }
        if !has_policy {
            self.create_policy(&policy, &rule).await?;
            created.push(policy.to_string());
        }
        Ok(created)
    }

    async fn ssh_role(&self, setup: &SshSetup<'_>) -> Result<Fields> {
        let mut users = setup.users.to_vec();
        if let Some(path) = setup.names_from {
            let accessor = self.auth_method(path).await?.accessor;
            users.insert(0, format!("{{{{identity.entity.aliases.{accessor}.name}}}}"));
        }
        let fields = [
            ("key_type", json!("ca")),
            ("allow_user_certificates", Value::Bool(true)),
            ("allowed_users", json!(users.join(","))),
            ("allowed_users_template", Value::Bool(true)),
            ("default_extensions", json!({"permit-pty": "", "permit-port-forwarding": ""})),
            ("max_ttl", json!(setup.max_ttl_secs)),
        ];
        Ok(fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
    }
}

/// Takes the result of comparing an item with what the setup would create.
pub(crate) fn exists(is_same: Result<bool>, item: &str) -> Result<bool> {
    match is_same {
        Ok(false) => Err(differs(item)),
        Err(error) if error.is_not_found() => Ok(false),
        result => result,
    }
}

pub(crate) fn differs(item: &str) -> AdminError {
    invalid(format!("{item} already exists with other settings; choose another mount or role"))
}
