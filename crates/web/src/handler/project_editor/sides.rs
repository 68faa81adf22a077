//! Opens the sides of a page. An environment that the user cannot open does not keep them from the others.

use std::collections::BTreeSet;

use axum::http::Method;
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::policy::Operation;
use hyperion_vault_core::secret::SecretFormat;
use hyperion_vault_pipeline::Call;

use super::renamed;
use super::stored::path_of;
use crate::failure::HandlerError;
use crate::frontend::WebUi;
use crate::handler::locate::Location;
use crate::listing::relative_name;
use crate::session::User;
use crate::view::{Cell, Compare, ComparisonRow, Export, Place};

#[derive(Default)]
pub(super) struct Sides {
    pub(super) all: Vec<Location>,
    /// The relative names in the folders, or an empty name if the sides are secrets.
    pub(super) names: BTreeSet<String>,
    /// The sides that the user cannot open any more. They keep their columns, because the form refers to sides by index.
    lost: Vec<usize>,
}

impl Sides {
    pub(super) fn open(&self) -> impl Iterator<Item = (usize, &Location)> {
        self.all.iter().enumerate().filter(|(at, _)| !self.lost.contains(at))
    }

    pub(super) fn mark_lost(&self, row: &mut ComparisonRow) {
        for (_, cell) in row.cells.iter_mut().enumerate().filter(|(at, _)| self.lost.contains(at)) {
            *cell = Cell::Lost;
        }
    }

    /// Keeps what was typed for a lost side in view, even if no other side can give it a row.
    pub(super) fn add_lost_rows(&self, rows: &mut Vec<ComparisonRow>, changed: &[Place]) {
        let cells = vec![Cell::Lost; self.all.len()];
        rows.retain(|row| row.cells != cells);
        for Place { side, name, key } in changed {
            if self.lost.contains(side) && !rows.iter().any(|row| row.name == *name && row.key == *key) {
                rows.push(ComparisonRow {
                    name: name.clone(),
                    key: key.clone(),
                    cells: cells.clone(),
                    linked_side: None,
                    empty: Vec::new(),
                    plain: Vec::new(),
                });
            }
        }
    }
}

impl WebUi {
    /// Returns `None` if there is no table to show. The page's fields then say why.
    pub(super) async fn load_sides(
        &self,
        user: &User,
        page: &mut Compare,
        prefers_maps: bool,
        changed: &[Place],
        call: &mut Call,
    ) -> Result<Option<Sides>, HandlerError> {
        let mut sides = Sides::default();
        for field in page.sides.iter_mut().filter(|field| !field.value.is_empty()) {
            let loaded = match self.locate(user, &field.value) {
                Ok(side) => match self.list_side(&side, prefers_maps, &mut sides.names).await {
                    Err(AppError::Denied(_) | AppError::Invalid(_)) if !page.project.is_empty() => {
                        sides.lost.push(sides.all.len());
                        Ok(side)
                    }
                    listed => listed.map(|()| side),
                },
                Err(error) => Err(error),
            };
            match loaded {
                Ok(side) => sides.all.push(side),
                Err(error) => field.error = Some(HandlerError::from(error).into_problem()?.message),
            }
        }
        if sides.all.len() < page.sides.len() {
            return Ok(None);
        }
        let paths = sides.lost.iter().filter_map(|at| page.sides.get(*at));
        let reasons = paths.map(|path| self.loss(page, &path.value)).collect::<Result<Vec<_>, _>>()?;
        if sides.open().next().is_none() && changed.is_empty() {
            page.sides.iter_mut().zip(reasons).for_each(|(field, reason)| field.error = Some(reason));
            return Ok(None);
        }
        page.editor.notes.extend(reasons);
        for folder in sides.all.iter().filter_map(|side| side.secret("").ok()) {
            if self.has_project(&folder)? {
                page.editor.warnings.push(format!(
                    "The environments in {} are compared as they are stored, without inherited variables or expanded \
                     references. Their project’s page shows what programs get.",
                    folder.as_str()
                ));
            }
        }
        if call.method == Method::GET {
            for at in sides.lost.drain(..).rev() {
                sides.all.remove(at);
                page.sides.remove(at);
            }
        }
        Ok(Some(sides))
    }

    /// Only someone whose page showed an environment learns whether it exists.
    fn loss(&self, page: &Compare, path: &str) -> Result<String, AppError> {
        Ok(if renamed::is_deleted(self, page, path)? {
            format!("{path} was deleted while this page was open. An owner can restore it under Manage.")
        } else {
            format!("{path} is not shown, because you have no access to it or it does not exist.")
        })
    }

    /// Adds the side's names to `names`. A folder takes precedence over a secret, except over a map with `prefers_maps`.
    async fn list_side(
        &self,
        side: &Location,
        prefers_maps: bool,
        names: &mut BTreeSet<String>,
    ) -> Result<(), AppError> {
        if prefers_maps
            && matches!(self.describe(side, ""), Ok(Some(secret)) if secret.format == SecretFormat::Map)
        {
            names.insert(String::new());
            return Ok(());
        }
        let listed = self.list_visible(&side.user, &side.name).await?;
        let below: Vec<_> =
            listed.iter().filter_map(|secret| relative_name(secret.name.as_str(), &side.name)).collect();
        if below.is_empty() {
            self.describe(side, "")?
                .ok_or_else(|| AppError::Invalid("folder or secret not found".to_owned()))?;
            names.insert(String::new());
        }
        names.extend(below.into_iter().map(str::to_owned));
        Ok(())
    }

    /// Returns the environments of the sides that have something which the user may read.
    pub(super) fn exports(&self, sides: &Sides, project: &str) -> Result<Vec<Export>, AppError> {
        let mut exports = Vec::new();
        for (_, side) in sides.open() {
            let may_read =
                |name: &String| side.secret(name).is_ok_and(|it| side.user.may(Operation::Read, &it));
            if let Some(name) = side.secret("").ok().filter(|_| sides.names.iter().any(may_read)) {
                let name = self.environment_at(&name)?.map_or(name, |environment| environment.name);
                let map = if may_read(&String::new()) { self.describe(side, "")? } else { None };
                if map.is_some_and(|map| !map.is_readable(side.user.now)) && !self.needs_resolving(&name)? {
                    continue;
                }
                let label = relative_name(name.as_str(), project).unwrap_or(name.as_str()).to_owned();
                exports.push(Export { label, path: path_of(&side.user, &name) });
            }
        }
        exports.dedup();
        Ok(exports)
    }
}
