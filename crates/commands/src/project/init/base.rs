//! Makes the environment `base` a layer of the others that the files define.

use std::collections::BTreeSet;

use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_api::layers::LayersRequest;
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::shell::ShellCommand;

use super::files::{BASE, Files};
use crate::output::{printable, report_error};
use crate::project::change::report_new_warnings;

pub(super) struct Inheritance {
    project: String,
    environments: Vec<String>,
}

impl Inheritance {
    /// Finds the environments that still lack the layer, and adds what will happen to `remarks`.
    pub(super) async fn plan(
        client: &Client,
        project: &str,
        files: &Files,
        skipped: &[String],
        remarks: &mut BTreeSet<String>,
    ) -> Option<Inheritance> {
        if !files.is_base(BASE) {
            return None;
        }
        // The project may not exist yet.
        let details = client.read_project(project).await.ok();
        let path = format!("{project}/{BASE}");
        let mut environments: Vec<String> = files.environments.keys().cloned().collect();
        environments.retain(|name| {
            let layers = details.as_ref().and_then(|details| details.layers.get(name));
            let has_layer = layers.into_iter().flatten().any(|layer| layer.path == path && !layer.is_lost);
            files.inherits_base(name) && !skipped.contains(name) && !has_layer
        });
        if environments.is_empty() {
            remarks.insert("note: --with-base adds no new layer".to_owned());
            return None;
        }
        let names = environments.join(", ");
        let inheritance = Inheritance { project: project.to_owned(), environments };
        if !files.environments.contains_key(BASE) || skipped.iter().any(|name| name == BASE) {
            remarks.insert(inheritance.warning(client, "it is not part of this import"));
            return None;
        }
        remarks
            .insert(format!("note: {BASE} becomes a layer of {names}, whose readers can then read it too"));
        if details.is_some_and(|details| details.project.can_manage) {
            remarks.extend(match inheritance.holders(client).await {
                Ok(holders) if holders.is_empty() => None,
                Ok(holders) => Some(format!("warning: these will be able to read {path}: {holders}")),
                Err(error) => Some(format!("warning: cannot show who will be able to read {path}: {error}")),
            });
        }
        Some(inheritance)
    }

    /// Lists who holds the roles of these environments. The server cannot preview a layer that does not exist yet.
    async fn holders(&self, client: &Client) -> Result<String, ClientError> {
        let access = client.project_access(&self.project).await?;
        let temporary = client.temporary_access(&self.project).await?;
        let members = access.members.into_iter().map(|it| (it.environment, it.kind, it.name));
        let holders: BTreeSet<String> = members
            .chain(access.credentials.into_iter().map(|it| (it.environment, it.kind, it.name)))
            .chain(temporary.into_iter().filter(|it| it.active).map(|it| (it.environment, it.kind, it.name)))
            .filter(|(environment, ..)| self.environments.contains(environment))
            .map(|(_, kind, name)| format!("{kind} {name}"))
            .collect();
        Ok(Vec::from_iter(holders).join(", "))
    }

    fn warning(&self, client: &Client, reason: &str) -> String {
        let command = ShellCommand::new("project layer")
            .arg(FullPath::of(client.mount(), &self.project))
            .option("-e", self.environments.join(","))
            .option("--add", BASE);
        format!("warning: {BASE} is not a layer yet: {reason}; an owner can add it with `{command}`")
    }

    /// A failure is only a warning, because callers who are no owners can import all the same.
    pub(super) async fn apply(&self, client: &Client) -> Vec<String> {
        let request = LayersRequest {
            environments: self.environments.clone(),
            add: vec![BASE.to_owned()],
            ..LayersRequest::default()
        };
        match client.change_layers(&self.project, &request).await {
            Ok(change) => {
                report_new_warnings(&change, &[]);
                change.steps
            }
            Err(error) => {
                report_error(&printable(&self.warning(client, &error.to_string())));
                Vec::new()
            }
        }
    }
}
