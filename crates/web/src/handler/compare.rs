//! Compares two folders or secrets. Values stay on the server, but comparing them requires read access.

use std::collections::{BTreeMap, BTreeSet};

use axum::http::StatusCode;
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::limits::BATCH_NAMES_MAX;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Action, Operation};
use hyperion_vault_core::secret::Secret;
use hyperion_vault_crypto::Material;
use hyperion_vault_pipeline::Call;
use hyperion_vault_pipeline::query::parse_number;
use zeroize::Zeroizing;

use super::relocate::OFFERED_FOLDERS_MAX;
use crate::answer::{extent, screen};
use crate::failure::{Answered, Failure};
use crate::frontend::Page;
use crate::listing::{LIST_SECRETS_MAX, all_folders, below};
use crate::material::values;
use crate::notice::{Done, Notice};
use crate::session::Visitor;
use crate::view::{Compare, Compared, ComparedFilter, ComparedRow, Comparison, Field, Relocation};

/// Limits the work per request: each name present in both folders requires decrypting two secrets.
const COMMON_NAMES_MAX: usize = 2_000;
const NAMES_AT_ONCE: usize = BATCH_NAMES_MAX / 2;

/// A relative name present on both sides, with the full left and right names.
type Common<'a> = (String, &'a SecretName, &'a SecretName);

pub(crate) async fn show(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let [left, right, show, after] = call.query(["left", "right", "show", "after"])?;
    let folder = |text: Option<String>| text.unwrap_or_default().trim().trim_matches('/').to_owned();
    let (left, right) = (folder(left), folder(right));
    let mut secrets = page.visible(&visitor, "").await?;
    // A secret that is given by name needs no `list`.
    for name in [&left, &right].into_iter().filter_map(|name| SecretName::parse(name).ok()) {
        match page.secrets.find(&visitor.principal, Operation::Describe, &name) {
            Ok(found) if !visitor.may(Operation::List, &name) => secrets.push(found.secret),
            Ok(_) | Err(AppError::NotFound(_)) => {}
            Err(error) => return Err(error.into()),
        }
    }
    let mut compare = Compare {
        frame: visitor.frame(call),
        folders: all_folders(&secrets, OFFERED_FOLDERS_MAX),
        left: known(&left, &secrets),
        right: known(&right, &secrets),
        comparison: None,
    };
    let is_asked = !left.is_empty() && !right.is_empty();
    if is_asked && compare.left.error.is_none() && compare.right.error.is_none() {
        let compared = page.compared(&visitor, &secrets, (&left, &right), call).await;
        match compared {
            Ok(rows) => {
                let shown =
                    show.as_deref().and_then(ComparedFilter::parse).unwrap_or(ComparedFilter::Unequal);
                let after = after.as_deref().and_then(parse_number).unwrap_or(0);
                let may_copy = may_copy(&visitor, &rows, &right);
                compare.comparison = Some(comparison(rows, shown, after, may_copy));
            }
            Err(failure) => compare.right.error = Some(failure.correctable()?),
        }
    }
    screen(StatusCode::OK, &compare, extent(&call.headers))
}

pub(crate) async fn copy_over(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let form = visitor.form(call).await?;
    let [left, right, _, _] = call.query(["left", "right", "show", "after"])?;
    let parse = |folder: &Option<String>| {
        let name =
            format!("{}/{}", folder.as_deref().unwrap_or_default().trim_matches('/'), form.text("copy_over"));
        SecretName::parse(&name).map_err(|_| AppError::NotFound("no such secret"))
    };
    let (from, to) = (parse(&left)?, parse(&right)?);
    page.relocate(&visitor, (&from, &to), Relocation::Copy, call).await?;
    let address = call.target().to_owned();
    page.done(call, &Notice::new(Done::Copied, to.as_str()), &address)
}

/// If a folder and a secret have the same name, the folder takes precedence.
fn is_folder(name: &str, secrets: &[Secret]) -> bool {
    secrets.iter().any(|secret| below(secret.name.as_str(), name).is_some())
}

fn known(folder: &str, secrets: &[Secret]) -> Field {
    let is_there = is_folder(folder, secrets) || secrets.iter().any(|secret| secret.name.as_str() == folder);
    if folder.is_empty() || is_there {
        Field::new(folder)
    } else {
        Field::wrong(folder, "There is no such folder, and no such secret.")
    }
}

fn may_copy(visitor: &Visitor, rows: &[ComparedRow], right: &str) -> bool {
    let missing = rows.iter().find(|row| row.compared == Compared::OnlyLeft && row.key.is_empty());
    let target = missing.and_then(|row| SecretName::parse(&format!("{right}/{}", row.name)).ok());
    target.is_some_and(|target| visitor.may(Action::Create, &target))
}

