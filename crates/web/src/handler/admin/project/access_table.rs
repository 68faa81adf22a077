//! The table of who can read and write each environment.

use std::collections::BTreeMap;

use hyperion_vault_app::error::AppError;

use super::{Request, address};
use crate::handler::admin::page_of;
use crate::view::{AccessRow, AccessTable, HeldLevel, Link};

/// The grants decide which rows can be changed, and the effective access what the cells say.
pub(super) async fn build(
    request: &Request<'_>,
    links: Vec<Link>,
    page_address: &str,
) -> Result<AccessTable, AppError> {
    let granted = request.ui.owners.access(&request.permit).await?;
    let effective = request.ui.owners.effective_access(&request.permit).await?;
    let environments = Vec::from_iter(request.project.environments.iter().map(|it| it.name.clone()));
    let mut rows = Rows { environments, by_name: BTreeMap::new() };
    for member in &granted.members {
        let held = HeldLevel { level: member.level, through: String::new() };
        let row =
            rows.add((member.kind, &member.name), member.known_as.as_deref(), &member.environment, held);
        let query = [("do", "access"), ("kind", member.kind), ("name", member.name.as_str())];
        row.change = member.is_removable.then(|| address(&request.project, &query));
    }
    for holder in &effective {
        let is_machine = !matches!(holder.kind, "person" | "group");
        // The project's own logins and tokens have their own tab.
        if is_machine && granted.credentials.iter().any(|own| own.full_name == holder.name) {
            continue;
        }
        let held = HeldLevel { level: holder.level, through: holder.through.join(", ") };
        rows.add((holder.kind, &holder.name), holder.known_as.as_deref(), &holder.environment, held);
    }
    let Rows { environments, by_name } = rows;
    let (rows, next) = page_of(by_name.into_values().collect(), request.query.button("from"), page_address);
    Ok(AccessTable { environments, rows, links, next })
}

struct Rows {
    environments: Vec<String>,
    by_name: BTreeMap<(&'static str, String), AccessRow>,
}

impl Rows {
    /// A direct grant needs no explanation, so it stays unless the level differs.
    fn add(
        &mut self,
        (kind, name): (&'static str, &str),
        known_as: Option<&str>,
        environment: &str,
        held: HeldLevel,
    ) -> &mut AccessRow {
        let row = self.by_name.entry((kind, name.to_owned())).or_insert_with(|| AccessRow {
            name: known_as.unwrap_or(name).to_owned(),
            kind: if kind == "person" { String::new() } else { kind.replace('-', " ") },
            levels: vec![None; self.environments.len()],
            change: None,
        });
        let column = self.environments.iter().position(|known| known == environment);
        if let Some(cell) = column.and_then(|column| row.levels.get_mut(column))
            && cell.as_ref().is_none_or(|known| known.level != held.level)
        {
            *cell = Some(held);
        }
        row
    }
}
