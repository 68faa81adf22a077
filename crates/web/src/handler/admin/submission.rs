//! Reads and redisplays forms that start a use case. Unlike those in `edits`, they are not merged with a stored record.

use axum::http::StatusCode;
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_pipeline::Call;
use zeroize::Zeroizing;

use super::notices;
use crate::failure::{HandlerError, HandlerResult, Problem};
use crate::form::Form;
use crate::response::{render_mode, render_view};
use crate::view::{AdminPage, Block, Input, InputKind, Link, Plaintext};

impl Form {
    /// Returns the ticked checkboxes, or the items of a text, which commas or whitespace separate.
    pub(super) fn words(&self, key: &str) -> Vec<String> {
        let words = self.all(key).flat_map(|text| text.split([',', ' ', '\n', '\t']));
        words.filter(|word| !word.is_empty()).map(str::to_owned).collect()
    }

    pub(super) fn required_name(&self) -> Result<&str, AppError> {
        let name = Some(self.text("name").trim()).filter(|name| !name.is_empty());
        name.ok_or_else(|| AppError::Invalid("enter a name".to_owned()))
    }

    /// Returns `None` if the field is zero or absent.
    pub(super) fn lifetime(&self) -> Result<Option<Seconds>, AppError> {
        let lifetime = hyperion_vault_core::duration::parse_typed(self.button("lifetime").unwrap_or("0"))
            .map_err(|error| AppError::Invalid(format!("the lifetime {error}")))?;
        Ok((lifetime > Seconds::ZERO).then_some(lifetime))
    }
}

impl AdminPage {
    pub(super) fn inputs(&mut self) -> impl Iterator<Item = &mut Input> {
        let forms = self
            .blocks
            .iter_mut()
            .filter_map(|block| if let Block::Form(form) = block { Some(form) } else { None });
        forms.flat_map(|form| &mut form.inputs)
    }

    /// Puts the user's input back, except for passwords.
    pub(super) fn refill(&mut self, form: &Form) {
        for input in self.inputs().filter(|input| input.kind != InputKind::Password) {
            input.field.value = Vec::from_iter(form.all(input.key)).join("\n");
            if let Some(seen) = form.button(&format!("seen_{}", input.key)) {
                seen.clone_into(&mut input.seen);
            }
        }
    }

    /// Shows the form again. An error about the input stands under the text field, if there is only one and it was
    /// submitted.
    pub(super) fn refuse(mut self, error: AppError, form: &Form, call: &Call) -> HandlerResult {
        let Problem { status, message } = match error {
            AppError::NotFound(reason) => Problem::invalid(crate::failure::sentence(reason)),
            error => HandlerError::from(error).into_problem()?,
        };
        self.refill(form);
        let mut texts = Vec::from_iter(self.inputs().filter(|input| input.kind == InputKind::Text));
        match texts.as_mut_slice() {
            [only] if status == StatusCode::BAD_REQUEST && form.button(only.key).is_some() => {
                only.field.error = Some(message);
            }
            _ => self.problem = Some(message),
        }
        render_view(status, &self, render_mode(&call.headers))
    }

    /// Shows the form again, with `message` under the input `key`.
    pub(super) fn refuse_at(mut self, key: &str, message: &str, form: &Form, call: &Call) -> HandlerResult {
        self.refill(form);
        for input in self.inputs().filter(|input| input.key == key) {
            input.field.error = Some(message.to_owned());
        }
        render_view(StatusCode::BAD_REQUEST, &self, render_mode(&call.headers))
    }

    /// Replaces the form with a result to copy, and the server's warnings.
    pub(super) fn deliver(self, instructions: String, value: &str, call: &Call) -> HandlerResult {
        self.deliver_with_notes(instructions, value, Vec::new(), call)
    }

    pub(super) fn deliver_with_notes(
        mut self,
        instructions: String,
        value: &str,
        notes: Vec<String>,
        call: &Call,
    ) -> HandlerResult {
        let value = Plaintext::new(Zeroizing::new(value.as_bytes().to_vec()));
        self.blocks = vec![Block::Text(instructions), Block::Value(value)];
        self.blocks.extend(notes.into_iter().map(Block::Text));
        self.blocks.extend(notices::take());
        self.links = vec![Link::optional("Done", self.parent.address.clone())];
        self.respond(call)
    }
}
