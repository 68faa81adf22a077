//! Gives an owner access to the environments that they import. Ownership alone allows no reading or writing.

use anyhow::Context;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::owners::SetAccessRequest;
use hyperion_vault_api::projects::{EnvironmentInfo, ProjectInfo};
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::shell::ShellCommand;
use serde_json::Value;

use crate::failure::with_hint;
use crate::http_status::{DENIED, INVALID, NOT_FOUND};

/// A project that the caller manages.
pub(super) struct Ownership(ProjectInfo);

impl Ownership {
    pub(super) async fn read(client: &Client, project: &str) -> anyhow::Result<Option<Ownership>> {
        match client.read_project(project).await {
            Ok(found) => Ok(found.project.can_manage.then_some(Ownership(found.project))),
            // The project is new.
            Err(error) if matches!(error.status(), Some(INVALID | DENIED | NOT_FOUND)) => Ok(None),
            Err(error) => Err(with_hint(error)),
        }
    }

    pub(super) fn environment(&self, name: &str) -> Option<&EnvironmentInfo> {
        self.0.environments.iter().find(|environment| environment.name == name)
    }

    pub(super) fn only_admins_invite(&self) -> bool {
        !self.0.owners.is_empty() && !self.0.owners_may_invite
    }

    pub(super) fn grant_command(&self, person: &'static str, environments: &str) -> ShellCommand {
        let project = FullPath::of(&self.0.mount, &self.0.name);
        ShellCommand::new("project grant").arg(project).literal(person).option("--write", environments)
    }

    /// Returns a line for each of the environments.
    pub(super) async fn take(&self, client: &Client, environments: &[String]) -> anyhow::Result<Vec<String>> {
        self.set(client, environments, "write").await.with_context(|| {
            format!(
                "cannot give you access; run `{}` first",
                self.grant_command("YOUR_NAME", &environments.join(","))
            )
        })?;
        Ok(environments
            .iter()
            .map(|name| format!("gave you write access to {}/{name}", self.0.name))
            .collect())
    }

    pub(super) async fn give_up(&self, client: &Client, environments: &[String]) -> anyhow::Result<()> {
        let kept =
            || format!("nothing was imported, but you keep write access to {}", environments.join(", "));
        // The server would point out that an owner can get the access back.
        self.set(&client.clone().on_notice(|_| ()), environments, "none").await.with_context(kept)
    }

    async fn set(&self, client: &Client, environments: &[String], level: &str) -> anyhow::Result<()> {
        if environments.is_empty() {
            return Ok(());
        }
        let token: Value = client.read_path("auth/token/lookup-self", &[]).await.map_err(with_hint)?;
        let id = token.pointer("/data/entity_id").and_then(Value::as_str).filter(|id| !id.is_empty());
        let request = SetAccessRequest {
            kind: "person".to_owned(),
            name: id.context("this token belongs to no person")?.to_owned(),
            access: environments.iter().map(|name| (name.clone(), level.to_owned())).collect(),
        };
        client.set_project_access(&self.0.name, &request).await.map_err(with_hint)
    }
}
