//! Turns the fields of a route into the controls of a form, and a posted form into a request.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyperion_vault_app::error::AppError;
use hyperion_vault_engine::{Field, FieldKind, Prominence, Route, secret_json};
use serde_json::Value;
use zeroize::Zeroizing;

use super::output::{Data, joined};
use super::parse_name;
use crate::form::Form;
use crate::view::{Control, ControlKind, Plaintext};

pub(super) struct RouteInputs<'a> {
    pub route: &'static Route,
    /// The item of the page. If it is empty, the form asks for any name that the route needs.
    pub name: &'a str,
    /// If set, the body has only this field, with the name as its value.
    pub name_field: Option<&'static Field>,
    /// Whether an omitted field keeps its stored value.
    pub is_edit: bool,
    pub settings: Option<&'a Data>,
}

/// What a form shows of the last submission.
#[derive(Clone, Copy)]
pub(super) enum Entered<'a> {
    Nothing,
    /// All but credentials.
    Rejected(&'a Form),
    /// All that is not secret.
    Accepted(&'a Form),
}

pub(super) fn choices(field: &Field) -> &'static [&'static str] {
    if let FieldKind::Choice(values) = field.kind { values } else { &[] }
}

impl RouteInputs<'_> {
    fn path_fields(&self) -> impl Iterator<Item = &'static Field> {
        self.route.path_fields().iter().filter(|field| self.name.is_empty() || **field != Field::NAME)
    }

    fn body_fields(&self) -> impl Iterator<Item = &'static Field> {
        self.route
            .fields
            .iter()
            .filter(|_| self.name_field.is_none())
            .filter(|field| field.kind != FieldKind::Json && field.prominence != Prominence::ApiOnly)
    }

    /// Returns the ordinary and the advanced controls.
    pub(super) fn controls(&self, entered: Entered<'_>) -> (Vec<Control>, Vec<Control>) {
        let mut ordinary = Vec::new();
        let mut advanced = Vec::new();
        for field in self.path_fields().chain(self.body_fields()) {
            let group = if field.prominence == Prominence::Advanced { &mut advanced } else { &mut ordinary };
            group.push(self.control(field, entered));
        }
        (ordinary, advanced)
    }

    fn control(&self, field: &Field, entered: Entered<'_>) -> Control {
        let posted = match entered {
            Entered::Rejected(form) if !field.is_secret || field.kind == FieldKind::Bytes => Some(form),
            Entered::Accepted(form) if !field.is_secret => Some(form),
            _ => None,
        };
        let seen = posted.map_or_else(|| self.initial(field), |form| seen(form, field).to_owned());
        let value = posted.map_or(seen.as_str(), |form| typed(form, field)).to_owned();
        let is_required = field.prominence == Prominence::Required;
        let kind = match field.kind {
            FieldKind::Flag if seen.is_empty() => ControlKind::Select(vec!["", "true", "false"]),
            FieldKind::Flag => ControlKind::Checkbox(value == "true"),
            // The stored value may be another spelling, which a list would replace.
            FieldKind::Choice(values) if seen.is_empty() || values.contains(&seen.as_str()) => {
                let unset = (seen.is_empty() && (self.is_edit || !is_required)).then_some("");
                ControlKind::Select(unset.into_iter().chain(values.iter().copied()).collect())
            }
            FieldKind::Bytes if is_required => {
                ControlKind::Data(posted.is_some_and(|form| is_base64(form, field)))
            }
            FieldKind::Lines | FieldKind::Encoded => ControlKind::Lines,
            _ if field.is_secret => ControlKind::Password,
            _ if value.contains('\n') => ControlKind::Lines,
            _ => ControlKind::Text,
        };
        let placeholder = match kind {
            ControlKind::Password | ControlKind::Select(_) if self.is_edit => "unchanged",
            ControlKind::Select(_) => "default",
            _ if self.is_edit => "",
            _ => field.default.unwrap_or_default(),
        };
        let name = field.name;
        let label = field.label();
        let hint = field.help;
        Control { name, label, hint, placeholder, kind, value: Plaintext::from(value), seen }
    }

    /// Returns the value that applies if the form does not send the field, as far as the control must show it.
    fn initial(&self, field: &Field) -> String {
        if self.is_edit {
            let stored =
                self.settings.filter(|_| !field.is_secret).and_then(|settings| settings.find(field.name));
            return stored.map(|value| editable(field, value)).unwrap_or_default();
        }
        match field.kind {
            FieldKind::Flag => field.default.unwrap_or("false").to_owned(),
            FieldKind::Choice(_) => field.default.unwrap_or_default().to_owned(),
            _ => String::new(),
        }
    }

    pub(super) fn path(&self, form: &Form) -> Result<String, AppError> {
        for field in self.path_fields() {
            let value = parse_name(typed(form, field))?;
            let allowed = choices(field);
            if value.is_empty() || !(allowed.is_empty() || allowed.contains(&value)) {
                return Err(AppError::Invalid(format!("enter a valid {}", field.label().to_lowercase())));
            }
        }
        let is_given = |field: &Field| *field == Field::NAME && !self.name.is_empty();
        Ok(self
            .route
            .path(|field| if is_given(field) { self.name } else { typed(form, field).trim() }.to_owned()))
    }

    /// Omits the fields that the user left alone, so that an edit does not undo someone else's.
    pub(super) fn body(&self, form: &Form) -> Result<Zeroizing<Vec<u8>>, AppError> {
        let is_sent = |field: &&Field| {
            typed(form, field) != seen(form, field)
                || (field.prominence == Prominence::Required && !self.is_edit)
        };
        let values: Vec<_> =
            self.body_fields().filter(is_sent).map(|field| (field.name, encode(form, field))).collect();
        let mut object: BTreeMap<_, _> = values.iter().map(|(name, value)| (*name, value.as_str())).collect();
        object.extend(self.name_field.map(|field| (field.name, self.name)));
        secret_json::to_vec(&object).map_err(AppError::internal)
    }
}

fn typed<'a>(form: &'a Form, field: &Field) -> &'a str {
    form.all(field.name).last().unwrap_or_default()
}

fn seen<'a>(form: &'a Form, field: &Field) -> &'a str {
    form.text(&format!("seen_{}", field.name))
}

fn is_base64(form: &Form, field: &Field) -> bool {
    form.button(&format!("base64_{}", field.name)).is_some()
}

fn encode(form: &Form, field: &Field) -> Zeroizing<String> {
    let mut text = Zeroizing::new(typed(form, field).to_owned());
    match field.kind {
        FieldKind::Bytes if !is_base64(form, field) => {
            return Zeroizing::new(STANDARD.encode(text.as_bytes()));
        }
        // Pasted base64 is often wrapped or followed by a newline.
        FieldKind::Bytes | FieldKind::Encoded => text.retain(|c| !c.is_whitespace()),
        _ => {}
    }
    text
}

/// Formats a stored value as a user would type it.
fn editable(field: &Field, value: &Value) -> String {
    match (field.kind, value.as_u64()) {
        (FieldKind::Duration, Some(seconds @ 1..)) => hyperion_vault_core::duration::format_secs(seconds),
        (FieldKind::List, _) if value.is_object() => {
            let pairs = value.as_object().into_iter().flatten();
            Vec::from_iter(pairs.map(|(key, value)| format!("{key}={}", joined(value, "")))).join(", ")
        }
        (FieldKind::Lines, _) => joined(value, ";\n"),
        _ => joined(value, ", "),
    }
}
