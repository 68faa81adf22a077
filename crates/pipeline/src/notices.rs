//! Sends the notices that a frontend has not shown itself. A header leaves the status and body that clients expect.

use axum::http::HeaderValue;
use axum::response::Response;
use hyperion_vault_api::browser_login::LOG_IN_AGAIN;
use hyperion_vault_api::people::NOTICE_HEADER;
use hyperion_vault_api::temporary::TEMPORARY_HEADER;
use hyperion_vault_app::state::replica::request;
use hyperion_vault_core::redact::mask_credentials;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');
/// Proxies limit all of a response's headers to as little as 4 KiB.
const NOTICE_BYTES_MAX: usize = 1_000;

pub(crate) fn advise_login(denial: &mut Response) {
    denial.headers_mut().append(NOTICE_HEADER, HeaderValue::from_static(LOG_IN_AGAIN));
}

pub(crate) fn attach(mut response: Response) -> Response {
    if request::has_temporary_read() {
        response.headers_mut().insert(TEMPORARY_HEADER, HeaderValue::from_static("true"));
    }
    for notice in request::take_notices() {
        append(&mut response, &notice);
    }
    response
}

pub(crate) fn append(response: &mut Response, notice: &str) {
    let mut encoded = utf8_percent_encode(&mask_credentials(notice), ESCAPED).to_string();
    encoded.truncate(NOTICE_BYTES_MAX);
    if let Ok(value) = HeaderValue::try_from(encoded) {
        response.headers_mut().append(NOTICE_HEADER, value);
    }
}