impl Page {
    /// Compares both sides. A name present in both is omitted unless the user can read both secrets.
    async fn compared(
        &self,
        visitor: &Visitor,
        secrets: &[Secret],
        (left, right): (&str, &str),
        call: &mut Call,
    ) -> Result<Vec<ComparedRow>, Failure> {
        let (mut rows, common) = match (is_folder(left, secrets), is_folder(right, secrets)) {
            (true, true) => names_of(secrets, left, right),
            (false, false) => {
                let named =
                    |name| secrets.iter().map(|secret| &secret.name).find(|known| known.as_str() == name);
                let both = named(left).zip(named(right)).ok_or(AppError::NotFound("no such secret"))?;
                if !visitor.may(Action::Read, both.0) || !visitor.may(Action::Read, both.1) {
                    return Err(
                        AppError::Invalid("your roles don’t let you read both of them".to_owned()).into()
                    );
                }
                (Vec::new(), vec![(String::new(), both.0, both.1)])
            }
            _ => {
                let reason = "one is a folder and the other a secret: name two folders, or two secrets";
                return Err(AppError::Invalid(reason.to_owned()).into());
            }
        };
        rows.extend(self.opened_rows(visitor, common, call).await?);
        rows.sort_by_key(|row| match row.compared {
            Compared::OnlyLeft => 0,
            Compared::OnlyRight => 1,
            Compared::Different => 2,
            Compared::Same => 3,
        });
        Ok(rows)
    }

    async fn opened_rows(
        &self,
        visitor: &Visitor,
        mut common: Vec<Common<'_>>,
        call: &mut Call,
    ) -> Result<Vec<ComparedRow>, Failure> {
        common.retain(|(_, left, right)| visitor.may(Action::Read, left) && visitor.may(Action::Read, right));
        if common.is_empty() {
            return Ok(Vec::new());
        }
        if common.len() > COMMON_NAMES_MAX {
            let reason = format!(
                "these folders have more than {COMMON_NAMES_MAX} names in common: compare what is in them"
            );
            return Err(AppError::Invalid(reason).into());
        }
        visitor.reads_from_here(call)?;
        let mut rows = Vec::with_capacity(common.len());
        for some in common.chunks(NAMES_AT_ONCE) {
            self.open_and_compare(visitor, some, &mut rows, call).await?;
            if common.len() > NAMES_AT_ONCE {
                // Write one audit record per batch. A single batch is covered by the request's own record.
                call.audit.record_before_change().await.map_err(AppError::from)?;
            }
        }
        Ok(rows)
    }

    async fn open_and_compare(
        &self,
        visitor: &Visitor,
        common: &[Common<'_>],
        rows: &mut Vec<ComparedRow>,
        call: &mut Call,
    ) -> Result<(), Failure> {
        let names: Vec<SecretName> =
            common.iter().flat_map(|(_, left, right)| [(*left).clone(), (*right).clone()]).collect();
        call.audit.about_all(&names);
        call.audit.detail("compared inside the vault: no value was shown");
        let permits = names.iter().map(|name| visitor.principal.authorize(Action::Read, name));
        let opened = self.secrets.read_batch(permits.collect::<Result<_, _>>()?).await?;
        let mut opened = opened.into_iter().map(|opened| opened.map(|opened| opened.material));
        for (name, ..) in common {
            match (opened.next().flatten(), opened.next().flatten()) {
                (Some(left), Some(right)) => rows.extend(rows_of(name, &left, &right)),
                (None, None) => rows.push(row(name, "", Compared::Same)),
                _ => rows.push(row(name, "", Compared::Different)),
            }
        }
        Ok(())
    }
}

/// Returns rows for names present in only one folder, and the names present in both.
fn names_of<'a>(secrets: &'a [Secret], left: &str, right: &str) -> (Vec<ComparedRow>, Vec<Common<'a>>) {
    let mut names: BTreeMap<&str, (Option<&SecretName>, Option<&SecretName>)> = BTreeMap::new();
    for secret in secrets {
        if let Some(name) = below(secret.name.as_str(), left) {
            names.entry(name).or_default().0 = Some(&secret.name);
        }
        if let Some(name) = below(secret.name.as_str(), right) {
            names.entry(name).or_default().1 = Some(&secret.name);
        }
    }
    let (mut rows, mut common) = (Vec::new(), Vec::new());
    for (name, found) in names {
        match found {
            (Some(left), Some(right)) => common.push((name.to_owned(), left, right)),
            (Some(_), None) => rows.push(row(name, "", Compared::OnlyLeft)),
            _ => rows.push(row(name, "", Compared::OnlyRight)),
        }
    }
    (rows, common)
}

