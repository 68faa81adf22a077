//! The users of a userpass auth method.

use hyperion_vault_api::error::ErrorCode;
use hyperion_vault_api::text::SecretText;

use crate::auth_methods::auth_path;
use crate::error::unless_denied;
use crate::resource::Kind;
use crate::{Admin, AdminError, AuthTuning, Body, Record, Resource, Result, TokenChange};

/// The type of the auth method, and its usual path.
pub const USERPASS: &str = "userpass";

impl Resource {
    /// `method` is the path of the auth method. The name is converted to lower case, as on the server.
    pub fn user(method: &str, name: &str) -> Result<Resource> {
        Resource::new(Kind::User, folder(method)?, &name.to_lowercase())
    }
}

fn folder(method: &str) -> Result<String> {
    Ok(format!("auth/{}/users", auth_path(method)?))
}

impl Admin {
    pub async fn users(&self, method: &str) -> Result<Vec<Record>> {
        match self.records(&folder(method)?).await {
            Err(AdminError::NoAuthMethod { .. }) if self.lacks_userpass().await? => Ok(Vec::new()),
            result => result,
        }
    }

    /// Checks that `user` can be created. Returns whether [`Admin::enable_userpass`] must be called first, which is only
    /// the case if the vault has no userpass method at any path.
    pub async fn check_new_user(&self, user: &Resource) -> Result<bool> {
        match self.expect_absent(user).await {
            Err(AdminError::NoAuthMethod { .. }) if self.lacks_userpass().await? => Ok(true),
            result => result.map(|()| false),
        }
    }

    async fn lacks_userpass(&self) -> Result<bool> {
        let methods = unless_denied(self.auth_methods().await)?;
        Ok(methods.is_some_and(|methods| methods.iter().all(|method| !method.has_users())))
    }

    pub async fn enable_userpass(&self, method: &str) -> Result<()> {
        self.create_auth_method(method, USERPASS, &AuthTuning::default(), &Body::default()).await
    }

    pub async fn create_user(
        &self,
        user: &Resource,
        password: &SecretText,
        token: &TokenChange,
    ) -> Result<()> {
        self.create(user, token, password_body(password)).await
    }

    /// Like [`Admin::edit`], but a change of policies also works with only `update` on the user's `policies` path.
    pub async fn edit_user(&self, user: &Resource, change: &TokenChange) -> Result<()> {
        let denied = match self.edit(user, change, Body::default()).await {
            Err(error) if error.is_denied() && change.affects_only_policies() => error,
            result => return result,
        };
        let (revision, current) = match change.needs_current() {
            true => (self.revision(&user.path()).await?, self.fields(user).await?),
            false => Default::default(),
        };
        let written =
            self.put_if(&format!("{}/policies", user.path()), &revision, &change.body(&current, user)?).await;
        unless_denied(written.map_err(|error| error.missing_if(ErrorCode::NotFound, user)))?.ok_or(denied)?;
        self.warn_of_missing_policies(&change.policies).await;
        Ok(())
    }

    /// Replaces the password, and ends the user's logins.
    pub async fn set_password(&self, user: &Resource, password: &SecretText) -> Result<()> {
        let body = password_body(password).with("end_logins", true);
        let written = self.put(&format!("{}/password", user.path()), &body).await;
        written.map_err(|error| error.missing_if(ErrorCode::NotFound, user))
    }
}

fn password_body(password: &SecretText) -> Body {
    Body::default().with_secret("password", password.expose())
}
