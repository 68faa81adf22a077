//! Creating and editing a secret.

use std::borrow::Cow;

use askama::Template;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_formats::InputFormat;

use super::frame::{self, Framed, Section};
use super::periods::{self, Period};
use super::tree::{self, Crumb};
use super::{Field, Frame, Plaintext};
use crate::html::{Html, RenderError, RenderMode, View};
use crate::{display, filters};

/// `GET /ui/new?in=<folder>`, with `as=<format>`, and `GET /ui/edit/<name>`.
///
/// The form posts these fields to the same URL:
/// - `seen` (the version being edited), one `had` for each key in that version, and a `was_…` field for each setting;
/// - `name`, `format`, `description`, `interval`, `versions_max`, `expires`, `grace`, `env` and `env_format`;
/// - `length`, `alphabet`, `generate_for` and `generated` for the generator;
/// - `value`, `username` and `password`, and one `pair_key`, `pair_value` and `pair_type` per pair;
/// - `replaces`, as `<index>:<key>`, for each [`Pair::replaces`].
///
/// Each value has a companion `…_kept` field, which is non-empty for [`Entry::Unchanged`].
///
/// The `save` button stores the secret, and `restore` undeletes it first. The others render the form again:
/// `change=<label>`, `open=<label>`, `keep=<label>`, `add`, `remove=<index>`, `preview`, `take`, `generate`, `use` and
/// `leave`. A label is `value`, `username`, `password` or the zero-based index of a pair.
#[derive(Template)]
#[template(path = "edit.html")]
pub struct Edit {
    pub frame: Frame,
    /// `None` for a new secret.
    pub edited: Option<ExistingSecret>,
    pub may: EditPermissions,
    /// The page of the environment that the map belongs to, to which the form returns.
    pub project_address: Option<String>,
    /// Form-level error message.
    pub problem: Option<String>,
    /// Whether the secret was deleted during the edit, and the user may restore it.
    pub offers_restore: bool,
    /// The cautions that the form has shown, which the next save confirms.
    pub cautioned: String,
    pub name: Field,
    pub format: Format,
    pub value: Entry,
    pub username: Entry,
    pub password: Entry,
    pub pairs: Vec<Pair>,
    /// The text of a file to import.
    pub env: Option<Plaintext>,
    /// `None` detects the format from the text.
    pub env_format: Option<InputFormat>,
    pub env_error: Option<String>,
    /// Preview of the import.
    pub env_lines: Vec<EnvLine>,
    /// Parts of the text that the import leaves out.
    pub env_notes: Vec<String>,
    /// Identifies the latest preview. Empty if there was none.
    pub env_digest: String,
    /// Whether the secret is in a project that expands references.
    pub expands: bool,
    /// The keys whose stored value equals the one to import.
    pub env_unchanged: Vec<String>,
    pub generator: Generator,
    pub description: Field,
    /// Rotation interval. Zero disables automatic rotation.
    pub interval: Seconds,
    pub versions_max: Field,
    /// `DATE` or `KEY=DATE`, separated by commas.
    pub expires: Field,
    pub grace: Seconds,
}

/// The parts of the form that the user may change. The others are omitted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EditPermissions {
    pub values: bool,
    /// The description, rotation interval and grace period.
    pub settings: bool,
    /// The number of versions and the expiry dates.
    pub versions_max: bool,
}

/// A secret's settings, as the form represents them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settings {
    pub description: String,
    pub interval: Seconds,
    pub versions_max: String,
    pub expires: String,
    pub grace: Seconds,
}

/// The existing secret being edited.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExistingSecret {
    pub name: String,
    /// The current version when the editor was opened.
    pub version: u64,
    /// Identifies that version, even if the secret is deleted and its name reused.
    pub tag: String,
    /// The settings when the editor was opened. Only fields that differ from these are saved.
    pub settings: Settings,
    /// The map keys in that version.
    pub keys: Vec<String>,
    /// Number of values changed in the form.
    pub changes: u64,
    /// Whether the secret has a rotation target, which makes its username and password read-only.
    pub has_target: bool,
    /// Whether the user may read the stored values.
    pub may_open: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    One,
    Login,
    Pairs,
}

impl Format {
    /// Each format with its form value and label.
    pub const ALL: [(Format, &'static str, &'static str); 3] = [
        (Format::One, "opaque", "Single value"),
        (Format::Login, "userpass", "Login"),
        (Format::Pairs, "map", "Key-value"),
    ];
}

/// A value in the form.
pub enum Entry {
    Input {
        text: Plaintext,
        error: Option<String>,
    },
    /// An unchanged value that is not sent to the browser. `reference` identifies it in the stored version.
    Unchanged {
        reference: String,
    },
}

impl Entry {
    #[must_use]
    pub fn blank() -> Entry {
        Entry::Input { text: Plaintext::from(String::new()), error: None }
    }
}

pub struct Pair {
    pub key: Field,
    pub value: Entry,
    /// Whether the value is JSON text instead of a string.
    pub is_json: bool,
    /// The stored key whose value the input replaces. Cancelling returns to it.
    pub replaces: Option<String>,
}

impl Pair {
    #[must_use]
    pub fn new(key: Field, value: Entry, is_json: bool) -> Pair {
        Pair { key, value, is_json, replaces: None }
    }

