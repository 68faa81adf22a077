//! Handlers for a secret's page: reveal, copy, download, delete, roll back and rotate.

use axum::http::StatusCode;
use axum::http::header::ACCEPT;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::{ExpectedVersion, ListedVersion, OpenedSecret, SecretChange};
use hyperion_vault_audit::{Action as AuditAction, Outcome, Query, Record};
use hyperion_vault_core::history::{VersionState, VersionsMax};
use hyperion_vault_core::name::{Author, SecretName};
use hyperion_vault_core::policy::{Action, Operation, Role};
use hyperion_vault_core::secret::{Secret, SecretFormat, SecretId, SecretKind, VersionNumber};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_pipeline::Call;
use hyperion_vault_pipeline::query::parse_number;

use super::secret_name;
use crate::display;
use crate::failure::{HandlerError, HandlerResult};
use crate::form::Form;
use crate::frontend::WebUi;
use crate::html::RenderMode;
use crate::listing::rotation_status;
use crate::notice::{Notice, NoticeKind};
use crate::payload::{self, Open, content, masked, value_format};
use crate::response::{self, render_mode, render_view, secret_url};
use crate::session::User;
use crate::view::{
    self, Content, Deletion, Difference, Lazy, Reader, Reads, Reveal, SecretPermissions, SecretRead,
    SecretReads, ValueFragment, Version, VersionOrigin,
};

/// Maximum number of policies evaluated for a secret's list of readers.
const POLICIES_MAX: usize = 200;
/// Maximum number of audit records searched per name for recent reads.
const READ_RECORDS_MAX: usize = 500;
const READERS_MAX: usize = 5;
/// Maximum number of names followed through renames, including the current name.
const NAMES_MAX: usize = 4;
const SEE_OTHER: u16 = 303;

/// The values and version diff to display.
struct DisplayedValues {
    content: Content,
    difference: Option<Difference>,
}

pub(crate) async fn show(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let name = secret_name(call)?;
    let [compare] = call.query(["compare"])?;
    let compare = compare.as_deref().and_then(parse_number).map(VersionNumber::new);
    let (secret, is_readable) = match ui.secrets.find(&user.principal, Operation::Describe, &name) {
        Ok(found) => (found.secret, found.is_readable),
        Err(missing) => return show_deleted(ui, &user, &name, missing, call).await,
    };
    let may_read = call.is_read_address_allowed() && user.may(Action::Read, &name);
    let mut seen = DisplayedValues { content: masked(secret.format), difference: None };
    // Listing keys or comparing versions requires decryption, although no value is displayed.
    if may_read && is_readable && (secret.format == SecretFormat::Map || compare.is_some()) {
        call.audit.detail("compared or listed on the server; no values revealed");
        match read_secret(ui, &user, &name, None, call).await {
            Ok(current) => {
                seen.content = content(&current.payload, Open::None)?;
                seen.difference = difference(ui, &user, &current, compare, false, call).await?;
            }
            // Still display the metadata if the KMS is unavailable.
            Err(HandlerError::Request(error)) if error.status().is_server_error() => {}
            Err(other) => return Err(other),
        }
    }
    let secret = ui.secret_view(&user, &secret, seen, call)?;
    render_view(StatusCode::OK, &secret, render_mode(&call.headers))
}

async fn show_deleted(
    ui: &WebUi,
    user: &User,
    name: &SecretName,
    missing: AppError,
    call: &mut Call,
) -> HandlerResult {
    let deleted = ui.list_deleted(user, name.as_str()).await?;
    let secret = deleted.into_iter().find(|secret| secret.name.visible() == *name).ok_or(missing)?;
    let seen = DisplayedValues { content: masked(secret.format), difference: None };
    let mut shown = ui.secret_view(user, &secret, seen, call)?;
    shown.deletion = secret.hidden.as_ref().map(|hidden| Deletion {
        id: hex::encode(secret.id.as_bytes()),
        at: hidden.since,
        by: hidden.by.as_ref().map(|by| display::actor(by.as_str()).to_owned()).unwrap_or_default(),
        purge_at: hidden.until,
    });
    render_view(StatusCode::OK, &shown, render_mode(&call.headers))
}

