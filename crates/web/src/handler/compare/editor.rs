//! Handles the buttons of the project editor. Every response carries the unsaved changes, also after a failure.

use std::collections::BTreeSet;

use axum::http::StatusCode;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::state::replica::request;
use hyperion_vault_audit::Action as AuditAction;
use hyperion_vault_crypto::generate_from_alphabet;
use hyperion_vault_formats::{ReadErrorCause, ReadOptions, read_file};
use hyperion_vault_pipeline::Call;
use zeroize::Zeroizing;

use super::draft::{CHANGES_MAX, Drafts};
use super::layers::{Inheritance, Recorded};
use super::stored::{Purpose, Stored, begin_record, typed};
use super::{COMPARISON, blank, clipboard, history, key, outcome, save};
use crate::display::pluralize;
use crate::failure::{HandlerError, HandlerResult, Problem, sentence};
use crate::form::Form;
use crate::frontend::WebUi;
use crate::handler::edit::import::describe;
use crate::handler::locate::Location;
use crate::notice::{Notice, NoticeKind};
use crate::response::{render_mode, render_view, wants_text};
use crate::session::User;
use crate::view::{Cell, Compare, Draft, Field, History, Intent, KeyPanel, Place, Plaintext};

const EXPECTED_LINES: &str = "enter lines such as KEY=value";
const GENERATED_ALPHABET: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
const GENERATED_CHARS: usize = 32;

struct Submission<'a> {
    ui: &'a WebUi,
    user: &'a User,
    form: &'a Form,
    drafts: Drafts,
    page: Compare,
}

enum Step {
    Show(StatusCode),
    Saved(usize),
}

pub(crate) async fn submit(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let form = user.form(call).await?;
    begin_record(COMPARISON, 200, call);
    let mut page = blank(user.frame(call), &Form::parse(call.raw_query())?, &form)?;
    if let Some(cell) = form.button("copy").and_then(Place::parse).filter(|_| wants_text(&call.headers)) {
        return Box::pin(clipboard::copy(ui, &user, &page.project, &sides(ui, &user, &page)?, &cell, call))
            .await;
    }
    let pasted = Some(form.text("env")).filter(|text| !text.trim().is_empty());
    page.editor.pasted = pasted.map(|text| Plaintext::from(text.to_owned()));
    page.editor.target = Place::parse(form.text("into"));
    page.editor.focus = Place::parse(form.text("open"));
    page.panel = panel(&form);
    let mut submission = Submission { ui, user: &user, form: &form, drafts: Drafts::parse(&form)?, page };
    let step = submission.run(call).await;
    let Submission { mut page, drafts, .. } = submission;
    let status = match step {
        Ok(Step::Show(status)) => status,
        Ok(Step::Saved(count)) => {
            let notice = Notice::new(NoticeKind::Saved, &pluralize(count as u64, "change"));
            return ui.redirect_with_notice(call, &notice, &page.form_address());
        }
        Err(failure) => {
            let Problem { status, message } = match failure.status() {
                status @ StatusCode::NOT_FOUND => Problem { status, message: sentence(&failure.to_string()) },
                _ => failure.into_problem()?,
            };
            page.problem = Some(message);
            status
        }
    };
    page.editor.drafts.extend(drafts.changes);
    if page.editor.targets.is_empty() && page.editor.pasted.is_some() {
        page.editor.targets.extend(page.editor.target.clone());
    }
    render_view(status, &page, render_mode(&call.headers))
}

fn sides(ui: &WebUi, user: &User, page: &Compare) -> Result<Vec<Location>, AppError> {
    page.sides.iter().map(|side| ui.locate(user, &side.value)).collect()
}

/// Returns the cell and the version whose value the user has asked to see.
fn previous(form: &Form) -> Option<(Place, u64)> {
    history::parse_previous(form.button("previous")?)
}

/// Whether the history of all keys was just opened, or has the button that was pressed.
fn lists_all_changes(form: &Form) -> bool {
    form.text("history") == "open" || (previous(form).is_some() && form.text("listed") == "all")
}

