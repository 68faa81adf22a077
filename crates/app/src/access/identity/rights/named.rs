//! Gives a recorded login the name by which colleagues know its person.

use hyperion_vault_core::auth::AuthMethod;
use hyperion_vault_core::identity::Ambiguous;

use super::RightsReader;
use crate::error::AppError;

impl RightsReader<'_> {
    /// Returns the name to show for a recorded `METHOD/NAME`, if that has an ID in place of a name.
    pub fn known_as(&self, login: &str) -> Result<Option<String>, AppError> {
        for (path, mount) in self.mounts.iter().filter(|(_, mount)| mount.method == AuthMethod::Jwt) {
            let Some(name) = login.strip_prefix(&format!("{path}/")) else { continue };
            let entity = self.entity_at(mount, name)?;
            let alias =
                entity.alias_at(&mount.api_accessor()).filter(|own| own.known_name() != own.name.as_str());
            return Ok(alias.map(|alias| format!("{path}/{}", alias.known_name())));
        }
        Ok(None)
    }
}

impl From<Ambiguous> for AppError {
    fn from(error: Ambiguous) -> AppError {
        AppError::Invalid(error.to_string())
    }
}
