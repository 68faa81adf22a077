//! `secret export`: prints secrets in configuration file formats.

use std::collections::BTreeSet;
use std::io::{self, IsTerminal};

use anyhow::bail;
use clap::{Args, ValueEnum};
use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_formats::{Entries, OutputFormat, write};

use crate::collection::{Collection, Environment, ReadError};
use crate::output;
use crate::server::report_error;

/// Export a folder or map as a configuration file.
///
/// The env formats use variable names: app/staging/db-password becomes DB_PASSWORD. Warnings about inaccessible
/// secrets, and about values that some parsers would misread, go to standard error. `app/staging` is the secret if it
/// exists and otherwise the folder; `app/staging/` is always the folder.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault secret export app/staging > .env
  hyperion-vault secret export app/staging --format k8s-secret | kubectl apply -f -")]
pub(super) struct ExportArgs {
    /// A secret or a folder
    #[arg(value_name = "FOLDER|SECRET")]
    name: String,
    /// Output format
    #[arg(long, value_enum, default_value = "env")]
    format: FormatArg,
    /// Name of the Kubernetes Secret [default: app-staging for app/staging]
    #[arg(long = "as", value_name = "NAME")]
    manifest_name: Option<String>,
    /// Allow printing values to a terminal
    #[arg(long)]
    reveal: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum FormatArg {
    /// .env file for shells, Docker Compose and dotenv libraries
    Env,
    /// For `docker run --env-file`
    DockerEnv,
    Json,
    Yaml,
    /// Java properties
    Properties,
    /// Kubernetes Secret manifest for `kubectl apply`
    K8sSecret,
}

pub(super) async fn export(client: &Client, args: &ExportArgs) -> anyhow::Result<()> {
    if io::stdout().is_terminal() && !args.reveal {
        bail!("refusing to print secret values to a terminal; pass --reveal or redirect standard output");
    }
    let collection = Collection::read(client, &args.name).await.map_err(ReadError::hinted)?;
    if collection.name().ends_with('/')
        && let Err(error) = warn_about_omissions(client, collection.name()).await
    {
        report_error(&format!("warning: could not check that the export is complete: {error}"));
    }
    let entries = match args.format {
        FormatArg::Env | FormatArg::DockerEnv => variables(&collection)?,
        _ => collection.entries()?,
    };
    let manifest_name = args.manifest_name.clone().unwrap_or_else(|| kubernetes_name(&args.name));
    let format = match args.format {
        FormatArg::Env => OutputFormat::Env,
        FormatArg::DockerEnv => OutputFormat::DockerEnv,
        FormatArg::Json => OutputFormat::Json,
        FormatArg::Yaml => OutputFormat::Yaml,
        FormatArg::Properties => OutputFormat::Properties,
        FormatArg::K8sSecret => OutputFormat::KubernetesSecret { name: &manifest_name },
    };
    let written = write(&entries, format)?;
    for misread in &written.misread {
        report_error(&format!("{} is read differently by {}", misread.key, misread.by.as_str()));
    }
    output::secret(written.text.as_bytes())
}

/// The native listing silently omits inaccessible secrets, but Vault's `LIST` names every child of a folder.
async fn warn_about_omissions(client: &Client, root: &str) -> Result<(), ClientError> {
    let visible: BTreeSet<_> =
        client.list_secrets(root).await?.into_iter().map(|secret| secret.name).collect();
    let mut folders = vec![root.to_owned()];
    while let Some(folder) = folders.pop() {
        let children = match client.list_folder(&folder).await {
            Ok(children) => children,
            Err(error) if error.status() == Some(403) => {
                report_error(&format!(
                    "warning: the export may be incomplete: this token cannot list all of {folder}"
                ));
                continue;
            }
            // The Vault-compatible API is disabled, or the folder was just deleted.
            Err(error) if error.status() == Some(404) => continue,
            Err(error) => return Err(error),
        };
        for child in children {
            let path = format!("{folder}{child}");
            let next_visible = visible.range(path.clone()..).next();
            if path.ends_with('/') && next_visible.is_some_and(|name| name.starts_with(&path)) {
                folders.push(path);
            } else if next_visible != Some(&path) {
                report_error(&format!("warning: {path} was not exported: this token cannot list or read it"));
            }
        }
    }
    Ok(())
}

fn variables(collection: &Collection) -> anyhow::Result<Entries> {
    let mut environment = Environment::default();
    environment.add(collection)?;
    environment.into_entries()
}

/// Converts a name to lowercase letters, digits and inner hyphens.
fn kubernetes_name(name: &str) -> String {
    let letter =
        |letter: char| if letter.is_ascii_alphanumeric() { letter.to_ascii_lowercase() } else { '-' };
    let name: String = name.chars().map(letter).collect();
    name.trim_matches('-').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn derives_kubernetes_name() {
        for (name, manifest_name) in [("app/staging", "app-staging"), ("App/eu_1/", "app-eu-1")] {
            assert_eq!(kubernetes_name(name), manifest_name);
        }
    }
}
