//! Selects the auth method for users who sign in without specifying one.

use hyperion_vault_core::auth::{AuthMethod, AuthName, JwtConfig, JwtRole};

use super::{Logins, MountedAuthMethod};
use crate::error::AppError;

/// The preferred mount for password logins.
const PASSWORDS_MOUNT: &str = "userpass";
/// The preferred mount for single sign-on.
const SIGN_ON_MOUNT: &str = "oidc";

/// An OIDC mount whose default role supports single sign-on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SingleSignOn {
    pub mounted: MountedAuthMethod,
    /// The callback URI to send to the issuer.
    pub redirect_uri: String,
}

impl Logins {
    /// Returns the userpass mount named `userpass`, or else the first by name.
    pub fn for_passwords(&self) -> Result<Option<MountedAuthMethod>, AppError> {
        Ok(self.mounts_by_method(AuthMethod::UserPass, PASSWORDS_MOUNT)?.into_iter().next())
    }

    /// Returns an OIDC mount whose default role allows a redirect to `path`, preferring the mount named `oidc`. `host`
    /// is the host that the browser requested.
    pub fn for_single_sign_on(&self, host: &str, path: &str) -> Result<Option<SingleSignOn>, AppError> {
        for mounted in self.mounts_by_method(AuthMethod::Jwt, SIGN_ON_MOUNT)? {
            let config: Option<JwtConfig> = self.setting(&mounted, &AuthName::default())?;
            let config = config.filter(|config| config.client_id.is_some());
            let Some(role) = config.and_then(|config| config.default_role) else { continue };
            let role: Option<JwtRole> = self.setting(&mounted, &role)?;
            let role = role.filter(|role| role.is_interactive);
            let uris = role.and_then(|role| role.allowed_redirect_uris).unwrap_or_default();
            if let Some(redirect_uri) = select_redirect_uri(&uris, host, path) {
                return Ok(Some(SingleSignOn { mounted, redirect_uri }));
            }
        }
        Ok(None)
    }

    /// Returns a method's mounts sorted by name, with `preferred` first.
    fn mounts_by_method(
        &self,
        method: AuthMethod,
        preferred: &str,
    ) -> Result<Vec<MountedAuthMethod>, AppError> {
        let mounts = self.settings.mounts()?;
        let found = mounts.iter().map(|found| self.mounted(found.mount.as_str()));
        let mut found: Vec<_> = found.collect::<Result<Vec<_>, _>>()?.into_iter().flatten().collect();
        found.retain(|mounted| mounted.method() == method);
        found.sort_by_key(|mounted| mounted.name().as_str() != preferred);
        Ok(found)
    }
}

/// Returns the URI for `path` on `host`. Falls back to the first with that path, because a proxy may hide the public
/// host name.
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
