//! Handlers for browsing and searching secrets.

use std::ops::Range;
use std::sync::Arc;

use axum::http::StatusCode;
use axum::http::header::ACCEPT;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::{DeletedQuery, VISIBLE_SCANNED_MAX, too_many_to_list};
use hyperion_vault_audit::Action as AuditAction;
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::limits::PAGE_ITEMS_MAX;
use hyperion_vault_core::mount::Mount;
use hyperion_vault_core::policy::{Action, Operation, Principal};
use hyperion_vault_core::secret::Secret;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_pipeline::Call;
use hyperion_vault_pipeline::query::parse_number;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::secret::{parse_id, read_whole};
use super::{export, folder};
use crate::display;
use crate::failure::{HandlerError, HandlerResult, Problem};
use crate::frontend::WebUi;
use crate::listing::{
    LIST_SECRETS_MAX, folders, is_direct_child, is_failing, matches_filter, relative_name, rotation_status,
    tree,
};
use crate::notice::{Notice, NoticeKind};
use crate::payload::{self, Open};
use crate::response::{self, render_mode, render_view};
use crate::session::User;
use crate::view::{
    Copied, DeletedSecret, Lazy, Link, ListScope, RecentlyUsed, Restoration, SecretFilter, SecretRow,
    Secrets, SecretsCounts,
};

/// Maximum number of audit records searched for the "Recently used" list.
const USED_RECORDS_MAX: usize = 200;
const USED_SECRETS_MAX: usize = 5;

/// Listing parameters parsed from the URL.
struct ListQuery {
    scope: ListScope,
    filter: SecretFilter,
    /// Number of rows to skip.
    after: usize,
}

impl ListQuery {
    /// The current folder, or an empty string for the root.
    fn folder(&self) -> &str {
        if let ListScope::Folder(folder) = &self.scope { folder } else { "" }
    }

    /// Whether there are few enough secrets to list them without folders.
    fn is_flat(&self, all: &[Secret]) -> bool {
        all.len() <= LIST_SECRETS_MAX && self.scope == ListScope::Everything
    }

    /// Whether the page groups the secrets of subfolders. Filters apply to all levels, so they list full paths instead.
    fn has_folders(&self, all: &[Secret]) -> bool {
        self.filter == SecretFilter::All && !self.is_flat(all) && !matches!(self.scope, ListScope::Search(_))
    }

    /// Whether `secret` matches the search, or is anywhere below the folder.
    fn covers(&self, secret: &Secret) -> bool {
        match &self.scope {
            ListScope::Search(query) => display::split_at_match(secret.name.as_str(), query).is_some(),
            _ => relative_name(secret.name.as_str(), self.folder()).is_some(),
        }
    }

    /// Counts the secrets for each filter tab. Search results have no tabs.
    fn counts(&self, in_scope: &[&Secret], deleted: usize, now: Timestamp) -> Option<SecretsCounts> {
        let count =
            |filter| in_scope.iter().filter(|secret| matches_filter(secret, filter, now)).count() as u64;
        let has_any = !in_scope.is_empty() || deleted > 0 || self.filter != SecretFilter::All;
        (has_any && !matches!(self.scope, ListScope::Search(_))).then(|| SecretsCounts {
            shown: self.filter,
            all: count(SecretFilter::All),
            failing: count(SecretFilter::Failing),
            soon: count(SecretFilter::Soon),
            today: count(SecretFilter::Today),
            deleted: deleted as u64,
        })
    }
}

pub(crate) async fn show(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    if call.target() == super::start::HOME && !ui.projects.list(&user.principal)?.is_empty() {
        call.audit.set_action(AuditAction::ProjectList, 303);
        return response::redirect(super::start::PROJECTS);
    }
    let params = parse_query(call)?;
    // A search that is not a path in a visible mount, such as `/db`, is an ordinary part of a name.
    if let ListScope::Search(query) = &params.scope
        && let Ok(at) = ui.locate(&user, query)
        && query.starts_with(FullPath::of(at.mount(), "").as_str())
    {
        let name = utf8_percent_encode(&at.name, NON_ALPHANUMERIC);
        return response::redirect(&format!("{}?q={name}", response::secret_url(at.mount(), "")));
    }
    let secrets = ui.build_listing(&user, params, None, call).await?;
    render_view(StatusCode::OK, &secrets, render_mode(&call.headers))
}

