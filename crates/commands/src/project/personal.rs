//! One user's overrides for an environment. They are stored beside the saved logins, outside the repository and the vault.

use std::fs;
use std::path::PathBuf;

use anyhow::Context;
use hyperion_vault_api::projects::EnvironmentRename;
use hyperion_vault_formats::limits::FILE_BYTES_MAX;
use hyperion_vault_formats::{Entries, OutputFormat, read_map, write};
use hyperion_vault_platform::{dirs, private};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{Environment, Project};
use crate::input::read_text;

pub(super) struct Personal {
    /// `None` for a user without a configuration directory.
    path: Option<PathBuf>,
    pub(super) entries: Entries,
}

impl Personal {
    /// All clones of a project share the overrides.
    pub(super) fn read(project: &Project, environment: &Environment) -> anyhow::Result<Personal> {
        Personal::of_map(project, &environment.map())
    }

    /// Whether this user has ever saved overrides, for any project.
    pub(super) fn has_any() -> bool {
        folder().is_some_and(|folder| folder.exists())
    }

    /// Follows a rename unless this machine already has, because its old name may be in use again. Returns whether it was new.
    pub(super) fn follow_once(project: &Project, rename: &EnvironmentRename) -> anyhow::Result<bool> {
        let marker =
            file(&json!([project.vault, project.mount, rename.at, rename.from, rename.to]), "renamed");
        let Some(marker) = marker.filter(|marker| !marker.exists()) else { return Ok(false) };
        Personal::relocate(project, &rename.from, &rename.to)?;
        Personal { path: Some(marker), entries: Entries::default() }.save()?;
        Ok(true)
    }

    pub(super) fn relocate(project: &Project, from: &str, to: &str) -> anyhow::Result<()> {
        let mut old = Personal::of_map(project, from)?;
        if old.entries.is_empty() || from == to {
            return Ok(());
        }
        let mut new = Personal::of_map(project, to)?;
        new.entries.overlay(std::mem::take(&mut old.entries))?;
        new.save()?;
        old.save()
    }

    fn of_map(project: &Project, map: &str) -> anyhow::Result<Personal> {
        let path = file(&json!([project.vault, project.mount, map]), "json");
        let entries = match path.as_ref().filter(|path| path.exists()) {
            Some(path) => read_map(&read_text(path, FILE_BYTES_MAX as u64)?)
                .with_context(|| path.display().to_string())?,
            None => Entries::default(),
        };
        Ok(Personal { path, entries })
    }

    pub(super) fn save(&self) -> anyhow::Result<()> {
        let path = self.path.as_ref().context("this user has no configuration directory")?;
        let text = write(&self.entries, OutputFormat::Json)?.text;
        anyhow::ensure!(
            text.len() <= FILE_BYTES_MAX,
            "personal overrides are limited to {FILE_BYTES_MAX} bytes"
        );
        let save = || {
            path.parent().map(private::create_dir_all).transpose()?;
            // Some people keep their configuration directory in Git.
            fs::write(path.with_file_name(".gitignore"), "*\n")?;
            private::replace(path, text.as_bytes())
        };
        save().with_context(|| path.display().to_string())
    }
}

fn folder() -> Option<PathBuf> {
    dirs::config().map(|folder| folder.join("personal"))
}

fn file(identity: &Value, extension: &str) -> Option<PathBuf> {
    Some(folder()?.join(format!("{}.{extension}", hex::encode(Sha256::digest(identity.to_string())))))
}
