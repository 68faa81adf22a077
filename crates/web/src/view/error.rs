//! View models for error pages.

use std::borrow::Cow;
use std::net::IpAddr;

use askama::Template;

use super::frame::{self, Framed, Section};
use super::{Frame, Link, Plaintext, parts};
use crate::filters;
use crate::html::{self, Html, RenderError, RenderMode, View};

/// An error page within the signed-in layout.
#[derive(Template)]
#[template(path = "error.html")]
pub struct ErrorPage {
    pub frame: Frame,
    pub kind: ErrorKind,
    /// Buttons that can resolve the error.
    pub links: Vec<Link>,
    /// Identifies the request in the audit and server logs.
    pub request_id: String,
}

/// An error page that requires no session.
#[derive(Template)]
#[template(path = "error_standalone.html")]
pub struct StandaloneErrorPage {
    pub kind: ErrorKind,
    /// Empty if the id is only available in the response header.
    pub request_id: String,
}

/// Holds a form that the cluster could not accept, and submits it again to the same URL.
#[derive(Template)]
#[template(path = "retry.html")]
pub struct RetryPage {
    /// The submitted fields, including the CSRF token and the button.
    pub fields: Vec<(String, Plaintext)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ErrorKind {
    /// The resource does not exist or is hidden from the user.
    NotFound,
    NotAllowed {
        reason: String,
    },
    /// The client's IP address is not allowed to read secrets.
    AddressNotAllowed(IpAddr),
    /// The request names a host outside `VAULT_ALLOWED_HOSTS`.
    HostNotAllowed,
    /// A check-and-set precondition failed or is missing.
    Changed,
    /// The request failed the origin or CSRF token check.
    CsrfRejected,
    /// The same form of the same page has already made its change.
    Repeated,
    /// A validation error that cannot be displayed in a form.
    Invalid {
        reason: String,
    },
    /// The server cannot currently handle the request.
    Unavailable {
        reason: String,
    },
    Internal,
}

impl ErrorKind {
    fn heading(&self) -> &'static str {
        match self {
            ErrorKind::NotFound => "Not found",
            ErrorKind::NotAllowed { .. } => "Permission denied",
            ErrorKind::AddressNotAllowed(_) => "IP address not allowed",
            ErrorKind::HostNotAllowed => "Host name not allowed",
            ErrorKind::Changed => "Version conflict",
            ErrorKind::CsrfRejected => "The form could not be verified",
            ErrorKind::Repeated => "Already done",
            ErrorKind::Invalid { .. } => "Invalid request",
            ErrorKind::Unavailable { .. } => "Service unavailable",
            ErrorKind::Internal => "Internal server error",
        }
    }

    fn text(&self) -> Cow<'_, str> {
        Cow::Borrowed(match self {
            ErrorKind::NotFound => "This resource does not exist, or you do not have permission to view it.",
            ErrorKind::AddressNotAllowed(client) => {
                return Cow::Owned(format!(
                    "Your IP address, {client}, is not on the allowlist for reading secrets. \
                 Connect from an allowed network or contact your administrator."
                ));
            }
            ErrorKind::HostNotAllowed => {
                "The vault is not served under this host name. Use its configured address, or ask your \
                 administrator to add this name to VAULT_ALLOWED_HOSTS."
            }
            ErrorKind::Changed => "No changes were made. Review the current version and try again.",
            ErrorKind::CsrfRejected => "No changes were made. Reload the page and try again.",
            ErrorKind::Repeated => {
                "This form was already submitted, so nothing more was changed. Its result cannot be shown again."
            }
            ErrorKind::NotAllowed { reason }
            | ErrorKind::Invalid { reason }
            | ErrorKind::Unavailable { reason } => reason,
            ErrorKind::Internal => {
                "The request failed. Contact your administrator and include the request ID, if shown."
            }
        })
    }
}

impl Framed for ErrorPage {
    const SECTION: Section = Section::Secrets;

    fn title(&self) -> Cow<'_, str> {
        self.kind.heading().into()
    }
}

impl View for ErrorPage {
    fn render(&self, render_mode: RenderMode) -> Result<Html, RenderError> {
        frame::render(self, &self.frame, render_mode)
    }
}

impl View for RetryPage {
    fn render(&self, _: RenderMode) -> Result<Html, RenderError> {
        html::html(self)
    }
}

impl View for StandaloneErrorPage {
    fn render(&self, _: RenderMode) -> Result<Html, RenderError> {
        html::html(self)
    }
}
