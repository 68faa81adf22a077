//! Decides a question for one subject, and explains the decision.

use std::sync::Arc;

use hyperion_vault_core::auth::AuthMethod;
use hyperion_vault_core::identity::ResolvedEntity;
use hyperion_vault_core::policy::{Acl, Action, MatchedRule, Role};
use hyperion_vault_core::policy_name::PolicyName;
use hyperion_vault_core::state::table::{policies, roles};

use super::subject::{Grant, Rights, Subject, SubjectKind};
use super::{AccessReview, Finding, Question};
use crate::error::AppError;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    Allows,
    Denies,
    /// A condition of the decision.
    Note,
    /// Has no effect on the decision.
    Irrelevant,
}

impl Verdict {
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Verdict::Allows => "allows",
            Verdict::Denies => "denies",
            Verdict::Note => "note",
            Verdict::Irrelevant => "irrelevant",
        }
    }
}

/// One factor in a decision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reason {
    pub verdict: Verdict,
    pub grant: Option<Grant>,
    /// A clause. If there is a `grant`, that is its subject.
    pub text: String,
}

impl Reason {
    fn new(verdict: Verdict, text: impl Into<String>) -> Reason {
        Reason { verdict, grant: None, text: text.into() }
    }
}

const TOKENLESS: &str = "any client at an allowed address can read every secret in secret/ without a token (VAULT_READ_AUTH=none)";

pub(super) fn tokenless_reader(question: &Question) -> Option<Finding> {
    let subject = Subject::new(SubjectKind::Tokenless, &"anyone at an allowed address", Rights::default());
    let reasons = vec![Reason::new(Verdict::Allows, TOKENLESS)];
    question.is_tokenless().then_some(Finding { subject, is_allowed: true, reasons })
}

/// A subject that its rules don't allow can still read without its token.
pub(super) fn with_tokenless(mut finding: Finding, question: &Question) -> Finding {
    if question.is_tokenless() {
        finding.is_allowed = true;
        finding.reasons.push(Reason::new(Verdict::Allows, TOKENLESS));
    }
    finding
}

impl AccessReview {
    pub(super) fn allows(&self, subject: &Subject, question: &Question) -> Result<bool, AppError> {
        Ok(self.allowing(subject, question)?.is_some())
    }

    /// Explains the first rights that allow the operation, or else the configured ones.
    pub(super) fn decide(&self, subject: Subject, question: &Question) -> Result<Finding, AppError> {
        let allowing = self.allowing(&subject, question)?;
        let mut reasons = Vec::new();
        if let Some(rights) = allowing.or(subject.rights.first()) {
            reasons = self.explain(rights, allowing.is_some(), question)?;
        }
        let is_jwt = matches!(subject.method, Some((_, AuthMethod::Jwt)));
        if allowing.is_none() && is_jwt && subject.kind != SubjectKind::Group && !subject.is_disabled() {
            let text = "the identity provider may report other groups at the next login";
            reasons.push(Reason::new(Verdict::Note, text));
        }
        Ok(Finding { is_allowed: allowing.is_some(), subject, reasons })
    }

