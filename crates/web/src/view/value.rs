//! Masked and revealed secret values.

use base64::display::Base64Display;
use base64::engine::GeneralPurpose;
use base64::engine::general_purpose::STANDARD;
use zeroize::Zeroizing;

use super::{Frame, parts};
use crate::escape::printable_text;
use crate::html::{self, Html, RenderError, RenderMode, View};

/// A secret value for display. It is zeroized on drop and cannot be formatted for logging.
pub struct Plaintext(Zeroizing<Vec<u8>>);

impl Plaintext {
    #[must_use]
    pub fn new(bytes: Zeroizing<Vec<u8>>) -> Plaintext {
        Plaintext(bytes)
    }

    /// Returns `None` for a binary value.
    pub(crate) fn text(&self) -> Option<&str> {
        printable_text(&self.0)
    }

    pub(crate) fn base64(&self) -> Base64Display<'_, 'static, GeneralPurpose> {
        Base64Display::new(&self.0, &STANDARD)
    }

    /// Returns form input as text, or an empty string if it is not UTF-8.
    pub(crate) fn as_input(&self) -> &str {
        std::str::from_utf8(&self.0).unwrap_or_default()
    }

    /// Returns the CSS classes of the element that shows the value.
    pub(super) fn class(&self) -> &'static str {
        match self.text() {
            None => "open base64",
            Some("") => "open blank",
            Some(_) => "open",
        }
    }
}

impl From<String> for Plaintext {
    fn from(text: String) -> Plaintext {
        Plaintext(Zeroizing::new(text.into_bytes()))
    }
}

pub enum DisplayValue {
    Masked,
    /// There is nothing to mask.
    Empty,
    Open(Plaintext),
}

/// One field of a credential or map secret.
pub struct Value {
    /// `username`, `password` or a map key.
    pub key: String,
    pub shown: DisplayValue,
}

pub enum Content {
    One(DisplayValue),
    /// A username and password, or the entries of a map.
    Multiple(Vec<Value>),
}

impl Content {
    pub(crate) fn is_open(&self) -> bool {
        match self {
            Content::One(shown) => matches!(shown, DisplayValue::Open(_)),
            Content::Multiple(values) => {
                values.iter().any(|value| matches!(value.shown, DisplayValue::Open(_)))
            }
        }
    }
}

/// The fragment returned to htmx for `reveal` and `hide`.
pub struct ValueFragment {
    pub frame: Frame,
    pub content: Content,
}

impl View for ValueFragment {
    fn render(&self, _: RenderMode) -> Result<Html, RenderError> {
        html::html(&parts::value(&self.frame, &self.content).0)
    }

    fn reveals(&self) -> bool {
        self.content.is_open()
    }
}