fn row(name: &str, key: &str, compared: Compared) -> ComparedRow {
    ComparedRow { name: name.to_owned(), key: key.to_owned(), compared }
}

/// Compares two secrets key by key, ignoring key order. Returns a single row if they have no keys, or if they are equal
/// in a folder comparison.
fn rows_of(name: &str, left: &Material, right: &Material) -> Vec<ComparedRow> {
    if left.format() != right.format() {
        return vec![row(name, "", Compared::Different)];
    }
    let (left, right) = match (values(left), values(right)) {
        (Ok(left), Ok(right)) => (left, right),
        // Compare the raw JSON if a map cannot be split into keys, instead of failing the whole folder.
        _ => {
            let json = |material: &Material| match material {
                Material::Map(json) => Some(Zeroizing::new(json.expose().to_vec())),
                _ => None,
            };
            let is_same = json(left) == json(right);
            return vec![row(name, "", if is_same { Compared::Same } else { Compared::Different })];
        }
    };
    let (left, right): (BTreeMap<_, _>, BTreeMap<_, _>) =
        (left.into_iter().collect(), right.into_iter().collect());
    if left == right && !name.is_empty() {
        return vec![row(name, "", Compared::Same)];
    }
    let keys: BTreeSet<&String> = left.keys().chain(right.keys()).collect();
    let compared = |key: &String| match (left.get(key), right.get(key)) {
        (Some(left), Some(right)) if left == right => Compared::Same,
        (Some(_), Some(_)) => Compared::Different,
        (Some(_), None) => Compared::OnlyLeft,
        _ => Compared::OnlyRight,
    };
    keys.into_iter().map(|key| row(name, key, compared(key))).collect()
}

fn comparison(rows: Vec<ComparedRow>, shown: ComparedFilter, after: u64, may_copy: bool) -> Comparison {
    let count = |compared| rows.iter().filter(|row| row.compared == compared).count() as u64;
    let counts = [Compared::OnlyLeft, Compared::OnlyRight, Compared::Different, Compared::Same].map(count);
    let [only_left, only_right, different, same] = counts;
    let is_shown = |row: &ComparedRow| match shown {
        ComparedFilter::Unequal => row.compared != Compared::Same,
        ComparedFilter::OnlyLeft => row.compared == Compared::OnlyLeft,
        ComparedFilter::OnlyRight => row.compared == Compared::OnlyRight,
        ComparedFilter::Same => row.compared == Compared::Same,
    };
    let after = usize::try_from(after).unwrap_or(0);
    let mut rows: Vec<_> = rows.into_iter().filter(is_shown).skip(after).collect();
    let has_more = rows.len() > LIST_SECRETS_MAX;
    rows.truncate(LIST_SECRETS_MAX);
    let after = has_more.then(|| (after + LIST_SECRETS_MAX).to_string());
    Comparison { shown, only_left, only_right, different, same, rows, after, may_copy }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn rows(name: &str, left: &Material, right: &Material) -> Vec<(String, Compared)> {
        rows_of(name, left, right).into_iter().map(|row| (row.key, row.compared)).collect()
    }

    #[test]
    fn secrets_are_compared_key_by_key() {
        let map = |json: &str| Material::Map(json.as_bytes().into());
        let (left, right) = (map(r#"{"A":"1","B":"2","C":"3"}"#), map(r#"{"D":"4","B":"2","A":"x"}"#));
        let all = [
            ("A", Compared::Different),
            ("B", Compared::Same),
            ("C", Compared::OnlyLeft),
            ("D", Compared::OnlyRight),
        ];
        assert_eq!(rows("env", &left, &right), all.map(|(key, compared)| (key.to_owned(), compared)));
        let value = Material::Opaque(b"1"[..].into());
        assert_eq!(rows("env", &left, &value), [(String::new(), Compared::Different)]);
        assert_eq!(rows("", &value, &value), [(String::new(), Compared::Same)]);
    }

    #[test]
    fn the_order_of_pairs_makes_no_difference() {
        let map = |json: &str| Material::Map(json.as_bytes().into());
        let (left, right) = (map(r#"{"A":"1","B":"2"}"#), map(r#"{"B":"2","A":"1"}"#));
        assert_eq!(rows("env", &left, &right), [(String::new(), Compared::Same)]);
        assert_eq!(rows("", &left, &right).len(), 2);
        // A map with an empty key cannot be displayed key by key.
        let (left, right) = (map(r#"{"":"1"}"#), map(r#"{"":"2"}"#));
        assert_eq!(rows("env", &left, &left), [(String::new(), Compared::Same)]);
        assert_eq!(rows("env", &left, &right), [(String::new(), Compared::Different)]);
    }
}
