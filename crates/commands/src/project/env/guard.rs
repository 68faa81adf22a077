//! Keeps the `secret` commands from writing a map with which an environment cannot start.

use clap::Args;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::error::ErrorCode;
use hyperion_vault_api::variable_changes::{ChangeRequest, VariableEdit};
use hyperion_vault_core::full_path::FullPath;

use super::change::{provided_by, refusal};
use crate::http_status::{CONFLICT, DENIED, INVALID, NOT_FOUND};
use crate::project::Project;
use crate::sources::check_variable_name;

#[derive(Args, Clone, Copy)]
pub(crate) struct Guard {
    /// Make the change even if an environment then cannot start
    #[arg(long)]
    pub(crate) allow_broken: bool,
}

impl Guard {
    /// Checks `edits` of exact keys, whose maps are in one folder. It spends no use of the token.
    pub(crate) async fn check(self, client: &Client, edits: Vec<VariableEdit>) -> anyhow::Result<()> {
        let Some(map) = edits.first().map(|edit| &edit.map).filter(|map| map.contains('/')) else {
            return Ok(());
        };
        if self.allow_broken || edits.iter().all(is_harmless) {
            return Ok(());
        }
        let path =
            if FullPath::is_full(map) { map.clone() } else { FullPath::of(client.mount(), map).to_string() };
        // An invalid file is reported by the commands that use it.
        let file = Project::find().ok().flatten().filter(|file| file.environment_at(&path).is_some());
        let provided = file.as_ref().map(provided_by).unwrap_or_default();
        let request = ChangeRequest { edits, exact_keys: true, provided, ..ChangeRequest::default() };
        match client.check_change(&request).await {
            Err(error) if error.has_code(ErrorCode::ForceRequired) => Err(refusal(error)),
            // The write creates the map, or gives its own reason for a refusal.
            Err(error) if matches!(error.status(), Some(INVALID | DENIED | NOT_FOUND | CONFLICT)) => Ok(()),
            result => result.map(drop).map_err(refusal),
        }
    }
}

/// Saves a request for the usual write: a plain name with a value that refers to nothing.
fn is_harmless(edit: &VariableEdit) -> bool {
    let is_plain = edit.name.as_deref().is_some_and(|name| check_variable_name(name).is_ok());
    is_plain && edit.value.as_ref().is_some_and(|value| !value.expose().contains("${"))
}
