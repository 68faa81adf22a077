//! The ARNs of IAM roles and users.

use std::fmt;

use hyperion_vault_aws::Region;

const ARN_BYTES_MAX: usize = 2_048;
/// AWS reserves these role names for IAM Identity Center.
const SSO_ROLE_PREFIX: &str = "AWSReservedSSO_";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Principal {
    /// The region that serves IAM in its partition.
    home: Region,
    account: String,
    kind: &'static str,
    /// The path, if it is known, and the name.
    resource: String,
}

impl Principal {
    /// Parses `arn:aws:iam::ACCOUNT:role/PATH/NAME`, or the same for a user.
    pub(super) fn parse(arn: &str) -> Option<Principal> {
        let (home, account, rest) = split(arn, "iam")?;
        let (kind, resource) = rest.split_once('/')?;
        Principal::new(home, account, ["role", "user"].into_iter().find(|known| *known == kind)?, resource)
    }

    /// Parses the ARN that STS reports for a user or for a session of a role.
    pub(super) fn of_caller(arn: &str) -> Option<Principal> {
        let Some((home, account, rest)) = split(arn, "sts") else {
            return Principal::parse(arn).filter(|principal| !principal.is_role());
        };
        let (name, session) = rest.strip_prefix("assumed-role/")?.split_once('/')?;
        Principal::new(home, account, "role", name).filter(|_| !session.contains('/'))
    }

    fn new(home: Region, account: &str, kind: &'static str, resource: &str) -> Option<Principal> {
        let principal = Principal { home, account: account.to_owned(), kind, resource: resource.to_owned() };
        let name = principal.name();
        let is_name = !name.is_empty()
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+=,.@_-".contains(&byte));
        is_name.then_some(principal)
    }

    pub(super) fn home(&self) -> &Region {
        &self.home
    }

    pub(super) fn account(&self) -> &str {
        &self.account
    }

    pub(super) fn is_role(&self) -> bool {
        self.kind == "role"
    }

    pub(super) fn name(&self) -> &str {
        self.resource.rsplit('/').next().unwrap_or_default()
    }

    /// Returns the ARN without the path.
    pub(super) fn canonical(&self) -> String {
        self.arn(self.name())
    }

    /// Within an account, a name is unique regardless of its path and case.
    pub(super) fn is_same(&self, other: &Principal) -> bool {
        self.canonical().eq_ignore_ascii_case(&other.canonical())
    }

    /// Returns as much of the start of a caller's full ARN as STS reveals.
    pub(super) fn known_prefix(&self) -> String {
        self.arn(if self.is_role() { "" } else { &self.resource })
    }

    fn arn(&self, resource: &str) -> String {
        format!("arn:{}:iam::{}:{}/{resource}", self.home.partition(), self.account, self.kind)
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.arn(&self.resource))
    }
}

/// Whether a login role can bind `arn`. A wildcard must follow the account, because anyone can open an AWS account.
pub(super) fn is_bindable(arn: &str) -> bool {
    let Some(prefix) = arn.strip_suffix('*') else {
        return !arn.contains('*') && Principal::parse(arn).is_some();
    };
    split(prefix, "iam").is_some_and(|(_, _, rest)| {
        !rest.contains('*')
            && ["role/", "user/"].iter().any(|kind| kind.starts_with(rest) || rest.starts_with(kind))
    })
}

/// Returns the user of IAM Identity Center behind a caller's ARN. They have a role for each permission set, and their
/// name is that of the session in all of them.
pub(super) fn sso_username(arn: &str) -> Option<&str> {
    let role = Principal::of_caller(arn).filter(Principal::is_role)?;
    let (_, session) = arn.rsplit_once('/')?;
    (role.name().starts_with(SSO_ROLE_PREFIX) && !session.is_empty()).then_some(session)
}

pub(super) fn is_account(text: &str) -> bool {
    text.len() == 12 && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn split<'a>(arn: &'a str, service: &str) -> Option<(Region, &'a str, &'a str)> {
    let (partition, rest) = arn.strip_prefix("arn:")?.split_once(':')?;
    let (account, rest) = rest.strip_prefix(service)?.strip_prefix("::")?.split_once(':')?;
    let is_valid =
        is_account(account) && arn.len() <= ARN_BYTES_MAX && arn.bytes().all(|byte| byte.is_ascii_graphic());
    is_valid.then_some((Region::home_of(partition)?, account, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caller_matches_by_partition_account_kind_and_name() {
        let bound = Principal::parse("arn:aws:iam::123456789012:role/team/web").unwrap();
        for (caller, expected) in [
            ("arn:aws:sts::123456789012:assumed-role/web/i-1", Some(true)),
            ("arn:aws:sts::123456789012:assumed-role/team/web", Some(false)),
            ("arn:aws:sts::123456789013:assumed-role/web/i-1", Some(false)),
            ("arn:aws-cn:sts::123456789012:assumed-role/web/i-1", Some(false)),
            ("arn:aws:iam::123456789012:user/team/web", Some(false)),
            ("arn:aws:sts::123456789012:assumed-role/web/a/b", None),
            ("arn:aws:sts::123456789012:federated-user/web", None),
            ("arn:aws:iam::123456789012:root", None),
        ] {
            assert_eq!(
                Principal::of_caller(caller).map(|caller| caller.is_same(&bound)),
                expected,
                "{caller}"
            );
        }
    }

    #[test]
    fn a_wildcard_is_last_and_follows_the_account() {
        for rest in ["123456789012:*", "123456789012:role/*", "123456789012:user/team/a*"] {
            assert!(is_bindable(&format!("arn:aws:iam::{rest}")), "{rest}");
        }
        for rest in [
            "*",
            "1234*",
            "*:role/web",
            "123456789012:role/*/web",
            "123456789012:group/*",
            "123456789012:role/",
        ] {
            assert!(!is_bindable(&format!("arn:aws:iam::{rest}")), "{rest}");
        }
    }
}
