//! The Access page: lists of tokens, roles and policies, and the access check.

use axum::http::StatusCode;
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::name::{SecretName, TokenName};
use hyperion_vault_core::policy::{Acl, Action, Operation, Role};
use hyperion_vault_core::service_token::{Accessor, ServiceToken, TokenGrant};
use hyperion_vault_core::token::Token;
use hyperion_vault_pipeline::Call;

use super::secret::covers;
use crate::answer::{extent, screen};
use crate::failure::{Answered, Failure};
use crate::frontend::Page;
use crate::notice::{Done, Notice};
use crate::session::{self, Visitor};
use crate::view::{
    Access, Answer, Decision, Listing, ListingCounts, LoginRow, Question, Reason, RoleRow, TokenRow,
};

const PAGE_TOKENS: usize = 100;

/// The roles, tokens and policies whose access can be checked.
struct Known {
    roles: Vec<Role>,
    /// Excludes revoked and expired tokens.
    tokens: Vec<Token>,
    policies: Vec<String>,
}

impl Page {
    fn known(&self, visitor: &Visitor) -> Result<Known, AppError> {
        let roles = self.roles.list(visitor.admin()?)?;
        let mut tokens = self.tokens.list(visitor.admin()?)?;
        tokens.retain(|token| token.live(visitor.now));
        let policies = self.policy_names(visitor)?;
        Ok(Known { roles, tokens, policies })
    }

    fn logins_after(
        &self,
        visitor: &Visitor,
        after: Option<&str>,
    ) -> Result<(Listing, Option<String>), Failure> {
        let after = after.and_then(Accessor::parse);
        let listed = self.service_tokens.list(visitor.admin()?, after, PAGE_TOKENS)?;
        let mut logins: Vec<LoginRow> = listed.tokens.into_iter().map(login).collect();
        logins.sort_by_key(|login| std::cmp::Reverse(login.made_at));
        Ok((Listing::Logins(logins), listed.after.map(|after| after.to_string())))
    }
}

pub(crate) async fn show(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let known = page.known(&visitor)?;
    let [show, who, action, path, after] = call.query(["show", "who", "action", "path", "after"])?;
    let question = Question {
        who: who.unwrap_or_default(),
        action: action.unwrap_or_default(),
        path: path.unwrap_or_default(),
        known: names(&known),
    };
    let counts = ListingCounts {
        roles: known.roles.len() as u64,
        policies: known.policies.len() as u64,
        tokens: known.tokens.len() as u64,
        logins: page.service_tokens.count(visitor.admin()?)?,
        ..ListingCounts::default()
    };
    let (listing, after) = match show.as_deref() {
        Some("people") => (Listing::People(Vec::new()), None),
        Some("machines") => (Listing::Machines(Vec::new()), None),
        Some("roles") => (Listing::Roles(roles(&known)), None),
        Some("policies") => (Listing::Policies(known.policies.clone()), None),
        Some("logins") => page.logins_after(&visitor, after.as_deref())?,
        _ => tokens(&known, after.as_deref()),
    };
    let answer = match (question.who.as_str(), question.path.as_str()) {
        ("", _) | (_, "") => None,
        (who, _) if known.policies.iter().any(|name| name == who) => {
            Some(answer_of_policy(page, &visitor, &question)?)
        }
        _ => Some(answer(&known, &question)),
    };
    let answer = answer
        .map(|answer| if call.reads_without_token() { with_anybody(answer, &question) } else { answer });
    let frame = visitor.frame(call);
    screen(StatusCode::OK, &Access { frame, question, answer, listing, counts, after }, extent(&call.headers))
}

