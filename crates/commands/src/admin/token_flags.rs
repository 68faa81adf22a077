//! The options that decide the roles and policies of a user, group or login role, and the limits of its tokens.

use clap::Args;
use hyperion_vault_admin::{ListChange, TokenChange};

use crate::duration::parse_secs;

#[derive(Args)]
pub(super) struct NewGrants {
    #[command(flatten)]
    permissions: NewPermissions,
    #[command(flatten)]
    limits: TokenLimits,
}

#[derive(Args)]
pub(super) struct GrantEdits {
    #[command(flatten)]
    permissions: PermissionEdits,
    #[command(flatten)]
    limits: TokenLimits,
    /// Allow all addresses
    #[arg(long, conflicts_with = "allow_ip")]
    any_ip: bool,
}

#[derive(Args)]
pub(super) struct NewPermissions {
    /// Policy to assign (repeatable)
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    policy: Vec<String>,
    /// Role to assign (repeatable); see `role list`
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    role: Vec<String>,
}

#[derive(Args)]
pub(super) struct PermissionEdits {
    /// Role to add (repeatable)
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    add_role: Vec<String>,
    /// Role to remove (repeatable)
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    remove_role: Vec<String>,
    /// Replace all roles; '' removes them
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', conflicts_with_all = ["add_role", "remove_role"])]
    set_roles: Option<Vec<String>>,
    /// Policy to add (repeatable)
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    add_policy: Vec<String>,
    /// Policy to remove (repeatable)
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    remove_policy: Vec<String>,
    /// Replace all policies; '' removes them
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', conflicts_with_all = ["add_policy", "remove_policy"])]
    set_policies: Option<Vec<String>>,
}

#[derive(Args)]
struct TokenLimits {
    /// Initial lifetime of a token, such as 15m or 8h; 0 selects the auth method's default
    #[arg(long, value_name = "TIME", value_parser = parse_secs)]
    ttl: Option<u64>,
    /// Maximum lifetime of a token, including renewals
    #[arg(long, value_name = "TIME", value_parser = parse_secs)]
    max_ttl: Option<u64>,
    /// IP address or CIDR range that a token may be used from (repeatable); replaces any previous ones
    #[arg(long, value_name = "ADDRESS")]
    allow_ip: Vec<String>,
}

impl NewGrants {
    pub(super) fn change(&self) -> TokenChange {
        let (policies, roles) = self.permissions.changes();
        TokenChange { policies, roles, ..self.limits.change() }
    }
}

impl GrantEdits {
    pub(super) fn change(&self) -> TokenChange {
        let (policies, roles) = self.permissions.changes();
        let limits = self.limits.change();
        TokenChange {
            policies,
            roles,
            allowed_ips: if self.any_ip { Some(Vec::new()) } else { limits.allowed_ips },
            ..limits
        }
    }
}

impl NewPermissions {
    /// Returns the changes to the policies and the roles.
    pub(super) fn changes(&self) -> (ListChange, ListChange) {
        (ListChange::adding(&self.policy), ListChange::adding(&self.role))
    }
}

impl PermissionEdits {
    /// Returns the changes to the policies and the roles.
    pub(super) fn changes(&self) -> (ListChange, ListChange) {
        let change = |set, add: &[String], remove: &[String]| ListChange {
            set,
            add: add.to_vec(),
            remove: remove.to_vec(),
        };
        (
            change(self.set_policies.clone(), &self.add_policy, &self.remove_policy),
            change(self.set_roles.clone(), &self.add_role, &self.remove_role),
        )
    }
}

impl TokenLimits {
    fn change(&self) -> TokenChange {
        TokenChange {
            ttl_secs: self.ttl,
            max_ttl_secs: self.max_ttl,
            allowed_ips: (!self.allow_ip.is_empty()).then(|| self.allow_ip.clone()),
            ..TokenChange::default()
        }
    }
}
