//! The Access page: who and what has access, and the access check.

mod check;
mod tables;

use axum::http::StatusCode;
use hyperion_vault_app::access_review::{Grant, Scope, Subject, SubjectKind};
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::name::TokenName;
use hyperion_vault_core::policy::Role;
use hyperion_vault_core::service_token::{Accessor, ServiceToken, TokenGrant};
use hyperion_vault_core::token::Token;
use hyperion_vault_pipeline::Call;

use super::admin::links::{self, Area};
use crate::failure::{HandlerError, HandlerResult};
use crate::frontend::WebUi;
use crate::notice::{Notice, NoticeKind};
use crate::response::{render_mode, render_view};
use crate::session::{self, User};
use crate::view::{Access, AccessCheck, Link, Listing, LoginRow, RoleRow, Row, Tab, Table, TokenRow};

const PAGE_TOKENS: usize = 100;
/// The most names that the access check suggests.
const SUGGESTIONS_MAX: usize = 200;

/// The data behind the tabs.
struct Subjects {
    roles: Vec<Role>,
    /// Excludes revoked and expired tokens.
    tokens: Vec<Token>,
    all: Vec<Subject>,
    is_partial: bool,
}

impl WebUi {
    async fn load_subjects(&self, user: &User) -> Result<Subjects, AppError> {
        let roles = self.roles.list(user.admin()?)?;
        let mut tokens = self.tokens.list(user.admin()?)?;
        tokens.retain(|token| token.is_live(user.now));
        let directory = self.access_review.directory(user.admin()?, Scope::Configured).await?;
        Ok(Subjects { roles, tokens, all: directory.subjects, is_partial: directory.is_partial })
    }

    fn tabs(&self, user: &User, subjects: &Subjects) -> Result<Vec<Tab>, AppError> {
        let count = |kind| Some(subjects.all.iter().filter(|subject| subject.kind == kind).count() as u64);
        let tabs = [
            (true, "people", "People", count(SubjectKind::Person)),
            (true, "groups", "Groups", count(SubjectKind::Group)),
            (true, "machines", "Machines", count(SubjectKind::LoginRole)),
            (true, "roles", "Roles", count(SubjectKind::Role)),
            (user.manages(Area::Policies), "policies", "Policies", count(SubjectKind::Policy)),
            (true, "tokens", "Tokens", count(SubjectKind::Token)),
            (true, "logins", "Sessions", Some(self.service_tokens.count(user.admin()?)?)),
            (user.manages(Area::AuthMethods), "methods", "Auth methods", None),
            (user.manages(Area::Mounts), "mounts", "Mounts", None),
        ];
        Ok(tabs
            .into_iter()
            .filter(|tab| tab.0)
            .map(|(_, code, label, count)| Tab { code, label, count })
            .collect())
    }

    fn logins_after(
        &self,
        user: &User,
        subjects: &Subjects,
        after: Option<&str>,
    ) -> Result<(Listing, Option<String>), HandlerError> {
        let after = after.and_then(Accessor::parse);
        let listed = self.service_tokens.list(user.admin()?, after, PAGE_TOKENS)?;
        let mut logins: Vec<LoginRow> =
            listed.tokens.into_iter().map(|token| login(user, token, &subjects.all)).collect();
        logins.sort_by_key(|login| std::cmp::Reverse(login.created_at));
        Ok((Listing::Logins(logins), listed.after.map(|after| after.to_string())))
    }
}

pub(crate) async fn show(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let subjects = ui.load_subjects(&user).await?;
    let [show, subject, action, mount, path, after, from] =
        call.query(["show", "who", "action", "mount", "path", "after", "from"])?;
    let [subject, action, mount, path] =
        [subject, action, mount, path].map(|text| text.unwrap_or_default().trim().to_owned());
    let names = subjects.all.iter().map(|subject| subject.name.clone()).take(SUGGESTIONS_MAX).collect();
    let check = AccessCheck { subject, action, mount, path, subjects: names };
    let tabs = ui.tabs(&user, &subjects)?;
    let tab = tabs.iter().map(|tab| tab.code).find(|code| Some(*code) == show.as_deref()).unwrap_or("tokens");
    let table = |table: Table| (Listing::Table(table.paged(from.as_deref(), &links::tab_address(tab))), None);
    let of_kind = |kind| tables::subjects(ui, &user, &subjects.all, kind).map(table);
    let (listing, after) = match tab {
        "people" => of_kind(SubjectKind::Person)?,
        "groups" => of_kind(SubjectKind::Group)?,
        "machines" => of_kind(SubjectKind::LoginRole)?,
        "methods" => table(tables::auth_methods(ui)?),
        "mounts" => table(tables::mounts(ui, &user)?),
        "roles" => (Listing::Roles(roles(&subjects)), None),
        "policies" => table(policies(&user, &subjects)),
        "logins" => ui.logins_after(&user, &subjects, after.as_deref())?,
        _ => tokens(&subjects, after.as_deref()),
    };
    let result = check::run(ui, &user, &check, call.reads_without_token()).await?;
    let (frame, is_partial) = (user.frame(call), subjects.is_partial);
    render_view(
        StatusCode::OK,
        &Access { frame, check, result, tabs, tab, listing, is_partial, after },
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
            &Notice::new(NoticeKind::Revoked, "Token"),
            "/ui/access?show=logins",
        );
    }
    let name = form.text("revoke");
    call.audit.set_name(name);
    let token = TokenName::parse(name).map_err(|_| AppError::NotFound("no such token"))?;
    ui.tokens.revoke(user.admin()?, token, &mut call.audit).await?;
    ui.redirect_with_notice(call, &Notice::new(NoticeKind::Revoked, name), "/ui/access?show=tokens")
}

fn policies(user: &User, subjects: &Subjects) -> Table {
    let policies = subjects.all.iter().filter(|subject| subject.kind == SubjectKind::Policy);
    Table {
        title: "Policies",
        columns: &["Name"],
        rows: policies.map(|policy| Row::new(links::subject(user, policy), [])).collect(),
        empty: "",
        links: vec![Link::new("New policy", "/ui/new-policy")],
    }
}

fn roles(Subjects { roles, all, .. }: &Subjects) -> Vec<RoleRow> {
    let held: Vec<_> =
        all.iter().filter(|subject| subject.kind != SubjectKind::Role).flat_map(Subject::grants).collect();
    let row = |role: &Role| RoleRow {
        name: role.name.to_string(),
        description: role.description.as_ref().map(|text| text.as_str().to_owned()).unwrap_or_default(),
        is_admin: role.is_admin,
        rules: role.rules.len() as u64,
        holders: held.iter().filter(|grant| matches!(grant, Grant::Role(name) if *name == role.name)).count()
            as u64,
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

fn login(user: &User, token: ServiceToken, existing: &[Subject]) -> LoginRow {
    let holder = session::token_identity(&token).unwrap_or(token.grant.display_name.as_str()).to_owned();
    let actor =
        session::token_identity(&token).map_or_else(|| token.grant.accessor.to_string(), str::to_owned);
    let TokenGrant { accessor, policies, roles, created_at, path, expires_at, .. } = token.grant;
    let grants = roles.into_iter().map(Grant::Role).chain(policies.iter().cloned().map(Grant::Policy));
    LoginRow {
        accessor: accessor.to_string(),
        actor,
        holder: if holder.is_empty() { accessor.to_string() } else { holder },
        grants: links::existing(user, &grants.collect::<Vec<_>>(), existing),
        creation_path: path.as_str().to_owned(),
        created_at,
        expires_at,
    }
}
