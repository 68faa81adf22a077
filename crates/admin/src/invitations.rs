//! Finds and resets the users who have an [invitation](hyperion_vault_auth::invitation).

use hyperion_vault_api::text::SecretText;
use hyperion_vault_auth::invitation::Ticket;
use serde_json::Value;

use crate::{Admin, AdminError, Fields, Person, Resource, Result};

impl Admin {
    /// Whether a user has yet to choose a password, or `None` if there is no such user.
    pub async fn is_invited(&self, user: &Resource) -> Result<Option<bool>> {
        match self.get::<Fields>(&user.path()).await {
            Err(AdminError::NoAuthMethod { .. }) => Ok(None),
            found => Ok(found?.map(|fields| fields.get("invited") == Some(&Value::Bool(true)))),
        }
    }

    /// Removes a user's password and then their second factors, so that they can be invited again. `secret` is random
    /// text that nobody keeps.
    pub async fn reset_login(&self, method: &str, name: &str, secret: &str) -> Result<()> {
        let user = Resource::user(method, name)?;
        self.set_password(&user, &SecretText::new(Ticket::text(method, user.name(), secret))).await?;
        match self.reset_factors(&Person::at(method, user.name())).await {
            Err(AdminError::NotFound { .. }) => Ok(()),
            result => result,
        }
    }

    /// Returns the address for a link: that of the node that answered last.
    #[must_use]
    pub fn link_address(&self) -> &str {
        self.client.last_address()
    }
}
