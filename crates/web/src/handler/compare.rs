//! Compares two folders or secrets. Values stay on the server, but comparing them requires read access.

use std::collections::{BTreeMap, BTreeSet};

use axum::http::StatusCode;
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::limits::BATCH_NAMES_MAX;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Action, Operation};
use hyperion_vault_core::secret::Secret;
use hyperion_vault_crypto::SecretPayload;
use hyperion_vault_pipeline::Call;
use hyperion_vault_pipeline::query::parse_number;
use zeroize::Zeroizing;

use super::relocate::SUGGESTED_FOLDERS_MAX;
use crate::failure::{HandlerError, HandlerResult};
use crate::frontend::WebUi;
use crate::listing::{LIST_SECRETS_MAX, all_folders, relative_name};
use crate::notice::{Notice, NoticeKind};
use crate::payload::values;
use crate::response::{render_mode, render_view};
use crate::session::User;
use crate::view::{Compare, Comparison, ComparisonFilter, ComparisonRow, DiffStatus, Field, Relocation};

/// Limits the work per request: each name present in both folders requires decrypting two secrets.
const COMMON_NAMES_MAX: usize = 2_000;
const NAMES_PER_BATCH: usize = BATCH_NAMES_MAX / 2;

/// A relative name present on both sides, with the full left and right names.
type CommonName<'a> = (String, &'a SecretName, &'a SecretName);

pub(crate) async fn show(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let [left, right, show, after] = call.query(["left", "right", "show", "after"])?;
    let folder = |text: Option<String>| text.unwrap_or_default().trim().trim_matches('/').to_owned();
    let (left, right) = (folder(left), folder(right));
    let mut secrets = ui.list_visible(&user, "").await?;
    // A secret that is given by name needs no `list`.
    for name in [&left, &right].into_iter().filter_map(|name| user.principal.mount.name(name).ok()) {
        match ui.secrets.find(&user.principal, Operation::Describe, &name) {
            Ok(found) if !user.may(Operation::List, &name) => secrets.push(found.secret),
            Ok(_) | Err(AppError::NotFound(_)) => {}
            Err(error) => return Err(error.into()),
        }
    }
    let mut compare = Compare {
        frame: user.frame(call),
        folders: all_folders(&secrets, SUGGESTED_FOLDERS_MAX),
        left: validate_path(&left, &secrets),
        right: validate_path(&right, &secrets),
        comparison: None,
    };
    let has_both_paths = !left.is_empty() && !right.is_empty();
    if has_both_paths && compare.left.error.is_none() && compare.right.error.is_none() {
        let compared = ui.compare_paths(&user, &secrets, (&left, &right), call).await;
        match compared {
            Ok(rows) => {
                let shown =
                    show.as_deref().and_then(ComparisonFilter::parse).unwrap_or(ComparisonFilter::Unequal);
                let after = after.as_deref().and_then(parse_number).unwrap_or(0);
                let may_copy = may_copy(&user, &rows, &right);
                compare.comparison = Some(comparison(rows, shown, after, may_copy));
            }
            Err(failure) => compare.right.error = Some(failure.into_form_message()?),
        }
    }
    render_view(StatusCode::OK, &compare, render_mode(&call.headers))
}

pub(crate) async fn copy_over(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let form = user.form(call).await?;
    let [left, right, _, _] = call.query(["left", "right", "show", "after"])?;
    let parse = |folder: &Option<String>| {
        let name =
            format!("{}/{}", folder.as_deref().unwrap_or_default().trim_matches('/'), form.text("copy_over"));
        user.principal.mount.name(&name).map_err(|_| AppError::NotFound("no such secret"))
    };
    let (from, to) = (parse(&left)?, parse(&right)?);
    ui.relocate(&user, (&from, &to), Relocation::Copy, call).await?;
    let address = call.target().to_owned();
    ui.redirect_with_notice(call, &Notice::new(NoticeKind::Copied, to.as_str()), &address)
}

/// If a folder and a secret have the same name, the folder takes precedence.
fn is_folder(name: &str, secrets: &[Secret]) -> bool {
    secrets.iter().any(|secret| relative_name(secret.name.as_str(), name).is_some())
}

fn validate_path(folder: &str, secrets: &[Secret]) -> Field {
    let exists = is_folder(folder, secrets) || secrets.iter().any(|secret| secret.name.as_str() == folder);
    if folder.is_empty() || exists {
        Field::new(folder)
    } else {
        Field::with_error(folder, "Folder or secret not found.")
    }
}

fn may_copy(user: &User, rows: &[ComparisonRow], right: &str) -> bool {
    let missing = rows.iter().find(|row| row.compared == DiffStatus::OnlyLeft && row.key.is_empty());
    let target = missing.and_then(|row| user.principal.mount.name(&format!("{right}/{}", row.name)).ok());
    target.is_some_and(|target| user.may(Action::Create, &target))
}

