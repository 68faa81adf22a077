//! The Access page: lists of tokens, roles and policies, and the access check.

use axum::http::StatusCode;
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::name::{SecretName, TokenName};
use hyperion_vault_core::policy::{Acl, Action, Operation, Role};
use hyperion_vault_core::service_token::{Accessor, ServiceToken, TokenGrant};
use hyperion_vault_core::token::Token;
use hyperion_vault_pipeline::Call;

use super::secret::covers;
use crate::failure::{HandlerError, HandlerResult};
use crate::frontend::WebUi;
use crate::notice::{Notice, NoticeKind};
use crate::response::{render_mode, render_view};
use crate::session::{self, User};
use crate::view::{
    Access, AccessCheck, AccessResult, Decision, Listing, ListingCounts, LoginRow, Reason, RoleRow, TokenRow,
};

const PAGE_TOKENS: usize = 100;

/// The roles, tokens and policies whose access can be checked.
struct Subjects {
    roles: Vec<Role>,
    /// Excludes revoked and expired tokens.
    tokens: Vec<Token>,
    policies: Vec<String>,
}

impl WebUi {
    fn load_subjects(&self, user: &User) -> Result<Subjects, AppError> {
        let roles = self.roles.list(user.admin()?)?;
        let mut tokens = self.tokens.list(user.admin()?)?;
        tokens.retain(|token| token.is_live(user.now));
        let policies = self.policy_names(user)?;
        Ok(Subjects { roles, tokens, policies })
    }

    fn logins_after(
        &self,
        user: &User,
        after: Option<&str>,
    ) -> Result<(Listing, Option<String>), HandlerError> {
        let after = after.and_then(Accessor::parse);
        let listed = self.service_tokens.list(user.admin()?, after, PAGE_TOKENS)?;
        let mut logins: Vec<LoginRow> = listed.tokens.into_iter().map(login).collect();
        logins.sort_by_key(|login| std::cmp::Reverse(login.created_at));
        Ok((Listing::Logins(logins), listed.after.map(|after| after.to_string())))
    }
}

pub(crate) async fn show(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let subjects = ui.load_subjects(&user)?;
    let [show, subject, action, path, after] = call.query(["show", "who", "action", "path", "after"])?;
    let check = AccessCheck {
        subject: subject.unwrap_or_default(),
        action: action.unwrap_or_default(),
        path: path.unwrap_or_default(),
        subjects: names(&subjects),
    };
    let counts = ListingCounts {
        roles: subjects.roles.len() as u64,
        policies: subjects.policies.len() as u64,
        tokens: subjects.tokens.len() as u64,
        logins: ui.service_tokens.count(user.admin()?)?,
        ..ListingCounts::default()
    };
    let (listing, after) = match show.as_deref() {
        Some("people") => (Listing::People(Vec::new()), None),
        Some("machines") => (Listing::Machines(Vec::new()), None),
        Some("roles") => (Listing::Roles(roles(&subjects)), None),
        Some("policies") => (Listing::Policies(subjects.policies.clone()), None),
        Some("logins") => ui.logins_after(&user, after.as_deref())?,
        _ => tokens(&subjects, after.as_deref()),
    };
    let result = match (check.subject.as_str(), check.path.as_str()) {
        ("", _) | (_, "") => None,
        (subject, _) if subjects.policies.iter().any(|name| name == subject) => {
            Some(check_policy(ui, &user, &check)?)
        }
        _ => Some(check_role(&subjects, &check)),
    };
    let result = result
        .map(|result| if call.reads_without_token() { with_tokenless_reads(result, &check) } else { result });
    let frame = user.frame(call);
    render_view(
        StatusCode::OK,
        &Access { frame, check, result, listing, counts, after },
        render_mode(&call.headers),
    )
}

pub(crate) async fn revoke(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let form = user.form(call).await?;
    if let Some(text) = form.button("revoke_login") {
        call.audit.set_name(text);
        let accessor = Accessor::parse(text).ok_or(AppError::NotFound("no such token"))?;
        ui.service_tokens.revoke_listed(user.admin()?, accessor, &mut call.audit).await?;
        return ui.redirect_with_notice(
            call,
            &Notice::new(NoticeKind::Revoked, "the token"),
            "/ui/access?show=logins",
        );
    }
    let name = form.text("revoke");
    call.audit.set_name(name);
    let token = TokenName::parse(name).map_err(|_| AppError::NotFound("no such token"))?;
    ui.tokens.revoke(user.admin()?, token, &mut call.audit).await?;
    ui.redirect_with_notice(call, &Notice::new(NoticeKind::Revoked, name), "/ui/access?show=tokens")
}

fn names(subjects: &Subjects) -> Vec<String> {
    let tokens = subjects.tokens.iter().map(|token| token.name.to_string());
    let roles = subjects.roles.iter().map(|role| role.name.to_string());
    let mut names: Vec<_> = tokens.chain(roles).chain(subjects.policies.iter().cloned()).collect();
    names.sort_unstable();
    names.dedup();
    names
}

fn roles(Subjects { roles, tokens, .. }: &Subjects) -> Vec<RoleRow> {
    let row = |role: &Role| RoleRow {
        name: role.name.to_string(),
        description: role.description.as_ref().map(|text| text.as_str().to_owned()).unwrap_or_default(),
        is_admin: role.is_admin,
        rules: role.rules.len() as u64,
        holders: tokens.iter().filter(|token| token.role == role.name).count() as u64,
    };
    roles.iter().map(row).collect()
}

