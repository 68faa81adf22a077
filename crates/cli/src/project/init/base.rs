//! Makes the environment `base` a layer of those that are imported with it.

use hyperion_vault_api::client::Client;
use hyperion_vault_api::layers::LayersRequest;
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::shell::ShellCommand;

use super::files::{BASE, Files};
use crate::output::{printable, report_error};
use crate::project::change::report_new_warnings;

pub(super) struct Inheritance {
    project: String,
    heirs: Vec<String>,
}

impl Inheritance {
    /// Only environments that get their first values take part, so that nobody gains access to stored ones.
    pub(super) fn among(project: &str, imported: &[String], files: &Files) -> Option<Inheritance> {
        let heirs: Vec<_> = imported.iter().filter(|name| files.inherits_base(name)).cloned().collect();
        let applies = imported.iter().any(|name| name == BASE) && !heirs.is_empty();
        applies.then(|| Inheritance { project: project.to_owned(), heirs })
    }

    pub(super) fn remark(&self) -> String {
        format!(
            "note: {BASE} becomes a layer of {}, whose readers can then read it too",
            self.heirs.join(", ")
        )
    }

    /// A failure is only a warning, because older vaults and callers who are no owners can import all the same.
    pub(super) async fn apply(&self, client: &Client) -> Vec<String> {
        let request = LayersRequest {
            environments: self.heirs.clone(),
            add: vec![BASE.to_owned()],
            ..LayersRequest::default()
        };
        match client.change_layers(&self.project, &request).await {
            Ok(change) => {
                report_new_warnings(&change, &[]);
                change.steps
            }
            Err(error) => {
                let command = ShellCommand::new("project layer")
                    .arg(FullPath::of(client.mount(), &self.project))
                    .option("-e", self.heirs.join(","))
                    .option("--add", BASE);
                report_error(&printable(&format!(
                    "warning: {BASE} is not a layer yet: {error}; an owner can add it with `{command}`"
                )));
                Vec::new()
            }
        }
    }
}