impl WebUi {
    /// Compares both sides. A name present in both is omitted unless the user can read both secrets.
    async fn compare_paths(
        &self,
        user: &User,
        secrets: &[Secret],
        (left, right): (&str, &str),
        call: &mut Call,
    ) -> Result<Vec<ComparisonRow>, HandlerError> {
        let (mut rows, common) = match (is_folder(left, secrets), is_folder(right, secrets)) {
            (true, true) => partition_names(secrets, left, right),
            (false, false) => {
                let named =
                    |name| secrets.iter().map(|secret| &secret.name).find(|known| known.as_str() == name);
                let both = named(left).zip(named(right)).ok_or(AppError::NotFound("no such secret"))?;
                if !user.may(Action::Read, both.0) || !user.may(Action::Read, both.1) {
                    return Err(
                        AppError::Invalid("you need permission to read both secrets".to_owned()).into()
                    );
                }
                (Vec::new(), vec![(String::new(), both.0, both.1)])
            }
            _ => {
                let reason = "cannot compare a folder with a secret";
                return Err(AppError::Invalid(reason.to_owned()).into());
            }
        };
        rows.extend(self.compare_common(user, common, call).await?);
        rows.sort_by_key(|row| match row.compared {
            DiffStatus::OnlyLeft => 0,
            DiffStatus::OnlyRight => 1,
            DiffStatus::Different => 2,
            DiffStatus::Same => 3,
        });
        Ok(rows)
    }

    async fn compare_common(
        &self,
        user: &User,
        mut common: Vec<CommonName<'_>>,
        call: &mut Call,
    ) -> Result<Vec<ComparisonRow>, HandlerError> {
        common.retain(|(_, left, right)| user.may(Action::Read, left) && user.may(Action::Read, right));
        if common.is_empty() {
            return Ok(Vec::new());
        }
        if common.len() > COMMON_NAMES_MAX {
            let reason = format!(
                "these folders have more than {COMMON_NAMES_MAX} names in common: compare their subfolders instead"
            );
            return Err(AppError::Invalid(reason).into());
        }
        user.is_read_address_allowed(call)?;
        let mut rows = Vec::with_capacity(common.len());
        for batch in common.chunks(NAMES_PER_BATCH) {
            self.open_and_compare(user, batch, &mut rows, call).await?;
            if common.len() > NAMES_PER_BATCH {
                // Write one audit record per batch. A single batch is covered by the request's own record.
                call.audit.record_before_change().await.map_err(AppError::from)?;
            }
        }
        Ok(rows)
    }

    async fn open_and_compare(
        &self,
        user: &User,
        common: &[CommonName<'_>],
        rows: &mut Vec<ComparisonRow>,
        call: &mut Call,
    ) -> Result<(), HandlerError> {
        let names: Vec<SecretName> =
            common.iter().flat_map(|(_, left, right)| [(*left).clone(), (*right).clone()]).collect();
        call.audit.set_secrets(&names);
        call.audit.detail("compared on the server; no values revealed");
        let permits = names.iter().map(|name| user.principal.authorize(Action::Read, name));
        let opened = self.secrets.read_batch(permits.collect::<Result<_, _>>()?).await?;
        let mut opened = opened.into_iter().map(|opened| opened.map(|opened| opened.payload));
        for (name, ..) in common {
            match (opened.next().flatten(), opened.next().flatten()) {
                (Some(left), Some(right)) => rows.extend(compare_values(name, &left, &right)),
                (None, None) => rows.push(row(name, "", DiffStatus::Same)),
                _ => rows.push(row(name, "", DiffStatus::Different)),
            }
        }
        Ok(())
    }
}

/// Returns rows for names present in only one folder, and the names present in both.
fn partition_names<'a>(
    secrets: &'a [Secret],
    left: &str,
    right: &str,
) -> (Vec<ComparisonRow>, Vec<CommonName<'a>>) {
    let mut names: BTreeMap<&str, (Option<&SecretName>, Option<&SecretName>)> = BTreeMap::new();
    for secret in secrets {
        if let Some(name) = relative_name(secret.name.as_str(), left) {
            names.entry(name).or_default().0 = Some(&secret.name);
        }
        if let Some(name) = relative_name(secret.name.as_str(), right) {
            names.entry(name).or_default().1 = Some(&secret.name);
        }
    }
    let (mut rows, mut common) = (Vec::new(), Vec::new());
    for (name, found) in names {
        match found {
            (Some(left), Some(right)) => common.push((name.to_owned(), left, right)),
            (Some(_), None) => rows.push(row(name, "", DiffStatus::OnlyLeft)),
            _ => rows.push(row(name, "", DiffStatus::OnlyRight)),
        }
    }
    (rows, common)
}

fn row(name: &str, key: &str, compared: DiffStatus) -> ComparisonRow {
    ComparisonRow { name: name.to_owned(), key: key.to_owned(), compared }
}