/// Copies a value, downloads the folder or undeletes a secret.
pub(crate) async fn submit(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let form = user.form(call).await?;
    if let Some(id) = form.button("undelete") {
        return undelete(ui, &user, id, call).await;
    }
    if form.text("do") == "download" {
        let Problem { status, message } = match export::folder(ui, &user, &call.parameter.clone(), call).await
        {
            Ok(file) => return Ok(file.download()),
            Err(failure) => failure.into_problem()?,
        };
        let secrets = ui.build_listing(&user, parse_query(call)?, None, call).await?;
        return render_view(
            status,
            &Secrets { problem: Some(message), ..secrets },
            render_mode(&call.headers),
        );
    }
    let Some(name) = form.button("copy") else {
        return Err(AppError::Invalid("the form does not specify an action".to_owned()).into());
    };
    call.audit.set_name(name);
    let name = call.mount().name(name).map_err(|_| AppError::NotFound("no such secret"))?;
    let whole = read_whole(ui, &user, &name, call).await?;
    if call.headers.get(ACCEPT).is_some_and(|accept| accept == "text/plain") {
        return Ok(response::copied_value(payload::select_value(&whole, "")?));
    }
    let content = payload::content(&whole, Open::All);
    let copied = Copied { name: name.to_string(), content };
    let params = parse_query(call)?;
    let secrets = ui.build_listing(&user, params, Some(copied), call).await?;
    render_view(StatusCode::OK, &secrets, render_mode(&call.headers))
}

async fn undelete(ui: &WebUi, user: &User, id: &str, call: &mut Call) -> HandlerResult {
    call.audit.set_action(AuditAction::SecretUndelete, 303);
    let id = parse_id(id)?;
    let deleted = ui.list_deleted(user, "").await?;
    let secret = deleted.into_iter().find(|secret| secret.id == id);
    let name = secret.ok_or(AppError::NotFound("no such deleted secret"))?.name.visible();
    call.audit.set_name(name.as_str());
    let permit = user.principal.authorize(Operation::Restore, &name)?;
    ui.secrets.undelete(permit, Some(id), &mut call.audit).await?;
    ui.redirect_with_notice(
        call,
        &Notice::new(NoticeKind::Undeleted, name.as_str()),
        &response::secret_url(call.mount().path(), name.as_str()),
    )
}

fn parse_query(call: &mut Call) -> Result<ListQuery, HandlerError> {
    let [query, show, after, _] = call.query(["q", "show", "after", "home"])?;
    let folder = std::mem::take(&mut call.parameter);
    let query = query.unwrap_or_default();
    Ok(ListQuery {
        scope: match (query.trim(), folder) {
            ("", folder) if folder.is_empty() => ListScope::Everything,
            ("", folder) => ListScope::Folder(folder),
            (query, _) => ListScope::Search(query.to_owned()),
        },
        filter: show.as_deref().and_then(SecretFilter::parse).unwrap_or(SecretFilter::All),
        after: after.as_deref().and_then(parse_number).and_then(|after| after.try_into().ok()).unwrap_or(0),
    })
}

/// Lists the secrets that the user read most recently, according to the audit trail.
pub(crate) async fn recently_used(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let records = ui.audit_trails.read_by(user.name(), call.mount(), USED_RECORDS_MAX).await?;
    let mut recently_used: Vec<SecretRow> = Vec::new();
    for name in records.iter().filter_map(|record| record.name.as_deref()) {
        if recently_used.len() == USED_SECRETS_MAX {
            break;
        }
        if recently_used.iter().any(|row| row.name == name) {
            continue;
        }
        let found = call
            .mount()
            .name(name)
            .ok()
            .and_then(|name| ui.secrets.find(&user.principal, Operation::Describe, &name).ok());
        if let Some(found) = found {
            recently_used.push(ui.row(&user, &found.secret, call));
        }
    }
    render_view(
        StatusCode::OK,
        &RecentlyUsed { frame: user.frame(call), recently_used },
        render_mode(&call.headers),
    )
}

impl WebUi {
    /// Returns the secrets under `prefix` in the request's mount that the user may list.
    pub(crate) async fn list_visible(&self, user: &User, prefix: &str) -> Result<Vec<Secret>, AppError> {
        self.list_visible_in(user, &user.principal.mount, prefix).await
    }

    /// A full listing of the built-in mount by an admin also refreshes the cached failure count.
    pub(crate) async fn list_visible_in(
        &self,
        user: &User,
        mount: &Mount,
        prefix: &str,
    ) -> Result<Vec<Secret>, AppError> {
        let principal = Principal { mount: mount.clone(), ..user.principal.clone() };
        let secrets = Arc::clone(&self.secrets);
        let prefix = prefix.to_owned();
        let visible = tokio::task::spawn_blocking(move || secrets.visible(&principal, &prefix));
        visible.await.map_err(AppError::internal)?
    }

    /// Returns recoverable secrets, most recently deleted first.
    pub(crate) async fn list_deleted(&self, user: &User, prefix: &str) -> Result<Vec<Secret>, AppError> {
        let secrets = Arc::clone(&self.secrets);
        let principal = user.principal.clone();
        let mut query = DeletedQuery { prefix: prefix.to_owned(), after: None, limit: PAGE_ITEMS_MAX };
        let deleted = tokio::task::spawn_blocking(move || {
            let mut deleted = Vec::new();
            for _ in 0..VISIBLE_SCANNED_MAX / PAGE_ITEMS_MAX {
                let page = secrets.list_deleted(&principal, &query)?;
                deleted.extend(page.secrets);
                query.after = page.next_after;
                if query.after.is_none() {
                    return Ok(deleted);
                }
            }
            Err(too_many_to_list())
        });
        let mut deleted = deleted.await.map_err(AppError::internal)??;
        deleted.sort_by_key(|secret| std::cmp::Reverse(secret.hidden.as_ref().map(|hidden| hidden.since)));
        Ok(deleted)
    }

