//! `/ui/person?name=`: a person's rights, and the buttons that disable, enable and offboard them.

use hyperion_vault_app::access_review::{Scope, Subject};
use hyperion_vault_app::people::Offboarded;
use hyperion_vault_audit::Action;
use hyperion_vault_core::auth::AuthMethod;
use hyperion_vault_pipeline::Call;

use super::links::{self, Area};
use crate::display;
use crate::failure::{HandlerError, HandlerResult};
use crate::frontend::WebUi;
use crate::notice::{Notice, NoticeKind};
use crate::response::secret_url;
use crate::session::User;
use crate::view::{AdminPage, Block, Link, Row, Table};

async fn requested(ui: &WebUi, user: &User, call: &mut Call) -> Result<(Subject, AdminPage), HandlerError> {
    let [name] = call.query(["name"])?.map(Option::unwrap_or_default);
    call.audit.set_name(&name);
    let person = ui.people.find(&user.principal, &name).await?;
    let address = links::address("person", &[("name", &person.name)]);
    let page = AdminPage::new(user, call, links::tab("People", "people"), &person.name, address);
    Ok((person, page))
}

pub(crate) async fn show(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let (person, mut page) = requested(ui, &user, call).await?;
    let existing = ui.access_review.directory(user.admin()?, Scope::RolesAndPolicies).await?.subjects;
    let group = |name: String| Link {
        address: user.manages(Area::Groups).then(|| links::address("group", &[("name", &name)])),
        text: name,
    };
    let checked = links::address("access", &[("show", "people"), ("who", &person.name)]);
    let activity = links::address("audit", &[("actor", &person.name)]);
    page.blocks.push(Block::Facts(vec![
        ("Status", vec![Link::plain(if person.is_disabled() { "disabled" } else { "active" })]),
        ("Signs in with", vec![Link::plain(&person.description)]),
        ("Groups", person.groups().into_iter().map(group).collect()),
        ("Roles and policies", links::grants(&user, &person, &existing)),
        ("Review", vec![Link::new("Check access", checked), Link::new("Audit records", activity)]),
    ]));
    match &person.method {
        Some((method, AuthMethod::UserPass)) if user.manages(Area::AuthMethods) => {
            page.links
                .push(Link::new("Edit user", links::auth_entry(method.as_str(), false, person.short_name())));
        }
        Some((_, AuthMethod::Jwt)) => {
            let text = "Each sign-in also gets the roles and policies that are mapped to the person's groups at the identity \
                        provider. Check access to see those of their current sessions.";
            page.blocks.push(Block::Text(text.to_owned()));
        }
        _ => {}
    }
    if person.is_disabled() {
        page.add_action(
            ("enable", "Enable"),
            "They can sign in again, and tokens that were not revoked work again.",
        );
    }
    if user.principal.entity.as_ref().is_none_or(|own| Some(own.id) != person.id) {
        if !person.is_disabled() {
            page.add_action(
                ("disable", "Disable"),
                "Their sign-ins and tokens are refused until you enable them.",
            );
        }
        let effect =
            "This disables them, revokes their tokens, and lists the secrets that you should change.";
        page.add_action(("offboard", "Offboard"), effect);
    }
    page.respond(call)
}

pub(crate) async fn submit(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let form = user.form(call).await?;
    let (person, mut page) = requested(ui, &user, call).await?;
    if form.button("offboard").is_some() {
        call.audit.set_action(Action::PersonOffboard, 200);
        let offboarded = ui.people.offboard(&user.principal, &person, &mut call.audit).await?;
        page.blocks = report(&page, offboarded);
        return page.respond(call);
    }
    let is_disabled = form.button("enable").is_none();
    if !is_disabled {
        call.audit.set_action(Action::PersonEnable, 303);
    }
    ui.people.set_disabled(&user.principal, &person, is_disabled, &mut call.audit).await?;
    let done = if is_disabled { NoticeKind::Disabled } else { NoticeKind::Enabled };
    ui.redirect_with_notice(call, &Notice::new(done, &person.name), &page.address)
}

fn report(page: &AdminPage, Offboarded { name, revoked_tokens, exposure }: Offboarded) -> Vec<Block> {
    let revoked = display::pluralize(revoked_tokens, "token");
    let mut blocks = vec![Block::Text(format!("{name} is disabled. Revoked: {revoked}."))];
    blocks.extend(exposure.unreachable.iter().map(|node| {
        Block::Warning(format!(
            "Node {node} did not respond, so its audit records are missing. Offboard again later."
        ))
    }));
    if exposure.is_partial {
        blocks.push(Block::Warning(
            "The audit logs are too long to search completely. Older reads are missing.".to_owned(),
        ));
    }
    if !exposure.tokens.is_empty() {
        blocks.push(Block::Warning(format!(
            "They created tokens that are still valid: {}.",
            exposure.tokens.join(", ")
        )));
    }
    let rows = exposure.secrets.into_iter().map(|secret| {
        let address = (!secret.is_missing).then(|| secret_url(&secret.mount, &secret.name));
        let state = if secret.is_missing { "moved or deleted since" } else { "unchanged" };
        Row::new(
            Link { text: secret.name, address },
            [secret.mount + "/", page.frame.at(&secret.at), state.to_owned()],
        )
    });
    blocks.push(Block::Table(Table {
        title: "Secrets to change",
        columns: &["Secret", "Mount", "Last read or written", "State"],
        rows: rows.collect(),
        empty: "The audit log shows no secret that they read or wrote and that has not changed since.",
        links: Vec::new(),
    }));
    blocks
}
