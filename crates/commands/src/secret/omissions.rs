//! Refuses to hand out only a part of what a name stands for, and finds what depends on a secret that is about to go.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_api::secrets::SecretMetadata;
use hyperion_vault_core::target::removal_order;

use crate::collection::{Collection, ONLY_SECRET, ReadError};
use crate::http_status::{CONFLICT, DENIED, NOT_FOUND};
use crate::sources::{Naming, Snapshot, Sources};

/// Reads the sources, and fails if that leaves out secrets that their names cover.
pub(crate) async fn read_whole(
    sources: Sources,
    client: &Client,
    naming: Naming,
) -> Result<Snapshot, ReadError> {
    let mut given = sources.given_names();
    // A user who also selects something in the folder knows about it.
    given.retain(|name| !sources.names().iter().any(|other| other.starts_with(&format!("{name}/"))));
    let snapshot = sources.read(client.clone(), naming).await?;
    for collection in snapshot.collections() {
        check(client, collection, &given).await?;
    }
    Ok(snapshot)
}

/// Fails for a folder that was not read completely, and for a secret that one of the `given` names selected instead of a folder.
pub(super) async fn check(
    client: &Client,
    collection: &Collection,
    given: &[String],
) -> Result<(), ReadError> {
    let name = collection.name();
    let checked = if name.ends_with('/') {
        let read = collection.secrets.iter().map(|secret| secret.name.clone()).collect();
        check_folder(client, name, &read).await
    } else if collection.poll_within.is_none() && given.iter().any(|it| it == name) {
        check_single(client, name).await
    } else {
        Ok(())
    };
    checked.map_err(|error| ReadError { secret: name.to_owned(), error })
}

async fn check_single(client: &Client, name: &str) -> Result<(), ClientError> {
    if !is_also_folder(client, name).await? || has_previews(client, name).await {
        return Ok(());
    }
    let message = format!(
        "this is both a secret and a folder; write {name}/ for the folder, or '{name}{ONLY_SECRET}' for the secret"
    );
    Err(ClientError::refused(CONFLICT, message))
}

/// The folder of such an environment holds the values of all pull requests, and is no part of it.
async fn has_previews(client: &Client, name: &str) -> bool {
    let Some((project, environment)) = name.rsplit_once('/') else { return false };
    client.list_previews(project).await.unwrap_or_default().iter().any(|it| it.environment == environment)
}

/// Whether the token can list a secret below the secret `name`.
pub(super) async fn is_also_folder(client: &Client, name: &str) -> Result<bool, ClientError> {
    // Listing requires a token, and failed attempts count towards a lockout.
    if !client.has_credentials() {
        return Ok(false);
    }
    match client.list_secrets(&format!("{name}/"), "").await {
        Ok(listed) => Ok(listed.iter().any(SecretMetadata::is_readable)),
        // A token with a limited number of uses may have spent the last one on the read.
        Err(error) if matches!(error.status(), Some(401 | DENIED)) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Fails if `root` has, or may have, a secret that the token cannot read. `known` are those that it can.
///
/// The native listing omits inaccessible secrets, but Vault's `LIST` names every child of a folder.
pub(super) async fn check_folder(
    client: &Client,
    root: &str,
    known: &BTreeSet<String>,
) -> Result<(), ClientError> {
    let incomplete = |cause: String| {
        let advice =
            "give it access to the whole folder, or name only the secrets and subfolders that you need";
        ClientError::refused(DENIED, format!("the result would be incomplete, because {cause}; {advice}"))
    };
    let mut folders = vec![root.to_owned()];
    while let Some(folder) = folders.pop() {
        let children = match client.list_folder(&folder).await {
            Err(error) if error.status() == Some(DENIED) => {
                return Err(incomplete(format!("this token cannot list all of {folder}")));
            }
            // The Vault API is disabled, or the folder was just deleted.
            Err(error) if error.status() == Some(NOT_FOUND) => continue,
            listed => listed?,
        };
        for path in children.iter().map(|child| format!("{folder}{child}")) {
            let is_folder = path.ends_with('/');
            let is_it = |name: &String| if is_folder { name.starts_with(&path) } else { *name == path };
            // Its current version may be deleted, or it may have been created since the read.
            let is_visible = known.range(path.clone()..).next().is_some_and(is_it)
                || client.list_secrets(&path, "").await?.iter().any(|secret| is_it(&secret.name));
            if !is_visible {
                return Err(incomplete(format!("this token cannot read {path}")));
            }
            if is_folder {
                folders.push(path);
            }
        }
    }
    Ok(())
}

/// Sorts the secrets of a folder that is deleted, or that leaves its mount, so that a refusal for the sake of a rotation
/// comes before any change. Rotations that the token cannot list are unknown here.
pub(super) async fn sort_for_removal<T>(
    client: &Client,
    folder: &str,
    items: &mut [T],
    name: fn(&T) -> &str,
) {
    let Ok(at) = client.locate(folder).await else { return };
    let full = |name: &str| format!("{}{name}", at.root());
    let listed = at.client().list_secrets("", "").await.unwrap_or_default().into_iter();
    let logins = listed.filter_map(|secret| Some((full(&secret.name), full(&secret.target?.login_secret?))));
    let logins = BTreeMap::from_iter(logins);
    items.sort_by_cached_key(|item| removal_order(name(item), &logins, |other| other.starts_with(folder)));
}
