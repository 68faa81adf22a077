//! Handlers for browsing and searching secrets.

use std::sync::Arc;

use axum::http::StatusCode;
use axum::http::header::ACCEPT;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::DeletedQuery;
use hyperion_vault_audit::Action as Deed;
use hyperion_vault_core::limits::{BATCH_NAMES_MAX, PAGE_ITEMS_MAX};
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Action, Operation};
use hyperion_vault_core::secret::Secret;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_pipeline::Call;
use hyperion_vault_pipeline::query::parse_number;

use super::secret::{opened, parse_id};
use crate::answer::{self, extent, screen};
use crate::failure::{Answered, Failure};
use crate::frontend::Page;
use crate::listing::{LIST_SECRETS_MAX, fails, folders, is_right_in, is_shown, rotation_of, tree};
use crate::material::{self, Open};
use crate::notice::{Done, Notice};
use crate::session::Visitor;
use crate::view::{
    Copied, DeletedSecret, Later, Place, SecretFilter, SecretRow, Secrets, SecretsCounts, UsedLast,
};
use crate::words;

/// Maximum number of audit records searched for the "Recently used" list.
const USED_RECORDS_MAX: usize = 200;
const USED_SECRETS_MAX: usize = 5;

/// Listing parameters parsed from the URL.
struct Asked {
    place: Place,
    filter: SecretFilter,
    /// Number of rows to skip.
    after: usize,
}

impl Asked {
    /// The current folder, or an empty string for the root.
    fn folder(&self) -> &str {
        if let Place::Folder(folder) = &self.place { folder } else { "" }
    }

    /// Whether there are few enough secrets to list them without folders.
    fn is_flat(&self, all: &[Secret]) -> bool {
        all.len() <= LIST_SECRETS_MAX && self.place == Place::Everything
    }

    fn secrets_of<'a>(&self, all: &'a [Secret]) -> Vec<&'a Secret> {
        let is_flat = self.is_flat(all);
        let is_here = |secret: &&Secret| match &self.place {
            Place::Found(query) => words::found(secret.name.as_str(), query).is_some(),
            _ => is_flat || is_right_in(secret.name.as_str(), self.folder()),
        };
        all.iter().filter(is_here).collect()
    }

    /// Counts the secrets for each filter tab. Search results have no tabs.
    fn counts(&self, here: &[&Secret], deleted: usize, now: Timestamp) -> Option<SecretsCounts> {
        let count = |filter| here.iter().filter(|secret| is_shown(secret, filter, now)).count() as u64;
        // A folder that contains only subfolders needs no tabs.
        let has_any = !here.is_empty() || deleted > 0 || self.filter != SecretFilter::All;
        (has_any && !matches!(self.place, Place::Found(_))).then(|| SecretsCounts {
            shown: self.filter,
            all: count(SecretFilter::All),
            failing: count(SecretFilter::Failing),
            soon: count(SecretFilter::Soon),
            today: count(SecretFilter::Today),
            deleted: deleted as u64,
        })
    }
}

pub(crate) async fn show(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let asked = asked(call)?;
    let secrets = page.listed(&visitor, asked, None, call).await?;
    screen(StatusCode::OK, &secrets, extent(&call.headers))
}

/// Copies a value, downloads the folder or undeletes a secret.
pub(crate) async fn act(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let form = visitor.form(call).await?;
    if let Some(id) = form.button("undelete") {
        return undelete(page, &visitor, id, call).await;
    }
    if form.text("do") == "download" {
        return download(page, &visitor, call).await;
    }
    let Some(name) = form.button("copy") else {
        return Err(AppError::Invalid("the form says nothing to do".to_owned()).into());
    };
    call.audit.about(name);
    let name = SecretName::parse(name).map_err(|_| AppError::NotFound("no such secret"))?;
    let opened = opened(page, &visitor, &name, None, call).await?;
    if call.headers.get(ACCEPT).is_some_and(|accept| accept == "text/plain") {
        return Ok(answer::value(material::taken(&opened.material, "")?));
    }
    let content = material::content(&opened.material, Open::All)?;
    let copied = Copied { name: name.to_string(), content };
    let asked = asked(call)?;
    let secrets = page.listed(&visitor, asked, Some(copied), call).await?;
    screen(StatusCode::OK, &secrets, extent(&call.headers))
}

