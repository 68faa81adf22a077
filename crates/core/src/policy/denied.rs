//! Why a request was denied. A denial depends on the request and the caller's own rules, never on what is stored.

use std::net::IpAddr;

use super::{Operation, Principal, WrappingLimits};
use crate::mount::Mount;
use crate::name::SecretName;

const ANY_PERMISSION: &str = "a permission";

/// No rule allows the request, or a rule denies it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    #[error("permission denied: the token needs {permission} on {path}")]
    Missing {
        permission: &'static str,
        path: String,
        /// Set if `path` names a secret instead of an API path.
        secret: Option<Box<(Operation, Mount, SecretName)>>,
    },
    /// Only for a token that has the other capability that the path needs.
    #[error("permission denied: the token also needs sudo on {path}")]
    Sudo { path: String },
    #[error(
        "permission denied: the token's policies allow this only with response wrapping for {0}; use the Vault API \
         with X-Vault-Wrap-TTL"
    )]
    Unwrapped(WrappingLimits),
    #[error("permission denied: the token needs an admin role")]
    NotAdmin,
    #[error("permission denied: the token needs an admin role, or read on /sys/review")]
    NotReviewer,
    /// An allowlist lacks the client's address. Behind NAT or a proxy, the client cannot know which one that is.
    #[error("{reason}; the server saw {client}")]
    Address { reason: &'static str, client: IpAddr },
    #[error("{0}")]
    Because(&'static str),
}

impl Denied {
    /// For a denial that no single permission explains.
    pub const OTHER: Denied =
        Denied::Because("permission denied: the token's role or policies do not allow this operation");

    #[must_use]
    pub fn missing(permission: &'static str, path: &str) -> Denied {
        Denied::Missing { permission, path: path.to_owned(), secret: None }
    }

    /// For a full path that the caller has no rule for, whether or not anything is mounted there.
    #[must_use]
    pub fn outside_rules(path: &str) -> Denied {
        Denied::missing(ANY_PERMISSION, &format!("/{}", path.trim_matches('/')))
    }

    /// Names the secret as a role's rule would.
    #[must_use]
    pub fn on_secret(operation: Operation, mount: &Mount, name: &SecretName) -> Denied {
        let prefix = mount.additional_path().map(|path| format!("/{path}/")).unwrap_or_default();
        let secret = Some(Box::new((operation, mount.clone(), name.clone())));
        Denied::Missing { permission: permission(operation), path: prefix + name.as_str(), secret }
    }

    /// Whether `caller` has what was missing. This is for advice, and authorizes nothing.
    #[must_use]
    pub fn is_lifted_for(&self, caller: &Principal) -> bool {
        let has = |needed: &str, path: &str| {
            caller.acl.capabilities(path).iter().any(|held| *held == needed || *held == "root")
        };
        match self {
            Denied::Missing { secret: Some(secret), .. } => {
                let (operation, mount, name) = &**secret;
                Principal { mount: mount.clone(), ..caller.clone() }.may(*operation, name)
            }
            Denied::Missing { permission: ANY_PERMISSION, path, .. } => {
                let path = path.trim_start_matches('/');
                let parents = path.match_indices('/').filter_map(|(end, _)| path.get(..end));
                parents.chain([path]).any(|mount| caller.can_see_mount(mount))
            }
            Denied::Missing { permission: "list", path, .. } => caller.acl.can_list(path),
            Denied::Missing { permission, path, .. } => permission.split(" or ").any(|one| has(one, path)),
            Denied::Sudo { path } => has("sudo", path),
            Denied::NotAdmin => caller.acl.is_admin(),
            Denied::NotReviewer => caller.acl.may_review(),
            Denied::Unwrapped(_) | Denied::Address { .. } | Denied::Because(_) => false,
        }
    }
}

/// The role action that grants `operation`, followed by the part of it that a policy can grant separately.
const fn permission(operation: Operation) -> &'static str {
    match operation {
        Operation::Create => "create",
        Operation::CreateMetadata => "create (metadata)",
        Operation::Read | Operation::Describe => "read",
        Operation::ReadSubkeys => "read (subkeys)",
        Operation::ReadMetadata => "read (metadata)",
        Operation::List => "read (list)",
        Operation::Update | Operation::Edit => "update",
        Operation::Patch => "update (patch)",
        Operation::UpdateMetadata | Operation::PatchMetadata => "update (metadata)",
        Operation::Rotate => "rotate",
        Operation::DeleteCurrent | Operation::DeleteRecoverably => "delete",
        Operation::DeleteVersions => "delete (versions)",
        Operation::Delete | Operation::Hide => "delete (metadata)",
        Operation::DestroyVersions => "delete (destroy)",
        Operation::UndeleteVersions | Operation::Restore => "delete (undelete)",
        Operation::Everything => "every permission",
    }
}
