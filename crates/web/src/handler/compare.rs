//! Compares folders or secrets. Values stay on the server, but comparing them requires read access.

mod rows;

use std::collections::{BTreeMap, BTreeSet};

use axum::http::StatusCode;
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::limits::BATCH_NAMES_MAX;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Action, Operation};
use hyperion_vault_core::secret::Secret;
use hyperion_vault_pipeline::Call;
use hyperion_vault_pipeline::query::parse_number;

use super::relocate::SUGGESTED_FOLDERS_MAX;
use crate::failure::{HandlerError, HandlerResult, Problem};
use crate::form::Form;
use crate::frontend::WebUi;
use crate::listing::{LIST_SECRETS_MAX, all_folders, relative_name};
use crate::notice::{Notice, NoticeKind};
use crate::response::{render_mode, render_view};
use crate::session::User;
use crate::view::{Cell, Compare, Comparison, ComparisonFilter, ComparisonRow, Field, Relocation};

/// These limit the work per request.
const NAMES_MAX: usize = 10_000;
const DECRYPTED_SECRETS_MAX: usize = 4_000;

/// A row before its values are compared, and the secrets to decrypt for it with the indexes of their sides.
struct PendingRow {
    row: ComparisonRow,
    to_open: Vec<(usize, SecretName)>,
}

pub(crate) async fn show(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let compare = ui.compare(&user, call).await?;
    render_view(StatusCode::OK, &compare, render_mode(&call.headers))
}

pub(crate) async fn copy_over(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let form = user.form(call).await?;
    let sides = parse_sides(&Form::parse(call.raw_query())?)?;
    let names = form.fields().find_map(|(button, name)| {
        let indexes = if button == "copy_over" { "0_1" } else { button.strip_prefix("copy_")? };
        let (from, to) = indexes.split_once('_')?;
        let on_side = |index: &str| full_name(&user, sides.get(index.parse::<usize>().ok()?)?, name);
        on_side(from).zip(on_side(to))
    });
    let (from, to) = names.ok_or(AppError::NotFound("no such secret"))?;
    if let Err(failure) = ui.relocate(&user, (&from, &to), Relocation::Copy, call).await {
        let Problem { status, message } = failure.into_problem()?;
        let sides = sides.into_iter().map(Field::new).collect();
        let compare = Compare {
            frame: user.frame(call),
            sides,
            problem: Some(message),
            folders: Vec::new(),
            comparison: None,
        };
        return render_view(status, &compare, render_mode(&call.headers));
    }
    let address = call.target().to_owned();
    ui.redirect_with_notice(call, &Notice::new(NoticeKind::Copied, to.as_str()), &address)
}

/// Returns the paths to compare. Blank fields are dropped, except to keep two.
fn parse_sides(query: &Form) -> Result<Vec<String>, AppError> {
    let all = [query.text("left"), query.text("right")].into_iter().chain(query.all("also"));
    let mut sides: Vec<String> = all.map(|side| side.trim().trim_matches('/').to_owned()).collect();
    while let Some(blank) = sides.iter().rposition(String::is_empty).filter(|_| sides.len() > 2) {
        sides.remove(blank);
    }
    if sides.len() > Compare::SIDES_MAX {
        return Err(AppError::Invalid(format!("compare at most {} paths at once", Compare::SIDES_MAX)));
    }
    Ok(sides)
}

/// Returns the name of the secret `name` in the folder `side`, or of the secret `side` if `name` is empty.
fn full_name(user: &User, side: &str, name: &str) -> Option<SecretName> {
    user.principal.mount.name(&if name.is_empty() { side.to_owned() } else { format!("{side}/{name}") }).ok()
}

fn comparison(rows: Vec<ComparisonRow>, sides: usize, query: &Form) -> Comparison {
    let count =
        |filter: ComparisonFilter| (filter, rows.iter().filter(|row| filter.matches(row)).count() as u64);
    let counts = ComparisonFilter::all(sides).map(count).collect();
    let shown = ComparisonFilter::all(sides).find(|filter| filter.code() == query.text("show"));
    let shown = shown.unwrap_or(ComparisonFilter::Unequal);
    let after = parse_number(query.text("after")).and_then(|after| usize::try_from(after).ok()).unwrap_or(0);
    let mut rows: Vec<_> = rows.into_iter().filter(|row| shown.matches(row)).skip(after).collect();
    let after = (rows.len() > LIST_SECRETS_MAX).then(|| (after + LIST_SECRETS_MAX).to_string());
    rows.truncate(LIST_SECRETS_MAX);
    Comparison { shown, counts, rows, after }
}

impl WebUi {
    async fn compare(&self, user: &User, call: &mut Call) -> Result<Compare, HandlerError> {
        let query = Form::parse(call.raw_query())?;
        let sides = parse_sides(&query)?;
        let listed = self.list_visible(user, "").await?;
        let mut compare = Compare {
            frame: user.frame(call),
            sides: Vec::new(),
            problem: None,
            folders: all_folders(&listed, SUGGESTED_FOLDERS_MAX),
            comparison: None,
        };
        // If a folder and a secret have the same name, the folder takes precedence.
        let mut names: BTreeSet<&str> = BTreeSet::new();
        for side in &sides {
            let mut below =
                listed.iter().filter_map(|secret| relative_name(secret.name.as_str(), side)).peekable();
            let mut field = Field::new(side);
            if below.peek().is_some() {
                names.extend(below);
            } else if self.describe(user, side, "")?.is_some() {
                names.insert("");
            } else if !side.is_empty() {
                field.error = Some("Folder or secret not found.".to_owned());
            }
            compare.sides.push(field);
        }
        if compare.sides.iter().any(|side| side.value.is_empty() || side.error.is_some()) {
            return Ok(compare);
        }
        match self.compare_names(user, &sides, names, call).await {
            Ok(rows) => compare.comparison = Some(comparison(rows, sides.len(), &query)),
            Err(failure) => compare.problem = Some(failure.into_form_message()?),
        }
        Ok(compare)
    }

