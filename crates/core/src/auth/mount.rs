//! Auth method mounts.

use minicbor::{Decode, Encode};

use super::{AuthMethod, AuthName, InertFields};
use crate::service_token::{Accessor, TokenText};
use crate::time::Seconds;

const FORMER_PATHS_MAX: usize = 16;

/// Accessor suffix for mounts enabled with type `oidc`.
///
/// `oidc` is an alias of `jwt`, but the requested type must be reported back or Terraform recreates the mount. The
/// remaining random bytes are enough to keep accessors unique.
const OIDC_SUFFIX: [u8; 4] = *b"oidc";

/// An enabled auth method.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AuthMount {
    #[n(0)]
    pub method: AuthMethod,
    #[n(1)]
    pub accessor: Accessor,
    #[n(2)]
    pub description: TokenText,
    /// Token TTL for roles that don't set one. `None` uses the server default.
    #[n(3)]
    pub default_ttl: Option<Seconds>,
    #[n(4)]
    pub max_ttl: Option<Seconds>,
    #[n(5)]
    pub inert: Option<InertFields>,
    /// `None` until the method is moved.
    #[n(6)]
    pub former_paths: Option<Vec<AuthName>>,
}

impl AuthMount {
    /// The path at which the method was enabled, and then the latest others that it has left, oldest first.
    #[must_use]
    pub fn former_paths(&self) -> &[AuthName] {
        self.former_paths.as_deref().unwrap_or_default()
    }

    #[must_use]
    pub fn moved_from(mut self, path: &AuthName) -> AuthMount {
        let paths = self.former_paths.get_or_insert_default();
        if paths.len() >= FORMER_PATHS_MAX {
            paths.remove(1);
        }
        paths.push(path.clone());
        self
    }

    /// Marks the mount as enabled with type `oidc`.
    #[must_use]
    pub fn as_oidc(self) -> AuthMount {
        let mut accessor = *self.accessor.as_bytes();
        if let Some(end) = accessor.last_chunk_mut() {
            *end = OIDC_SUFFIX;
        }
        AuthMount { accessor: Accessor::from_bytes(accessor), ..self }
    }

    /// Returns the type as the API shows it.
    #[must_use]
    pub fn type_name(&self) -> &str {
        match &self.method {
            AuthMethod::Token => "token",
            AuthMethod::AppRole => "approle",
            AuthMethod::Jwt if self.is_oidc() => "oidc",
            AuthMethod::Jwt => "jwt",
            AuthMethod::Kubernetes => "kubernetes",
            AuthMethod::UserPass => "userpass",
            AuthMethod::Certificate => "cert",
            AuthMethod::Named(name) => name.as_str(),
        }
    }

    /// Returns the accessor as the API shows it, such as `auth_jwt_1f0c93ab`.
    #[must_use]
    pub fn api_accessor(&self) -> String {
        let (start, _) = self.accessor.as_bytes().split_at(4);
        ["auth_", self.type_name(), "_", &hex::encode(start)].concat()
    }

    #[must_use]
    pub fn is_oidc(&self) -> bool {
        self.method == AuthMethod::Jwt && self.accessor.as_bytes().ends_with(&OIDC_SUFFIX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression test: `bao auth list` reported OIDC mounts as `jwt`.
    #[test]
    fn preserves_oidc_mount_type() {
        let mount = |method| AuthMount {
            method,
            accessor: Accessor::from_bytes([7; 16]),
            description: TokenText::default(),
            default_ttl: None,
            max_ttl: None,
            inert: None,
            former_paths: None,
        };
        assert!(!mount(AuthMethod::Jwt).is_oidc() && mount(AuthMethod::Jwt).as_oidc().is_oidc());
        assert!(!mount(AuthMethod::UserPass).as_oidc().is_oidc());
    }
}