fn tokens(subjects: &Subjects, after: Option<&str>) -> (Listing, Option<String>) {
    let left = subjects.tokens.iter().filter(|token| after.is_none_or(|after| token.name.as_str() > after));
    let mut left: Vec<&Token> = left.collect();
    let has_more = left.len() > PAGE_TOKENS;
    left.truncate(PAGE_TOKENS);
    let after = left.last().filter(|_| has_more).map(|token| token.name.to_string());
    let last_admin = last_admin(subjects);
    let row = |token: &&Token| TokenRow {
        name: token.name.to_string(),
        role: token.role.to_string(),
        used_at: token.last_used_at,
        expires_at: token.expires_at,
        from: token.allowed_ips.clone().unwrap_or_default(),
        may_revoke: true,
        is_last_admin: last_admin == Some(&token.name),
    };
    (Listing::Tokens(left.iter().map(row).collect()), after)
}

/// Returns the admin token's name if exactly one exists.
fn last_admin(Subjects { roles, tokens, .. }: &Subjects) -> Option<&TokenName> {
    let is_admin = |token: &&Token| roles.iter().any(|role| role.is_admin && role.name == token.role);
    let mut admins = tokens.iter().filter(is_admin);
    admins.next().filter(|_| admins.next().is_none()).map(|only| &only.name)
}

/// Adjusts the result for `VAULT_READ_AUTH=none`, which allows reads regardless of identity and rules.
fn with_tokenless_reads(result: AccessResult, check: &AccessCheck) -> AccessResult {
    let is_read = check.operation() == Operation::Read;
    if !is_read || SecretName::parse(&check.path).is_err() {
        return result;
    }
    let reasons = result.reasons.into_iter().chain([Reason::Tokenless]).collect();
    AccessResult { decision: Decision::Granted, reasons }
}

fn login(token: ServiceToken) -> LoginRow {
    let holder = session::token_identity(&token).unwrap_or(token.grant.display_name.as_str()).to_owned();
    let TokenGrant { accessor, policies, roles, created_at, path, expires_at, .. } = token.grant;
    LoginRow {
        accessor: accessor.to_string(),
        holder: if holder.is_empty() { accessor.to_string() } else { holder },
        roles: roles.iter().map(ToString::to_string).collect(),
        policies: policies.iter().map(ToString::to_string).collect(),
        creation_path: path.as_str().to_owned(),
        created_at,
        expires_at,
    }
}

/// Evaluates the access check against a single policy.
fn check_policy(ui: &WebUi, user: &User, check: &AccessCheck) -> Result<AccessResult, HandlerError> {
    let operation = check.operation();
    let grants = match SecretName::parse(&check.path) {
        Ok(name) => ui.policy_grants(user, &check.subject, operation, &name)?,
        Err(_) => false,
    };
    let decision = if grants { Decision::Granted } else { Decision::NotGranted };
    Ok(AccessResult { decision, reasons: vec![Reason::Policy { name: check.subject.clone(), grants }] })
}

/// Evaluates a role or token with the ACL engine that authorizes requests, and lists the matching rules.
fn check_role(subjects: &Subjects, check: &AccessCheck) -> AccessResult {
    let token = subjects.tokens.iter().find(|token| token.name.as_str() == check.subject);
    let role = token.map_or(check.subject.as_str(), |token| token.role.as_str());
    let Some(role) = subjects.roles.iter().find(|subjects| subjects.name.as_str() == role) else {
        return AccessResult { decision: Decision::UnknownSubject, reasons: Vec::new() };
    };
    let operation = check.operation();
    let Ok(name) = SecretName::parse(&check.path) else {
        return AccessResult { decision: Decision::NotGranted, reasons: Vec::new() };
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
    AccessResult { decision: if is_granted { Decision::Granted } else { Decision::NotGranted }, reasons }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use hyperion_vault_core::name::RoleName;
    use hyperion_vault_core::policy::{PathPattern, Rule};
    use hyperion_vault_core::time::Timestamp;

    use super::*;

    #[test]
    fn access_check_lists_matching_rules() {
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
        let subjects = Subjects { roles: vec![role], tokens: Vec::new(), policies: Vec::new() };
        let evaluate = |subject: &str, action: &str, path: &str| {
            let [subject, action, path] = [subject, action, path].map(str::to_owned);
            let result = check_role(&subjects, &AccessCheck { subject, action, path, subjects: Vec::new() });
            (result.decision, result.reasons.len())
        };
        assert_eq!(evaluate("shop", "read", "shop/db"), (Decision::Granted, 2));
        assert_eq!(evaluate("shop", "delete", "shop/x"), (Decision::NotGranted, 0));
        assert_eq!(evaluate("nobody", "read", "shop/x"), (Decision::UnknownSubject, 0));
    }

    #[test]
    fn tokenless_access_allows_only_reads() {
        let evaluate = |action: &str, path: &str| {
            let [subject, action, path] = ["shop", action, path].map(str::to_owned);
            let check = AccessCheck { subject, action, path, subjects: Vec::new() };
            with_tokenless_reads(AccessResult { decision: Decision::NotGranted, reasons: Vec::new() }, &check)
        };
        let granted = AccessResult { decision: Decision::Granted, reasons: vec![Reason::Tokenless] };
        assert_eq!(evaluate("read", "h/a"), granted);
        assert_eq!(evaluate("update", "h/a").decision, Decision::NotGranted);
        assert_eq!(evaluate("read", "//").decision, Decision::NotGranted);
    }
}
