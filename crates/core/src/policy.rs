//! Who may do what: roles, policies, and the permits that an authorised step is made of.
//!
//! There is one law, and it is that of Vault's policies ([`Acl`]): API paths, capabilities, the closest rule. A role is
//! compiled to it, and what the vault's own API does with a secret is a call of Vault's API there ([`Operation`]).
//!
//! A use case takes the [`SecretPermit`] or [`AdminPermit`] that this file returned. Neither can be made
//! elsewhere, so a path that asked nobody doesn't compile. A permit shows its secret only
//! to the action that it was given for.

mod acl;
pub mod call;
mod canonical;
mod capability;
mod document;
mod joined_path;
mod lexer;
mod limits;
mod operation;
mod parser;
mod permit;
mod prefix_table;
mod role_compiler;
mod rule_path;

use std::sync::Arc;

use minicbor::{Decode, Encode};

pub use acl::Acl;
pub use canonical::fold_case;
pub use capability::{Capability, CapabilitySet};
pub use document::{DEFAULT_POLICY, Policy, PolicyError, PolicyFault, ROOT_POLICY};
pub use limits::{POLICY_BYTES_MAX, POLICY_PATH_BYTES_MAX, POLICY_PATHS_MAX};
pub use operation::{ADMIN_PATH, Operation, SECRETS_MOUNT};
pub use permit::{ApiCall, Permit, Requirement};
pub use rule_path::RulePathError;

use crate::grant::{self, GrantMac};
use crate::limits::{FIRST_SECRET_NAME_BYTES_MAX, PATH_PATTERN_BYTES_MAX};
use crate::name::{NameError, RoleName, SecretName, TokenName, is_of_first_alphabet, is_secret_name_char};
use crate::secret::Description;
use crate::time::Timestamp;
use crate::token::TokenFingerprint;
use joined_path::with_joined;
use operation::Folder;

/// The name of the role that every vault has and nobody can change.
pub const ADMIN_ROLE: &str = "admin";

/// What a rule lets a token do with the secrets on its path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Action {
    #[n(0)]
    Create,
    #[n(1)]
    Update,
    #[n(2)]
    Delete,
    #[n(3)]
    Rotate,
    #[n(4)]
    Read,
    /// All of them.
    #[n(5)]
    Any,
}

impl Action {
    /// Every action and its text on the wire.
    pub const ALL: [(Action, &'static str); 6] = [
        (Action::Create, "create"),
        (Action::Update, "update"),
        (Action::Delete, "delete"),
        (Action::Rotate, "rotate"),
        (Action::Read, "read"),
        (Action::Any, "*"),
    ];

    #[must_use]
    pub fn parse(text: &str) -> Option<Action> {
        Action::ALL.iter().find(|(_, name)| *name == text).map(|(action, _)| *action)
    }

    #[must_use]
    pub fn as_str(self) -> &'static str {
        Action::ALL.iter().find(|(action, _)| *action == self).map_or("", |(_, name)| name)
    }
}

/// Which secrets a rule is about: one exact name, every name with a prefix (`db/*`), or every one (`*`). Nothing but the star
/// at the end has a meaning of its own: a `+` is a letter.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct PathPattern(#[n(0)] String);

impl PathPattern {
    /// # Errors
    /// [`NameError`] when an exact path is no secret name, or a prefix has a character that no name has.
    pub fn parse(text: &str) -> Result<PathPattern, NameError> {
        match text.strip_suffix('*') {
            None => SecretName::parse(text).map(|_| ())?,
            Some(_) if text.len() > PATH_PATTERN_BYTES_MAX => {
                return Err(NameError::TooManyBytes { max: PATH_PATTERN_BYTES_MAX });
            }
            Some(prefix) if !prefix.chars().all(is_secret_name_char) => {
                return Err(NameError::Character { allowed: "the characters of names and one closing *" });
            }
            Some(_) => {}
        }
        Ok(PathPattern(text.to_owned()))
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether builds below level [`HISTORY_SINCE`](crate::state::HISTORY_SINCE) could have been given it.
    pub(crate) fn is_of_first_kind(&self) -> bool {
        let names = self.0.strip_suffix('*').unwrap_or(&self.0);
        names.len() <= FIRST_SECRET_NAME_BYTES_MAX && is_of_first_alphabet(names)
    }
}

/// One grant of a role.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Rule {
    #[n(0)]
    pub action: Action,
    #[n(1)]
    pub path: PathPattern,
}

