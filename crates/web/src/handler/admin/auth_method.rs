//! `/ui/auth-method`: enables an auth method. With `?path=` it lists the method's roles or users, and edits or disables it.

use hyperion_vault_app::access_review::{Scope, SubjectKind};
use hyperion_vault_app::auth_settings::auth_name;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::mounts::MountChange;
use hyperion_vault_app::replica::request;
use hyperion_vault_audit::Action;
use hyperion_vault_core::auth::{AuthMethod, AuthName};
use hyperion_vault_core::policy::call::{self, TuneRoute};
use hyperion_vault_pipeline::Call;

use super::edits::Edits;
use super::{links, method_config};
use crate::failure::{HandlerError, HandlerResult};
use crate::form::Form;
use crate::frontend::WebUi;
use crate::notice::{Notice, NoticeKind};
use crate::session::User;
use crate::view::{AdminPage, Block, Input, Link, Row, Table};

const TYPES: [(&str, &str, AuthMethod); 6] = [
    ("userpass", "Username and password", AuthMethod::UserPass),
    ("oidc", "Single sign-on (OIDC)", AuthMethod::Jwt),
    ("jwt", "JWT", AuthMethod::Jwt),
    ("kubernetes", "Kubernetes", AuthMethod::Kubernetes),
    ("approle", "AppRole", AuthMethod::AppRole),
    ("cert", "Client certificate", AuthMethod::Certificate),
];

/// The path and type of an enabled method.
type Target = Option<(AuthName, AuthMethod)>;

async fn requested(ui: &WebUi, user: &User, call: &mut Call) -> Result<(Target, AdminPage), HandlerError> {
    let permit = user.admin()?;
    let [path, from] = call.query(["path", "from"])?;
    let path = path.unwrap_or_default();
    let address = links::address("auth-method", &[("path", &path)]);
    let mut page =
        AdminPage::new(user, call, links::tab("Auth methods", "methods"), "New auth method", address);
    if path.is_empty() {
        let inputs = vec![
            Input::select("type", "Type", &TYPES.map(|(name, label, _)| (name, label)), "userpass"),
            Input::text("path", "Path", "").hint("Clients log in at auth/PATH. It defaults to the type."),
            Input::text("description", "Description", ""),
        ];
        page.add_form("", inputs, ("save", "Enable"));
        return Ok((None, page));
    }
    call.audit.set_name(&path);
    let mount = ui.auth_methods.login(&path)?.ok_or(AppError::NotFound("no such auth method"))?;
    let (name, method) = (auth_name(&path)?, mount.method);
    page.title = format!("{path}/");
    if method != AuthMethod::Token {
        let subjects = ui.access_review.directory(permit, Scope::Configured).await?.subjects;
        let is_listed = |kind| kind != SubjectKind::Person || method == AuthMethod::UserPass;
        let own =
            subjects.iter().filter(|subject| subject.method.as_ref().is_some_and(|(own, _)| *own == name));
        let rows = own.filter(|subject| is_listed(subject.kind) && subject.kind != SubjectKind::Machine).map(
            |subject| {
                let address =
                    links::auth_entry(&path, subject.kind == SubjectKind::Group, subject.short_name());
                let mut row =
                    Row::new(Link::new(subject.short_name(), address), [subject.description.clone()]);
                row.cells.push(links::grants(user, subject, &subjects));
                row
            },
        );
        let (title, new) = if method == AuthMethod::UserPass {
            ("Users", "New user")
        } else {
            ("Login roles", "New login role")
        };
        let mapping = (method == AuthMethod::Jwt)
            .then(|| Link::new("New group mapping", links::auth_entry(&path, true, "")));
        let table = Table {
            title,
            columns: &["Name", "Logs in with", "Roles and policies"],
            rows: rows.collect(),
            empty: "Nobody can log in with this method yet.",
            links: [Link::new(new, links::auth_entry(&path, false, ""))].into_iter().chain(mapping).collect(),
        };
        page.blocks.push(Block::Table(table.paged(from.as_deref(), &page.address)));
        let effect =
            "Its users, login roles and configuration are deleted permanently, and its tokens stop working.";
        page.add_action(("disable", "Disable"), effect);
    }
    if let Some(inputs) = method_config::inputs(ui, user, &name, method)? {
        page.add_form("Configuration", inputs, ("configure", "Save configuration"));
    }
    let inputs = vec![
        Input::text("description", "Description", mount.description.as_str()),
        Input::ttl("ttl", "Default token lifetime", mount.default_ttl, "server default"),
        Input::ttl("max_ttl", "Maximum token lifetime", mount.max_ttl, "server default"),
    ];
    page.add_form("Settings", inputs, ("save", "Save settings"));
    Ok((Some((name, method)), page))
}

pub(crate) async fn show(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    requested(ui, &user, call).await?.1.respond(call)
}

pub(crate) async fn submit(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let form = user.form(call).await?;
    let (target, page) = requested(ui, &user, call).await?;
    let edits = Edits::new(&page, &form, target.is_none());
    match apply(ui, &user, target, (&form, &edits), call).await {
        Ok((done @ NoticeKind::Disabled, path)) => {
            ui.redirect_with_notice(call, &Notice::new(done, path.as_str()), &links::tab_address("methods"))
        }
        Ok((done, path)) => {
            let address = links::address("auth-method", &[("path", path.as_str())]);
            ui.redirect_with_notice(call, &Notice::new(done, path.as_str()), &address)
        }
        Err(error) => page.reject(error, edits, call),
    }
}

async fn apply(
    ui: &WebUi,
    user: &User,
    target: Target,
    (form, edits): (&Form, &Edits<'_>),
    call: &mut Call,
) -> Result<(NoticeKind, AuthName), HandlerError> {
    let (caller, audit) = (&user.principal, &mut call.audit);
    edits.check()?;
    let (default_ttl, max_ttl) = (edits.seconds("ttl")?, edits.seconds("max_ttl")?);
    let change =
        MountChange { default_ttl, max_ttl, description: edits.description()?, ..MountChange::default() };
    let Some((path, method)) = target else {
        let chosen = TYPES.into_iter().find(|(name, ..)| *name == edits.value("type"));
        let (name, _, method) = chosen.ok_or_else(|| AppError::Invalid("choose a type".to_owned()))?;
        let path = auth_name(
            Some(edits.value("path").trim_matches('/')).filter(|path| !path.is_empty()).unwrap_or(name),
        )?;
        audit.set_action(Action::MountEnable, 303);
        audit.set_name(path.as_str());
        let permit = caller.permit(call::EnableAuthMethod(path.clone()))?;
        ui.auth_methods.enable(&permit, (method, name == "oidc"), &change, audit).await?;
        return Ok((NoticeKind::Enabled, path));
    };
    if form.button("disable").is_some() {
        audit.set_action(Action::MountDisable, 303);
        ui.auth_methods.disable(&caller.permit(call::DisableAuthMethod(path.clone()))?, audit).await?;
        return Ok((NoticeKind::Disabled, path));
    }
    if form.button("configure").is_some() {
        request::expect_revision(request::seen_revision());
        audit.set_action(Action::LoginSettingWrite, 303);
        method_config::save(ui, user, (&path, method), edits, audit).await?;
    } else {
        let permit = caller.permit(call::TuneAuthMethod((TuneRoute::Auth, path.clone())))?;
        ui.auth_methods.tune(&permit, &change, audit).await?;
    }
    Ok((NoticeKind::Saved, path))
}
