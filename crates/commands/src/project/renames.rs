//! Follows a rename in the project file.

use std::fs;
use std::ops::Range;

use anyhow::Context;
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::mount::BUILT_IN_MOUNT;
use hyperion_vault_core::project_rename::moved;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::{FILE_BYTES_MAX, Project};
use crate::input::read_text;
use crate::output::{printable, report_error};
use crate::remote::MountRemote;

/// Changes a project's or environment's path in the project file, if that uses the vault and mount of the rename. The rename
/// has been made, so a failure is only a warning.
pub(super) fn update_file(file: Option<&Project>, remote: &MountRemote, rename: &Renamed<'_>) {
    let is_concerned = |file: &&Project| {
        file.vault.as_deref() == remote.connection.vault()
            && file.mount.as_deref().unwrap_or(BUILT_IN_MOUNT) == rename.mount
    };
    let Some(Project { path, .. }) = file.filter(is_concerned) else { return };
    let update = || -> anyhow::Result<bool> {
        let before = read_text(path, FILE_BYTES_MAX)?;
        let after = rename.rewrite(&before)?;
        let is_changed = after != *before;
        is_changed.then(|| fs::write(path, after)).transpose()?;
        Ok(is_changed)
    };
    let path = path.display();
    match update() {
        Ok(false) => {}
        Ok(true) => report_error(&printable(&format!("updated {path}; commit it for your team"))),
        Err(error) => report_error(&printable(&format!(
            "warning: change {} to {} in {path}: {error:#}",
            rename.from, rename.to
        ))),
    }
}

pub(super) struct Renamed<'a> {
    pub(super) mount: &'a str,
    pub(super) from: &'a str,
    pub(super) to: &'a str,
}

type Edit = (Range<usize>, String);

impl Renamed<'_> {
    /// Keeps the file's comments and layout.
    fn rewrite(&self, text: &str) -> anyhow::Result<String> {
        let project = Project::parse(text)?.name.unwrap_or_default();
        let environment = |name: &str| {
            self.to.rsplit('/').next().filter(|_| self.from == format!("{project}/{name}")).map(str::to_owned)
        };
        let mut edits = Vec::new();
        for (key, value) in DeTable::parse(text).ok().context("invalid TOML")?.get_ref() {
            match (&**key.get_ref(), value.get_ref()) {
                ("environment", DeValue::String(name)) => {
                    edits.extend(environment(name).map(|new| (value.span(), new)))
                }
                ("cache", DeValue::Table(ages)) => edits
                    .extend(ages.keys().filter_map(|name| Some((name.span(), environment(name.get_ref())?)))),
                ("project" | "layers" | "expand-from" | "env" | "files", _) => {
                    self.edit_paths(value, &mut edits)
                }
                _ => {}
            }
        }
        edits.sort_by_key(|(span, _)| span.start);
        let mut text = text.to_owned();
        for (span, new) in edits.into_iter().rev() {
            text.replace_range(span, &serde_json::to_string(&new)?);
        }
        Project::parse(&text)?;
        Ok(text)
    }

    fn edit_paths(&self, value: &Spanned<DeValue<'_>>, edits: &mut Vec<Edit>) {
        match value.get_ref() {
            DeValue::String(text) => {
                let (path, field) = text.split_at(text.find('#').unwrap_or(text.len()));
                let [from, to] = [self.from, self.to].map(|name| FullPath::of(self.mount, name));
                let new = moved(path, self.from, self.to).or_else(|| moved(path, from.as_str(), to.as_str()));
                edits.extend(new.map(|new| (value.span(), new + field)));
            }
            DeValue::Array(items) => items.iter().for_each(|item| self.edit_paths(item, edits)),
            DeValue::Table(items) => items.values().for_each(|item| self.edit_paths(item, edits)),
            _ => {}
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn rewrites_only_the_renamed_paths() {
        let file = |project: &str, environment: &str| {
            format!(
                "project = \"{project}\" # shop/dev\nenvironment = \"{environment}\"\nlayers = [\"{project}/dev2\", 'shops/dev']\n\
                 [env]\nKEY = \"{project}/{environment}#dev\"\n[cache]\n\"{environment}\" = \"1h\"\n"
            )
        };
        let rewrite =
            |from, to| Renamed { mount: BUILT_IN_MOUNT, from, to }.rewrite(&file("shop", "dev")).unwrap();
        assert_eq!(rewrite("shop/dev", "shop/local"), file("shop", "local"));
        assert_eq!(rewrite("shop", "store"), file("store", "dev"));
        assert_eq!(rewrite("wiki/dev", "wiki/qa"), file("shop", "dev"));
    }
}