/// Compares two secrets key by key, ignoring key order. Returns a single row if they have no keys, or if they are equal
/// in a folder comparison.
fn compare_values(name: &str, left: &SecretPayload, right: &SecretPayload) -> Vec<ComparisonRow> {
    if left.format() != right.format() {
        return vec![row(name, "", DiffStatus::Different)];
    }
    let (left, right) = match (values(left), values(right)) {
        (Ok(left), Ok(right)) => (left, right),
        // Compare the raw JSON if a map cannot be split into keys, instead of failing the whole folder.
        _ => {
            let json = |payload: &SecretPayload| match payload {
                SecretPayload::Map(json) => Some(Zeroizing::new(json.expose().to_vec())),
                _ => None,
            };
            let is_same = json(left) == json(right);
            return vec![row(name, "", if is_same { DiffStatus::Same } else { DiffStatus::Different })];
        }
    };
    let (left, right): (BTreeMap<_, _>, BTreeMap<_, _>) =
        (left.into_iter().collect(), right.into_iter().collect());
    if left == right && !name.is_empty() {
        return vec![row(name, "", DiffStatus::Same)];
    }
    let keys: BTreeSet<&String> = left.keys().chain(right.keys()).collect();
    let compared = |key: &String| match (left.get(key), right.get(key)) {
        (Some(left), Some(right)) if left == right => DiffStatus::Same,
        (Some(_), Some(_)) => DiffStatus::Different,
        (Some(_), None) => DiffStatus::OnlyLeft,
        _ => DiffStatus::OnlyRight,
    };
    keys.into_iter().map(|key| row(name, key, compared(key))).collect()
}

fn comparison(rows: Vec<ComparisonRow>, shown: ComparisonFilter, after: u64, may_copy: bool) -> Comparison {
    let count = |compared| rows.iter().filter(|row| row.compared == compared).count() as u64;
    let counts =
        [DiffStatus::OnlyLeft, DiffStatus::OnlyRight, DiffStatus::Different, DiffStatus::Same].map(count);
    let [only_left, only_right, different, same] = counts;
    let matches_filter = |row: &ComparisonRow| match shown {
        ComparisonFilter::Unequal => row.compared != DiffStatus::Same,
        ComparisonFilter::OnlyLeft => row.compared == DiffStatus::OnlyLeft,
        ComparisonFilter::OnlyRight => row.compared == DiffStatus::OnlyRight,
        ComparisonFilter::Same => row.compared == DiffStatus::Same,
    };
    let after = usize::try_from(after).unwrap_or(0);
    let mut rows: Vec<_> = rows.into_iter().filter(matches_filter).skip(after).collect();
    let has_more = rows.len() > LIST_SECRETS_MAX;
    rows.truncate(LIST_SECRETS_MAX);
    let after = has_more.then(|| (after + LIST_SECRETS_MAX).to_string());
    Comparison { shown, only_left, only_right, different, same, rows, after, may_copy }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn rows(name: &str, left: &SecretPayload, right: &SecretPayload) -> Vec<(String, DiffStatus)> {
        compare_values(name, left, right).into_iter().map(|row| (row.key, row.compared)).collect()
    }

    #[test]
    fn compares_secrets_by_key() {
        let map = |json: &str| SecretPayload::Map(json.as_bytes().into());
        let (left, right) = (map(r#"{"A":"1","B":"2","C":"3"}"#), map(r#"{"D":"4","B":"2","A":"x"}"#));
        let all = [
            ("A", DiffStatus::Different),
            ("B", DiffStatus::Same),
            ("C", DiffStatus::OnlyLeft),
            ("D", DiffStatus::OnlyRight),
        ];
        assert_eq!(rows("env", &left, &right), all.map(|(key, compared)| (key.to_owned(), compared)));
        let value = SecretPayload::Opaque(b"1"[..].into());
        assert_eq!(rows("env", &left, &value), [(String::new(), DiffStatus::Different)]);
        assert_eq!(rows("", &value, &value), [(String::new(), DiffStatus::Same)]);
    }

    #[test]
    fn ignores_key_order() {
        let map = |json: &str| SecretPayload::Map(json.as_bytes().into());
        let (left, right) = (map(r#"{"A":"1","B":"2"}"#), map(r#"{"B":"2","A":"1"}"#));
        assert_eq!(rows("env", &left, &right), [(String::new(), DiffStatus::Same)]);
        assert_eq!(rows("", &left, &right).len(), 2);
        // A map with an empty key cannot be displayed key by key.
        let (left, right) = (map(r#"{"":"1"}"#), map(r#"{"":"2"}"#));
        assert_eq!(rows("env", &left, &left), [(String::new(), DiffStatus::Same)]);
        assert_eq!(rows("env", &left, &right), [(String::new(), DiffStatus::Different)]);
    }
}