/// A role, as stored.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Role {
    #[n(0)]
    pub name: RoleName,
    #[n(1)]
    pub description: Option<Description>,
    /// Everything, the rules aside.
    #[n(2)]
    pub is_admin: bool,
    #[n(3)]
    pub rules: Vec<Rule>,
    #[n(4)]
    pub created_at: Timestamp,
    /// Over [`Role::granted`]; absent for the built-in role, and where none was given: such a row grants nothing.
    #[n(5)]
    pub mac: Option<GrantMac>,
}

impl Role {
    /// The role that every cluster has from its start. What it grants is the law; its row carries no MAC.
    #[must_use]
    pub fn built_in(created_at: Timestamp) -> Option<Role> {
        let name = RoleName::parse(ADMIN_ROLE).ok()?;
        let description = Description::parse("Everything; built in").ok();
        Some(Role { name, description, is_admin: true, rules: vec![], created_at, mac: None })
    }

    /// What the row grants, as the bytes that its MAC is over.
    #[must_use]
    pub fn granted(&self) -> Vec<u8> {
        grant::of_role(&self.name, self.description.as_ref(), self.is_admin, &self.rules)
    }

    /// Made by the vault itself, and nobody's to change.
    #[must_use]
    pub fn is_built_in(&self) -> bool {
        self.name.as_str() == ADMIN_ROLE
    }
}

/// Who a request's token showed it to be.
#[derive(Debug, Clone)]
pub struct Principal {
    pub token: TokenName,
    /// Of the token itself: its name may come to be another's.
    pub fingerprint: TokenFingerprint,
    /// The token's role; absent where it has policies instead.
    pub role: Option<RoleName>,
    /// What the token may do: compiled once for its role or its policies, and shared by all requests.
    pub acl: Arc<Acl>,
}

/// Authorizes specific operations on one secret.
#[derive(Debug, Clone)]
pub struct SecretPermit {
    name: SecretName,
    /// A set of [`Operation::bit`].
    operations: u32,
    role_updates: bool,
}

impl SecretPermit {
    /// Returns the secret's name if the permit covers `operation`.
    ///
    /// # Errors
    /// [`Denied`] if it was issued for other operations.
    pub fn name_for(&self, operation: impl Into<Operation>) -> Result<&SecretName, Denied> {
        self.name_for_all(&[operation.into()])
    }

    /// Returns the secret's name if the permit covers all of `operations`.
    ///
    /// # Errors
    /// [`Denied`] if one is not covered, or none is given.
    pub fn name_for_all(&self, operations: &[Operation]) -> Result<&SecretName, Denied> {
        let is_covered = operations.iter().all(|operation| self.operations & operation.bit() != 0);
        if is_covered && !operations.is_empty() { Ok(&self.name) } else { Err(Denied) }
    }

    /// Whether this is a permit to write a new version that a role grants, as opposed to a policy.
    #[must_use]
    pub fn is_update_by_role(&self) -> bool {
        self.role_updates
    }
}

/// The leave to manage roles, tokens, audit and the node.
#[derive(Debug, Clone)]
pub struct AdminPermit(());

/// No rule of the role or the policies covers what was asked, or one denies it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("permission denied")]
pub struct Denied;

impl Principal {
    /// The holder of a token with this role, which is compiled here. A caller that is asked often keeps the [`Acl`].
    #[must_use]
    pub fn of_role(token: TokenName, fingerprint: TokenFingerprint, role: &Role) -> Principal {
        Principal { token, fingerprint, role: Some(role.name.clone()), acl: Arc::new(Acl::of_role(role)) }
    }

