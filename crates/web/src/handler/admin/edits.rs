//! Builds form inputs, and works out what a submitted form changed.
//!
//! Each input posts the value that it started from. Only inputs that differ from it are applied, so a form that has been
//! open for a while does not undo someone else's change. If both changed the same input, the save is refused.

use hyperion_vault_app::error::AppError;
use hyperion_vault_core::service_token::TokenText;
use hyperion_vault_core::time::Seconds;
use zeroize::Zeroizing;

use crate::form::Form;
use crate::view::{AdminPage, Block, Field, Input, InputKind, periods};

/// A longer list of checkboxes is replaced by a text area.
const CHOICES_MAX: usize = 100;
const TTLS: &[u64] = &[0, 900, 3_600, 8 * 3_600, 86_400, 30 * 86_400];

impl Input {
    pub(super) fn new(kind: InputKind, key: &'static str, label: &'static str, value: &str) -> Input {
        let value = normalize(value);
        Input { key, label: label.into(), hint: "", kind, field: Field::new(value.clone()), seen: value }
    }

    pub(super) fn text(key: &'static str, label: &'static str, value: &str) -> Input {
        Input::new(InputKind::Text, key, label, value)
    }

    pub(super) fn password(key: &'static str, label: &'static str) -> Input {
        Input::new(InputKind::Password, key, label, "")
    }

    pub(super) fn lines(key: &'static str, label: &'static str, items: &[String]) -> Input {
        Input::new(InputKind::Lines, key, label, &items.join("\n")).hint("One per line.")
    }

    pub(super) fn select(
        key: &'static str,
        label: &'static str,
        options: &[(&str, &str)],
        value: &str,
    ) -> Input {
        let options = options.iter().map(|(value, label)| ((*value).to_owned(), (*label).to_owned()));
        Input::new(InputKind::Select(options.collect()), key, label, value)
    }

    /// `none` is the label for no value.
    pub(super) fn ttl(key: &'static str, label: &'static str, value: Option<Seconds>, none: &str) -> Input {
        Input::period(key, label, TTLS, value.unwrap_or(Seconds::ZERO), none)
    }

    pub(super) fn period(
        key: &'static str,
        label: &'static str,
        offered: &[u64],
        value: Seconds,
        none: &str,
    ) -> Input {
        let options = periods::choice(offered, value, none)
            .into_iter()
            .map(|period| (period.seconds.to_string(), period.label));
        Input::new(InputKind::Select(options.collect()), key, label, &value.get().to_string())
    }

    pub(crate) fn choices(
        key: &'static str,
        label: &'static str,
        offered: &[String],
        mut chosen: Vec<String>,
    ) -> Input {
        let mut all = [offered, &chosen].concat();
        for names in [&mut all, &mut chosen] {
            names.sort_unstable();
            names.dedup();
        }
        let lines = Input::lines(key, label, &chosen);
        if all.len() > CHOICES_MAX {
            lines
        } else {
            Input { kind: InputKind::Choices(all), hint: "", ..lines }
        }
    }

    pub(super) fn hint(self, hint: &'static str) -> Input {
        Input { hint, ..self }
    }
}

fn normalize(text: &str) -> String {
    text.trim().replace("\r\n", "\n")
}

/// The submitted form of a page, compared with the stored values.
pub(super) struct Edits<'a> {
    form: &'a Form,
    /// Has the stored values in `seen`, and the values after the edit in `field`.
    inputs: Vec<Input>,
    /// Whether the form creates something, so that defaults count as changes.
    is_new: bool,
}

impl<'a> Edits<'a> {
    /// `page` must have been built from the current state.
    pub(super) fn new(page: &AdminPage, form: &'a Form, is_new: bool) -> Edits<'a> {
        let submitted = page.blocks.iter().find_map(|block| match block {
            Block::Form(own) if form.button(own.button.0).is_some() => Some(own.inputs.clone()),
            _ => None,
        });
        let mut inputs = submitted.unwrap_or_default();
        for input in inputs.iter_mut().filter(|input| input.kind != InputKind::Password) {
            let value = normalize(&form.all(input.key).collect::<Vec<_>>().join("\n"));
            let seen =
                form.button(&format!("seen_{}", input.key)).map_or_else(|| input.seen.clone(), normalize);
            if value != seen {
                let is_conflict = !is_new && seen != input.seen && value != input.seen;
                let stored = input.seen.replace('\n', ", ");
                let error = is_conflict.then(|| match stored.is_empty() {
                    true => "Someone else has cleared this.".to_owned(),
                    false => format!("Someone else has changed this to “{stored}”."),
                });
                input.field = Field { value, error };
            }
        }
        Edits { form, inputs, is_new }
    }

    /// # Errors
    /// [`AppError::Conflict`] if someone else changed one of the changed inputs.
    pub(super) fn check(&self) -> Result<(), AppError> {
        let message = "nothing was saved, because someone else changed the same setting; save again to replace their change";
        match self.inputs.iter().any(|input| input.field.error.is_some()) {
            true => Err(AppError::Conflict(message.to_owned())),
            false => Ok(()),
        }
    }

    /// Counts every input as changed, for a write that replaces the whole record.
    pub(super) fn whole(&self) -> Edits<'a> {
        Edits { form: self.form, inputs: self.inputs.clone(), is_new: true }
    }