/// Exports the secrets directly in a folder as a `.env` file.
async fn download(page: &Page, visitor: &Visitor, call: &mut Call) -> Answered {
    call.audit.asks(Deed::SecretBatchRead, 200);
    let folder = call.parameter.clone();
    let secrets = page.visible(visitor, &format!("{folder}/")).await?;
    let here = secrets.into_iter().map(|secret| secret.name);
    let names: Vec<SecretName> =
        here.filter(|name| is_right_in(name.as_str(), &folder) && visitor.may(Action::Read, name)).collect();
    if names.len() > BATCH_NAMES_MAX {
        return Err(AppError::Invalid(format!("a file has at most {BATCH_NAMES_MAX} secrets")).into());
    }
    visitor.reads_from_here(call)?;
    call.audit.about_all(&names);
    let permits = names.iter().map(|name| visitor.principal.authorize(Action::Read, name));
    let opened = page.secrets.read_batch(permits.collect::<Result<_, _>>()?).await?;
    call.audit.versions(opened.iter().map(|opened| Some(opened.as_ref()?.version.get())));
    let file = material::folder_as_env(opened.iter().flatten())?;
    Ok(answer::secret_file(&format!("{}.env", words::folder_and_name(&folder).1), file))
}

async fn undelete(page: &Page, visitor: &Visitor, id: &str, call: &mut Call) -> Answered {
    call.audit.asks(Deed::SecretUndelete, 303);
    let id = parse_id(id)?;
    let deleted = page.deleted(visitor, "").await?;
    let secret = deleted.into_iter().find(|secret| secret.id == id);
    let name = secret.ok_or(AppError::NotFound("no deleted secret of this name is kept"))?.name.visible();
    call.audit.about(name.as_str());
    let permit = visitor.principal.authorize(Operation::Restore, &name)?;
    page.secrets.undelete(permit, Some(id), &mut call.audit).await?;
    page.done(
        call,
        &Notice::new(Done::Undeleted, name.as_str()),
        &answer::address_of("/ui/secrets/", name.as_str()),
    )
}

fn asked(call: &mut Call) -> Result<Asked, Failure> {
    let [query, show, after] = call.query(["q", "show", "after"])?;
    let folder = std::mem::take(&mut call.parameter);
    let query = query.unwrap_or_default();
    Ok(Asked {
        place: match (query.trim(), folder) {
            ("", folder) if folder.is_empty() => Place::Everything,
            ("", folder) => Place::Folder(folder),
            (query, _) => Place::Found(query.to_owned()),
        },
        filter: show.as_deref().and_then(SecretFilter::parse).unwrap_or(SecretFilter::All),
        after: after.as_deref().and_then(parse_number).and_then(|after| after.try_into().ok()).unwrap_or(0),
    })
}

/// Lists the secrets that the user read most recently, according to the audit trail.
pub(crate) async fn used_last(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let records = page.audit_trails.read_by(visitor.name(), USED_RECORDS_MAX).await?;
    let mut used_last: Vec<SecretRow> = Vec::new();
    for name in records.iter().filter_map(|record| record.name.as_deref()) {
        if used_last.len() == USED_SECRETS_MAX {
            break;
        }
        if used_last.iter().any(|row| row.name == name) {
            continue;
        }
        let found = SecretName::parse(name)
            .ok()
            .and_then(|name| page.secrets.find(&visitor.principal, Operation::Describe, &name).ok());
        if let Some(found) = found {
            used_last.push(page.row(&visitor, &found.secret, call));
        }
    }
    screen(StatusCode::OK, &UsedLast { frame: visitor.frame(call), used_last }, extent(&call.headers))
}

impl Page {
    /// Returns the secrets under `prefix` that the user may list. A full listing by an admin also refreshes the cached
    /// failure count.
    pub(crate) async fn visible(&self, visitor: &Visitor, prefix: &str) -> Result<Vec<Secret>, AppError> {
        let (secrets, principal, prefix) =
            (Arc::clone(&self.secrets), visitor.principal.clone(), prefix.to_owned());
        let is_all = prefix.is_empty();
        let visible = tokio::task::spawn_blocking(move || secrets.visible(&principal, &prefix));
        let visible = visible.await.map_err(AppError::internal)??;
        if let Ok(permit) = visitor.admin()
            && is_all
        {
            let members = self.cluster.overview(permit)?.status.members;
            let silent = members.iter().filter(|member| !member.reachable).count();
            let is_broken = self.audit_log.stats().breaks > 0;
            self.failures.note(
                visible.iter().filter(|secret| fails(secret)).count() + silent + usize::from(is_broken),
            );
        }
        Ok(visible)
    }