    /// # Errors
    /// [`Denied`] when the operation on the secret isn't granted.
    pub fn authorize(
        &self,
        operation: impl Into<Operation>,
        name: &SecretName,
    ) -> Result<SecretPermit, Denied> {
        self.authorize_all(&[operation.into()], name)
    }

    /// Authorizes a change that consists of several operations.
    ///
    /// # Errors
    /// [`Denied`] unless all are granted.
    pub fn authorize_all(&self, operations: &[Operation], name: &SecretName) -> Result<SecretPermit, Denied> {
        if !operations.iter().all(|operation| self.may(*operation, name)) {
            return Err(Denied);
        }
        let writes =
            operations.iter().any(|operation| matches!(operation, Operation::Update | Operation::Patch));
        Ok(SecretPermit {
            name: name.clone(),
            operations: operations.iter().map(|operation| operation.bit()).fold(0, |all, bit| all | bit),
            role_updates: writes && self.acl.role_allows(Operation::Update, name),
        })
    }

    /// Authorizes the form of [`Operation::DeleteRecoverably`] that is granted. Hiding ends in the loss of all versions, so
    /// a token that may only run `kv delete` gets exactly that.
    ///
    /// # Errors
    /// [`Denied`] if neither form is granted.
    pub fn authorize_recoverable_delete(&self, name: &SecretName) -> Result<SecretPermit, Denied> {
        self.authorize(Operation::Hide, name).or_else(|_| self.authorize(Operation::DeleteCurrent, name))
    }

    /// # Errors
    /// [`Denied`] when the token doesn't administer the vault: see [`ADMIN_PATH`].
    pub fn authorize_admin(&self) -> Result<AdminPermit, Denied> {
        let needed = CapabilitySet::of(&[Capability::Update, Capability::Sudo]);
        if self.acl.permits(ADMIN_PATH, needed) { Ok(AdminPermit(())) } else { Err(Denied) }
    }

    /// Whether a listing by `prefix` includes the secret. A prefix that is the full name is a metadata read: it reveals
    /// no other name.
    #[must_use]
    pub fn sees(&self, name: &SecretName, prefix: &str) -> bool {
        self.may(Operation::List, name)
            || (name.as_str() == prefix && self.may(Operation::ReadMetadata, name))
    }

    /// Whether the names below a folder of secrets may be listed: `db/`, or nothing for the topmost.
    #[must_use]
    pub fn lists(&self, folder: &str) -> bool {
        with_joined(Folder::Metadata.path(), folder, |path| self.acl.lists(path))
    }

    /// Whether secrets of some names may be created.
    #[must_use]
    pub fn creates_somewhere(&self) -> bool {
        self.acl.grants_below(Folder::Data.path(), Capability::Create)
    }

    /// Whether `operation` would be authorized.
    #[must_use]
    pub fn may(&self, operation: Operation, name: &SecretName) -> bool {
        self.acl.allows(operation, name)
    }
}

/// The read of a secret by its address alone, where the vault asks for no token. The caller has checked the
/// allowlist; this is the one permit that no role stands behind.
#[must_use]
pub fn permit_read_by_address(name: &SecretName) -> SecretPermit {
    SecretPermit { name: name.clone(), operations: Operation::Read.bit(), role_updates: false }
}

/// The rotation that a secret's own schedule asks for, without a person behind it.
#[must_use]
pub fn permit_scheduled_rotation(name: &SecretName) -> SecretPermit {
    SecretPermit { name: name.clone(), operations: Operation::Rotate.bit(), role_updates: false }
}