    fn input(&self, key: &str) -> Option<&Input> {
        self.inputs.iter().find(|input| input.key == key)
    }

    /// Returns the value after the edit, changed or not.
    pub(super) fn value(&self, key: &str) -> &str {
        self.input(key).map_or("", |input| &input.field.value)
    }

    /// Like the other accessors, returns `None` if the input is unchanged.
    pub(super) fn text(&self, key: &str) -> Option<String> {
        let input = self.input(key).filter(|input| self.is_new || input.field.value != input.seen);
        input.map(|input| input.field.value.clone())
    }

    pub(super) fn list(&self, key: &str) -> Option<Vec<String>> {
        let text = self.text(key)?;
        Some(text.lines().map(str::trim).filter(|line| !line.is_empty()).map(str::to_owned).collect())
    }

    /// Returns the entries that the edit takes out of each list, under the name that is paired with the list's key.
    pub(super) fn removed(&self, lists: &[(&str, &'static str)]) -> Vec<(&'static str, String)> {
        let mut removed = Vec::new();
        for (key, name) in lists {
            let Some((input, kept)) = self.input(key).zip(self.list(key)) else { continue };
            let gone = input.seen.lines().map(str::to_owned).filter(|entry| !kept.contains(entry));
            removed.extend(gone.map(|entry| (*name, entry)));
        }
        removed
    }

    /// Returns the roles and policies that the edit adds.
    pub(super) fn added_grants(&self) -> Vec<String> {
        let mut added = Vec::new();
        for key in ["roles", "policies"] {
            let Some((input, all)) = self.input(key).zip(self.list(key)) else { continue };
            added.extend(all.into_iter().filter(|entry| input.seen.lines().all(|seen| seen != entry)));
        }
        added
    }

    pub(super) fn number(&self, key: &str) -> Result<Option<u64>, AppError> {
        let label = self.input(key).map_or(key, |input| &*input.label);
        let parse = |text: String| if text.is_empty() { Ok(0) } else { text.parse() };
        self.text(key)
            .map(parse)
            .transpose()
            .map_err(|_| AppError::Invalid(format!("{label} must be a whole number")))
    }

    pub(super) fn seconds(&self, key: &str) -> Result<Option<Seconds>, AppError> {
        let label = self.input(key).map_or(key, |input| &*input.label);
        let parse = |text: String| match text.is_empty() {
            true => Ok(Seconds::ZERO),
            false => hyperion_vault_core::duration::parse_typed(&text),
        };
        self.text(key).map(parse).transpose().map_err(|error| AppError::Invalid(format!("{label} {error}")))
    }

    pub(super) fn description(&self) -> Result<Option<TokenText>, AppError> {
        let parsed = self.text("description").map(|text| TokenText::parse(&text)).transpose();
        parsed.map_err(|error| AppError::Invalid(format!("description {error}")))
    }

    /// Returns `None` if the password input was left empty.
    pub(super) fn secret(&self, key: &str) -> Option<Zeroizing<String>> {
        self.form.button(key).filter(|text| !text.is_empty()).map(|text| Zeroizing::new(text.to_owned()))
    }

    /// Puts the user's input back into the page's form.
    pub(super) fn restore(mut self, page: &mut AdminPage) {
        // A page never contains a submitted password.
        for input in self.inputs.iter_mut().filter(|input| input.kind == InputKind::Password) {
            if !self.form.text(input.key).is_empty() {
                input.field.error = Some("This was not saved. Enter it again.".to_owned());
            }
        }
        for block in &mut page.blocks {
            if let Block::Form(own) = block
                && self.form.button(own.button.0).is_some()
            {
                own.inputs.clone_from(&self.inputs);
            }
        }
    }
}
