//! Finds the secrets of a folder that a command leaves out.

use std::collections::BTreeSet;

use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_api::secrets::{Format, SecretMetadata};

use crate::collection::Collection;
use crate::output::report_error;

/// Prints a warning for each secret that was not `done`, such as "exported". Returns whether the collection is complete.
pub(crate) async fn warn(client: &Client, collection: &Collection, done: &str) -> bool {
    if !collection.name().ends_with('/') {
        return true;
    }
    let warnings = find(client, collection.name(), done).await;
    let warnings = warnings
        .unwrap_or_else(|error| vec![format!("could not check that every secret was {done}: {error}")]);
    warnings.iter().for_each(|warning| report_error(&format!("warning: {warning}")));
    warnings.is_empty()
}

/// Returns a warning for each collection that is a secret, and was `done` instead of a folder with the same name.
/// If the command still `needs_token`, none of its uses is spent to ask for previews.
pub(crate) async fn hidden_folders(
    client: &Client,
    collections: &[Collection],
    done: &str,
    needs_token: bool,
) -> Vec<String> {
    let mut warnings = Vec::new();
    for name in collections.iter().filter(|collection| collection.poll_within.is_none()).map(Collection::name)
    {
        let folder = format!("{name}/");
        // A user who also selects something in the folder knows about it.
        if !collections.iter().any(|other| other.name().starts_with(&folder))
            && let Some(warning) = hidden_folder(client, name, done).await
            && (needs_token || !has_previews(client, name).await)
        {
            warnings.push(warning);
        }
    }
    warnings
}

/// Selecting the folder of such an environment would mix the values of all pull requests.
async fn has_previews(client: &Client, name: &str) -> bool {
    let Some((project, environment)) = name.rsplit_once('/') else { return false };
    client.list_previews(project).await.unwrap_or_default().iter().any(|it| it.environment == environment)
}

/// Returns a warning if the secret `name` was `done` instead of a folder with the same name.
pub(super) async fn hidden_folder(client: &Client, name: &str, done: &str) -> Option<String> {
    // Listing requires a token, and failed attempts count towards a lockout.
    if name.ends_with('/') || !client.has_credentials() {
        return None;
    }
    // The command has what it asked for, so a failed check must not stop it.
    let listed = client.list_secrets(&format!("{name}/"), "").await.ok()?;
    listed.iter().any(SecretMetadata::is_readable).then(|| {
        format!("warning: {name} is both a secret and a folder, and only the secret was {done}; {name}/ selects the folder")
    })
}

/// Warns about the secrets whose rotation logs in with `name`, which is about to go. A folder ends with a slash.
///
/// This is best effort. The server also warns afterwards, and counts the secrets that the token cannot list.
pub(super) async fn warn_of_dependents(client: &Client, name: &str) {
    let is_folder = name.ends_with('/');
    let Ok(at) = client.locate(name).await else { return };
    let goes = |other: &str| if is_folder { other.starts_with(at.name()) } else { other == at.name() };
    if !is_folder {
        let going = at.client().list_secrets(at.name(), "").await.unwrap_or_default();
        if !going.iter().any(|secret| goes(&secret.name) && secret.format == Format::UserPass) {
            return;
        }
    }
    let root = at.root();
    for secret in at.client().list_secrets("", "").await.unwrap_or_default() {
        let login = secret.target.and_then(|target| target.login_secret);
        if let Some(login) = login.filter(|login| goes(login) && !goes(&secret.name)) {
            report_error(&format!(
                "warning: {root}{} logs in with {root}{login}, and will fail to rotate until you update its target",
                secret.name
            ));
        }
    }
}

/// The native listing silently omits inaccessible secrets, but Vault's `LIST` names every child of a folder.
async fn find(client: &Client, root: &str, done: &str) -> Result<Vec<String>, ClientError> {
    let visible: BTreeSet<_> =
        client.list_secrets(root, "").await?.into_iter().map(|secret| secret.name).collect();
    let mut folders = vec![root.to_owned()];
    let mut warnings = Vec::new();
    while let Some(folder) = folders.pop() {
        let children = match client.list_folder(&folder).await {
            Ok(children) => children,
            Err(error) if error.status() == Some(403) => {
                warnings
                    .push(format!("the result may be incomplete: this token cannot list all of {folder}"));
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
                warnings.push(format!("{path} was not {done}: this token cannot list or read it"));
            }
        }
    }
    Ok(warnings)
}
