//! Client errors and transport error diagnosis.

use std::error::Error;
use std::fmt;
use std::io;

use rustls::AlertDescription;

use crate::error::ErrorCode;

const CERTIFICATE_ALERTS: [AlertDescription; 7] = [
    AlertDescription::CertificateRequired,
    AlertDescription::BadCertificate,
    AlertDescription::UnsupportedCertificate,
    AlertDescription::CertificateExpired,
    AlertDescription::CertificateRevoked,
    AlertDescription::CertificateUnknown,
    AlertDescription::UnknownCA,
];
const CLIENT_CERTIFICATE_HINT: &str = "the server may require a valid client certificate";
const CLOSED_EARLY: &str = "the connection was closed before the request was sent";
/// hyper exposes this error only through its message.
const INVALID_HTTP_VERSION: &str = "invalid HTTP version parsed";
const NOT_TLS: &str = "the server did not respond with TLS; try http:// instead of https://";
const NOT_HTTP: &str = "the server did not respond with HTTP; try https:// instead of http://";

/// What to tell a user whose vault runs a release that this client does not support.
pub const OUTDATED_SERVER: &str = "this vault is older than the client; upgrade all of its nodes";

/// A node that could not be reached.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unreached {
    pub address: String,
    pub why: String,
}

/// A failed request. Never contains secret values. Tell refusals apart with [`ClientError::code`].
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    #[error("{message}{}", reference(*.status, .message, .request_id.as_deref()))]
    Refused {
        status: u16,
        message: String,
        /// Identifies the request in the server log and audit log.
        request_id: Option<String>,
        /// Why it was refused. `None` if this client does not know the reason.
        code: Option<ErrorCode>,
    },
    #[error("no node could be reached{}", UnreachedList(.0))]
    Unreachable(Vec<Unreached>),
    #[error("{address}: the request may or may not have been applied; check before retrying: {why}")]
    Unconfirmed { address: String, why: String },
    #[error("the response was interrupted: {why}")]
    BrokeOff { why: String },
    #[error("the response is malformed, too large or from an incompatible server")]
    Unreadable,
}

impl ClientError {
    /// A refusal that no server has given a code, which is inferred from the status and the message.
    #[must_use]
    pub fn refused(status: u16, message: String) -> ClientError {
        let code = super::uncoded::infer_code(status, &message);
        ClientError::Refused { status, message, request_id: None, code }
    }

    /// Returns why the request was refused, or `None` if it was not refused or this client does not know the reason.
    #[must_use]
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            ClientError::Refused { code, .. } => *code,
            ClientError::Unconfirmed { .. } => Some(ErrorCode::Unconfirmed),
            ClientError::Unreachable(_) | ClientError::BrokeOff { .. } | ClientError::Unreadable => None,
        }
    }

    /// Whether [`ClientError::code`] returns `code`.
    #[must_use]
    pub fn has_code(&self, code: ErrorCode) -> bool {
        self.code() == Some(code)
    }

    /// The HTTP status, if the request was rejected.
    #[must_use]
    pub fn status(&self) -> Option<u16> {
        match self {
            ClientError::Refused { status, .. } => Some(*status),
            _ => None,
        }
    }
}

/// Adds the status only if the vault has not explained the refusal, and the request ID only if its log says more.
fn reference(status: u16, message: &str, request_id: Option<&str>) -> String {
    match request_id {
        _ if message == super::refusal::NO_REASON => format!(" (status {status})"),
        Some(request_id) if status >= 500 => format!(" (request {request_id})"),
        _ => String::new(),
    }
}

struct UnreachedList<'a>(&'a [Unreached]);

impl fmt::Display for UnreachedList<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|one| write!(f, "; {}: {}", one.address, one.why))
    }
}

/// Describes the root cause. reqwest's own message contains the full URL but not the cause.
pub(super) fn describe(error: &reqwest::Error) -> String {
    let Some(cause) = causes(error).last() else { return error.to_string() };
    if let Some(alert) = certificate_alert(error) {
        return format!("{CLIENT_CERTIFICATE_HINT} ({alert:?})");
    }
    match tls_error(cause) {
        Some(rustls::Error::InvalidMessage(_)) => NOT_TLS.to_owned(),
        Some(rustls::Error::InvalidCertificate(rustls::CertificateError::ApplicationVerificationFailure)) => {
            "invalid peer certificate: its CA does not have the given fingerprint".to_owned()
        }
        Some(rustls::Error::AlertReceived(AlertDescription::AccessDenied)) => {
            "the TLS handshake was refused; the node may have no certificate yet, so check its log".to_owned()
        }
        _ if is_not_http(error) => NOT_HTTP.to_owned(),
        _ if was_never_sent(error) && error.url().is_some_and(|url| url.scheme() == "https") => {
            format!("{CLOSED_EARLY}; {CLIENT_CERTIFICATE_HINT}")
        }
        _ if was_never_sent(error) => CLOSED_EARLY.to_owned(),
        _ => hyperion_vault_outbound::cause(error),
    }
}

/// Whether the server cannot have read the request, although a connection was established.
pub(super) fn was_never_read(error: &reqwest::Error) -> bool {
    is_not_http(error) || was_never_sent(error) || certificate_alert(error).is_some()
}

/// Whether the response does not start with an HTTP status line.
fn is_not_http(error: &reqwest::Error) -> bool {
    http_error(error).is_some_and(|error| error.to_string() == INVALID_HTTP_VERSION)
}

fn was_never_sent(error: &reqwest::Error) -> bool {
    http_error(error).is_some_and(hyper::Error::is_canceled)
}

/// Finds an alert about the client certificate. In TLS 1.3 it arrives after the client finishes its handshake, but
/// before the server reads the request (RFC 8446, section 4.4.2.4).
fn certificate_alert(error: &reqwest::Error) -> Option<AlertDescription> {
    let cause = causes(error).last()?;
    let is_match = |alert: &AlertDescription| match tls_error(cause) {
        Some(rustls::Error::AlertReceived(received)) => received == alert,
        Some(_) => false,
        // The HTTP/2 layer preserves only the error message.
        None => cause.to_string().ends_with(&rustls::Error::AlertReceived(*alert).to_string()),
    };
    CERTIFICATE_ALERTS.into_iter().find(is_match)
}

/// Iterates over the error chain, ending with the root cause.
fn causes(error: &reqwest::Error) -> impl Iterator<Item = &(dyn Error + 'static)> {
    std::iter::successors(Some(error as &(dyn Error + 'static)), |&error| error.source())
}

fn http_error(error: &reqwest::Error) -> Option<&hyper::Error> {
    causes(error).find_map(|cause| cause.downcast_ref())
}

/// Unwraps nested I/O errors, whose `source` skips the wrapped TLS error.
fn tls_error<'a>(cause: &'a (dyn Error + 'static)) -> Option<&'a rustls::Error> {
    match cause.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
        Some(inner) => tls_error(inner),
        None => cause.downcast_ref(),
    }
}
