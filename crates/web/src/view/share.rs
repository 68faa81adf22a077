//! View models for one-time share links.

use std::borrow::Cow;

use askama::Template;
use hyperion_vault_core::time::{Seconds, Timestamp};

use super::frame::{self, Framed, Section};
use super::periods::{self, Period};
use super::{Content, Field, Frame, Plaintext, parts};
use crate::filters;
use crate::html::{self, Html, RenderError, RenderMode, View};

/// `GET /ui/share?secret=`.
///
/// Posts `secret` and `text`, the name of one of them as `what`, and `life` in seconds, to the same URL. The response
/// displays the link.
#[derive(Template)]
#[template(path = "share.html")]
pub struct Share {
    pub frame: Frame,
    /// The server's host name.
    pub vault: String,
    /// Whether the text is chosen instead of the secret.
    pub is_text: bool,
    pub secret: Field,
    /// The submitted text, preserved after a validation error.
    pub text: Option<Plaintext>,
    pub text_error: Option<String>,
    pub lifetime: Seconds,
    pub link: Option<ShareLink>,
}

/// A newly created link, displayed only once.
pub struct ShareLink {
    /// `https://<host>/ui/once#<code>`. Browsers do not send the fragment, so the code stays out of access logs.
    pub address: Plaintext,
    /// What the recipient gets, such as `the username and password of shop/db`.
    pub holds: String,
    pub expires_at: Timestamp,
}

/// `GET /ui/once`, which requires no session. Redeeming `code` takes a `POST`, so link previews cannot consume it.
/// JavaScript fills in the code from the URL fragment; otherwise the recipient pastes it.
#[derive(Template)]
#[template(path = "receive.html")]
pub struct Receive {
    /// The server's host name.
    pub vault: String,
    pub error: Option<String>,
}

/// Displays the shared value after its code is redeemed.
#[derive(Template)]
#[template(path = "received.html")]
pub struct Received {
    pub content: Content,
    /// All keys of a map or login as one JSON object.
    pub json: Option<Content>,
}

impl Share {
    fn lifetimes(&self) -> Vec<Period> {
        periods::choice(periods::LINK_LIFETIMES, self.lifetime, "")
    }
}

impl Framed for Share {
    const SECTION: Section = Section::Share;

    fn title(&self) -> Cow<'_, str> {
        "Share".into()
    }
}

impl View for Share {
    fn render(&self, render_mode: RenderMode) -> Result<Html, RenderError> {
        frame::render(self, &self.frame, render_mode)
    }
}

impl View for Receive {
    fn render(&self, _: RenderMode) -> Result<Html, RenderError> {
        html::html(self)
    }
}

impl View for Received {
    fn render(&self, _: RenderMode) -> Result<Html, RenderError> {
        html::html(self)
    }
}