pub(crate) async fn submit(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let name = secret_name(call)?;
    let form = user.form(call).await?;
    if let Some(key) = form.button("copy") {
        return copy(ui, &user, &name, key, call).await;
    }
    if let Some(key) = form.button("reveal") {
        return reveal(ui, &user, &name, Open::Key(key), call).await;
    }
    if let Some(key) = form.button("hide") {
        return hide(ui, &user, &name, key, call).await;
    }
    if let Some(version) = form.button("reveal_both") {
        return reveal_both(ui, &user, &name, parse_version(version)?, call).await;
    }
    match form.text("do") {
        "download" => return download(ui, &user, &name, call).await,
        "delete" => return delete(ui, &user, &name, &form, call).await,
        _ => {}
    }
    if let Some(version) = form.button("rollback") {
        return roll_back(ui, &user, &name, parse_version(version)?, &form, call).await;
    }
    if let Some(version) = form.button("rotate") {
        return rotate(ui, &user, &name, parse_version(version)?, call).await;
    }
    if let Some(id) = form.button("undelete") {
        call.audit.set_action(AuditAction::SecretUndelete, SEE_OTHER);
        let permit = user.principal.authorize(Operation::Restore, &name)?;
        ui.secrets.undelete(permit, Some(parse_id(id)?), &mut call.audit).await?;
        return ui.redirect_to_secret(&user, NoticeKind::Undeleted, &name, call);
    }
    Err(AppError::Invalid("the form does not specify an action".to_owned()).into())
}

/// Authorizes the read, decrypts `version` (the current one if `None`) and adds its number to the audit record.
pub(super) async fn read_secret(
    ui: &WebUi,
    user: &User,
    name: &SecretName,
    version: Option<VersionNumber>,
    call: &mut Call,
) -> Result<OpenedSecret, HandlerError> {
    user.is_read_address_allowed(call)?;
    let permit = user.principal.authorize(Action::Read, name)?;
    let opened = match version {
        Some(number) if ui.secrets.is_past(name, number)? => {
            ui.secrets.read_past(Some(&user.principal), name, number).await?
        }
        version => ui.secrets.read(permit, version).await?,
    };
    call.audit.version(opened.version.get());
    Ok(opened)
}

async fn copy(ui: &WebUi, user: &User, name: &SecretName, key: &str, call: &mut Call) -> HandlerResult {
    if call.headers.get(ACCEPT).is_none_or(|accept| accept != "text/plain") {
        // Without JavaScript, reveal the value so that it can be copied manually.
        let open = if key.is_empty() { Open::All } else { Open::Key(key) };
        return reveal(ui, user, name, open, call).await;
    }
    call.audit.set_action(AuditAction::SecretRead, 200);
    let opened = read_secret(ui, user, name, None, call).await?;
    Ok(response::value(payload::select_value(&opened.payload, key)?))
}

async fn reveal(
    ui: &WebUi,
    user: &User,
    name: &SecretName,
    open: Open<'_>,
    call: &mut Call,
) -> HandlerResult {
    call.audit.set_action(AuditAction::SecretRead, 200);
    let opened = read_secret(ui, user, name, None, call).await?;
    show_values(ui, user, &opened, open, call)
}

async fn hide(ui: &WebUi, user: &User, name: &SecretName, key: &str, call: &mut Call) -> HandlerResult {
    call.audit.set_action(AuditAction::SecretVersions, 200);
    let secret = ui.secrets.find(&user.principal, Operation::Describe, name)?.secret;
    if render_mode(&call.headers) == RenderMode::Page {
        return response::redirect(&secret_url(call.mount().path(), name.as_str()));
    }
    let content = match secret.format {
        SecretFormat::Opaque => masked(SecretFormat::Opaque),
        _ => Content::Multiple(vec![view::Value { key: key.to_owned(), shown: view::DisplayValue::Masked }]),
    };
    render_view(StatusCode::OK, &ValueFragment { frame: user.frame(call), content }, RenderMode::Fragment)
}

/// Renders the page with the selected values revealed, or only those values for an htmx request.
fn show_values(
    ui: &WebUi,
    user: &User,
    opened: &OpenedSecret,
    open: Open<'_>,
    call: &mut Call,
) -> HandlerResult {
    let mut content = content(&opened.payload, open)?;
    if render_mode(&call.headers) == RenderMode::Fragment {
        if let (Content::Multiple(values), Open::Key(key)) = (&mut content, open) {
            values.retain(|value| value.key == key);
        }
        return render_view(
            StatusCode::OK,
            &ValueFragment { frame: user.frame(call), content },
            RenderMode::Fragment,
        );
    }
    let seen = DisplayedValues { content, difference: None };
    let secret = ui.secret_view(user, &opened.secret, seen, call)?;
    render_view(StatusCode::OK, &secret, RenderMode::Page)
}