    fn allowing<'a>(
        &self,
        subject: &'a Subject,
        question: &Question,
    ) -> Result<Option<&'a Rights>, AppError> {
        for rights in subject.rights.iter().filter(|rights| !rights.is_disabled()) {
            if self.acl(rights)?.is_some_and(|acl| allows(&acl, question)) {
                return Ok(Some(rights));
            }
        }
        Ok(None)
    }

    /// Returns `None` if the row of a role or policy was altered.
    fn acl(&self, rights: &Rights) -> Result<Option<Arc<Acl>>, AppError> {
        let names = (&rights.policies, rights.roles.as_slice());
        self.acls.of(names, rights.entity.as_deref(), &self.replica.view(), &self.grants)
    }

    fn explain(
        &self,
        rights: &Rights,
        is_allowed: bool,
        question: &Question,
    ) -> Result<Vec<Reason>, AppError> {
        if rights.is_disabled() {
            return Ok(vec![Reason::new(Verdict::Denies, "the person or machine is disabled")]);
        }
        let Some(acl) = self.acl(rights)? else {
            return Ok(vec![Reason::new(
                Verdict::Denies,
                "one of its roles or policies failed verification",
            )]);
        };
        let deciding = acl.rules_for(&question.mount, question.operation, &question.name);
        let mut reasons = Vec::new();
        for grant in rights.grants() {
            let found = match &grant {
                Grant::Role(name) => match roles::get(&*self.replica.view(), name)? {
                    Some(role) => role_reasons(&role, is_allowed, question),
                    None => vec![(Verdict::Irrelevant, "does not exist".to_owned())],
                },
                Grant::Policy(name) => {
                    self.policy_reasons(name, rights, (is_allowed, &deciding), question)?
                }
            };
            let source = source(&grant, rights);
            let reason = |(verdict, text)| Reason {
                verdict,
                grant: Some(grant.clone()),
                text: format!("{source}{text}"),
            };
            reasons.extend(found.into_iter().map(reason));
        }
        if let Some(accessor) = rights.session {
            reasons.push(Reason::new(
                Verdict::Note,
                format!("these are the rights of the existing token {accessor}"),
            ));
        }
        if let Some(addresses) = &rights.allowed_ips {
            reasons.push(Reason::new(Verdict::Note, format!("only from {}", addresses.join(", "))));
        }
        Ok(reasons)
    }

    /// `deciding` has the rules that apply once all roles and policies are combined.
    fn policy_reasons(
        &self,
        name: &PolicyName,
        rights: &Rights,
        (is_allowed, deciding): (bool, &[MatchedRule]),
        question: &Question,
    ) -> Result<Vec<(Verdict, String)>, AppError> {
        if name.is_root() {
            return Ok(vec![(Verdict::Allows, "has full access".to_owned())]);
        }
        if !name.is_default() && policies::get(&*self.replica.view(), name)?.is_none() {
            return Ok(vec![(Verdict::Irrelevant, "does not exist".to_owned())]);
        }
        let entity = rights.entity.as_deref().map(|resolved| Arc::new(without_policies(resolved)));
        let alone = Rights { entity, ..Rights::of_grant(&Grant::Policy(name.clone())) };
        let Some(acl) = self.acl(&alone)? else { return Ok(Vec::new()) };
        let rules = acl.rules_for(&question.mount, question.operation, &question.name);
        if rules.is_empty() && !name.is_default() {
            return Ok(vec![(Verdict::Irrelevant, "has no matching rule".to_owned())]);
        }
        let reason = |rule: MatchedRule| {
            let applies = deciding.iter().any(|deciding| deciding.path == rule.path);
            let Some(path) = rule.path else {
                return (Verdict::Denies, "has a deny rule whose template has no usable value".to_owned());
            };
            let text = match rule.capabilities.allows_any() {
                true => format!("grants {} on {path}", rule.capabilities.names().join(", ")),
                false => format!("denies {path}"),
            };
            let text =
                if rule.has_constraints { format!("{text}, with parameter constraints") } else { text };
            match (applies, is_allowed && rule.capabilities.allows_any(), is_allowed) {
                (false, ..) => (Verdict::Irrelevant, format!("{text}, but another rule takes precedence")),
                (true, true, _) => (Verdict::Allows, text),
                (true, false, true) => (Verdict::Irrelevant, text),
                (true, false, false) if rule.capabilities.allows_any() => {
                    (Verdict::Denies, format!("only {text}"))
                }
                (true, false, false) => (Verdict::Denies, text),
            }
        };
        Ok(rules.into_iter().map(reason).collect())
    }
}

fn allows(acl: &Arc<Acl>, question: &Question) -> bool {
    acl.allows_some_request(&question.mount, question.operation, &question.name)
}

/// Lists the rules of a role that would each allow the operation.
fn role_reasons(role: &Role, is_allowed: bool, question: &Question) -> Vec<(Verdict, String)> {
    if role.is_admin {
        return vec![(Verdict::Allows, "has full access".to_owned())];
    }
    let name = question.name.as_str();
    let covers = |path: &str| path.strip_suffix('*').map_or(path == name, |prefix| name.starts_with(prefix));
    let mut reasons = Vec::new();
    for rule in role.rules.iter().filter(|rule| covers(rule.path.as_str())) {
        let alone = Role { rules: vec![rule.clone()], ..role.clone() };
        if allows(&Arc::new(Acl::compile(&[&alone], &[])), question) {
            let action = if rule.action == Action::Any { "everything" } else { rule.action.as_str() };
            let text = format!("grants {action} on {}", rule.path.as_str());
            reasons.push(match is_allowed {
                true => (Verdict::Allows, text),
                false => (Verdict::Irrelevant, format!("{text}, but a policy takes precedence")),
            });
        }
    }
    reasons.extend(reasons.is_empty().then(|| (Verdict::Irrelevant, "has no matching rule".to_owned())));
    reasons
}

/// Names the entity or group that a policy comes from, as the start of a reason's text.
fn source(grant: &Grant, rights: &Rights) -> String {
    let (Grant::Policy(name), Some(resolved)) = (grant, &rights.entity) else { return String::new() };
    match resolved.groups.iter().find(|group| group.policies.contains(name)) {
        _ if rights.policies.contains(name) => String::new(),
        Some(group) => format!("of the group {} ", group.name),
        None => "of the entity ".to_owned(),
    }
}

/// Keeps the values that templates refer to.
fn without_policies(resolved: &ResolvedEntity) -> ResolvedEntity {
    let mut resolved = resolved.clone();
    for identity in [&mut resolved.entity].into_iter().chain(&mut resolved.groups) {
        drop(std::mem::take(&mut identity.policies));
    }
    resolved
}
