//! Reads and writes users.

use hyperion_vault_auth::Verb::{Read, Write};
use hyperion_vault_auth::token_fields::{self, TokenFields};
use hyperion_vault_auth::transition::AT_SOURCE;
use hyperion_vault_auth::{
    AuthError, Method, Request, Response, TokenSettingsInput, invalid, invitation, required,
};
use hyperion_vault_core::auth::{GuardedBytes, User};
use hyperion_vault_engine::{Inputs, WriteOnly, inputs};
use serde::Serialize;
use zeroize::Zeroizing;

use super::UserPassMethod;
use super::passwords::unmatchable_hash;

inputs! {
    pub(super) struct UserFields {
        /// The user can change it after signing in.
        password: WriteOnly,
    }
}

#[derive(Serialize)]
struct UserResponse {
    #[serde(flatten)]
    token: TokenFields,
    /// Whether the user has yet to choose a password.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    invited: bool,
}

pub(super) async fn manage(
    method: &UserPassMethod,
    request: &mut Request<'_>,
) -> Result<Response, AuthError> {
    match (request.route.verb, request.route.pattern) {
        (Read, "users/{}") => request.read(|user: User| UserResponse {
            token: TokenFields::new(&user.token),
            invited: invitation::is_pending(&user),
        }),
        (Write, "users/{}") => write_user(method, request).await,
        (Write, "users/{}/password") => set_password(method, request).await,
        (Write, "users/{}/policies") => set_policies(request).await,
        _ => Err(AuthError::undeclared()),
    }
}

/// A new user requires a password, unless it is still at the source of a migration.
async fn write_user(method: &UserPassMethod, request: &mut Request<'_>) -> Result<Response, AuthError> {
    let WriteOnly(password) = UserFields::default().updated(request.fields)?.password;
    let token = token_fields::read(request.fields)?;
    let is_at_source = request.fields.flag(AT_SOURCE.name)? == Some(true);
    let placeholder = is_at_source.then(|| unmatchable_hash(request.host.random()));
    let password = match password.is_empty() {
        false => Some(WrittenPassword::hash(method, request, password).await?),
        true => None,
    };
    let change = |old: Option<User>| {
        let (old_hash, old_token) = old.map(|old| (old.password_hash, old.token)).unzip();
        let written = password.as_ref().map(|password| password.replacing(old_hash.as_ref()));
        let password_hash = written.or(old_hash).or_else(|| placeholder.clone());
        let password_hash = password_hash.ok_or_else(|| invalid("password", "is missing"))?;
        Ok(User { password_hash, fallback: None, token: token.apply(old_token.unwrap_or_default())? })
    };
    request.change(change).await
}

async fn set_password(method: &UserPassMethod, request: &mut Request<'_>) -> Result<Response, AuthError> {
    let password = Zeroizing::new(required(request.fields.text("password")?, "password")?);
    let password = WrittenPassword::hash(method, request, password).await?;
    let change = |old| {
        let old = existing(old)?;
        Ok(User { password_hash: password.replacing(Some(&old.password_hash)), ..old })
    };
    request.change(change).await
}

/// A repeated password keeps its stored hash, because the host ends the user's logins when the hash changes.
struct WrittenPassword {
    fresh: GuardedBytes,
    /// The stored hash, if it is of the same password.
    stored: Option<GuardedBytes>,
}

impl WrittenPassword {
    async fn hash(
        method: &UserPassMethod,
        request: &mut Request<'_>,
        password: Zeroizing<String>,
    ) -> Result<WrittenPassword, AuthError> {
        let fresh = method.hash_password(request.host, password.clone()).await?;
        let user = request.stored::<User>()?.filter(|user| !invitation::is_pending(user));
        let mut stored = user.map(|user| user.password_hash);
        if stored.is_some() && !method.passwords.verify(password, stored.clone()).await? {
            stored = None;
        }
        Ok(WrittenPassword { fresh, stored })
    }

    fn replacing(&self, old: Option<&GuardedBytes>) -> GuardedBytes {
        old.filter(|old| self.stored.as_ref() == Some(*old)).unwrap_or(&self.fresh).clone()
    }
}

async fn set_policies(request: &mut Request<'_>) -> Result<Response, AuthError> {
    let input = TokenSettingsInput {
        policies: token_fields::policies(request.fields)?,
        ..TokenSettingsInput::default()
    };
    let change = |old| {
        let old = existing(old)?;
        Ok(User { token: input.apply(old.token)?, ..old })
    };
    request.change(change).await
}

fn existing(user: Option<User>) -> Result<User, AuthError> {
    user.ok_or_else(|| AuthError::missing("username does not exist"))
}
