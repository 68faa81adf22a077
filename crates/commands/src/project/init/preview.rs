//! The preview of `init`: one row for each file, and one note for all the variables to which it applies.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::output::{or_dash, table};

/// What happens to one variable of one environment. `--json` lists them all.
#[derive(Clone, Default, Serialize)]
pub(super) struct Row {
    pub(super) environment: String,
    pub(super) personal: bool,
    pub(super) name: Option<String>,
    pub(super) file: Option<String>,
    pub(super) note: Option<String>,
    #[serde(skip)]
    pub(super) is_imported: bool,
    /// The parts of `note`, without the line's number.
    #[serde(skip)]
    pub(super) reasons: Vec<String>,
}

impl Row {
    pub(super) fn without_file(environment: &str, name: Option<&str>, note: &str) -> Row {
        Row {
            environment: environment.to_owned(),
            name: name.map(str::to_owned),
            note: Some(note.to_owned()),
            is_imported: name.is_some(),
            reasons: vec![note.to_owned()],
            ..Row::default()
        }
    }

    fn label(&self) -> String {
        format!("{}{}", self.environment, if self.personal { " (personal)" } else { "" })
    }
}

/// Lists the variables that each environment gets from each file. A list that repeats an earlier one refers to it.
pub(super) fn files_table(rows: &[Row]) -> String {
    let mut groups = Vec::<(&Row, Vec<&str>)>::new();
    for row in rows {
        let name = row.name.as_deref().filter(|_| row.is_imported);
        match groups.iter_mut().find(|(first, _)| first.label() == row.label() && first.file == row.file) {
            Some((_, names)) => names.extend(name),
            None => groups.push((row, Vec::from_iter(name))),
        }
    }
    let mut listed = BTreeMap::new();
    let cells = groups.iter().map(|(row, names)| {
        let first = *listed.entry(BTreeSet::from_iter(names)).or_insert(*row);
        // A file that several environments build on may give each of them other variables.
        let has_one_list = groups.iter().all(|(other, list)| {
            other.file != first.file || BTreeSet::from_iter(list) == BTreeSet::from_iter(names)
        });
        let variables = match &first.file {
            _ if names.is_empty() => "none".to_owned(),
            Some(file) if names.len() > 2 && !std::ptr::eq(first, *row) && has_one_list => {
                format!("same names as {file}")
            }
            _ => names.join(", "),
        };
        [row.label(), or_dash(row.file.as_ref()), variables]
    });
    table(["ENVIRONMENT", "FILE", "VARIABLES"], Vec::from_iter(cells))
}

/// Returns a line for each distinct note on variables.
pub(super) fn notes(rows: &[Row]) -> Vec<String> {
    let mut notes = BTreeMap::<&str, (BTreeSet<&str>, BTreeSet<&str>)>::new();
    for row in rows {
        let Some(name) = &row.name else { continue };
        for reason in &row.reasons {
            let (names, places) = notes.entry(reason).or_default();
            names.insert(name);
            places.insert(row.file.as_ref().unwrap_or(&row.environment));
        }
    }
    let line = |(reason, (names, places)): (&str, (BTreeSet<&str>, BTreeSet<&str>))| {
        format!(
            "note: {} ({}): {reason}",
            Vec::from_iter(names).join(", "),
            Vec::from_iter(places).join(", ")
        )
    };
    notes.into_iter().map(line).collect()
}
