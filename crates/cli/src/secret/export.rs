//! `secret export`: prints secrets in configuration file formats.

use std::io::{self, IsTerminal};

use anyhow::bail;
use clap::{Args, ValueEnum};
use hyperion_vault_api::client::Client;
use hyperion_vault_formats::{Entries, OutputFormat, write};

use super::omissions;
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
    omissions::warn(client, &collection, "exported").await;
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
