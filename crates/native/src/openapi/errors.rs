//! The error responses in the OpenAPI document, shared between endpoints.

use hyperion_vault_api::error::{ErrorBody, ErrorCode};
use hyperion_vault_pipeline::Admission;
use utoipa::ToSchema;
use utoipa::openapi::content::ContentBuilder;
use utoipa::openapi::header::Header;
use utoipa::openapi::response::{Response, ResponseBuilder};
use utoipa::openapi::schema::{ObjectBuilder, Type};
use utoipa::openapi::{ComponentsBuilder, Ref, ResponsesBuilder};

use super::text_schema;
use crate::endpoints::Route;
use crate::spec::{Access, JSON, TEXT};

const CODE_SCHEMA: &str = "ErrorCode";

struct ErrorResponse {
    status: u16,
    name: &'static str,
    description: &'static str,
}

#[rustfmt::skip]
const ERROR_RESPONSES: [ErrorResponse; 13] = [
    ErrorResponse { status: 400, name: "Invalid", description: "The request is invalid; see the error message" },
    ErrorResponse { status: 401, name: "Unauthenticated", description: "The token is missing or invalid" },
    ErrorResponse { status: 403, name: "Denied", description: "The client's address or token lacks permission" },
    ErrorResponse { status: 404, name: "NotFound", description: "The resource does not exist" },
    ErrorResponse { status: 408, name: "TooSlow", description: "Reading the request body timed out" },
    ErrorResponse { status: 409, name: "Conflict", description: "The request conflicts with the current state" },
    ErrorResponse { status: 410, name: "Gone", description: "The changes after the cursor are no longer available" },
    ErrorResponse { status: 412, name: "Precondition", description: "If-Match does not match, or this node has not reached X-Vault-Index" },
    ErrorResponse { status: 413, name: "TooLarge", description: "The body is too large" },
    ErrorResponse { status: 415, name: "MediaType", description: "The content type is not supported" },
    ErrorResponse { status: 429, name: "LockedOut", description: "This address is locked out or exceeded a rate limit; see Retry-After" },
    ErrorResponse { status: 500, name: "Internal", description: "Internal error; see the server log" },
    ErrorResponse { status: 503, name: "Unavailable", description: "Temporarily unavailable. If X-Vault-Unconfirmed is set, the outcome of the write is unknown" },
];

/// Adds the descriptions that [`add`] refers to.
pub(super) fn describe(components: ComponentsBuilder) -> ComponentsBuilder {
    let components = components.schema(CODE_SCHEMA, code_schema());
    ERROR_RESPONSES.iter().fold(components, |components, error| {
        let body = ContentBuilder::new().schema(Some(Ref::from_schema_name(ErrorBody::name()))).build();
        let response = ResponseBuilder::new()
            .description(error.description)
            .header("X-Vault-Error-Code", Header::new(Ref::from_schema_name(CODE_SCHEMA)))
            .content(JSON, body);
        components.response(error.name, response.build())
    })
}

/// The codes are not an `enum`, because a generated client would then reject those of a later release.
fn code_schema() -> ObjectBuilder {
    let lines: Vec<_> =
        ErrorCode::ALL.iter().map(|code| format!("- `{}`: {}", code.as_str(), code.description())).collect();
    let description =
        format!("Why the request failed. Later releases may add codes.\n\n{}", lines.join("\n"));
    ObjectBuilder::new()
        .schema_type(Type::String)
        .description(Some(description))
        .examples(ErrorCode::ALL.iter().map(|code| code.as_str()))
}

/// Adds the error responses that `route` can return.
pub(super) fn add(responses: ResponsesBuilder, route: &Route) -> ResponsesBuilder {
    let declared = route.endpoint.spec().errors;
    if matches!(route.admission, Admission::Probe) {
        return if declared.contains(&503) { responses.response("503", not_ready()) } else { responses };
    }
    ERROR_RESPONSES
        .iter()
        .filter(|error| declared.contains(&error.status) || is_implied(error.status, route))
        .fold(responses, |responses, error| {
            responses.response(error.status.to_string(), Ref::from_response_name(error.name))
        })
}

fn is_implied(status: u16, route: &Route) -> bool {
    let spec = route.endpoint.spec();
    match status {
        401 => spec.access != Access::Public,
        404 => route.path.contains("{name}") || spec.mount.is_some(),
        408 | 413 | 415 => spec.request.is_some(),
        409 => route.method != "GET" && !spec.is_read_only,
        410 => false,
        _ => true,
    }
}

fn not_ready() -> Response {
    let reason = ContentBuilder::new().schema(Some(text_schema())).build();
    ResponseBuilder::new()
        .description("The node is not ready; the body gives the reason")
        .content(TEXT, reason)
        .build()
}
