//! Follows a variable back through its renames, for a rollback to a version from before them.

use hyperion_vault_app::error::AppError;
use hyperion_vault_core::secret::VersionNumber;

use super::draft::variable_of;
use super::versions::{StoredMap, Versions, previous, renames_of};

impl Versions<'_> {
    /// Returns the key that `variable` had in version `number`. Returns `None` if it has not been renamed since, or if a
    /// rename can no longer be read.
    pub(super) async fn former_name(
        &mut self,
        map: &StoredMap,
        variable: &str,
        number: VersionNumber,
    ) -> Result<Option<String>, AppError> {
        let mut name = variable.to_owned();
        for version in map.history.versions.iter().rev().take_while(|version| version.number > number) {
            if version.change.as_ref().is_none_or(|mark| mark.renames.is_empty()) {
                continue;
            }
            let before = self.open(map, previous(version.number)).await?;
            let Some((before, after)) = before.zip(self.open(map, version.number).await?) else {
                return Ok(None);
            };
            let mut renames = renames_of(version, &before, &after).into_iter();
            if let Some((_, from)) = renames.find(|(to, _)| variable_of(to) == variable_of(&name)) {
                name = from;
            }
        }
        Ok(Some(name).filter(|name| variable_of(name) != variable_of(variable)))
    }
}