    /// Returns recoverable secrets, most recently deleted first.
    pub(crate) async fn deleted(&self, visitor: &Visitor, prefix: &str) -> Result<Vec<Secret>, AppError> {
        let (secrets, principal) = (Arc::clone(&self.secrets), visitor.principal.clone());
        let query = DeletedQuery { prefix: prefix.to_owned(), after: None, limit: PAGE_ITEMS_MAX };
        let deleted = tokio::task::spawn_blocking(move || secrets.list_deleted(&principal, &query));
        let mut deleted = deleted.await.map_err(AppError::internal)??.secrets;
        deleted.sort_by_key(|secret| std::cmp::Reverse(secret.hidden.as_ref().map(|hidden| hidden.since)));
        Ok(deleted)
    }

    async fn listed(
        &self,
        visitor: &Visitor,
        asked: Asked,
        copied: Option<Copied>,
        call: &mut Call,
    ) -> Result<Secrets, Failure> {
        let all = self.visible(visitor, "").await?;
        let here = asked.secrets_of(&all);
        let deleted = match &asked.place {
            Place::Found(_) => Vec::new(),
            _ => self.deleted(visitor, asked.folder()).await?,
        };
        let is_flat = asked.is_flat(&all);
        let deleted =
            deleted.iter().filter(|secret| is_flat || is_right_in(secret.name.as_str(), asked.folder()));
        let deleted: Vec<&Secret> = deleted.collect();
        let mut shown = here.clone();
        shown.retain(|secret| is_shown(secret, asked.filter, visitor.now));
        shown.sort_by_key(|secret| !fails(secret));
        let lists_deleted = asked.filter == SecretFilter::Deleted;
        let total = if lists_deleted { deleted.len() } else { shown.len() };
        let end = asked.after.saturating_add(LIST_SECRETS_MAX);
        let may_read = here.iter().any(|secret| visitor.may(Action::Read, &secret.name));
        let is_short = all.len() <= LIST_SECRETS_MAX;
        let has_folders = !is_flat && !matches!(asked.place, Place::Found(_));
        Ok(Secrets {
            frame: visitor.frame(call),
            tree: if is_short { Vec::new() } else { tree(&all, asked.folder()) },
            seen: all.len() as u64,
            used_last: if asked.place == Place::Everything && !is_short {
                Later::Asked
            } else {
                Later::Hidden
            },
            folders: if has_folders { folders(&all, asked.folder()) } else { Vec::new() },
            counts: asked.counts(&here, deleted.len(), visitor.now),
            secrets: page_of(shown, asked.after).map(|secret| self.row(visitor, secret, call)).collect(),
            deleted: if lists_deleted {
                page_of(deleted, asked.after).filter_map(|secret| row_of_deleted(visitor, secret)).collect()
            } else {
                Vec::new()
            },
            total: total as u64,
            after: (total > end).then(|| end.to_string()),
            copied,
            may_download: may_read && call.reads_from_here(),
            place: asked.place,
        })
    }

    pub(crate) fn row(&self, visitor: &Visitor, secret: &Secret, call: &Call) -> SecretRow {
        let versions = self.secrets.versions(&secret.name).unwrap_or_default();
        let author = versions.last().and_then(|version| version.metadata.author.as_ref());
        let author = author.filter(|_| visitor.may(Operation::ReadMetadata, &secret.name));
        SecretRow {
            name: secret.name.to_string(),
            holds: material::holds(secret.format),
            changed_at: secret.updated_at,
            changed_by: author.map(ToString::to_string).unwrap_or_default(),
            rotation: rotation_of(secret),
            may_copy: call.reads_from_here() && visitor.may(Action::Read, &secret.name),
        }
    }
}

/// Returns one page of `list`, starting at offset `after`.
fn page_of(list: Vec<&Secret>, after: usize) -> impl Iterator<Item = &Secret> {
    list.into_iter().skip(after).take(LIST_SECRETS_MAX)
}

fn row_of_deleted(visitor: &Visitor, secret: &Secret) -> Option<DeletedSecret> {
    let hidden = secret.hidden.as_ref()?;
    let name = secret.name.visible();
    Some(DeletedSecret {
        id: hex::encode(secret.id.as_bytes()),
        deleted_at: hidden.since,
        deleted_by: hidden.by.as_ref().map(ToString::to_string).unwrap_or_default(),
        gone_at: hidden.until,
        may_undelete: visitor.principal.authorize(Operation::Restore, &name).is_ok(),
        name: name.to_string(),
    })
}
