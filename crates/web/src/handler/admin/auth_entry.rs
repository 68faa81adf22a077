//! `/ui/auth-entry?method=`: creates a user or login role, or with `kind=group` a group mapping. With `name=` it edits or
//! deletes one.

mod forms;
mod secret_ids;

use hyperion_vault_app::auth_settings::auth_name;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::mounts::MountChange;
use hyperion_vault_app::replica::request;
use hyperion_vault_audit::Action;
use hyperion_vault_core::auth::{
    self, AppRole, AuthKind, AuthMethod, AuthName, CertificateRole, Group, JwtRole, KubernetesRole,
    SettingName,
};
use hyperion_vault_core::policy::call;
use hyperion_vault_pipeline::Call;

use super::edits::Edits;
use super::links;
use crate::failure::{HandlerError, HandlerResult};
use crate::form::Form;
use crate::frontend::WebUi;
use crate::notice::{Notice, NoticeKind};
use crate::session::User;
use crate::view::{AdminPage, Input, Link};
use forms::{Assignable, Entry};

/// Creating the first user enables this method.
pub(crate) const USERPASS: &str = "userpass";

/// The entry that a request addresses.
struct Target {
    method: AuthName,
    is_enabled: bool,
    /// Empty for a new entry.
    name: String,
    /// The first row of the secret IDs.
    from: Option<String>,
}

pub(crate) async fn show(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    dispatch(ui, &user, None, call).await
}

pub(crate) async fn submit(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let form = user.form(call).await?;
    dispatch(ui, &user, Some(&form), call).await
}

async fn dispatch(ui: &WebUi, user: &User, form: Option<&Form>, call: &mut Call) -> HandlerResult {
    user.admin()?;
    let [path, kind, name, from] = call.query(["method", "kind", "name", "from"])?;
    let (path, name) = (path.unwrap_or_default(), name.unwrap_or_default());
    let enabled = ui.auth_methods.login(&path)?.map(|mount| mount.method);
    let target = Target { method: auth_name(&path)?, is_enabled: enabled.is_some(), name, from };
    match enabled.or((path == USERPASS).then_some(AuthMethod::UserPass)) {
        Some(AuthMethod::UserPass) => handle::<auth::User>(ui, user, &target, form, call).await,
        Some(AuthMethod::AppRole) => handle::<AppRole>(ui, user, &target, form, call).await,
        Some(AuthMethod::Jwt) if kind.is_some() => handle::<Group>(ui, user, &target, form, call).await,
        Some(AuthMethod::Jwt) => handle::<JwtRole>(ui, user, &target, form, call).await,
        Some(AuthMethod::Kubernetes) => handle::<KubernetesRole>(ui, user, &target, form, call).await,
        Some(AuthMethod::Certificate) => handle::<CertificateRole>(ui, user, &target, form, call).await,
        Some(AuthMethod::Token) | None => Err(AppError::NotFound("no such auth method").into()),
    }
}

impl Target {
    fn setting<S: auth::MethodSetting>(&self, name: &str) -> Result<SettingName<S>, AppError> {
        SettingName::parse(self.method.clone(), name)
            .map_err(|error| AppError::Invalid(format!("name {error}")))
    }

    fn read<S: Entry>(&self, ui: &WebUi, user: &User, name: &str) -> Result<Option<S>, AppError> {
        ui.auth_settings.read(&user.principal.permit(call::ReadSetting(self.setting::<S>(name)?))?)
    }

    fn page<S: Entry>(&self, ui: &WebUi, user: &User, call: &Call) -> Result<AdminPage, HandlerError> {
        let method = self.method.as_str();
        let parent = match S::KIND {
            AuthKind::User => links::tab("People", "people"),
            _ => Link::new(method, links::address("auth-method", &[("path", method)])),
        };
        let address = links::auth_entry(method, S::KIND == AuthKind::Group, &self.name);
        let mut page = AdminPage::new(user, call, parent, format!("New {}", S::NOUN), address);
        let roles = ui.roles.list(user.admin()?)?.into_iter().map(|role| role.name.to_string()).collect();
        let assignable = Assignable { roles, policies: ui.assignable_policies(user) };
        if self.name.is_empty() {
            let inputs = [vec![Input::text("name", "Name", "")], S::inputs(None, &assignable)].concat();
            page.add_form("", inputs, ("save", "Create"));
            return Ok(page);
        }
        let stored: S = self.read(ui, user, &self.name)?.ok_or(AppError::NotFound("no such user or role"))?;
        page.title.clone_from(&self.name);
        page.add_form("", S::inputs(Some(&stored), &assignable), ("save", "Save"));
        page.add_action(("delete", "Delete"), S::DELETION);
        if S::KIND == AuthKind::AppRole {
            secret_ids::add_blocks(ui, user, self, &mut page)?;
        }
        Ok(page)
    }
}

async fn handle<S: Entry>(
    ui: &WebUi,
    user: &User,
    target: &Target,
    form: Option<&Form>,
    call: &mut Call,
) -> HandlerResult {
    call.audit.set_name(&format!("{}/{}", target.method, target.name));
    let page = target.page::<S>(ui, user, call)?;
    let Some(form) = form else { return page.respond(call) };
    if S::KIND == AuthKind::AppRole && secret_ids::handles(form) {
        return secret_ids::submit(ui, user, target, (page, form), call).await;
    }
    let list = page.parent.address.clone().unwrap_or_default();
    if form.button("delete").is_some() {
        call.audit.set_action(Action::LoginSettingDelete, 303);
        let permit = user.principal.permit(call::DeleteSetting(target.setting::<S>(&target.name)?))?;
        ui.auth_settings.delete(&permit, &mut call.audit).await?;
        return ui.redirect_with_notice(call, &Notice::new(NoticeKind::Deleted, &target.name), &list);
    }
    let edits = Edits::new(&page, form, target.name.is_empty());
    let name = edits.text("name").unwrap_or_else(|| target.name.clone());
    match save::<S>(ui, user, (target, &name), &edits, call).await {
        Ok(()) => ui.redirect_with_notice(call, &Notice::new(NoticeKind::Saved, &name), &list),
        Err(error) => page.reject(error, edits, call),
    }
}

async fn save<S: Entry>(
    ui: &WebUi,
    user: &User,
    (target, name): (&Target, &str),
    edits: &Edits<'_>,
    call: &mut Call,
) -> Result<(), HandlerError> {
    edits.check()?;
    call.audit.set_name(&format!("{}/{name}", target.method));
    if target.name.is_empty() {
        // The API could not address such a user or role. Only a group's name comes from elsewhere.
        if S::KIND != AuthKind::Group && (name.contains('/') || matches!(name, "." | "..")) {
            return Err(AppError::Invalid("name must not contain a slash, or be . or ..".to_owned()).into());
        }
        if target.read::<S>(ui, user, name)?.is_some() {
            return Err(AppError::Conflict(format!("a {} with this name already exists", S::NOUN)).into());
        }
    }
    if !target.is_enabled {
        let permit = user.principal.permit(call::EnableAuthMethod(target.method.clone()))?;
        ui.auth_methods
            .enable(&permit, (AuthMethod::UserPass, false), &MountChange::default(), &mut call.audit)
            .await?;
        call.audit.restart();
    }
    let permit = ui.auth_settings.permit_write(&user.principal, target.setting::<S>(name)?)?;
    request::expect_revision(request::seen_revision());
    Ok(S::save(ui, &permit, edits, &mut call.audit).await?)
}
