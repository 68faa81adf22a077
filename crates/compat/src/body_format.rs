//! Decides whether a request's body may be a form instead of JSON.

use axum::http::header::ORIGIN;
use hyperion_vault_pipeline::{Call, RequestError};
use zeroize::Zeroizing;

use crate::error::invalid;
use crate::form;
use crate::route::{Access, Endpoint};

const FORM_MEDIA_TYPE: &str = "application/x-www-form-urlencoded";

pub(crate) fn accept_form(endpoint: Endpoint, call: &mut Call) {
    // The public routes of engines take the formats of OCSP and ACME.
    let has_own_format = endpoint.engine.is_some() && endpoint.access == Access::Open;
    if !has_own_format && call.check_media_type(FORM_MEDIA_TYPE).is_ok() {
        call.body_decoder = Some(decode);
    }
}

fn decode(call: &Call, body: Zeroizing<Vec<u8>>) -> Result<Zeroizing<Vec<u8>>, RequestError> {
    if !form::is_form(&body) {
        return Ok(body);
    }
    // Any web page can make a browser post a form, but none can add a token to it.
    if call.headers.contains_key(ORIGIN) && !call.has_token() {
        return Err(invalid("a web page can't post a form to this API; send JSON"));
    }
    form::to_json(&body).map_err(|cause| invalid(format!("error parsing form data: {cause}")))
}