    /// Looks up a secret by name, which needs no `list` permission.
    fn describe(&self, user: &User, side: &str, name: &str) -> Result<Option<Secret>, AppError> {
        let Some(name) = full_name(user, side, name) else { return Ok(None) };
        match self.secrets.find(&user.principal, Operation::Describe, &name) {
            Ok(found) => Ok(Some(found.secret)),
            Err(AppError::NotFound(_)) => Ok(None),
            Err(other) => Err(other),
        }
    }

    async fn compare_names(
        &self,
        user: &User,
        sides: &[String],
        names: BTreeSet<&str>,
        call: &mut Call,
    ) -> Result<Vec<ComparisonRow>, HandlerError> {
        if names.len() > 1 && names.contains("") {
            return Err(AppError::Invalid("cannot compare a folder with a secret".to_owned()).into());
        }
        let too_many =
            || AppError::Invalid("these folders are too large: compare their subfolders instead".to_owned());
        if names.len() > NAMES_MAX {
            return Err(too_many().into());
        }
        let pending = names.into_iter().map(|name| self.pending_row(user, sides, name, call));
        let pending: Vec<PendingRow> = pending.collect::<Result<_, _>>()?;
        if pending.iter().map(|row| row.to_open.len()).sum::<usize>() > DECRYPTED_SECRETS_MAX {
            return Err(too_many().into());
        }
        let (to_compare, settled): (Vec<_>, Vec<_>) =
            pending.into_iter().partition(|row| !row.to_open.is_empty());
        let mut rows: Vec<ComparisonRow> = settled.into_iter().map(|pending| pending.row).collect();
        let rows_per_batch = BATCH_NAMES_MAX / sides.len();
        for batch in to_compare.chunks(rows_per_batch) {
            rows.extend(self.open_and_compare(user, batch, call).await?);
            if to_compare.len() > rows_per_batch {
                // Write one audit record per batch. A single batch is covered by the request's own record.
                call.audit.record_before_change().await.map_err(AppError::from)?;
            }
        }
        let is_complete = |row: &ComparisonRow| !row.cells.iter().any(Cell::is_missing);
        rows.sort_by(|one, other| (is_complete(one), &one.name).cmp(&(is_complete(other), &other.name)));
        Ok(rows)
    }

    /// Determines what the user can know about `name` on each side without decrypting it.
    fn pending_row(
        &self,
        user: &User,
        sides: &[String],
        name: &str,
        call: &Call,
    ) -> Result<PendingRow, AppError> {
        let found = sides.iter().map(|side| self.describe(user, side, name));
        let found: Vec<Option<Secret>> = found.collect::<Result<_, _>>()?;
        let may_copy = |secret: &Secret| self.may_relocate(user, secret, Relocation::Copy, call);
        let (mut cells, mut to_open) = (Vec::new(), Vec::new());
        for (at, (side, secret)) in sides.iter().zip(&found).enumerate() {
            cells.push(match (secret, full_name(user, side, name)) {
                (None, None) => Cell::Missing { copy_from: None },
                (None, Some(name)) if !user.may(Operation::Describe, &name) => Cell::NoAccess,
                (None, Some(name)) => {
                    let source = found.iter().position(|secret| secret.as_ref().is_some_and(may_copy));
                    Cell::Missing { copy_from: source.filter(|_| user.may(Action::Create, &name)) }
                }
                (Some(secret), _) if !secret.is_readable(user.now) => Cell::NoValue,
                (Some(secret), _)
                    if call.is_read_address_allowed() && user.may(Action::Read, &secret.name) =>
                {
                    to_open.push((at, secret.name.clone()));
                    Cell::Value(0)
                }
                (Some(_), _) => Cell::NoAccess,
            });
        }
        if to_open.len() < 2 {
            to_open.clear();
        }
        let linked_side = found.iter().position(Option::is_some).unwrap_or(0);
        Ok(PendingRow {
            row: ComparisonRow { name: name.to_owned(), key: String::new(), cells, linked_side },
            to_open,
        })
    }

    async fn open_and_compare(
        &self,
        user: &User,
        batch: &[PendingRow],
        call: &mut Call,
    ) -> Result<Vec<ComparisonRow>, HandlerError> {
        user.is_read_address_allowed(call)?;
        let names: Vec<SecretName> =
            batch.iter().flat_map(|row| &row.to_open).map(|(_, name)| name.clone()).collect();
        call.audit.set_secrets(&names);
        call.audit.detail("compared on the server; no values revealed");
        let permits = names.iter().map(|name| user.principal.authorize(Action::Read, name));
        let opened = self.secrets.read_batch(permits.collect::<Result<_, _>>()?).await?;
        let mut payloads = opened.into_iter().map(|opened| opened.map(|opened| opened.payload));
        let compared = batch.iter().flat_map(|PendingRow { row, to_open }| {
            let opened: BTreeMap<_, _> =
                to_open.iter().map(|(side, _)| (*side, payloads.next().flatten())).collect();
            rows::compare(row.clone(), &opened)
        });
        Ok(compared.collect())
    }
}
