//! Shows stored values, with what their references resolve to: in the table, and beside the new values in a review.

use hyperion_vault_pipeline::Call;

use super::editor::Submission;
use super::layers::{Inheritance, Variable};
use super::stored::{Purpose, Stored};
use crate::failure::HandlerError;
use crate::handler::locate::Location;
use crate::view::{Cell, DisplayValue, Draft, Expansion, Intent, Place, Plaintext};

impl Submission<'_> {
    /// Gives each open cell of the table its value.
    pub(super) async fn reveal(
        &mut self,
        sides: &[Location],
        inheritance: &Inheritance,
        call: &mut Call,
    ) -> Result<(), HandlerError> {
        // Without scripts, Copy shows the value so that it can be selected.
        let copied = self.form.button("copy").and_then(Place::parse);
        let (own, inherited) = self.open_cells();
        let stored = Stored::load(self.ui, sides, &own, Purpose::Reveal, call).await?;
        let mut disclosed = Vec::new();
        for place in &own {
            let secret = stored.get(place)?;
            let is_copied = copied.as_ref() == Some(place);
            let revealed = if is_copied { secret.show(&place.key) } else { secret.reveal(&place.key) };
            self.page.editor.drafts.extend(revealed.map(|draft| (place.clone(), draft)));
            let Some(value) = secret.values.get(&place.key) else { continue };
            let variable = inheritance.own(place).filter(|it| it.has_references && it.stored == *value);
            self.expand(place, &value.bytes, variable, inheritance);
            disclosed.extend(variable.map(|variable| (place, variable)));
        }
        let stored = Stored::load(self.ui, sides, &inherited, Purpose::Compare, call).await?;
        for place in &inherited {
            let Some(variable) = inheritance.inherited(place) else { continue };
            // An override of a login's variable would not follow its rotation.
            let draft = if copied.as_ref() == Some(place) || inheritance.is_login(variable) {
                Draft::new(Intent::Show, "", Plaintext::new(variable.stored.bytes.clone()))
            } else {
                stored.get(place)?.offer(&place.key, &variable.stored)
            };
            self.page.editor.drafts.insert(place.clone(), draft);
            self.expand(place, &variable.stored.bytes, Some(variable), inheritance);
            disclosed.push((place, variable));
        }
        Ok(inheritance.record_reveal(sides, &disclosed, call).await?)
    }

    /// Returns the unchanged cells to reveal: those that are the sides' own, and those that inherit their value.
    fn open_cells(&self) -> (Vec<Place>, Vec<Place>) {
        let reveals_all = self.form.button("reveal_all").is_some();
        let mut own = Vec::new();
        let mut inherited = Vec::new();
        for row in self.page.rows() {
            for (side, cell) in row.cells.iter().enumerate() {
                let place = row.place(&side);
                let is_open =
                    self.drafts.open.contains(&place) || (reveals_all && row.is_worth_revealing(cell));
                if is_open && !self.drafts.changes.contains_key(&place) {
                    match cell {
                        Cell::Inherited { .. } => inherited.push(place),
                        Cell::Lost => {}
                        _ => own.push(place),
                    }
                }
            }
        }
        (own, inherited)
    }

    fn expand(
        &mut self,
        cell: &Place,
        stored: &[u8],
        variable: Option<&Variable>,
        inheritance: &Inheritance,
    ) {
        let expansion = match (inheritance.problem(cell, stored), variable) {
            (Some(problem), _) => Expansion::Failed(problem.clone()),
            (None, Some(variable)) if variable.has_references => {
                Expansion::Value(Plaintext::new(variable.value.bytes.clone()))
            }
            (None, _) => return,
        };
        self.page.editor.expansions.insert(cell.clone(), expansion);
    }

    /// Tells the review what each draft replaces. That stays masked unless the user has edited it, or asks for it.
    pub(super) async fn show_replaced(
        &mut self,
        stored: &Stored<'_>,
        sides: &[Location],
        call: &mut Call,
    ) -> Result<(), HandlerError> {
        let Some(review) = &mut self.page.editor.review else { return Ok(()) };
        let mut inheritance = Inheritance::default();
        if review.drafts.values().any(|reviewed| reviewed.is_new) {
            let project = self.ui.locate(self.user, self.page.project.trim_end_matches('/'))?.name;
            inheritance = Inheritance::load(self.ui, &project, sides, call).await?;
        }
        let asked = self.form.button("current");
        let mut own = Vec::new();
        let mut disclosed = Vec::new();
        for (place, draft) in self.drafts.changes.iter().filter(|(_, draft)| draft.intent != Intent::Rename) {
            let Some(reviewed) = review.drafts.get_mut(place) else { continue };
            let is_shown = asked
                .is_some_and(|cell| cell.is_empty() || Place::parse(cell).as_ref() == Some(place))
                || (draft.was_revealed() && reviewed.conflict.is_none() && !self.may_commit);
            if let Some(value) = stored.get(place)?.values.get(&place.key) {
                let is_empty = value.bytes.is_empty();
                reviewed.current = Some(if is_empty { DisplayValue::Empty } else { DisplayValue::Masked });
                own.extend(is_shown.then(|| place.clone()));
            } else if let Some(variable) = inheritance.inherited(place) {
                reviewed.layer = inheritance.label_of(variable);
                reviewed.current = Some(DisplayValue::Masked);
                if is_shown {
                    reviewed.current =
                        Some(DisplayValue::Open(Plaintext::new(variable.stored.bytes.clone())));
                    disclosed.push((place, variable));
                }
            }
        }
        inheritance.record_reveal(sides, &disclosed, call).await?;
        let revealed = Stored::load(self.ui, sides, &own, Purpose::Reveal, call).await?;
        for (place, reviewed) in review.drafts.iter_mut().filter(|(place, _)| own.contains(place)) {
            reviewed.current = revealed.get(place)?.show(&place.key).map(|it| DisplayValue::Open(it.text));
        }
        Ok(())
    }
}
