//! View model for the second step of a sign-in.

use askama::Template;

use super::Plaintext;
use crate::filters;
use crate::html::{self, Html, RenderError, RenderMode, View};

/// Posts `request_id`, `next`, and a `method` and `code` for each prompt, to `/ui/sign-in`.
#[derive(Template)]
#[template(path = "second_factor.html")]
pub struct SecondFactor {
    pub request_id: Plaintext,
    pub next: String,
    pub prompts: Vec<CodePrompt>,
    pub problem: Option<String>,
}

pub struct CodePrompt {
    pub method_id: String,
    pub issuer: String,
    /// Set if the code confirms an enrollment.
    pub new_key: Option<NewKey>,
}

pub struct NewKey {
    /// A PNG image, unless the method has none.
    pub barcode: Option<Plaintext>,
    pub seed: Plaintext,
    /// One per line.
    pub recovery_codes: Plaintext,
}

impl View for SecondFactor {
    fn render(&self, _: RenderMode) -> Result<Html, RenderError> {
        html::html(self)
    }
}