pub(crate) async fn revoke(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let form = visitor.form(call).await?;
    if let Some(text) = form.button("revoke_login") {
        call.audit.about(text);
        let accessor = Accessor::parse(text).ok_or(AppError::NotFound("no such token"))?;
        page.service_tokens.revoke_listed(visitor.admin()?, accessor, &mut call.audit).await?;
        return page.done(call, &Notice::new(Done::Revoked, "the token"), "/ui/access?show=logins");
    }
    let name = form.text("revoke");
    call.audit.about(name);
    let token = TokenName::parse(name).map_err(|_| AppError::NotFound("no such token"))?;
    page.tokens.revoke(visitor.admin()?, token, &mut call.audit).await?;
    page.done(call, &Notice::new(Done::Revoked, name), "/ui/access?show=tokens")
}

fn names(known: &Known) -> Vec<String> {
    let tokens = known.tokens.iter().map(|token| token.name.to_string());
    let roles = known.roles.iter().map(|role| role.name.to_string());
    let mut names: Vec<_> = tokens.chain(roles).chain(known.policies.iter().cloned()).collect();
    names.sort_unstable();
    names.dedup();
    names
}

fn roles(Known { roles, tokens, .. }: &Known) -> Vec<RoleRow> {
    let row = |role: &Role| RoleRow {
        name: role.name.to_string(),
        description: role.description.as_ref().map(|text| text.as_str().to_owned()).unwrap_or_default(),
        is_admin: role.is_admin,
        rules: role.rules.len() as u64,
        holders: tokens.iter().filter(|token| token.role == role.name).count() as u64,
    };
    roles.iter().map(row).collect()
}

fn tokens(known: &Known, after: Option<&str>) -> (Listing, Option<String>) {
    let left = known.tokens.iter().filter(|token| after.is_none_or(|after| token.name.as_str() > after));
    let mut left: Vec<&Token> = left.collect();
    let has_more = left.len() > PAGE_TOKENS;
    left.truncate(PAGE_TOKENS);
    let after = left.last().filter(|_| has_more).map(|token| token.name.to_string());
    let last_admin = last_admin(known);
    let row = |token: &&Token| TokenRow {
        name: token.name.to_string(),
        role: token.role.to_string(),
        used_at: token.last_used_at,
        ends_at: token.expires_at,
        from: token.allowed_ips.clone().unwrap_or_default(),
        may_revoke: true,
        is_last_admin: last_admin == Some(&token.name),
    };
    (Listing::Tokens(left.iter().map(row).collect()), after)
}

/// Returns the admin token's name if exactly one exists.
fn last_admin(Known { roles, tokens, .. }: &Known) -> Option<&TokenName> {
    let is_admin = |token: &&Token| roles.iter().any(|role| role.is_admin && role.name == token.role);
    let mut admins = tokens.iter().filter(is_admin);
    admins.next().filter(|_| admins.next().is_none()).map(|only| &only.name)
}

/// The answer where the vault asks readers for no token: then no rule is needed to read, nor is a name that is known.
fn with_anybody(answer: Answer, question: &Question) -> Answer {
    let is_read = question.operation() == Operation::Read;
    if !is_read || SecretName::parse(&question.path).is_err() {
        return answer;
    }
    let reasons = answer.reasons.into_iter().chain([Reason::Anybody]).collect();
    Answer { decision: Decision::Granted, reasons }
}

fn login(token: ServiceToken) -> LoginRow {
    let holder = session::holder_of(&token).unwrap_or(token.grant.display_name.as_str()).to_owned();
    let TokenGrant { accessor, policies, roles, created_at, path, expires_at, .. } = token.grant;
    LoginRow {
        accessor: accessor.to_string(),
        holder: if holder.is_empty() { accessor.to_string() } else { holder },
        roles: roles.iter().map(ToString::to_string).collect(),
        policies: policies.iter().map(ToString::to_string).collect(),
        made_by: path.as_str().to_owned(),
        made_at: created_at,
        ends_at: expires_at,
    }
}

/// Evaluates the access check against a single policy.
fn answer_of_policy(page: &Page, visitor: &Visitor, question: &Question) -> Result<Answer, Failure> {
    let operation = question.operation();
    let grants = match SecretName::parse(&question.path) {
        Ok(name) => page.policy_grants(visitor, &question.who, operation, &name)?,
        Err(_) => false,
    };
    let decision = if grants { Decision::Granted } else { Decision::NotGranted };
    Ok(Answer { decision, reasons: vec![Reason::Policy { name: question.who.clone(), grants }] })
}

