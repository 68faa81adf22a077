//! Issuing a token.

use std::borrow::Cow;

use askama::Template;
use hyperion_vault_core::time::Seconds;

use super::frame::{self, Framed, Section};
use super::periods::{self, Period};
use super::{Field, Frame, Input, Plaintext, parts};
use crate::filters;
use crate::html::{Html, RenderError, RenderMode, View};

/// `GET /ui/new-token`. Posts `name`, each `role` and `policy`, `life` (seconds, 0 for no expiry) and `from` (addresses separated by
/// commas or spaces) to the same URL. The response displays the token.
#[derive(Template)]
#[template(path = "token.html")]
pub struct IssueToken {
    pub frame: Frame,
    pub problem: Option<String>,
    pub name: Field,
    pub roles: Input,
    pub policies: Input,
    pub lifetime: Seconds,
    pub from: Field,
    pub issued: Option<IssuedToken>,
}

/// A newly issued token, displayed only once.
pub struct IssuedToken {
    pub name: String,
    pub token: Plaintext,
}

impl IssueToken {
    fn lifetimes(&self) -> Vec<Period> {
        periods::choice(periods::TOKEN_LIFETIMES, self.lifetime, "never")
    }
}

impl Framed for IssueToken {
    const SECTION: Section = Section::Access;

    fn title(&self) -> Cow<'_, str> {
        "Issue a token".into()
    }
}

impl View for IssueToken {
    fn render(&self, render_mode: RenderMode) -> Result<Html, RenderError> {
        frame::render(self, &self.frame, render_mode)
    }
}