    fn is_input(&self) -> bool {
        matches!(self.value, Entry::Input { .. })
    }

    fn value_label(&self) -> String {
        if self.key.value.is_empty() { "Value".to_owned() } else { format!("Value of {}", self.key.value) }
    }

    fn type_code(&self) -> &'static str {
        if self.is_json { "json" } else { "text" }
    }
}

/// A row of the import preview.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EnvLine {
    pub key: String,
    pub effect: ImportEffect,
    /// Ways in which other programs may read the value differently.
    pub warnings: Vec<&'static str>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ImportEffect {
    New,
    /// The line replaces the value of an existing key.
    Changed,
    Same,
}

/// State of the random value generator.
pub struct Generator {
    /// Label of the target field, or `new` for a new pair.
    pub target_field: String,
    pub length: Field,
    pub alphabet: Alphabet,
    pub generated: Option<Generated>,
}

pub struct Generated {
    pub value: Plaintext,
    pub entropy_bits: u64,
}

impl Generated {
    fn is_strong(&self) -> bool {
        self.entropy_bits >= 80
    }
}

/// The character set of a generated value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Alphabet {
    UrlSafe,
    Alphanumeric,
    Digits,
    Printable,
}

impl Alphabet {
    /// Each alphabet with its form value and label.
    pub const ALL: [(Alphabet, &'static str, &'static str); 4] = [
        (Alphabet::UrlSafe, "url", "letters, digits, - _"),
        (Alphabet::Alphanumeric, "alphanumeric", "letters and digits"),
        (Alphabet::Digits, "digits", "digits"),
        (Alphabet::Printable, "printable", "all printable"),
    ];
}

impl Edit {
    /// Each import format with its form value and label.
    pub const IMPORT_FORMATS: [(Option<InputFormat>, &'static str, &'static str); 7] = [
        (None, "", "Detect automatically"),
        (Some(InputFormat::Env), "env", ".env"),
        (Some(InputFormat::Json), "json", "JSON"),
        (Some(InputFormat::Yaml), "yaml", "YAML"),
        (Some(InputFormat::Toml), "toml", "TOML"),
        (Some(InputFormat::Ini), "ini", "INI"),
        (Some(InputFormat::Properties), "properties", "Java properties"),
    ];

    fn crumbs(&self) -> Vec<Crumb<'_>> {
        self.edited.as_ref().map_or_else(Vec::new, |edited| tree::crumbs(&edited.name))
    }

    fn base_name(&self) -> &str {
        self.edited.as_ref().map_or("", |edited| display::folder_and_name(&edited.name).1)
    }

    /// Returns the generator's possible targets as field label and display text.
    fn generator_targets(&self) -> Vec<(String, &str)> {
        match self.format {
            Format::One => vec![("value".to_owned(), "the value")],
            Format::Login => vec![("password".to_owned(), "the password")],
            Format::Pairs => {
                let named = self.pairs.iter().enumerate().filter(|(_, pair)| !pair.key.value.is_empty());
                let pairs = named.map(|(number, pair)| (number.to_string(), pair.key.value.as_str()));
                std::iter::once(("new".to_owned(), "a new key-value pair")).chain(pairs).collect()
            }
        }
    }

    fn format_code(&self) -> &'static str {
        Format::ALL.iter().find(|(format, ..)| *format == self.format).map_or("", |(_, code, _)| code)
    }

    fn has_format(&self, format: &Format) -> bool {
        self.format == *format
    }

    /// Whether to render the fields for `format`. A new secret has all of them, and CSS shows the selected set.
    fn shows_format(&self, format: Format) -> bool {
        self.may.values && (self.edited.is_none() || self.format == format)
    }

    /// Whether the credentials belong to a rotation target and can only change by rotation.
    fn has_target(&self) -> bool {
        self.edited.as_ref().is_some_and(|edited| edited.has_target)
    }

    fn may_open(&self) -> bool {
        self.edited.as_ref().is_some_and(|edited| edited.may_open)
    }

    fn offers_rotation(&self) -> bool {
        self.edited.is_none() || self.format != Format::Pairs
    }

    /// Counts the imported keys that would add or replace a value.
    fn import_count(&self) -> usize {
        self.env_lines
            .iter()
            .filter(|line| matches!(line.effect, ImportEffect::New | ImportEffect::Changed))
            .count()
    }

    fn grace_periods(&self) -> Vec<Period> {
        periods::choice(periods::GRACE_PERIODS, self.grace, "none")
    }

    fn intervals(&self) -> Vec<Period> {
        periods::choice(periods::INTERVALS, self.interval, "never")
    }

    fn offers_generator(&self) -> bool {
        self.may.values && !self.has_target()
    }

    fn offers_settings(&self) -> bool {
        self.may.settings || self.may.versions_max
    }
}

impl Framed for Edit {
    const SECTION: Section = Section::Secrets;

    fn section(&self) -> Section {
        if self.project_address.is_some() { Section::Compare } else { Section::Secrets }
    }

    fn title(&self) -> Cow<'_, str> {
        if self.edited.is_some() { format!("Edit {}", self.base_name()).into() } else { "New secret".into() }
    }
}

impl View for Edit {
    fn render(&self, render_mode: RenderMode) -> Result<Html, RenderError> {
        frame::render(self, &self.frame, render_mode)
    }
}