    async fn build_listing(
        &self,
        user: &User,
        params: ListQuery,
        copied: Option<Copied>,
        call: &mut Call,
    ) -> Result<Secrets, HandlerError> {
        let all = self.list_visible(user, "").await?;
        let in_scope: Vec<&Secret> = all.iter().filter(|secret| params.covers(secret)).collect();
        let mut deleted = self.list_deleted(user, params.folder()).await?;
        deleted.retain(|secret| params.covers(secret));
        let counts = params.counts(&in_scope, deleted.len(), user.now);
        let is_direct = |secret: &Secret| is_direct_child(secret.name.as_str(), params.folder());
        let has_folders = params.has_folders(&all);
        let folders = if has_folders { folders(&all, params.folder()) } else { Vec::new() };
        let mut shown = in_scope.clone();
        shown.retain(|secret| {
            matches_filter(secret, params.filter, user.now) && (!has_folders || is_direct(secret))
        });
        shown.sort_by_key(|secret| !is_failing(secret));
        deleted.retain(|_| params.filter == SecretFilter::Deleted);
        let total = folders.len() + shown.len() + deleted.len();
        let end = params.after.saturating_add(LIST_SECRETS_MAX);
        // Folders come first, and the secrets fill the rest of the page.
        let secret_rows = params.after.saturating_sub(folders.len())..end.saturating_sub(folders.len());
        let is_folder = matches!(params.scope, ListScope::Folder(_));
        let may_change = |is_move| {
            is_folder
                && folder::is_within_limit(in_scope.len())
                && in_scope.iter().all(|secret| folder::may_change(self, user, secret, is_move, call))
        };
        let mut may_download = in_scope.iter().any(|secret| can_read(user, secret, call));
        let mut links = Vec::from_iter(user.request_link(params.folder()));
        if may_download
            && let Ok(folder) = user.principal.mount.name(params.folder())
            && export::splits_environments(self, &folder)?
        {
            may_download = false;
            if let Some(project) = self.visible_project(user, params.folder())? {
                let address = super::admin::project::editor_address(&project.mount, &project.name);
                links.push(Link::new("Export", format!("{address}&export=open")));
            }
        }
        let is_short = all.len() <= LIST_SECRETS_MAX;
        let is_start = params.scope == ListScope::Everything && has_folders && params.after == 0;
        Ok(Secrets {
            frame: user.frame(call),
            links,
            problem: None,
            tree: if is_short { Vec::new() } else { tree(&all, params.folder()) },
            visible_count: all.len() as u64,
            recently_used: if is_start { Lazy::Pending } else { Lazy::Hidden },
            folders: page(folders, params.after..end).collect(),
            counts,
            secrets: page(shown, secret_rows).map(|secret| self.row(user, secret, call)).collect(),
            deleted: page(deleted, params.after..end)
                .filter_map(|secret| deleted_row(self, user, &secret))
                .collect(),
            total: total as u64,
            after: (total > end).then(|| end.to_string()),
            copied,
            may_download,
            may_move: may_change(true),
            may_delete: may_change(false),
            scope: params.scope,
        })
    }

    pub(crate) fn row(&self, user: &User, secret: &Secret, call: &Call) -> SecretRow {
        let versions = self.secrets.versions(&secret.name).unwrap_or_default();
        let author = versions.last().and_then(|version| version.metadata.author.as_ref());
        let author = author.filter(|_| user.may(Operation::ReadMetadata, &secret.name));
        SecretRow {
            name: secret.name.to_string(),
            value_format: payload::value_format(secret.format),
            changed_at: secret.updated_at,
            changed_by: author.map(ToString::to_string).unwrap_or_default(),
            rotation: rotation_status(secret),
            may_copy: can_read(user, secret, call),
        }
    }
}

fn can_read(user: &User, secret: &Secret, call: &Call) -> bool {
    secret.is_readable(user.now) && call.is_read_address_allowed() && user.may(Action::Read, &secret.name)
}

fn page<T>(list: Vec<T>, rows: Range<usize>) -> impl Iterator<Item = T> {
    list.into_iter().take(rows.end).skip(rows.start)
}

fn deleted_row(ui: &WebUi, user: &User, secret: &Secret) -> Option<DeletedSecret> {
    let hidden = secret.hidden.as_ref()?;
    let name = secret.name.visible();
    let restoration = if ui.may_restore(user, secret) {
        Restoration::Possible
    } else if user.may(Operation::Restore, &name) {
        Restoration::NameInUse
    } else {
        Restoration::NotAllowed
    };
    Some(DeletedSecret {
        id: hex::encode(secret.id.as_bytes()),
        deleted_at: hidden.since,
        deleted_by: hidden.by.as_ref().map(ToString::to_string).unwrap_or_default(),
        purge_at: hidden.until,
        restoration,
        name: name.to_string(),
    })
}
