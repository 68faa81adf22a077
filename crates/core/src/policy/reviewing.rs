//! The permission to review access and to search the audit log.

use super::{Acl, AdminPermit, Capability, Denied, Principal};

/// `read` on this path grants reviews and audit searches, and nothing else.
pub const REVIEW_PATH: &str = "sys/review";

/// Authorizes access reviews and audit searches, which show names but no values, and change nothing.
#[derive(Debug, Clone)]
pub struct ReviewPermit(());

impl From<AdminPermit> for ReviewPermit {
    fn from(_: AdminPermit) -> ReviewPermit {
        ReviewPermit(())
    }
}

impl Acl {
    /// No wildcard counts, because its author may not have known this path.
    #[must_use]
    pub fn may_review(&self) -> bool {
        self.is_admin() || (self.permits(REVIEW_PATH, Capability::Read) && self.has_exact_rule(REVIEW_PATH))
    }
}

impl Principal {
    /// # Errors
    /// [`Denied`] unless the token is an admin's, or has a rule for exactly [`REVIEW_PATH`].
    pub fn authorize_review(&self) -> Result<ReviewPermit, Denied> {
        if self.acl.may_review() { Ok(ReviewPermit(())) } else { Err(Denied::NotReviewer) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::{Action, PathPattern, Policy, Role, Rule};
    use crate::time::Timestamp;

    fn policy(path: &str, capability: &str) -> Policy {
        Policy::parse(&format!(r#"path "{path}" {{ capabilities = ["{capability}"] }}"#)).unwrap()
    }

    fn role(action: Action, path: PathPattern) -> Role {
        Role {
            is_admin: false,
            rules: vec![Rule { action, path }],
            ..Role::built_in(Timestamp::EPOCH).unwrap()
        }
    }

    #[test]
    fn no_wildcard_grants_reviews() {
        for path in ["*", "sys/*", "sys/+", "+/review", "sys/review*", "sys/review/*"] {
            assert!(!Acl::compile(&[], &[&policy(path, "read")]).may_review(), "{path}");
        }
        for path in ["*", "sys/review", "/sys/review*"] {
            assert!(
                !Acl::from_role(&role(Action::Any, PathPattern::parse(path).unwrap())).may_review(),
                "{path}"
            );
        }
        assert!(Acl::compile(&[], &[&policy("sys/review", "read")]).may_review());
    }

    #[test]
    fn role_grants_reviews_unless_a_policy_denies_them() {
        let path = PathPattern::parse_full("/sys/review").unwrap();
        assert!(!Acl::from_role(&role(Action::Update, path.clone())).may_review());
        let reviewer = role(Action::Read, path);
        assert!(Acl::from_role(&reviewer).may_review());
        assert!(!Acl::compile(&[&reviewer], &[&policy("sys/*", "deny")]).may_review());
    }
}
