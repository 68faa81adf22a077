//! View models for the sign-in and redirect pages.

use askama::Template;
use hyperion_vault_core::time::{Seconds, Timestamp};

use crate::html::{self, Html, RenderError, RenderMode, View};
use crate::{display, filters};

/// `GET /ui/sign-in`.
///
/// Posts `with` (`token` or `password`), the credentials and `next`. The fragment of a one-time sign-in link fills the
/// `token` field. Single sign-on uses a link to `/ui/single-sign-on?next=`, because the Content Security Policy forbids
/// redirecting a form to another host.
#[derive(Template)]
#[template(path = "sign_in.html")]
pub struct SignIn {
    /// The server's host name.
    pub vault: String,
    pub has_single_sign_on: bool,
    /// The auth methods that take passwords. If there are several, the form posts one as `method`.
    pub password_methods: Vec<String>,
    /// The preselected one of them, or empty for the first.
    pub method: String,
    pub with: SignInWith,
    /// Preserved after a failed attempt. Tokens and passwords are never echoed.
    pub username: String,
    pub problem: Option<SignInProblem>,
    /// Maximum session lifetime.
    pub session_max: Seconds,
    /// Redirect target after sign-in, or empty for the default.
    pub next: String,
    pub now: Timestamp,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SignInWith {
    Token,
    Password,
}

/// An error or notice on the sign-in page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SignInProblem {
    /// The token is invalid or not allowed from this address.
    Token(std::net::IpAddr),
    /// The username or password is incorrect.
    Password,
    LockedOut {
        until: Timestamp,
    },
    /// The identity provider or auth method rejected the login.
    SingleSignOn {
        reason: String,
    },
    /// The session expired or was revoked.
    Ended,
    /// Authentication is temporarily unavailable.
    Unavailable,
    /// The browser is signed out, but the cluster could not revoke the session.
    NotRevoked,
}

impl SignIn {
    fn is_password(&self) -> bool {
        !self.password_methods.is_empty() && self.with == SignInWith::Password
    }

    fn has_error(&self, problem: SignInProblem) -> bool {
        self.problem.as_ref() == Some(&problem)
    }

    fn wait(&self, until: &Timestamp) -> String {
        display::span(Seconds::new(until.since(self.now).get().max(1)))
    }

    fn session_lifetime_label(&self) -> String {
        display::span(self.session_max)
    }
}

impl View for SignIn {
    fn render(&self, _: RenderMode) -> Result<Html, RenderError> {
        html::html(self)
    }
}

/// A client-side redirect, used after cross-site links and the OIDC callback. It makes the next navigation same-site,
/// so that the browser sends the session cookie.
#[derive(Template)]
#[template(path = "redirect.html")]
pub struct ClientRedirect {
    /// A path under `/ui/`.
    pub address: String,
}

impl View for ClientRedirect {
    fn render(&self, _: RenderMode) -> Result<Html, RenderError> {
        html::html(self)
    }
}