async fn reveal_both(
    ui: &WebUi,
    user: &User,
    name: &SecretName,
    version: VersionNumber,
    call: &mut Call,
) -> HandlerResult {
    call.audit.set_action(AuditAction::SecretRead, 200);
    let current = read_secret(ui, user, name, None, call).await?;
    let difference = difference(ui, user, &current, Some(version), true, call).await?;
    let seen = DisplayedValues { content: content(&current.payload, Open::None)?, difference };
    let secret = ui.secret_view(user, &current.secret, seen, call)?;
    render_view(StatusCode::OK, &secret, render_mode(&call.headers))
}

async fn difference(
    ui: &WebUi,
    user: &User,
    current: &OpenedSecret,
    from: Option<VersionNumber>,
    is_open: bool,
    call: &mut Call,
) -> Result<Option<Difference>, HandlerError> {
    let Some(from) = from.filter(|from| *from != current.version) else { return Ok(None) };
    let before = read_secret(ui, user, &current.secret.name, Some(from), call).await?;
    let (was, is) = ((from.get(), &before.payload), (current.version.get(), &current.payload));
    Ok(Some(payload::difference(was, is, is_open)?))
}

async fn download(ui: &WebUi, user: &User, name: &SecretName, call: &mut Call) -> HandlerResult {
    call.audit.set_action(AuditAction::SecretRead, 200);
    let opened = read_secret(ui, user, name, None, call).await?;
    let (extension, bytes) = payload::export_file(&opened.payload)?;
    Ok(response::secret_file(&format!("{}{extension}", display::folder_and_name(name.as_str()).1), bytes))
}

async fn delete(ui: &WebUi, user: &User, name: &SecretName, form: &Form, call: &mut Call) -> HandlerResult {
    call.audit.set_action(AuditAction::SecretDelete, SEE_OTHER);
    call.audit.detail("recoverable");
    let permit = user.principal.authorize_recoverable_delete(name)?;
    let id = ui.secrets.find(&user.principal, Operation::DeleteRecoverably, name)?.secret.id;
    let author = Author::parse(user.name()).ok();
    let expected = expected_version(form);
    ui.secrets.delete_recoverably(permit, expected.as_ref(), author, &mut call.audit).await?;
    let mut notice = Notice::new(NoticeKind::Deleted, name.as_str());
    if user.may(Operation::Restore, name) {
        notice = notice.with_undo(&hex::encode(id.as_bytes()));
    }
    ui.redirect_with_notice(
        call,
        &notice,
        &secret_url(call.mount().path(), display::folder_and_name(name.as_str()).0),
    )
}

async fn roll_back(
    ui: &WebUi,
    user: &User,
    name: &SecretName,
    to: VersionNumber,
    form: &Form,
    call: &mut Call,
) -> HandlerResult {
    call.audit.set_action(AuditAction::SecretRollBack, SEE_OTHER);
    let permit = user.principal.authorize(Action::Update, name)?;
    let before = ui.secrets.find(&user.principal, Operation::Update, name)?.secret.current;
    let change = SecretChange::roll_back(to, expected_version(form));
    ui.secrets.update(permit, change, &mut call.audit).await?;
    let notice = Notice::new(NoticeKind::RolledBack, name.as_str()).with_undo(&before.get());
    ui.redirect_with_notice(call, &notice, &secret_url(call.mount().path(), name.as_str()))
}

async fn rotate(
    ui: &WebUi,
    user: &User,
    name: &SecretName,
    seen: VersionNumber,
    call: &mut Call,
) -> HandlerResult {
    call.audit.set_action(AuditAction::SecretRotate, SEE_OTHER);
    let permit = user.principal.authorize(Action::Rotate, name)?;
    let expected = ExpectedVersion::OneOf(vec![seen.into()]);
    ui.secrets.rotate(permit, Some(&expected), &mut call.audit).await?;
    ui.redirect_to_secret(user, NoticeKind::Rotated, name, call)
}