/// Evaluates a role or token with the ACL engine that authorizes requests, and lists the matching rules.
fn answer(known: &Known, question: &Question) -> Answer {
    let token = known.tokens.iter().find(|token| token.name.as_str() == question.who);
    let role = token.map_or(question.who.as_str(), |token| token.role.as_str());
    let Some(role) = known.roles.iter().find(|known| known.name.as_str() == role) else {
        return Answer { decision: Decision::NobodyKnown, reasons: Vec::new() };
    };
    let operation = question.operation();
    let Ok(name) = SecretName::parse(&question.path) else {
        return Answer { decision: Decision::NotGranted, reasons: Vec::new() };
    };
    let grants = |role: &Role| Acl::compile(&[role], &[]).allows(operation, &name);
    let is_granted = grants(role);
    let addresses = token.and_then(|token| token.allowed_ips.as_ref());
    let mut reasons: Vec<Reason> = addresses
        .map(|ranges| Reason::Addresses { are_allowed: true, ranges: ranges.join(", ") })
        .into_iter()
        .collect();
    if role.is_admin {
        reasons.push(Reason::Admin { role: role.name.to_string() });
    } else {
        let rules = role.rules.iter().filter(|rule| {
            covers(rule.path.as_str(), name.as_str())
                && grants(&Role { rules: vec![(*rule).clone()], ..role.clone() })
        });
        reasons.extend(rules.map(|rule| Reason::Rule {
            role: role.name.to_string(),
            grants: true,
            action: if rule.action == Action::Any { "everything" } else { rule.action.as_str() }.to_owned(),
            path: rule.path.as_str().to_owned(),
            decides: false,
        }));
    }
    Answer { decision: if is_granted { Decision::Granted } else { Decision::NotGranted }, reasons }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use hyperion_vault_core::name::RoleName;
    use hyperion_vault_core::policy::{PathPattern, Rule};
    use hyperion_vault_core::time::Timestamp;

    use super::*;

    #[test]
    fn an_answer_names_the_rules_that_it_is_for() {
        let rule = |action, path| Rule { action, path: PathPattern::parse(path).unwrap() };
        let role = Role {
            name: RoleName::parse("shop").unwrap(),
            is_admin: false,
            rules: vec![
                rule(Action::Read, "shop/*"),
                rule(Action::Any, "shop/db"),
                rule(Action::Read, "ci/*"),
            ],
            ..Role::built_in(Timestamp::EPOCH).unwrap()
        };
        let known = Known { roles: vec![role], tokens: Vec::new(), policies: Vec::new() };
        let ask = |who: &str, action: &str, path: &str| {
            let [who, action, path] = [who, action, path].map(str::to_owned);
            let answer = answer(&known, &Question { who, action, path, known: Vec::new() });
            (answer.decision, answer.reasons.len())
        };
        assert_eq!(ask("shop", "read", "shop/db"), (Decision::Granted, 2));
        assert_eq!(ask("shop", "delete", "shop/x"), (Decision::NotGranted, 0));
        assert_eq!(ask("nobody", "read", "shop/x"), (Decision::NobodyKnown, 0));
    }

    #[test]
    fn without_a_token_anybody_reads_and_changes_nothing() {
        let ask = |action: &str, path: &str| {
            let [who, action, path] = ["shop", action, path].map(str::to_owned);
            let question = Question { who, action, path, known: Vec::new() };
            with_anybody(Answer { decision: Decision::NotGranted, reasons: Vec::new() }, &question)
        };
        let granted = Answer { decision: Decision::Granted, reasons: vec![Reason::Anybody] };
        assert_eq!(ask("read", "h/a"), granted);
        assert_eq!(ask("update", "h/a").decision, Decision::NotGranted);
        assert_eq!(ask("read", "//").decision, Decision::NotGranted);
    }
}
