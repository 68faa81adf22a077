//! Overrides that are kept under an environment's name: by releases before IDs, and wherever the server gives none.
//!
//! Such a file belongs to the environment that had the name when the file was written. It moves to that environment's ID
//! at the first opportunity.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::Context;
use hyperion_vault_api::client::{Client, PathVerb};
use hyperion_vault_api::projects::EnvironmentRename;
use hyperion_vault_api::time::parse_rfc3339;
use hyperion_vault_core::full_path::FullPath;
use serde_json::json;

use super::{ASK_TIMEOUT, Personal, file, folder, save, warn};
use crate::http_status::NOT_FOUND;
use crate::output::{printable, report_error};
use crate::project::{Environment, Project};

pub(super) fn file_of(project: &Project, map: &str) -> Option<PathBuf> {
    file("", &json!([project.vault, project.mount, map]), "json")
}

/// Where a file waits for its environment, which had the name `map` until this rename.
fn file_before(project: &Project, map: &str, rename: &EnvironmentRename) -> Option<PathBuf> {
    file("", &json!([project.vault, project.mount, map, rename.at]), "json")
}

/// Gives each of the `environments`, which comes with its ID if it has one, the files that were written for it. It asks
/// for the project's `renames` unless they are given.
pub(super) async fn migrate(
    project: &Project,
    client: &Client,
    environments: &[(Environment, Option<&str>)],
    renames: Option<Vec<EnvironmentRename>>,
) -> anyhow::Result<()> {
    if !has_files() {
        return Ok(());
    }
    let renames = if renames.is_none() { list_renames(project, client).await } else { renames };
    let Some(renames) = renames else {
        for (environment, _) in environments.iter().filter(|(_, id)| id.is_some()) {
            warn_if_waiting(project, environment)?;
        }
        return Ok(());
    };
    renames.iter().try_for_each(|rename| set_aside(project, rename))?;
    for (environment, id) in environments {
        let map = environment.map();
        let former =
            renames_of(&renames, &map).into_iter().rev().map(|it| file_before(project, &it.from, it));
        let mut has_moved = false;
        for source in former.chain([file_of(project, &map)]) {
            has_moved |= absorb(Personal::of(project, environment, *id)?, source)?;
        }
        if has_moved && id.is_some() {
            report_error(&printable(&format!(
                "note: your personal overrides for {map} are now stored by the environment's ID, where earlier releases of \
                 this program don't find them"
            )));
        }
    }
    Ok(())
}

/// Moves the overrides in `source` to `target`, and returns whether there were any. They are saved before they are removed.
pub(super) fn absorb(mut target: Personal, source: Option<PathBuf>) -> anyhow::Result<bool> {
    let Some(source) = source.filter(|source| source.exists() && Some(source) != target.path.as_ref()) else {
        return Ok(false);
    };
    let entries = Personal::at(Some(source.clone()))?.entries;
    let has_entries = !entries.is_empty();
    if has_entries {
        target.entries.overlay(entries)?;
        target.save()?;
    }
    match fs::remove_file(&source) {
        Err(error) if source.exists() => Err(error).context(source.display().to_string()),
        // Another command may be doing the same.
        _ => Ok(has_entries),
    }
}

pub(super) fn has_files() -> bool {
    let files = folder().and_then(|folder| fs::read_dir(folder).ok()).into_iter().flatten().flatten();
    files.map(|file| file.path()).any(|path| path.extension().is_some_and(|extension| extension == "json"))
}

/// Returns `None` if the server can't tell now.
pub(super) async fn list_renames(project: &Project, client: &Client) -> Option<Vec<EnvironmentRename>> {
    let name = project.name.as_ref().filter(|_| client.has_credentials())?;
    let client = client.clone().reaching_within(Duration::ZERO);
    let project = if FullPath::is_full(name) { name.clone() } else { format!("/{}/{name}", client.mount()) };
    // This route spends no use of a token.
    let path = format!("admin/renames{project}");
    match tokio::time::timeout(ASK_TIMEOUT, client.request_path(PathVerb::Read, &path, &[], None))
        .await
        .ok()?
    {
        Ok(body) => serde_json::from_slice(&body).ok(),
        Err(error) => (error.status() == Some(NOT_FOUND)).then(Vec::new),
    }
}

/// Takes the files that are older than a rename away from both of its names, which have changed their meaning.
fn set_aside(project: &Project, rename: &EnvironmentRename) -> anyhow::Result<()> {
    // 0.7.0 keeps the same markers, so neither release moves a file that the other has already put in its place.
    let marker =
        file("", &json!([project.vault, project.mount, rename.at, rename.from, rename.to]), "renamed");
    let Some(marker) = marker.filter(|marker| !marker.exists()) else { return Ok(()) };
    let renamed_at = UNIX_EPOCH + Duration::from_millis(parse_rfc3339(&rename.at)?.as_unix_ms());
    let is_older =
        |path: &PathBuf| fs::metadata(path).and_then(|it| it.modified()).is_ok_and(|at| at < renamed_at);
    for map in [&rename.from, &rename.to] {
        let Some(path) = file_of(project, map).filter(is_older) else { continue };
        if *map == rename.to && !Personal::at(Some(path.clone()))?.entries.is_empty() {
            warn(&format!(
                "your personal overrides for {map} belong to an earlier environment of that name, and no longer apply"
            ));
        }
        absorb(Personal::at(file_before(project, map, rename))?, Some(path))?;
    }
    // Without the marker, the times of the files still lead to the same result.
    drop(save(Some(&marker), "{}"));
    Ok(())
}

/// Returns how an environment came to `map`, newest first.
fn renames_of<'r>(renames: &'r [EnvironmentRename], map: &str) -> Vec<&'r EnvironmentRename> {
    let mut own: Vec<&EnvironmentRename> = Vec::new();
    for rename in renames.iter().rev() {
        let path = own.last().map_or(map, |later| later.from.as_str());
        if rename.to == path {
            own.push(rename);
        } else if rename.from == path {
            // Until then, the name belonged to another environment.
            break;
        }
    }
    own
}

fn warn_if_waiting(project: &Project, environment: &Environment) -> anyhow::Result<()> {
    let map = environment.map();
    if !Personal::at(file_of(project, &map))?.entries.is_empty() {
        warn(&format!(
            "your earlier personal overrides for {map} are not used, because the project has had renames and the server did \
             not say which; run the command again while you are logged in"
        ));
    }
    Ok(())
}
