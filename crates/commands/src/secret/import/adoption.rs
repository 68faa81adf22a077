//! Makes an import from Doppler or Infisical an environment of a project.

use hyperion_vault_api::client::Client;
use hyperion_vault_api::projects::{EnvironmentRequest, PutProjectRequest};
use hyperion_vault_core::shell::ShellCommand;

use super::plan::{Content, PlannedSecret};
use super::{ImportArgs, ToolArg};
use crate::output::{printable, report_error};
use crate::project::parse_environment;

pub(super) struct Adoption {
    project: String,
    environment: String,
}

impl Adoption {
    /// Returns `None` unless the destination has the form `PROJECT/ENVIRONMENT`, after the `mount` of a full path.
    pub(super) fn of(args: &ImportArgs, mount: &str, secrets: &[PlannedSecret]) -> Option<Adoption> {
        let first = secrets.first()?;
        let path = match (args.input.from?, &first.content) {
            (ToolArg::Doppler, Content::Map(_)) => first.name.as_str(),
            (ToolArg::Doppler, Content::Value(_)) => first.name.rsplit_once('/')?.0,
            (ToolArg::Infisical, _) => args.root(),
            _ => return None,
        };
        let (project, environment) = path.strip_prefix(mount)?.rsplit_once('/')?;
        Some(Adoption {
            project: format!("{mount}{project}"),
            environment: parse_environment(environment).ok()?,
        })
    }

    /// The secrets are usable without a project, so a failure is only a warning.
    pub(super) async fn apply(&self, client: &Client) {
        let Adoption { project, environment } = self;
        let environments =
            vec![EnvironmentRequest { name: environment.clone(), variables: None, from: None }];
        let request = PutProjectRequest { environments, ..PutProjectRequest::default() };
        let lines = match client.put_project(project, &request).await {
            Ok(change) => {
                let warnings = change.warnings.iter().map(|warning| format!("warning: {warning}"));
                change.steps.iter().cloned().chain(warnings).collect()
            }
            Err(error) => vec![format!(
                "warning: could not register the environment: {error}; an admin or owner can run `{}`",
                ShellCommand::new("project create").arg(project).option("-e", environment)
            )],
        };
        lines.iter().for_each(|line| report_error(&printable(line)));
    }
}
