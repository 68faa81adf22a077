//! Lists the environments of a mount as a tree, for clients that read every name that they find.

use std::collections::BTreeSet;

use hyperion_vault_core::policy::Principal;

use crate::error::AppError;
use crate::secrets::Secrets;

impl Secrets {
    /// Like [`Secrets::list_folder`], but with only the environments and previews, and the folders that lead to them.
    pub async fn list_environments(
        &self,
        caller: &Principal,
        folder: &str,
    ) -> Result<BTreeSet<String>, AppError> {
        let stored = BTreeSet::from_iter(self.list_folder(caller, folder, None, None).await?);
        let projects = self.replica.grants()?.projects(&self.replica.view())?;
        let mut entries = BTreeSet::new();
        for project in projects.iter().filter(|project| project.folder.mount() == caller.mount.id()) {
            for environment in &project.environments {
                let previews = environment.previews().iter();
                let previews =
                    previews.map(|preview| project.path_of_preview(&environment.name, &preview.name));
                for path in previews.chain([project.path_of(&environment.name)]).flatten() {
                    let rest = path.as_str().strip_prefix(folder).unwrap_or_default();
                    let Some(entry) = rest.split_inclusive('/').next() else { continue };
                    let is_folder = environment.is_folder && environment.previews.is_none();
                    if stored.contains(entry) || (is_folder && stored.contains(&format!("{entry}/"))) {
                        entries.insert(entry.to_owned());
                    }
                }
            }
        }
        Ok(entries)
    }
}
