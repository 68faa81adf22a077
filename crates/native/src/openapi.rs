//! Generates the OpenAPI 3.1 document from the routes and wire types.

mod errors;

use hyperion_vault_api::error::ErrorBody;
use hyperion_vault_api::watch::EVENT_STREAM_MEDIA_TYPE;
use utoipa::openapi::content::{Content, ContentBuilder};
use utoipa::openapi::path::{
    HttpMethod, OperationBuilder, Parameter, ParameterBuilder, ParameterIn, PathItem, PathsBuilder,
};
use utoipa::openapi::request_body::RequestBodyBuilder;
use utoipa::openapi::response::{ResponseBuilder, ResponsesBuilder};
use utoipa::openapi::schema::{ArrayBuilder, ObjectBuilder, Schema, Type};
use utoipa::openapi::security::{HttpAuthScheme, HttpBuilder, SecurityRequirement, SecurityScheme};
use utoipa::openapi::{ComponentsBuilder, InfoBuilder, OpenApi, OpenApiBuilder, RefOr, Required};

use crate::endpoints::{ROUTES, Route};
use crate::spec::{Access, JSON, Query, Schemas, Shape, register};

/// The name of the security scheme.
const BEARER: &str = "bearer";

/// Builds the document for the given server version.
#[must_use]
pub fn document(version: &str) -> OpenApi {
    let mut schemas = Vec::new();
    let mut paths = PathsBuilder::new();
    for route in &ROUTES {
        paths = paths.path(path(route), PathItem::new(method(route), operation(route, &mut schemas)));
    }
    register::<ErrorBody>(&mut schemas);
    let info = InfoBuilder::new()
        .title("hyperion-vault")
        .version(version)
        .description(Some(
            "A self-contained, replicated secrets vault. See docs/reference/native-api.md for details.",
        ))
        .license(Some(
            utoipa::openapi::LicenseBuilder::new().name("Apache-2.0").identifier(Some("Apache-2.0")).build(),
        ));
    let bearer = SecurityScheme::Http(HttpBuilder::new().scheme(HttpAuthScheme::Bearer).build());
    let components = ComponentsBuilder::new().schemas_from_iter(schemas).security_scheme(BEARER, bearer);
    let components = errors::describe(components);
    OpenApiBuilder::new().info(info.build()).paths(paths.build()).components(Some(components.build())).build()
}

/// Returns the route's path with an endpoint-specific parameter name.
fn path(route: &Route) -> String {
    route.path.replace("{name}", &format!("{{{}}}", route.endpoint.spec().parameter.0))
}

fn method(route: &Route) -> HttpMethod {
    match route.method {
        "POST" => HttpMethod::Post,
        "PUT" => HttpMethod::Put,
        "PATCH" => HttpMethod::Patch,
        "DELETE" => HttpMethod::Delete,
        _ => HttpMethod::Get,
    }
}

fn operation(route: &Route, schemas: &mut Schemas) -> OperationBuilder {
    let spec = route.endpoint.spec();
    let mut operation = OperationBuilder::new().operation_id(Some(route.name)).summary(Some(spec.summary));
    if route.path.contains("{name}") {
        operation = operation.parameter(path_parameter(spec.parameter, schemas));
    }
    if spec.mount.is_some() {
        operation = operation.parameter(mount());
    }
    if route.freshness.takes_consistency() {
        operation = operation.parameter(consistency());
    }
    if spec.takes_if_match {
        operation = operation.parameter(if_match());
    }
    if spec.takes_idempotency_key {
        operation = operation.parameter(idempotency_key());
    }
    for query in spec.shared_query.iter().chain(spec.query) {
        operation = operation.parameter(query_parameter(*query, schemas));
    }
    if let Some((media_type, shape)) = spec.request {
        let required = if spec.is_request_optional { Required::False } else { Required::True };
        let body =
            RequestBodyBuilder::new().required(Some(required)).content(media_type, content(shape, schemas));
        operation = operation.request_body(Some(body.build()));
    }
    operation = operation.responses(responses(route, schemas));
    let none: [&str; 0] = [];
    match spec.access {
        Access::Public => operation,
        Access::Readers => operation
            .security(SecurityRequirement::default())
            .security(SecurityRequirement::new(BEARER, none)),
        Access::Token => operation.security(SecurityRequirement::new(BEARER, none)),
    }
}

