//! The settings that both a project file and a project's record can turn on. Only the record reaches every machine.

use hyperion_vault_api::client::Client;
use hyperion_vault_api::error::ErrorCode;
use hyperion_vault_api::layers::EnvironmentRecord;
use hyperion_vault_api::projects::ProjectSettingsRequest;
use hyperion_vault_core::shell::ShellCommand;

use super::Project;
use crate::failure::with_upgrade_hint;
use crate::output::{printable, report_error};

#[derive(Clone, Copy)]
pub(crate) enum Setting {
    Expand,
    Mask,
}

impl Setting {
    pub(crate) fn is_in_file(self, file: &Project) -> bool {
        match self {
            Setting::Expand => file.expands(),
            Setting::Mask => file.mask,
        }
    }

    pub(crate) fn is_recorded(self, record: &EnvironmentRecord) -> bool {
        match self {
            Setting::Expand => record.expand,
            Setting::Mask => record.mask,
        }
    }

    pub(crate) fn unrecorded_warning(self, file: &Project, project: &str) -> String {
        let (name, effect, option) = match self {
            Setting::Expand => ("expansion", "get ${...} as it is stored", "--expand true"),
            Setting::Mask => ("masking", "print secrets as they are", "--mask true"),
        };
        let command = ShellCommand::new("project edit").arg(project).literal(option);
        format!(
            "only {} turns on {name}, so CI jobs and other programs that start without it {effect}; an owner records \
             the setting with `{command}`",
            file.path.display()
        )
    }
}

/// Records expansion, and returns the server's steps. The project works without the record, and `run` keeps warning
/// about it, so a failure is only reported, unless it says that an environment could not start.
pub(super) async fn record_expansion(
    client: &Client,
    file: &Project,
    allow_broken: bool,
) -> anyhow::Result<Vec<String>> {
    let request =
        ProjectSettingsRequest { expand: Some(true), allow_broken, ..ProjectSettingsRequest::default() };
    match client.set_project_settings(file.name()?, &request).await {
        Ok(change) => Ok(change.steps),
        Err(error) if error.has_code(ErrorCode::ForceRequired) => {
            Err(with_upgrade_hint(error).context("references stay off"))
        }
        Err(error) => {
            let error = with_upgrade_hint(error);
            report_error(&printable(&format!(
                "warning: expansion was not recorded with the project, so it applies only where {} has expand = true: {error}",
                file.path.display()
            )));
            Ok(Vec::new())
        }
    }
}
