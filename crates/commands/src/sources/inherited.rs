//! Reads the layers of a command, together with those that a project records for its environment.

use std::collections::BTreeSet;
use std::sync::Arc;

use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_api::layers::{EnvironmentLayers, LayerInfo};
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::shell::ShellCommand;
use parking_lot::Mutex;

use super::secrets::Secrets;
use super::{Layer, Selector};
use crate::collection::{Collection, ReadError};
use crate::http_status::NOT_FOUND;

/// A folder or map, with what the server says that it inherits.
type Answer = (Collection, Option<EnvironmentLayers>);

/// The layers of one read.
pub(super) struct ReadLayers {
    /// Those that the command and the project file name. The name of a folder ends in a slash.
    pub(super) named: Vec<Layer>,
    /// Those with the recorded ones, in the order of [`Secrets::collections`].
    pub(super) merged: Vec<Layer>,
}

/// Recorded layers go directly below their environment, also those that the project file lists too. One that
/// several environments inherit stays below the first of them.
pub(super) async fn read(
    client: &Client,
    layers: &[Layer],
    secrets: &mut Secrets,
) -> Result<ReadLayers, ReadError> {
    let mut named = Vec::new();
    let mut stack = Vec::<(Layer, Vec<Collection>)>::new();
    let mut all = Vec::new();
    for layer in layers {
        all.push(read_layer(client, layer).await?);
    }
    let inherited = inherited_names(client, &all, secrets)?;
    let mut placed = BTreeSet::new();
    for ((layer, read), recorded) in layers.iter().zip(all).zip(inherited) {
        let collections = Vec::from_iter(read.into_iter().map(|(collection, _)| collection));
        let mut slot = stack.len();
        for name in recorded.into_iter().rev() {
            let path = secrets.full_path(&name);
            let has_it = |read: &[Collection]| read.iter().any(|it| secrets.full_path(it.name()) == path);
            if has_it(&collections) {
                continue;
            }
            let is_placed = !placed.insert(secrets.full_path(&name));
            // The user did not name it, so the restrictions on a project file apply.
            let inherited = match stack.iter().position(|(_, read)| has_it(read)) {
                Some(position) if is_placed => {
                    slot = slot.min(position);
                    continue;
                }
                Some(position) => {
                    slot -= usize::from(position < slot);
                    stack.remove(position)
                }
                None => {
                    (Layer::new(&name, Selector::ProjectFile), vec![Collection::read(client, &name).await?])
                }
            };
            stack.insert(slot, inherited);
        }
        let resolved = Layer { names: collections.iter().map(|it| it.name().to_owned()).collect(), ..*layer };
        named.push(resolved.clone());
        stack.push((resolved, collections));
    }
    let (merged, collections): (_, Vec<_>) = stack.into_iter().unzip();
    secrets.collections.extend(collections.into_iter().flatten());
    Ok(ReadLayers { named, merged })
}

async fn read_layer(client: &Client, layer: &Layer) -> Result<Vec<Answer>, ReadError> {
    let mut answers = Vec::new();
    for name in &layer.names {
        let reported = Arc::new(Mutex::new(None));
        let slot = Arc::clone(&reported);
        let asking =
            layer.inherits.then(|| client.clone().on_layers(move |found| *slot.lock() = Some(found)));
        let collection = Collection::read(asking.as_ref().unwrap_or(client), name).await?;
        let found = reported.lock().take().transpose();
        answers.push((collection, found.map_err(|error| ReadError { secret: name.clone(), error })?));
    }
    Ok(answers)
}

/// Returns what each layer inherits. One that a later one inherits brings no layers of its own.
fn inherited_names(
    client: &Client,
    layers: &[Vec<Answer>],
    secrets: &Secrets,
) -> Result<Vec<Vec<String>>, ReadError> {
    let mut seen = BTreeSet::new();
    let mut all = Vec::new();
    for answers in layers.iter().rev() {
        let mut names = Vec::new();
        for (read, found) in answers.iter().rev() {
            let Some(found) = found.as_ref().filter(|_| !seen.contains(&secrets.full_path(read.name())))
            else {
                continue;
            };
            let own = names_of(client, read, found)
                .map_err(|error| ReadError { secret: read.name().to_owned(), error })?;
            seen.extend(own.iter().map(|name| secrets.full_path(name)));
            names = [own, names].concat();
        }
        all.push(names);
    }
    all.reverse();
    Ok(all)
}

fn names_of(
    client: &Client,
    read: &Collection,
    found: &EnvironmentLayers,
) -> Result<Vec<String>, ClientError> {
    let root = &read.root;
    // A folder that only contains environments inherits nothing.
    if !read.name().starts_with(&format!("{root}{}/{}", found.project, found.environment)) {
        return Ok(Vec::new());
    }
    let Some(lost) = found.layers.iter().find(|layer| layer.is_lost) else {
        let name =
            |layer: &LayerInfo| format!("{root}{}{}", layer.path, if layer.is_folder { "/" } else { "" });
        return Ok(found.layers.iter().map(name).collect());
    };
    let mount = if root.is_empty() { client.mount() } else { root.trim_matches('/') };
    let command = ShellCommand::new("project layer")
        .arg(FullPath::of(mount, &found.project))
        .option("-e", &found.environment)
        .option("--remove", &lost.path);
    let message = format!(
        "its layer {} is missing or no longer shared with {}; to go on without those variables, an owner runs `{command}`",
        lost.path, found.project
    );
    Err(ClientError::Refused { status: NOT_FOUND, message, request_id: None })
}