/// Lists the secret's recent readers from the audit trail. Requires an admin.
pub(crate) async fn reads(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let permit = user.admin()?;
    let name = secret_name(call)?;
    let (mut last, mut own_records, mut until): (Vec<SecretRead>, _, _) = (Vec::new(), None, None);
    let mut lookup_name = name.to_string();
    for _ in 0..NAMES_MAX {
        let query = Query {
            name: Some(lookup_name.clone()),
            mount: Some(call.mount().path().to_owned()),
            to: until,
            limit: READ_RECORDS_MAX,
            ..Query::default()
        };
        let records = ui.audit_trails.recent(permit.clone(), &query).await?;
        own_records.get_or_insert(records.len() as u64);
        let rename = find_rename(&lookup_name, &records);
        // Records under this name from before the rename belong to a different secret.
        let since = rename.map(|(_, at)| at);
        let former_name = (lookup_name != name.as_str()).then_some(lookup_name.as_str());
        let secret_records =
            records.iter().take_while(|record| since.is_none_or(|since| record.time >= since));
        add_readers(&mut last, secret_records, former_name);
        let Some((former, at)) = rename else { break };
        // The upper bound is exclusive, so add 1 ms to include the time of the rename.
        (lookup_name, until) = (former.to_owned(), Some(Timestamp::from_unix_ms(at.as_unix_ms() + 1)));
    }
    let reads = Reads { last, records: own_records.unwrap_or(0) };
    render_view(
        StatusCode::OK,
        &SecretReads { frame: user.frame(call), name: name.to_string(), reads },
        RenderMode::Fragment,
    )
}

/// Returns the previous name and the time of the latest move to `name`.
fn find_rename<'a>(name: &str, records: &'a [Record]) -> Option<(&'a str, Timestamp)> {
    records
        .iter()
        .filter(|record| record.action == AuditAction::SecretMove && record.outcome == Outcome::Ok)
        .find_map(|record| match record.secrets.as_slice() {
            [from, to] if to.name == name && from.name != name => Some((from.name.as_str(), record.time)),
            _ => None,
        })
}

/// Appends each distinct reader in `records`, which are sorted newest first.
fn add_readers<'a>(
    last: &mut Vec<SecretRead>,
    records: impl Iterator<Item = &'a Record>,
    former_name: Option<&str>,
) {
    let reads = [AuditAction::SecretRead, AuditAction::SecretBatchRead];
    for record in records.filter(|record| reads.contains(&record.action) && record.status == Some(200)) {
        let reader = display::actor(&record.actor);
        if last.len() < READERS_MAX && last.iter().all(|read| read.reader != reader) {
            last.push(SecretRead {
                reader: reader.to_owned(),
                at: record.time,
                from: record.client.map(|client| client.to_string()).unwrap_or_default(),
                former_name: former_name.map(str::to_owned),
            });
        }
    }
}

impl WebUi {
    /// Redirects to the secret's page, or to the list if the visitor may not open it.
    pub(super) fn redirect_to_secret(
        &self,
        user: &User,
        done: NoticeKind,
        name: &SecretName,
        call: &Call,
    ) -> HandlerResult {
        let next = if user.may(Operation::Describe, name) { name.as_str() } else { "" };
        self.redirect_with_notice(
            call,
            &Notice::new(done, name.as_str()),
            &secret_url(call.mount().path(), next),
        )
    }

    fn secret_view(
        &self,
        user: &User,
        secret: &Secret,
        seen: DisplayedValues,
        call: &Call,
    ) -> Result<view::Secret, HandlerError> {
        let name = secret.name.visible();
        let described = self.secrets.describe(secret.clone())?;
        let versions_max = described.settings.versions_max.unwrap_or(VersionsMax::default_for(secret.kind));
        let mut versions = self.secrets.versions(&secret.name)?;
        let may = permissions(user, &name, call);
        if !may.history {
            versions.retain(|listed| listed.metadata.number == secret.current);
        }
        let is_current_deleted = secret.hidden.is_none()
            && versions.last().is_some_and(|listed| listed.state == VersionState::Deleted);
        Ok(view::Secret {
            frame: user.frame(call),
            description: secret.description.as_ref().map(|text| text.as_str().to_owned()).unwrap_or_default(),
            value_format: value_format(secret.format),
            content: seen.content,
            rotation: rotation_status(secret),
            grace: secret.grace_period,
            has_target: secret.target.is_some(),
            versions: versions.iter().rev().map(|listed| version(secret.kind, listed)).collect(),
            past_versions_max: versions_max.get().into(),
            difference: seen.difference,
            may,
            deleted_current: is_current_deleted.then(|| hex::encode(secret.id.as_bytes())),
            readers: self.readers(user, &name, call)?,
            reads: if user.is_admin() { Lazy::Pending } else { Lazy::Hidden },
            deletion: None,
            name: name.to_string(),
        })
    }

