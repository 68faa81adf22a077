//! Ends the logins of a user whose password has been replaced.
//!
//! The new password is committed first. A login that is committed before it is then found and revoked, and a later one
//! sees the change and is not handed out.

use std::collections::BTreeSet;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{AuthMethod, AuthName, ClusterSetting, SettingKind, User};
use hyperion_vault_core::service_token::Accessor;
use hyperion_vault_core::state::table::cluster_settings;
use hyperion_vault_core::state::token_index::TokenProfile;

use super::issue::truncate_text;
use super::manage::Entry;
use super::{Logins, MountedAuthMethod};
use crate::access::token_selection::TokenSelection;
use crate::error::AppError;
use crate::ports::View;

impl Logins {
    /// Ends the user's logins, except the caller's, if a write has changed the password since `before`. `requested` is the
    /// field `end_logins`, with which the caller ends all of them or none.
    pub(super) async fn end_logins_after_write(
        &self,
        Entry { mounted, caller, .. }: Entry<'_>,
        name: &AuthName,
        requested: Option<bool>,
        before: &View,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let kept = match requested {
            Some(true) => None,
            None if self.has_new_password(mounted.name(), name, before)? => self.oldest_ancestor(caller)?,
            Some(false) | None => return Ok(()),
        };
        self.end_logins(mounted.name(), name, kept.map(|login| login.accessor), audit).await
    }

    /// Revokes the user's logins except `kept`, with their children, sessions, leases and shares.
    pub(super) async fn end_logins(
        &self,
        mount: &AuthName,
        name: &AuthName,
        kept: Option<Accessor>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let identity = truncate_text(&format!("{mount}/{name}"));
        let mount = Some(mount.clone());
        let is_own = move |token: &TokenProfile| {
            token.is_login && token.identity == identity && token.login_mount() == mount
        };
        let mut tokens = TokenSelection::find(&self.replica, is_own).await?;
        if let Some(kept) = kept {
            let kept = TokenSelection::of(&self.replica, [kept].into()).await?;
            let kept = BTreeSet::from_iter(kept.accessors);
            tokens.accessors.retain(|accessor| !kept.contains(accessor));
        }
        tokens.revoke(&self.replica, audit).await
    }

    /// Returns the state to pass to [`Logins::refuse_former_password`], if the method stores passwords.
    pub(super) fn before_password_login(&self, mounted: &MountedAuthMethod) -> Option<View> {
        (mounted.method() == AuthMethod::UserPass).then(|| self.replica.view())
    }

    /// Fails a login during which the password has changed. The exception is the login that brings a migrated user's
    /// password from the source.
    pub(super) fn refuse_former_password(
        &self,
        mount: &AuthName,
        name: &AuthName,
        before: Option<&View>,
    ) -> Result<(), AppError> {
        let Some(before) = before else { return Ok(()) };
        if self.has_new_password(mount, name, before)?
            && user_in(before, mount, name)?.is_some_and(|user| user.fallback.is_none())
        {
            return Err(AppError::unavailable(
                "the password has just been set; log in again",
                "password changed",
            ));
        }
        Ok(())
    }

    /// Returns false if the user did not exist `before`.
    fn has_new_password(&self, mount: &AuthName, name: &AuthName, before: &View) -> Result<bool, AppError> {
        let Some(old) = user_in(before, mount, name)? else { return Ok(false) };
        let new = user_in(&self.replica.view(), mount, name)?;
        Ok(new.is_none_or(|new| new.password_hash != old.password_hash))
    }
}

fn user_in(view: &View, mount: &AuthName, name: &AuthName) -> Result<Option<User>, AppError> {
    Ok(match cluster_settings::get(&**view, mount, SettingKind::User, name)?.map(|row| row.setting) {
        Some(ClusterSetting::User(user)) => Some(user),
        _ => None,
    })
}