#[cfg(test)]
mod acl_tests;
#[cfg(test)]
mod document_tests;
#[cfg(test)]
mod openbao_tests;
#[cfg(test)]
mod role_tests;

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn principal(is_admin: bool, rules: &[(Action, &str)]) -> Principal {
        let rules = rules
            .iter()
            .map(|(action, path)| Rule { action: *action, path: PathPattern::parse(path).unwrap() })
            .collect();
        let role = Role {
            name: RoleName::parse("r").unwrap(),
            description: None,
            is_admin,
            rules,
            created_at: Timestamp::EPOCH,
            mac: None,
        };
        Principal::of_role(TokenName::parse("t").unwrap(), TokenFingerprint::of(b"t"), &role)
    }

    fn name(text: &str) -> SecretName {
        SecretName::parse(text).unwrap()
    }

    #[test]
    fn a_rule_covers_its_exact_name_its_prefix_or_everything() {
        let exact = principal(false, &[(Action::Update, "db/a")]);
        assert!(exact.authorize(Action::Update, &name("db/a")).is_ok());
        assert!(exact.authorize(Action::Update, &name("db/ab")).is_err());
        let prefix = principal(false, &[(Action::Update, "db/*")]);
        assert!(prefix.authorize(Action::Update, &name("db/x/y")).is_ok());
        assert!(prefix.authorize(Action::Update, &name("db2/x")).is_err());
        let all = principal(false, &[(Action::Update, "*")]);
        assert!(all.authorize(Action::Update, &name("anything")).is_ok());
    }

    #[test]
    fn an_action_grants_itself_and_star_grants_all() {
        let update = principal(false, &[(Action::Update, "*")]);
        for (action, _) in Action::ALL {
            assert_eq!(update.authorize(action, &name("n")).is_ok(), action == Action::Update);
        }
        let any = principal(false, &[(Action::Any, "n")]);
        for (action, _) in Action::ALL {
            assert!(any.authorize(action, &name("n")).is_ok());
        }
    }

    #[test]
    fn rules_never_make_an_admin() {
        assert!(principal(false, &[(Action::Any, "*")]).authorize_admin().is_err());
        assert!(principal(true, &[]).authorize_admin().is_ok());
        assert!(principal(true, &[]).authorize(Action::Delete, &name("n")).is_ok());
    }

    #[test]
    fn a_role_without_rules_sees_nothing() {
        assert!(!principal(false, &[]).sees(&name("n"), ""));
        assert!(principal(false, &[(Action::Rotate, "n")]).sees(&name("n"), ""));
    }

    #[test]
    fn whoever_may_create_some_secret_is_known_without_a_name() {
        assert!(principal(false, &[(Action::Create, "db/*")]).creates_somewhere());
        assert!(principal(false, &[(Action::Any, "db/a")]).creates_somewhere());
        assert!(principal(true, &[]).creates_somewhere());
        assert!(!principal(false, &[(Action::Read, "*"), (Action::Update, "db/*")]).creates_somewhere());
    }

    #[test]
    fn a_pattern_is_a_name_or_a_prefix_and_one_star() {
        for good in ["*", "a", "a/b", "a/*", "a*", "a/b-*", "a b*", "ä/*", "a+b", &"x".repeat(512)] {
            assert!(PathPattern::parse(good).is_ok(), "{good}");
        }
        for bad in ["", "**", "a*b", "*a", "a\u{1}*", "/a", "a/", "../x", &"x".repeat(513)] {
            assert!(PathPattern::parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_plus_is_a_letter() {
        let plus = principal(false, &[(Action::Read, "a/+/c")]);
        assert!(plus.authorize(Action::Read, &name("a/+/c")).is_ok());
        assert!(plus.authorize(Action::Read, &name("a/b/c")).is_err());
    }

    #[test]
    fn what_is_granted_on_a_name_is_granted_on_the_hidden_secrets_of_that_name() {
        let reader = principal(false, &[(Action::Read, "db/pw")]);
        let hidden = name("db/pw").hidden(&[7; 16]);
        assert!(reader.authorize(Action::Read, &hidden).is_ok());
        assert!(reader.authorize(Action::Read, &name("db/pw2").hidden(&[7; 16])).is_err());
    }
}