/// Returns the panel that was just used, or the one in which a new name was typed.
fn panel(form: &Form) -> Option<KeyPanel> {
    if let Some(opened) = form.button("details") {
        return Place::parse(opened).map(KeyPanel::new);
    }
    if let Some((cell, _)) = previous(form).filter(|_| !lists_all_changes(form)) {
        return Some(KeyPanel::new(cell.on(0)));
    }
    let panel = KeyPanel::new(Place::parse(form.text("panel"))?);
    let typed = form.text("new_name").trim();
    (typed != panel.row.key || form.button("rename").is_some())
        .then(|| KeyPanel { new_name: Field::new(typed), ..panel })
}

impl Submission<'_> {
    fn pressed(&self, button: &str) -> bool {
        self.form.button(button).is_some()
    }

    async fn run(&mut self, call: &mut Call) -> Result<Step, HandlerError> {
        let sides = sides(self.ui, self.user, &self.page)?;
        self.generate();
        // Enter in the field for the new name presses the form's first button, which is `find`.
        let renames = self.page.panel.is_some()
            && ["rename", "review", "find"].iter().any(|button| self.pressed(button));
        if (renames || self.pressed("paste") || self.pressed("review"))
            && let Err(failure) = self.paste(&sides, call).await
        {
            self.page.editor.paste_error = Some(failure.into_form_message()?);
            self.show_table(&sides, call).await?;
            return Ok(Step::Show(StatusCode::BAD_REQUEST));
        }
        if renames && !self.rename(&sides, call).await? {
            self.show_table(&sides, call).await?;
            return Ok(Step::Show(StatusCode::BAD_REQUEST));
        }
        if renames || ["review", "drop", "overwrite", "save"].iter().any(|button| self.pressed(button)) {
            if let Some(step) = self.review(&sides, call).await? {
                return Ok(step);
            }
            self.page.editor.notes.push("There are no changes to save.".to_owned());
        }
        self.show_table(&sides, call).await?;
        Ok(Step::Show(StatusCode::OK))
    }

    fn generate(&mut self) {
        let Some((place, draft)) = self.form.button("generate").and_then(Draft::parse) else { return };
        let value =
            generate_from_alphabet(GENERATED_ALPHABET, GENERATED_CHARS, |bytes| self.ui.entropy.fill(bytes));
        let text = Plaintext::new(Zeroizing::new(value.expose().to_vec()));
        self.drafts.changes.insert(place, Draft::new(Intent::Text, &draft.seen, text));
    }

    /// Turns the panel's new name into drafts. Returns `false` if the panel shows an error instead.
    async fn rename(&mut self, sides: &[Location], call: &mut Call) -> Result<bool, HandlerError> {
        let Some(panel) = &mut self.page.panel else { return Ok(true) };
        let cells = panel.cells(sides.len());
        let stored = Stored::load(self.ui, sides, &cells, Purpose::Compare, call).await?;
        if let Err(error) = key::rename(&stored, &cells, &panel.new_name.value, &mut self.drafts) {
            panel.new_name.error = Some(HandlerError::from(error).into_form_message()?);
        }
        Ok(panel.new_name.error.is_none())
    }

    /// Checks the changes, and saves them if that was asked for. Returns `None` if there are none.
    async fn review(&mut self, sides: &[Location], call: &mut Call) -> Result<Option<Step>, HandlerError> {
        let mut stored = Stored::load(self.ui, sides, &self.drafts.places(), Purpose::Compare, call).await?;
        stored.load_past(self.ui, &self.drafts.changes).await?;
        let (reviewed, refusal) = save::review(self.ui, &stored, &mut self.drafts.changes).await?;
        let count = reviewed.len();
        if count == 0 {
            return Ok(None);
        }
        self.page.editor.review = Some(reviewed);
        if !self.pressed("save") {
            if refusal.is_none() {
                let project = self.ui.recorded(self.user, &self.page.project)?;
                let warnings =
                    outcome::warnings(self.ui, project.as_ref(), &stored, &self.drafts.changes, call).await?;
                self.page.editor.warnings = warnings.into_iter().map(|warning| warning + ".").collect();
            }
            return Ok(Some(Step::Show(StatusCode::OK)));
        }
        if let Some(status) = refusal {
            begin_record(AuditAction::SecretPatch, 303, call);
            self.page.problem = Some("Nothing was saved. Resolve the marked changes first.".to_owned());
            return Ok(Some(Step::Show(status)));
        }
        let result = save::write(self.ui, &stored, &mut self.drafts.changes, call).await;
        let saved = count - self.drafts.changes.len();
        self.page.editor.notes.push(format!("Saved {saved} of {count}. Save again for the changes below."));
        result.map(|()| Some(Step::Saved(count)))
    }

    async fn show_table(&mut self, sides: &[Location], call: &mut Call) -> Result<(), HandlerError> {
        let changed: Vec<_> = self.drafts.changes.keys().cloned().collect();
        let layered = Box::pin(self.ui.compare(self.user, &mut self.page, &changed, call)).await?;
        self.reveal(sides, layered.as_ref(), call).await?;
        self.fill_panel(sides, layered.as_ref(), call).await?;
        if lists_all_changes(self.form) && self.page.editor.offers_history {
            Box::pin(self.list_all_changes(sides, call)).await?;
        }
        if self.page.panel.is_some() || self.page.editor.history.is_some() {
            self.page.editor.notes.extend(request::take_notices().iter().map(|notice| sentence(notice)));
        }
        Ok(())
    }

    async fn reveal(
        &mut self,
        sides: &[Location],
        layered: Option<&(Recorded, Inheritance)>,
        call: &mut Call,
    ) -> Result<(), HandlerError> {
        // Without scripts, Copy shows the value so that it can be selected.
        let copied = self.form.button("copy").and_then(Place::parse);
        let own = self.open_cells(|cell| match cell {
            Cell::Inherited { .. } => None,
            cell => Some(matches!(cell, Cell::Value(_))),
        });
        let stored = Stored::load(self.ui, sides, &own, Purpose::Reveal, call).await?;
        for place in own {
            let secret = stored.get(&place)?;
            let is_copied = copied.as_ref() == Some(&place);
            let revealed = if is_copied { secret.show(&place.key) } else { secret.reveal(&place.key) };
            self.page.editor.drafts.extend(revealed.map(|draft| (place, draft)));
        }
        let Some((project, inheritance)) = layered else { return Ok(()) };
        let inherited = self.open_cells(|cell| match cell {
            Cell::Inherited { layer, .. } => Some(!inheritance.is_shown(layer)),
            _ => None,
        });
        let sources =
            Vec::from_iter(inherited.iter().filter_map(|place| Some(inheritance.source(place)?.1.clone())));
        let stored = Stored::load(self.ui, sides, &inherited, Purpose::Compare, call).await?;
        let layers = project.open(self.ui, &sources, Purpose::Reveal, call).await?;
        for place in inherited {
            if let Some((_, source)) = inheritance.source(&place)
                && let Some(value) = layers.get(source)?.values.get(&source.key)
            {
                let draft = match copied.as_ref() == Some(&place) {
                    true => Draft::new(Intent::Show, "", Plaintext::new(value.bytes.clone())),
                    false => stored.get(&place)?.offer(&place.key, value),
                };
                self.page.editor.drafts.insert(place, draft);
            }
        }
        Ok(())
    }

    /// Returns the unchanged cells to reveal. `select` skips a cell, or says whether `reveal_all` includes it.
    fn open_cells(&self, select: impl Fn(Cell) -> Option<bool>) -> Vec<Place> {
        let reveals_all = self.pressed("reveal_all");
        let mut open = Vec::new();
        for row in self.page.rows() {
            for (side, cell) in row.cells.iter().enumerate() {
                let Some(is_included) = select(*cell) else { continue };
                let place = row.place(&side);
                let is_open = self.drafts.open.contains(&place) || (reveals_all && is_included);
                open.extend((is_open && !self.drafts.changes.contains_key(&place)).then_some(place));
            }
        }
        open
    }

    async fn fill_panel(
        &mut self,
        sides: &[Location],
        layered: Option<&(Recorded, Inheritance)>,
        call: &mut Call,
    ) -> Result<(), HandlerError> {
        let Some(panel) = &mut self.page.panel else { return Ok(()) };
        let cells = panel.cells(sides.len());
        let stored = Stored::load(self.ui, sides, &cells, Purpose::Compare, call).await?;
        panel.renamable = key::renamable(&stored, &cells).iter().map(|cell| cell.side).collect();
        for cell in &cells {
            history::add(self.ui, stored.get(cell)?, cell, Some(&self.drafts), &mut panel.history).await?;
        }
        if let Some((project, inheritance)) = layered {
            let mut sources = BTreeSet::from_iter(cells.iter().filter_map(|cell| inheritance.source(cell)));
            sources.retain(|(layer, _)| !inheritance.is_shown(*layer));
            let sources = Vec::from_iter(sources.into_iter().map(|(_, source)| source.clone()));
            let layers = project.open(self.ui, &sources, Purpose::Compare, call).await?;
            for source in &sources {
                history::add(self.ui, layers.get(source)?, source, None, &mut panel.history).await?;
            }
        }
        history::reveal(self.ui, &stored, previous(self.form).as_ref(), &mut panel.history, call).await
    }

    async fn list_all_changes(&mut self, sides: &[Location], call: &mut Call) -> Result<(), HandlerError> {
        let maps = Vec::from_iter((0..sides.len()).map(|side| Place::new(side, "", "")));
        let stored = Stored::load(self.ui, sides, &maps, Purpose::Compare, call).await?;
        let listed = self.page.editor.history.insert(History::default());
        for map in &maps {
            history::add(self.ui, stored.get(map)?, map, Some(&self.drafts), listed).await?;
        }
        history::reveal(self.ui, &stored, previous(self.form).as_ref(), listed, call).await
    }

    /// Turns the pasted text into drafts: keys of a map, or secrets in a folder. One invalid line rejects all of it.
    async fn paste(&mut self, sides: &[Location], call: &mut Call) -> Result<(), HandlerError> {
        let editor = &mut self.page.editor;
        let Some(text) = &editor.pasted else { return Ok(()) };
        let invalid = |reason: String| HandlerError::from(AppError::Invalid(reason));
        let target = editor.target.as_ref().ok_or_else(|| invalid("choose an environment".to_owned()))?;
        let file = read_file(text.as_input().as_bytes(), &ReadOptions::default());
        let file = file.map_err(|error| {
            let is_unknown = error.cause == ReadErrorCause::UnknownFormat;
            invalid(if is_unknown { EXPECTED_LINES.to_owned() } else { describe(&error) })
        })?;
        file.entries.check_decrypted().map_err(|error| invalid(describe(&error)))?;
        if file.entries.is_empty() || file.entries.get("").is_some() {
            return Err(invalid(EXPECTED_LINES.to_owned()));
        }
        if file.entries.iter().len() + self.drafts.changes.len() > CHANGES_MAX {
            return Err(invalid(format!("the editor holds at most {CHANGES_MAX} changes: use the CLI")));
        }
        let places = Vec::from_iter(file.entries.iter().map(|(key, _)| match target.name.as_str() {
            Compare::FOLDER_TARGET => Place::new(target.side, key, ""),
            map => Place::new(target.side, map, key),
        }));
        let stored = Stored::load(self.ui, sides, &places, Purpose::Compare, call).await?;
        let mut drafts = Vec::new();
        let mut notes = Vec::from_iter(file.notes.iter().map(|note| sentence(&note.to_string())));
        for (place, (key, entry)) in places.into_iter().zip(file.entries.iter()) {
            let secret = stored.get(&place)?;
            let json = entry.json().filter(|_| !place.key.is_empty());
            let text = json.unwrap_or(entry.text());
            let draft = typed(text, json.is_some(), &secret.seen(&place.key));
            if draft.intent == Intent::Json && place.key.is_empty() {
                return Err(invalid(format!("the value of {key} has control characters: use the CLI")));
            }
            match self.drafts.changes.get(&place) {
                Some(earlier) if earlier.is_typed() && earlier.text.as_input() == draft.text.as_input() => {}
                Some(_) => {
                    return Err(invalid(format!("you already changed {key}: undo that, or remove its line")));
                }
                // A `.env` file has no types, so `PORT=1` leaves a stored number alone.
                None if secret
                    .values
                    .get(&place.key)
                    .is_some_and(|old| *old.bytes == text.as_bytes() && (old.is_json || json.is_none())) => {}
                None => drafts.push((place, draft)),
            }
            notes.extend(entry.warnings().iter().map(|warning| format!("{key}: {}", warning.as_str())));
        }
        notes.extend(drafts.is_empty().then(|| "The pasted lines change nothing.".to_owned()));
        self.drafts.changes.extend(drafts);
        editor.notes = notes;
        editor.pasted = None;
        Ok(())
    }
}
