//! Converts error responses to [`ClientError`].

use reqwest::Response;
use reqwest::header::CONTENT_TYPE;

use super::{ClientError, X_REQUEST_ID, header, read, uncoded};
use crate::error::{ERROR_CODE_HEADER, ErrorBody, ErrorCode, ErrorList};

/// The message if a response has none, as when the Vault-compatible API reports a missing record.
pub const NO_REASON: &str = "no reason was given";
const TEXT_MEDIA_TYPE: &str = "text/plain";
/// Limits plain-text error messages, which may come from a proxy.
const REASON_CHARS_MAX: usize = 1_000;

pub(super) async fn refusal(response: Response) -> ClientError {
    let status = response.status().as_u16();
    let request_id = header(&response, X_REQUEST_ID).map(str::to_owned);
    let sent = header(&response, ERROR_CODE_HEADER).map(ErrorCode::parse);
    let is_text =
        header(&response, CONTENT_TYPE.as_str()).is_some_and(|kind| kind.starts_with(TEXT_MEDIA_TYPE));
    let body = read(response).await.ok();
    let message = body.and_then(|bytes| reason(&bytes, is_text));
    let message = message.unwrap_or_else(|| NO_REASON.to_owned());
    let code = sent.unwrap_or_else(|| uncoded::infer_code(status, &message));
    ClientError::Refused { status, message, request_id, code }
}

/// Extracts the message from a JSON body, or from plain text as returned by `/readyz`.
fn reason(body: &[u8], is_text: bool) -> Option<String> {
    if let Ok(body) = serde_json::from_slice::<ErrorBody>(body) {
        return Some(body.error);
    }
    // The Vault-compatible API returns a list of errors.
    if let Ok(body) = serde_json::from_slice::<ErrorList>(body) {
        return (!body.errors.is_empty()).then(|| body.errors.join(": "));
    }
    let text = std::str::from_utf8(body).ok().filter(|_| is_text)?;
    // Replace control characters, because the message may be printed to a terminal.
    let sanitize = |character: char| if character.is_control() { ' ' } else { character };
    let text: String = text.trim().chars().take(REASON_CHARS_MAX).map(sanitize).collect();
    (!text.is_empty()).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression test: `status` omitted the reason why a node was not ready.
    #[test]
    fn parses_json_and_text_errors() {
        let reason = |body: &str, is_text| reason(body.as_bytes(), is_text);
        assert_eq!(reason(r#"{"error":"no such secret"}"#, false).as_deref(), Some("no such secret"));
        assert_eq!(reason(r#"{"errors":["wrong"]}"#, false).as_deref(), Some("wrong"));
        assert_eq!(reason(r#"{"errors":["denied","invalid"]}"#, false).as_deref(), Some("denied: invalid"));
        assert_eq!(reason(r#"{"errors":[]}"#, false), None);
        assert_eq!(reason("no leader is known\n", true).as_deref(), Some("no leader is known"));
        assert_eq!(reason("a\u{1b}[2J", true).as_deref(), Some("a [2J"));
        assert_eq!(reason("<html>", false), None);
        assert_eq!(reason("", true), None);
    }
}
