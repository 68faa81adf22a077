//! View models for accepting an invitation.

use askama::Template;
use hyperion_vault_core::user_password::PASSWORD_CHARS_MIN;

use super::Plaintext;
use crate::filters;
use crate::html::{self, Html, RenderError, RenderMode, View};

/// `GET /ui/invitation`. JavaScript fills in `code` from the URL fragment; otherwise the recipient pastes the link.
#[derive(Template)]
#[template(path = "invitation.html")]
pub struct Invitation {
    /// The server's host name.
    pub vault: String,
    pub error: Option<String>,
}

/// Posts `code`, `password` and `repeated`.
#[derive(Template)]
#[template(path = "choose_password.html")]
pub struct ChoosePassword {
    pub code: Plaintext,
    pub username: String,
    pub error: Option<String>,
}

impl ChoosePassword {
    const CHARS_MIN: usize = PASSWORD_CHARS_MIN;
}

impl View for Invitation {
    fn render(&self, _: RenderMode) -> Result<Html, RenderError> {
        html::html(self)
    }
}

impl View for ChoosePassword {
    fn render(&self, _: RenderMode) -> Result<Html, RenderError> {
        html::html(self)
    }
}
