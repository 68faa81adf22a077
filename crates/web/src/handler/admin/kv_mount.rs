//! `/ui/kv-mount`: enables a KV or engine mount. With `?path=` it edits, moves or disables one, and with `?deleted=ID` it
//! restores or deletes a disabled one.

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::mounts::{Disabled, KvMountChange, MountChange, NewKvMount};
use hyperion_vault_app::state::replica::request;
use hyperion_vault_audit::{Action, AuditContext};
use hyperion_vault_core::auth::KvMount;
use hyperion_vault_core::mount::{KvVersion, Mount, MountPath};
use hyperion_vault_core::policy::{Permit, call};
use hyperion_vault_pipeline::Call;

use super::edits::Edits;
use super::links;
use crate::failure::{HandlerError, HandlerResult};
use crate::form::Form;
use crate::frontend::WebUi;
use crate::notice::{Notice, NoticeKind};
use crate::response::secret_url;
use crate::session::User;
use crate::view::{AdminPage, Block, Input, Link, LinkStyle, Panel};

const KV: &str = "kv";
const VERSIONS: [(&str, &str); 2] = [("2", "2: keeps versions"), ("1", "1: keeps only the current value")];

enum Target {
    New,
    Enabled(Mount),
    Disabled(Box<KvMount>),
}

fn requested(ui: &WebUi, user: &User, call: &mut Call) -> Result<(Target, AdminPage), HandlerError> {
    const MISSING: AppError = AppError::NO_SUCH_MOUNT;
    user.admin()?;
    let [path, deleted] = call.query(["path", "deleted"])?.map(Option::unwrap_or_default);
    let address = links::address("kv-mount", &[("path", &path), ("deleted", &deleted)]);
    let mut page = AdminPage::new(user, call, links::tab("Mounts", "mounts"), "New mount", address);
    if !deleted.is_empty() {
        let all = ui.secret_mounts.deleted(&user.principal.permit(call::ListDeletedMounts(()))?)?;
        let mount = all.into_iter().find(|mount| hex::encode(mount.id) == deleted).ok_or(MISSING)?;
        page.title = format!("{}/", mount.path);
        let purge_at = mount.purge_at.filter(|at| *at < KvMount::NEVER);
        let until = purge_at.map_or_else(|| "when you delete it".to_owned(), |at| page.frame.until(&at));
        let content = if mount.engine.is_some() { "keys and settings" } else { "secrets" };
        page.blocks
            .push(Block::Text(format!("This mount is disabled. Its {content} will be purged {until}.")));
        page.add_form("", vec![Input::text("path", "Path", mount.path.as_str())], ("restore", "Restore"));
        page.add_action(
            ("delete", "Delete"),
            format!("Its {content} and all their versions are deleted permanently."),
        );
        return Ok((Target::Disabled(Box::new(mount)), page));
    }
    if path.is_empty() {
        page.add_form("", new_mount_inputs(ui), ("save", "Create"));
        return Ok((Target::New, page));
    }
    let mount = ui.secret_mounts.any_at(&path)?.ok_or(MISSING)?;
    describe(ui, user, &mount, &mut page)?;
    Ok((Target::Enabled(mount), page))
}

fn new_mount_inputs(ui: &WebUi) -> Vec<Input> {
    let engines = ui.engines.mountable_kinds();
    let types: Vec<_> = [KV].into_iter().chain(engines).map(|kind| (kind, kind)).collect();
    vec![
        Input::text("path", "Path", "")
            .hint("Such as kv, team/kv or transit. Roles and policies refer to it."),
        Input::select("type", "Type", &types, KV),
        Input::select("version", "KV version", &VERSIONS, "2").hint("Only for the type kv."),
        Input::text("description", "Description", ""),
    ]
}