fn responses(route: &Route, schemas: &mut Schemas) -> ResponsesBuilder {
    let spec = route.endpoint.spec();
    let mut success = ResponseBuilder::new().description("Success");
    if let Some((media_type, shape)) = spec.response {
        success = success.content(media_type, content(shape, schemas));
    }
    if spec.has_event_stream {
        success = success.content(EVENT_STREAM_MEDIA_TYPE, content(Shape::Text, schemas));
    }
    for shape in spec.mentions {
        schema(*shape, schemas);
    }
    let mut responses = ResponsesBuilder::new().response(route.success.to_string(), success.build());
    if let Some(shape) = spec.dry_run_response {
        let dry_run = ResponseBuilder::new().description("Result of a dry run");
        responses = responses.response("200", dry_run.content(JSON, content(shape, schemas)).build());
    }
    errors::add(responses, route)
}

fn content(shape: Shape, schemas: &mut Schemas) -> Content {
    ContentBuilder::new().schema(Some(schema(shape, schemas))).build()
}

fn path_parameter((name, shape): (&str, Shape), schemas: &mut Schemas) -> Parameter {
    ParameterBuilder::new()
        .name(name)
        .parameter_in(ParameterIn::Path)
        .required(Required::True)
        .schema(Some(schema(shape, schemas)))
        .build()
}

fn query_parameter((name, shape, description): Query, schemas: &mut Schemas) -> Parameter {
    ParameterBuilder::new()
        .name(name)
        .parameter_in(ParameterIn::Query)
        .required(Required::False)
        .description(Some(description))
        .schema(Some(schema(shape, schemas)))
        .build()
}

fn mount() -> Parameter {
    ParameterBuilder::new()
        .name("mount")
        .parameter_in(ParameterIn::Query)
        .required(Required::False)
        .description(Some("Path of the KV mount. Defaults to the built-in mount, `secret`"))
        .schema(Some(ObjectBuilder::new().schema_type(Type::String)))
        .build()
}

fn consistency() -> Parameter {
    let levels = ObjectBuilder::new().schema_type(Type::String).enum_values(Some(["local", "linearizable"]));
    ParameterBuilder::new()
        .name("consistency")
        .parameter_in(ParameterIn::Query)
        .required(Required::False)
        .description(Some("Read consistency level"))
        .schema(Some(Schema::Object(levels.build())))
        .build()
}

fn if_match() -> Parameter {
    ParameterBuilder::new()
        .name("If-Match")
        .parameter_in(ParameterIn::Header)
        .required(Required::False)
        .description(Some("Apply the request only if the secret still has this ETag"))
        .schema(Some(text_schema()))
        .build()
}

fn idempotency_key() -> Parameter {
    ParameterBuilder::new()
        .name("Idempotency-Key")
        .parameter_in(ParameterIn::Header)
        .required(Required::False)
        .description(Some("Retries with the same key and token within 10 minutes are applied once"))
        .schema(Some(text_schema()))
        .build()
}

/// Also adds the wire types in `shape` to `schemas`.
fn schema(shape: Shape, schemas: &mut Schemas) -> RefOr<Schema> {
    match shape {
        Shape::Text => text_schema(),
        Shape::TextList => list_schema(text_schema()),
        Shape::Flag => plain_schema(Type::Boolean),
        Shape::Number(min, max) => number_schema(min, max),
        Shape::Object => plain_schema(Type::Object),
        Shape::Named(named) => named(schemas),
        Shape::List(item) => list_schema(item(schemas)),
    }
}

fn text_schema() -> RefOr<Schema> {
    plain_schema(Type::String)
}

fn plain_schema(kind: Type) -> RefOr<Schema> {
    Schema::Object(ObjectBuilder::new().schema_type(kind).build()).into()
}

fn list_schema(item: RefOr<Schema>) -> RefOr<Schema> {
    Schema::Array(ArrayBuilder::new().items(item).build()).into()
}

#[expect(clippy::cast_precision_loss, reason = "all bounds except the i64::MAX sentinel are small")]
fn number_schema(min: i64, max: i64) -> RefOr<Schema> {
    let number = ObjectBuilder::new().schema_type(Type::Integer).minimum(Some(min as f64));
    let number = if max == i64::MAX { number } else { number.maximum(Some(max as f64)) };
    Schema::Object(number.build()).into()
}