    /// Lists who has read access: anonymous clients if allowed, then roles and policies. Returns `None` for non-admins.
    fn readers(
        &self,
        user: &User,
        name: &SecretName,
        call: &Call,
    ) -> Result<Option<Vec<Reader>>, HandlerError> {
        let Ok(permit) = user.admin() else { return Ok(None) };
        let roles = self.roles.list(permit)?;
        let reader = |role: &Role| {
            let granting = role.rules.iter().find(|rule| {
                matches!(rule.action, Action::Read | Action::Any) && covers(rule.path.as_str(), name.as_str())
            });
            let path = granting.map(|rule| rule.path.as_str().to_owned());
            (role.is_admin || path.is_some())
                .then(|| Reader::Role { name: role.name.to_string(), path: path.filter(|_| !role.is_admin) })
        };
        let tokenless = call.reads_without_token().then_some(Reader::Tokenless);
        let mut readers: Vec<Reader> = tokenless.into_iter().chain(roles.iter().filter_map(reader)).collect();
        let policies = self.policy_names(user)?;
        for policy in policies.iter().take(POLICIES_MAX) {
            if self.policy_grants(user, policy, Operation::Read, name)? {
                readers.push(Reader::Policy { name: policy.clone() });
            }
        }
        readers.extend((policies.len() > POLICIES_MAX).then_some(Reader::Others));
        Ok(Some(readers))
    }
}

/// Whether a role's path pattern matches `name`.
pub(super) fn covers(path: &str, name: &str) -> bool {
    path.strip_suffix('*').map_or(path == name, |prefix| name.starts_with(prefix))
}

fn permissions(user: &User, name: &SecretName, call: &Call) -> SecretPermissions {
    let may_read = user.may(Action::Read, name);
    SecretPermissions {
        reveal: match (may_read, call.is_read_address_allowed()) {
            (false, _) => Reveal::NotGranted,
            (true, false) => Reveal::AddressNotAllowed,
            (true, true) => Reveal::Allowed,
        },
        update: user.may(Action::Update, name),
        rotate: user.may(Action::Rotate, name),
        edit: super::edit::granted_operation(user, name).is_some(),
        history: user.may(Operation::ReadMetadata, name),
        delete: user.may(Operation::DeleteRecoverably, name),
        restore: user.may(Operation::Restore, name),
        relocate: may_read && call.is_read_address_allowed() && user.principal.can_create_any(),
    }
}

fn version(kind: SecretKind, ListedVersion { metadata, state }: &ListedVersion) -> Version {
    let author = metadata.author.as_ref().map(ToString::to_string).unwrap_or_default();
    Version {
        number: metadata.number.get(),
        origin: match kind {
            _ if metadata.number == VersionNumber::FIRST => VersionOrigin::Created,
            SecretKind::Automatic => VersionOrigin::Rotated,
            SecretKind::Manual => VersionOrigin::Changed,
        },
        created_at: metadata.created_at,
        created_by: if author.is_empty() { "unknown".to_owned() } else { author },
        state: match state {
            VersionState::Current | VersionState::Pending => view::VersionState::Current,
            VersionState::InGrace => metadata
                .expires_at
                .map_or(view::VersionState::Past, |until| view::VersionState::InGrace { until }),
            VersionState::Past => view::VersionState::Past,
            VersionState::Deleted => view::VersionState::Deleted,
            VersionState::Destroyed => view::VersionState::Destroyed,
        },
    }
}

/// Returns the version displayed in the form, for check-and-set.
pub(super) fn expected_version(form: &Form) -> Option<ExpectedVersion> {
    let seen = parse_number(form.text("seen")).filter(|_| !form.text("seen").is_empty())?;
    Some(ExpectedVersion::OneOf(vec![VersionNumber::new(seen).into()]))
}

fn parse_version(text: &str) -> Result<VersionNumber, AppError> {
    let number = parse_number(text).filter(|_| !text.is_empty());
    number.map(VersionNumber::new).ok_or_else(|| AppError::Invalid("version must be a number".to_owned()))
}

pub(super) fn parse_id(text: &str) -> Result<SecretId, AppError> {
    let mut id = [0; 16];
    hex::decode_to_slice(text, &mut id).map_err(|_| AppError::NotFound("no such deleted secret"))?;
    Ok(SecretId::from_bytes(id))
}
