//! The web UI, served under `/ui/`.
//!
//! Each page has a view model in [`view`] and a template that formats its data. A function in `handler/` parses the
//! request, calls a use case and renders the view model. `endpoints.rs` maps routes to handlers, and [`asset`] holds
//! the static files.
//!
//! Links and forms work without JavaScript. Each view model documents the fields that its forms submit.
//!
//! Signing in stores a short-lived token in a cookie. Every action that changes data or reveals a value is a form
//! submission, which `session.rs` checks for CSRF, and `submission.rs` for repetition.

pub mod asset;
mod display;
pub mod endpoints;
mod escape;
mod failure;
mod filters;
mod form;
mod frontend;
mod handler;
mod html;
mod line_diff;
mod line_joiner;
mod listing;
mod mount;
mod notice;
mod origin;
mod payload;
mod response;
mod router;
mod session;
mod submission;
pub mod view;

pub use frontend::WebUi;
pub use html::{Html, RenderError, RenderMode, View};
pub use submission::Submissions;

/// Headers added to every web UI response, on top of the server-wide ones.
///
/// Assets replace `no-store` with [`asset::CACHE_CONTROL`]. The referrer policy cannot be `no-referrer`: browsers would
/// submit forms with `Origin: null`, which fails the CSRF check.
pub const HEADERS: [(&str, &str); 4] = [
    (
        "Content-Security-Policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; \
         form-action 'self'; frame-ancestors 'none'; base-uri 'none'",
    ),
    ("Cache-Control", "no-store"),
    ("Referrer-Policy", "same-origin"),
    ("X-Content-Type-Options", "nosniff"),
];

/// How long a revealed value stays visible. If [`View::reveals`] is true, a `Refresh` header reloads the page after
/// this time, which hides the value even without JavaScript.
pub const REVEALED_SECONDS: u32 = 60;
