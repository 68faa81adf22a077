//! Selects the auth method for users who sign in without specifying one.

use std::cmp::Reverse;

use hyperion_vault_auth::Purpose;
use hyperion_vault_core::auth::SettingKind;
use hyperion_vault_core::state::table::cluster_settings;

use super::host::MountHost;
use super::{Logins, MountedAuthMethod};
use crate::error::AppError;

/// The preferred mount for password logins.
const PASSWORDS_MOUNT: &str = "userpass";
/// The preferred mount for single sign-on.
const SIGN_ON_MOUNT: &str = "oidc";
/// Anyone can ask for the sign-in page, so it counts only this many users of a mount.
const COUNTED_USERS_MAX: usize = 16;

/// An OIDC mount whose default role supports single sign-on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SingleSignOn {
    pub mounted: MountedAuthMethod,
    /// The callback URI to send to the issuer.
    pub redirect_uri: String,
}

impl Logins {
    /// Returns the mounts that take passwords: the one named `userpass`, then the others by name.
    pub fn password_methods(&self) -> Result<Vec<MountedAuthMethod>, AppError> {
        self.mounts_with(Purpose::PasswordLogin, PASSWORDS_MOUNT)
    }

    /// Returns the mount for passwords that has this name, or the first if the name is empty.
    pub fn for_passwords(&self, name: &str) -> Result<Option<MountedAuthMethod>, AppError> {
        Ok(self
            .password_methods()?
            .into_iter()
            .find(|mounted| name.is_empty() || mounted.name().as_str() == name))
    }

    /// Returns the mount for passwords that most people are likely to use: a directory, or else the one with the most
    /// users. Returns `None` if nobody has a password.
    pub fn usual_password_method(&self) -> Result<Option<MountedAuthMethod>, AppError> {
        let view = self.settings.replica.view();
        let mut in_use = Vec::new();
        for mounted in self.password_methods()? {
            let users = if self.declaration(mounted.method()).has(Purpose::Setting(SettingKind::User)) {
                cluster_settings::page(&*view, mounted.name(), SettingKind::User, None, COUNTED_USERS_MAX)?
                    .len()
            } else {
                usize::MAX
            };
            in_use.extend((users > 0).then_some((users, mounted)));
        }
        Ok(in_use.into_iter().min_by_key(|(users, _)| Reverse(*users)).map(|(_, mounted)| mounted))
    }

    /// Returns the mount to which new users are added.
    pub fn for_new_users(&self) -> Result<Option<MountedAuthMethod>, AppError> {
        Ok(self.mounts_with(Purpose::Setting(SettingKind::User), PASSWORDS_MOUNT)?.into_iter().next())
    }

    /// Returns an OIDC mount whose default role allows a redirect to `path`, preferring the mount named `oidc`. `host`
    /// is the host that the browser requested.
    pub fn for_single_sign_on(&self, host: &str, path: &str) -> Result<Option<SingleSignOn>, AppError> {
        for mounted in self.mounts_with(Purpose::SignOn, SIGN_ON_MOUNT)? {
            let uris =
                self.implementation(mounted.method())?.sign_on_uris(&MountHost::new(self, mounted.name()))?;
            if let Some(redirect_uri) = select_redirect_uri(&uris, host, path) {
                return Ok(Some(SingleSignOn { mounted, redirect_uri }));
            }
        }
        Ok(None)
    }

    /// Returns the mounts that have a kind of route, sorted by name, with `preferred` first.
    fn mounts_with(&self, login: Purpose, preferred: &str) -> Result<Vec<MountedAuthMethod>, AppError> {
        let mounts = self.settings.mounts()?;
        let found = mounts.iter().map(|found| self.mounted(found.mount.as_str()));
        let mut found: Vec<_> = found.collect::<Result<Vec<_>, _>>()?.into_iter().flatten().collect();
        found.retain(|mounted| self.declaration(mounted.method()).has(login));
        found.sort_by_key(|mounted| mounted.name().as_str() != preferred);
        Ok(found)
    }
}

/// Returns the URI for `path` on `host`. Falls back to the first with that path, because a proxy may hide the public
/// host name. The `Host` header is compared as text, so the URI is not parsed and normalized.
fn select_redirect_uri(uris: &[String], host: &str, path: &str) -> Option<String> {
    let host_of = |uri: &String| Some(uri.strip_suffix(path)?.split_once("://")?.1.to_owned());
    let found = || uris.iter().filter_map(|uri| Some((host_of(uri)?, uri)));
    let own = found().find(|(of_uri, _)| of_uri.eq_ignore_ascii_case(host));
    own.or_else(|| found().next()).map(|(_, uri)| uri.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefers_redirect_to_request_host() {
        let uris = [
            "http://localhost:8250/oidc/callback",
            "https://vault.example/ui/signed-in",
            "https://vault.internal:8200/ui/signed-in",
        ];
        let uris = uris.map(str::to_owned);
        let redirect_for = |host| select_redirect_uri(&uris, host, "/ui/signed-in");
        assert_eq!(redirect_for("Vault.Internal:8200").as_ref(), uris.get(2));
        assert_eq!(redirect_for("10.0.0.1:8200").as_ref(), uris.get(1));
        assert_eq!(select_redirect_uri(&uris, "vault.example", "/other"), None);
    }
}
