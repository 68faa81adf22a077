//! `secret export`: secrets as the files that programs and clusters take.

use std::collections::BTreeSet;
use std::io::{self, IsTerminal};

use anyhow::bail;
use clap::{Args, ValueEnum};
use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_formats::{Entries, OutputFormat, write};

use crate::collection::{Collection, Environment, Unread};
use crate::output;
use crate::server::complain;

/// Print all of a folder or a map as a file for a program or a cluster.
///
/// In a .env the names are those of variables: DB_PASSWORD for app/staging/db-password. What some program would read
/// differently there is said on standard error. `app/staging` is the secret that is called so, and without one the folder;
/// `app/staging/` is the folder.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault secret export app/staging > .env
  hyperion-vault secret export app/staging --format k8s-secret | kubectl apply -f -")]
pub(super) struct ExportArgs {
    /// A secret or a folder
    #[arg(value_name = "FOLDER|SECRET")]
    name: String,
    /// What takes it
    #[arg(long, value_enum, default_value = "env")]
    format: FormatArg,
    /// What the Secret is called in Kubernetes [default: app-staging for app/staging]
    #[arg(long = "as", value_name = "NAME")]
    called: Option<String>,
    /// Show the values on a terminal too
    #[arg(long)]
    reveal: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum FormatArg {
    /// A .env, for shells, Docker Compose and libraries
    Env,
    /// For `docker run --env-file`
    DockerEnv,
    Json,
    Yaml,
    /// For Java
    Properties,
    /// The manifest of a Secret, for `kubectl apply`
    K8sSecret,
}

pub(super) async fn export(client: &Client, args: &ExportArgs) -> anyhow::Result<()> {
    if io::stdout().is_terminal() && !args.reveal {
        bail!("the values would stand on the terminal; give --reveal, or redirect standard output");
    }
    let collection = Collection::read(client, &args.name).await.map_err(Unread::advised)?;
    if collection.name().ends_with('/')
        && let Err(error) = warn_about_omissions(client, collection.name()).await
    {
        complain(&format!("warning: could not check that the export is complete: {error}"));
    }
    let entries = match args.format {
        FormatArg::Env | FormatArg::DockerEnv => variables(&collection)?,
        _ => collection.entries()?,
    };
    let called = args.called.clone().unwrap_or_else(|| kubernetes_name(&args.name));
    let format = match args.format {
        FormatArg::Env => OutputFormat::Env,
        FormatArg::DockerEnv => OutputFormat::DockerEnv,
        FormatArg::Json => OutputFormat::Json,
        FormatArg::Yaml => OutputFormat::Yaml,
        FormatArg::Properties => OutputFormat::Properties,
        FormatArg::K8sSecret => OutputFormat::KubernetesSecret { name: &called },
    };
    let written = write(&entries, format)?;
    for misread in &written.misread {
        complain(&format!("{} is read differently by {}", misread.key, misread.by.as_str()));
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
                complain(&format!(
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
                complain(&format!("warning: {path} was not exported: this token cannot list or read it"));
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

/// Small letters, digits and `-` between them.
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
    fn a_secret_of_kubernetes_is_called_like_what_is_in_it() {
        for (name, called) in [("app/staging", "app-staging"), ("App/eu_1/", "app-eu-1")] {
            assert_eq!(kubernetes_name(name), called);
        }
    }
}
