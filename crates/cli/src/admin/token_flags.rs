//! The options that decide which token a user or login role obtains.

use clap::Args;
use hyperion_vault_admin::{ListChange, TokenChange};

use crate::duration::parse_secs;

#[derive(Args)]
pub(super) struct NewGrants {
    /// Policy to assign (repeatable)
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    policy: Vec<String>,
    /// Native role to assign (repeatable); see `role list`
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    role: Vec<String>,
    #[command(flatten)]
    limits: TokenLimits,
}

#[derive(Args)]
pub(super) struct GrantEdits {
    #[command(flatten)]
    policies: PolicyEdits,
    /// Native role to add (repeatable)
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    add_role: Vec<String>,
    /// Native role to remove (repeatable)
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    remove_role: Vec<String>,
    /// Replace all native roles; '' removes them
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', conflicts_with_all = ["add_role", "remove_role"])]
    set_roles: Option<Vec<String>>,
    #[command(flatten)]
    limits: TokenLimits,
    /// Allow all addresses
    #[arg(long, conflicts_with = "allow_ip")]
    any_ip: bool,
}

#[derive(Args)]
pub(super) struct PolicyEdits {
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
        let (policies, roles) = (ListChange::adding(&self.policy), ListChange::adding(&self.role));
        TokenChange { policies, roles, ..self.limits.change() }
    }
}

impl GrantEdits {
    pub(super) fn change(&self) -> TokenChange {
        let (add, remove) = (self.add_role.clone(), self.remove_role.clone());
        let limits = self.limits.change();
        TokenChange {
            policies: self.policies.change(),
            roles: ListChange { set: self.set_roles.clone(), add, remove },
            allowed_ips: if self.any_ip { Some(Vec::new()) } else { limits.allowed_ips },
            ..limits
        }
    }
}

impl PolicyEdits {
    pub(super) fn change(&self) -> ListChange {
        let (add, remove) = (self.add_policy.clone(), self.remove_policy.clone());
        ListChange { set: self.set_policies.clone(), add, remove }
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
