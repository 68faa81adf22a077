//! Creating and editing a secret.

use std::borrow::Cow;

use askama::Template;
use hyperion_vault_core::time::Seconds;

use super::frame::{self, Framed, Section};
use super::periods::{self, Period};
use super::tree::{self, Crumb};
use super::{Field, Frame, Plaintext};
use crate::html::{Extent, Html, RenderError, Screen};
use crate::{filters, words};

/// `GET /ui/new?in=<folder>`, with `as=<format>`, and `GET /ui/edit/<name>`.
///
/// One form, sent to the same address. It always holds `seen`, `had` once a key of the version that was seen, `name`,
/// `format`, `description`, `interval`, `versions_max`, `grace`, `length`, `alphabet`, `generate_for`, `generated`, `env`,
/// and each of
/// - `value`, `username`, `password` with `value_kept` and so on,
/// - `pair_key`, `pair_value`, `pair_value_kept`, once a pair and in its order,
///
/// where `…_kept` isn't empty if the value is the one that [`Entry::Kept`] stands for. The button says what to do, answered
/// by this screen but for the first: `save`, `change=<label>`, `open=<label>`, `add`, `remove=<number>`, `preview`, `take`,
/// `generate`, `use`, `leave`. The labels are `value`, `username`, `password`, or the number of a pair, from 0.
#[derive(Template)]
#[template(path = "edit.html", blocks = ["part"])]
pub struct Edit {
    pub frame: Frame,
    /// `None` for a new secret.
    pub edited: Option<Edited>,
    /// Form-level error message.
    pub problem: Option<String>,
    pub name: Field,
    pub format: Format,
    pub value: Entry,
    pub username: Entry,
    pub password: Entry,
    pub pairs: Vec<Pair>,
    /// Pasted `.env` text.
    pub env: Option<Plaintext>,
    pub env_error: Option<String>,
    /// Preview of the `.env` import.
    pub env_lines: Vec<EnvLine>,
    pub generator: Generator,
    pub description: Field,
    /// Rotation interval. Zero disables automatic rotation.
    pub interval: Seconds,
    pub versions_max: Field,
    pub grace: Seconds,
}

/// The existing secret being edited.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Edited {
    pub name: String,
    /// The current version when the editor was opened.
    pub version: u64,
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
        (Format::One, "opaque", "One value"),
        (Format::Login, "userpass", "Login"),
        (Format::Pairs, "map", "Pairs"),
    ];
}

/// A value in the form.
pub enum Entry {
    Typed {
        text: Plaintext,
        error: Option<String>,
    },
    /// An unchanged value that is not sent to the browser. `reference` identifies it in the stored version.
    Kept {
        reference: String,
    },
}

impl Entry {
    #[must_use]
    pub fn blank() -> Entry {
        Entry::Typed { text: Plaintext::from(String::new()), error: None }
    }
}

pub struct Pair {
    pub key: Field,
    pub value: Entry,
}

impl Pair {
    fn value_label(&self) -> String {
        if self.key.value.is_empty() { "Value".to_owned() } else { format!("Value of {}", self.key.value) }
    }
}

/// A row of the `.env` import preview.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EnvLine {
    pub key: String,
    pub fate: EnvLineFate,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EnvLineFate {
    New,
    /// The line replaces the value of an existing key.
    Another,
    Same,
}

/// State of the random value generator.
pub struct Generator {
    /// Label of the target field, or `new` for a new pair.
    pub used_for: String,
    pub length: Field,
    pub alphabet: Alphabet,
    pub generated: Option<Generated>,
}

pub struct Generated {
    pub value: Plaintext,
    pub entropy_bits: u64,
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
    fn crumbs(&self) -> Vec<Crumb<'_>> {
        self.edited.as_ref().map_or_else(Vec::new, |edited| tree::crumbs(&edited.name))
    }

    fn own_name(&self) -> &str {
        self.edited.as_ref().map_or("", |edited| words::folder_and_name(&edited.name).1)
    }

    /// Returns the generator's possible targets as field label and display text.
    fn generated_for(&self) -> Vec<(String, &str)> {
        match self.format {
            Format::One => vec![("value".to_owned(), "the value")],
            Format::Login => vec![("password".to_owned(), "the password")],
            Format::Pairs => {
                let named = self.pairs.iter().enumerate().filter(|(_, pair)| !pair.key.value.is_empty());
                let pairs = named.map(|(number, pair)| (number.to_string(), pair.key.value.as_str()));
                std::iter::once(("new".to_owned(), "a new pair")).chain(pairs).collect()
            }
        }
    }

    fn holds(&self, format: &Format) -> bool {
        self.format == *format
    }

    /// Whether to render the fields for `format`. A new secret has all of them, and CSS shows the selected set.
    fn offers(&self, format: Format) -> bool {
        self.edited.is_none() || self.format == format
    }

    /// Whether the credentials belong to a rotation target and can only change by rotation.
    fn has_target(&self) -> bool {
        self.edited.as_ref().is_some_and(|edited| edited.has_target)
    }

    fn may_open(&self) -> bool {
        self.edited.as_ref().is_some_and(|edited| edited.may_open)
    }

    /// An existing manual secret cannot be made automatic.
    fn offers_rotation(&self) -> bool {
        self.edited.is_none() || self.interval > Seconds::ZERO
    }

    /// Counts the `.env` lines that would add or replace a value.
    fn taken(&self) -> usize {
        self.env_lines
            .iter()
            .filter(|line| matches!(line.fate, EnvLineFate::New | EnvLineFate::Another))
            .count()
    }

    fn graces(&self) -> Vec<Period> {
        periods::choice(periods::GRACES, self.grace, "no longer")
    }

    fn intervals(&self) -> Vec<Period> {
        periods::choice(periods::INTERVALS, self.interval, "never")
    }
}

impl Framed for Edit {
    const SECTION: Section = Section::Secrets;

    fn title(&self) -> Cow<'_, str> {
        if self.edited.is_some() { format!("Edit {}", self.own_name()).into() } else { "New secret".into() }
    }
}

impl Screen for Edit {
    fn render(&self, extent: Extent) -> Result<Html, RenderError> {
        frame::render(self, self.as_part(), extent)
    }
}