fn describe(ui: &WebUi, user: &User, mount: &Mount, page: &mut AdminPage) -> Result<(), AppError> {
    let is_engine = ui.secret_mounts.engine_containing(mount.path())?.is_some();
    page.title = format!("{}/", mount.path());
    if !is_engine {
        page.links.push(Link::new("Secrets", secret_url(mount.path(), "")));
    } else if user.principal.can_see_mount(mount.path()) {
        page.links.push(Link::new("Open", links::engine(mount.path())));
    }
    let rule = Link::plain(format!("read:/{}/*", mount.path())).styled(LinkStyle::Code);
    let items = vec![
        (rule, "a role's rule for reading all of it".to_owned()),
        (links::tab("Roles and policies", "permissions"), String::new()),
    ];
    page.blocks.push(Block::Aside(Panel { title: "Granting access", items }));
    let description = ui.secret_mounts.settings(mount)?.description.unwrap_or_default();
    let mut inputs = vec![Input::text("description", "Description", description.as_str())];
    if !is_engine && mount.version() == KvVersion::V1 {
        let hint = "An upgrade cannot be undone, and changes the paths that clients and policies use.";
        inputs.push(Input::select("version", "KV version", &VERSIONS, "1").hint(hint));
    }
    page.add_form("", inputs, ("save", "Save"));
    if !mount.is_built_in() {
        let path = Input::text("path", "New path", mount.path())
            .hint("Roles, policies, clients and the addresses in certificates are not updated.");
        page.add_form("Move", vec![path], ("move", "Move"));
        let consequence = match is_engine {
            true => "It can no longer be used, and its leases are revoked.",
            false => "Its secrets can no longer be read.",
        };
        page.add_action(
            ("disable", "Disable"),
            format!("{consequence} You can restore it until it is purged."),
        );
    }
    Ok(())
}

pub(crate) async fn show(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    requested(ui, &user, call)?.1.respond(call)
}

pub(crate) async fn submit(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let form = user.form(call).await?;
    let (target, page) = requested(ui, &user, call)?;
    let edits = Edits::new(&page, &form, matches!(target, Target::New));
    match apply(ui, &user, target, (&form, &edits), call).await {
        Ok(done) => {
            let engine = ui.engines.select(&user.principal, edits.value("path")).ok();
            let next = match engine.filter(|_| done == NoticeKind::Created) {
                Some(engine) => links::engine(&engine.path),
                None => links::tab_address("mounts"),
            };
            ui.redirect_with_notice(call, &Notice::new(done, "Mount"), &next)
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
) -> Result<NoticeKind, HandlerError> {
    let caller = &user.principal;
    let audit = &mut call.audit;
    let mounts = &ui.secret_mounts;
    let path = || MountPath::parse(edits.value("path")).map_err(|error| AppError::Invalid(error.to_string()));
    edits.check()?;
    let settings = KvMountChange {
        tuning: MountChange { description: edits.description()?, ..MountChange::default() },
        options: Vec::from_iter(edits.text("version").map(|version| ("version".to_owned(), version))),
    };
    let mut record = |action, name: &str| {
        audit.set_action(action, 303);
        audit.set_name(name);
    };
    Ok(match target {
        Target::New => {
            let path = path()?;
            record(Action::MountEnable, path.as_str());
            enable(
                ui,
                &caller.permit(call::EnableMount(path.as_str()))?,
                edits.value("type"),
                settings,
                audit,
            )
            .await?;
            NoticeKind::Created
        }
        Target::Enabled(mount) if form.button("disable").is_some() => {
            record(Action::MountDisable, mount.path());
            let permit = caller.permit(call::DisableMount(mount.path()))?;
            if let Disabled::Unfinished(message) = ui.engines.disable(&permit, audit).await? {
                request::notify(message);
            }
            NoticeKind::Disabled
        }
        Target::Enabled(mount) if form.button("move").is_some() => {
            record(Action::MountMove, mount.path());
            mounts.remount(&caller.permit(call::MoveMount((mount, path()?)))?, audit).await?;
            NoticeKind::Moved
        }
        Target::Enabled(mount) => {
            record(Action::MountUpdate, mount.path());
            mounts.tune(&caller.permit(call::TuneMount(mount))?, &settings, audit).await?;
            NoticeKind::Saved
        }
        Target::Disabled(mount) if form.button("delete").is_some() => {
            record(Action::MountDestroy, mount.path.as_str());
            mounts.destroy(&caller.permit(call::DestroyMount(mount.id))?, audit).await?;
            NoticeKind::Deleted
        }
        Target::Disabled(mount) => {
            record(Action::MountRecover, mount.path.as_str());
            mounts.recover(&caller.permit(call::RecoverMount(mount.id))?, Some(&path()?), audit).await?;
            NoticeKind::Undeleted
        }
    })
}

async fn enable(
    ui: &WebUi,
    permit: &Permit<call::EnableMount<'_>>,
    kind: &str,
    settings: KvMountChange,
    audit: &mut AuditContext,
) -> Result<(), AppError> {
    // A form from before an upgrade has no type.
    if kind.is_empty() || kind == KV {
        ui.secret_mounts.enable(permit, &NewKvMount { is_generic: false, settings }, audit).await?;
        return Ok(());
    }
    let engine =
        ui.engines.of_kind(kind).ok_or_else(|| AppError::Invalid("unknown mount type".to_owned()))?;
    ui.engines.enable(permit, engine, &KvMountChange { options: Vec::new(), ..settings }, audit).await
}
