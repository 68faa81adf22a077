//! The description of the API (OpenAPI 3.1), made from its routes and its wire types.

mod refusals;

use hyperion_vault_api::audit::{AuditHeads, AuditPage};
use hyperion_vault_api::backup::{BACKUP_MEDIA_TYPE, RestoreEffects, RestorePlan, RestorePreview};
use hyperion_vault_api::cluster::{AddNodeRequest, ClusterInfo, MemberAnswer, StepDownAnswer};
use hyperion_vault_api::error::ErrorBody;
use hyperion_vault_api::history::{
    DeletedSecret, OpenShareRequest, OpenedShare, RelocateRequest, RollbackRequest, ShareAnswer,
    ShareRequest, UndeleteRequest, VersionEntry,
};
use hyperion_vault_api::kms::{RewrapAnswer, RewrapStatus};
use hyperion_vault_api::lockouts::LockoutInfo;
use hyperion_vault_api::material::{
    CreateSecretBody, MERGE_PATCH_MEDIA_TYPE, MetadataAnswer, UpdateSecretBody,
};
use hyperion_vault_api::roles::{CreateRoleRequest, RoleInfo, SetPermissionsRequest};
use hyperion_vault_api::secrets::{BatchReadRequest, SecretValue, VerifyAnswer, VerifyRequest, VersionInfo};
use hyperion_vault_api::tokens::{GivenTokenInfo, IssueTokenRequest, IssuedToken, TokenInfo};
use utoipa::ToSchema;
use utoipa::openapi::content::ContentBuilder;
use utoipa::openapi::path::{
    HttpMethod, OperationBuilder, Parameter, ParameterBuilder, ParameterIn, PathItem, PathsBuilder,
};
use utoipa::openapi::request_body::RequestBodyBuilder;
use utoipa::openapi::response::{ResponseBuilder, ResponsesBuilder};
use utoipa::openapi::schema::{ArrayBuilder, ObjectBuilder, Ref, Schema, Type};
use utoipa::openapi::security::{HttpAuthScheme, HttpBuilder, SecurityRequirement, SecurityScheme};
use utoipa::openapi::{ComponentsBuilder, InfoBuilder, OpenApi, OpenApiBuilder, RefOr, Required};

use crate::endpoints::{Endpoint, ROUTES, Route};

const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";
const HTML: &str = "text/html";
const METRICS: &str = "application/openmetrics-text";
/// What is changed only if it is as the caller saw it.
const TAKES_IF_MATCH: [Endpoint; 7] = [
    Endpoint::UpdateSecret,
    Endpoint::PatchSecret,
    Endpoint::DeleteSecret,
    Endpoint::MoveSecret,
    Endpoint::CopySecret,
    Endpoint::RotateSecret,
    Endpoint::RollBackSecret,
];
/// The one way to authenticate.
const BEARER: &str = "bearer";

/// The description of all routes, of a build of this version.
#[must_use]
pub fn document(version: &str) -> OpenApi {
    let mut schemas = Vec::new();
    let mut paths = PathsBuilder::new();
    for route in &ROUTES {
        let described = Described::of(route.endpoint, &mut schemas);
        paths = paths.path(path(route), PathItem::new(method(route), described.operation(route)));
    }
    register::<ErrorBody>(&mut schemas);
    let info = InfoBuilder::new()
        .title("hyperion-vault")
        .version(version)
        .description(Some("A self-contained, replicated secrets vault. docs/api.md says the rest in words."))
        .license(Some(
            utoipa::openapi::LicenseBuilder::new().name("Apache-2.0").identifier(Some("Apache-2.0")).build(),
        ));
    let bearer = SecurityScheme::Http(HttpBuilder::new().scheme(HttpAuthScheme::Bearer).build());
    let components = ComponentsBuilder::new().schemas_from_iter(schemas).security_scheme(BEARER, bearer);
    let components = refusals::describe(components);
    OpenApiBuilder::new().info(info.build()).paths(paths.build()).components(Some(components.build())).build()
}

type Schemas = Vec<(String, RefOr<Schema>)>;

fn register<T: ToSchema>(schemas: &mut Schemas) -> RefOr<Schema> {
    let name = T::name().into_owned();
    if !schemas.iter().any(|(known, _)| *known == name) {
        schemas.push((name.clone(), T::schema()));
        T::schemas(schemas);
    }
    Ref::from_schema_name(name).into()
}

/// The lockout's parameter is an address, and says so.
fn path(route: &Route) -> String {
    route.path.replace("{name}", &format!("{{{}}}", parameter_name(route.endpoint)))
}

fn parameter_name(endpoint: Endpoint) -> &'static str {
    match endpoint {
        Endpoint::LiftLockout => "address",
        Endpoint::PromoteNode | Endpoint::RemoveNode => "id",
        _ => "name",
    }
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

/// What an endpoint does, takes and answers.
struct Described {
    summary: &'static str,
    access: Access,
    takes: Option<(&'static str, RefOr<Schema>)>,
    /// Absent: nothing.
    answers: Option<(&'static str, RefOr<Schema>)>,
    query: Vec<Parameter>,
}

/// What lets a caller in.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Access {
    Everybody,
    /// By address and, where the vault asks for one, by token.
    Readers,
    /// By token.
    Token,
}

impl Described {
    fn new(summary: &'static str, access: Access) -> Described {
        Described { summary, access, takes: None, answers: None, query: Vec::new() }
    }

    fn takes<T: ToSchema>(self, schemas: &mut Schemas) -> Described {
        Described { takes: Some((JSON, register::<T>(schemas))), ..self }
    }

    fn answers<T: ToSchema>(self, schemas: &mut Schemas) -> Described {
        Described { answers: Some((JSON, register::<T>(schemas))), ..self }
    }

    fn answers_list<T: ToSchema>(self, schemas: &mut Schemas) -> Described {
        let items = register::<T>(schemas);
        let list = ArrayBuilder::new().items(items).build();
        Described { answers: Some((JSON, Schema::Array(list).into())), ..self }
    }

    fn answers_text(self, media_type: &'static str) -> Described {
        Described { answers: Some((media_type, text_schema())), ..self }
    }

    fn query(mut self, name: &str, schema: RefOr<Schema>, what: &str) -> Described {
        self.query.push(
            ParameterBuilder::new()
                .name(name)
                .parameter_in(ParameterIn::Query)
                .required(Required::False)
                .description(Some(what))
                .schema(Some(schema))
                .build(),
        );
        self
    }

    #[rustfmt::skip]
    fn of(endpoint: Endpoint, schemas: &mut Schemas) -> Described {
        use Access::{Everybody, Readers, Token};
        let said = Described::new;
        let described = match endpoint {
            Endpoint::CreateSecret => said("Create a secret", Token).takes::<CreateSecretBody>(schemas).answers::<SecretValue>(schemas),
            Endpoint::ListSecrets => said("List secrets, without their material", Token).answers_list::<MetadataAnswer>(schemas),
            Endpoint::ReadSecret => said("Read a secret", Readers).answers::<SecretValue>(schemas),
            Endpoint::UpdateSecret => said("Change a secret", Token).takes::<UpdateSecretBody>(schemas).answers::<MetadataAnswer>(schemas),
            Endpoint::PatchSecret => Described { takes: Some((MERGE_PATCH_MEDIA_TYPE, Schema::Object(ObjectBuilder::new().schema_type(Type::Object).build()).into())), ..said("Change some members of a map (RFC 7396)", Token) }.answers::<MetadataAnswer>(schemas),
            Endpoint::RollBackSecret => said("Make the value of an earlier version the next one", Token).takes::<RollbackRequest>(schemas).answers::<MetadataAnswer>(schemas),
            Endpoint::DeleteSecret => said("Delete a secret with all its versions", Token),
            Endpoint::RotateSecret => said("Rotate an automatic secret now", Token).answers::<SecretValue>(schemas),
            Endpoint::VerifySecret => said("Ask whether a value is valid", Readers).takes::<VerifyRequest>(schemas).answers::<VerifyAnswer>(schemas),
            Endpoint::BatchReadSecrets => said("Read several secrets", Readers).takes::<BatchReadRequest>(schemas).answers_list::<SecretValue>(schemas),
            Endpoint::ListVersions => said("List the live versions of a secret, or all that are known", Token).answers_list::<VersionInfo>(schemas).knows::<VersionEntry>(schemas),
            Endpoint::UndeleteSecret => said("Give a deleted secret its name back", Token).takes::<UndeleteRequest>(schemas).answers::<MetadataAnswer>(schemas),
            Endpoint::ListDeleted => said("List the deleted secrets that can be had back", Token).answers_list::<DeletedSecret>(schemas),
            Endpoint::MoveSecret => said("Give a secret another name, with its history", Token).takes::<RelocateRequest>(schemas).answers::<MetadataAnswer>(schemas),
            Endpoint::CopySecret => said("Copy a secret with its history", Token).takes::<RelocateRequest>(schemas).answers::<MetadataAnswer>(schemas),
            Endpoint::CreateShare => said("Share a value, which is shown once", Token).takes::<ShareRequest>(schemas).answers::<ShareAnswer>(schemas),
            Endpoint::OpenShare => said("Open a share, which is gone with the answer", Everybody).takes::<OpenShareRequest>(schemas).answers::<OpenedShare>(schemas),
            Endpoint::CreateRole => said("Create a role", Token).takes::<CreateRoleRequest>(schemas).answers::<RoleInfo>(schemas),
            Endpoint::ListRoles => said("List the roles", Token).answers_list::<RoleInfo>(schemas),
            Endpoint::ReadRole => said("Read a role", Token).answers::<RoleInfo>(schemas),
            Endpoint::DeleteRole => said("Delete a role", Token),
            Endpoint::SetPermissions => said("Replace what a role allows", Token).takes::<SetPermissionsRequest>(schemas).answers::<RoleInfo>(schemas),
            Endpoint::IssueToken => said("Issue a token", Token).takes::<IssueTokenRequest>(schemas).answers::<IssuedToken>(schemas),
            Endpoint::ListTokens => said("List the tokens", Token).answers_list::<TokenInfo>(schemas).knows::<GivenTokenInfo>(schemas),
            Endpoint::RevokeToken => said("Revoke a token", Token),
            Endpoint::TakeBackup => Described { answers: Some((BACKUP_MEDIA_TYPE, text_schema())), ..said("Stream a backup", Token) },
            Endpoint::Restore => Described { takes: Some((BACKUP_MEDIA_TYPE, text_schema())), ..said("Restore a backup, or with dry_run=true (200) say what it would change", Token) }.knows::<RestorePlan>(schemas).knows::<RestorePreview>(schemas).knows::<RestoreEffects>(schemas),
            Endpoint::ReadAudit => said("Page back through this node's audit log", Token).answers::<AuditPage>(schemas),
            Endpoint::ReadAuditHeads => said("What was anchored of the nodes' audit trails", Token).answers::<AuditHeads>(schemas),
            Endpoint::ListLockouts => said("List the addresses that this node locks out", Token).answers_list::<LockoutInfo>(schemas),
            Endpoint::LiftLockout => said("Let an address in again", Token),
            Endpoint::ReadCluster => said("The members, and who leads", Token).answers::<ClusterInfo>(schemas),
            Endpoint::AddNode => said("Add a node, which follows without a vote", Token).takes::<AddNodeRequest>(schemas).answers::<MemberAnswer>(schemas),
            Endpoint::PromoteNode => said("Give a node that has caught up a vote", Token).answers::<MemberAnswer>(schemas),
            Endpoint::RemoveNode => said("Remove a node", Token),
            Endpoint::StepDown => said("Have another node lead", Token).answers::<StepDownAnswer>(schemas),
            Endpoint::Rewrap => said("Wrap all data keys anew, and wait for it", Token).answers::<RewrapAnswer>(schemas),
            Endpoint::ReadRewrapStatus => said("How far re-wrapping is", Token).answers::<RewrapStatus>(schemas),
            Endpoint::Describe => Described { answers: Some((JSON, Schema::Object(ObjectBuilder::new().build()).into())), ..said("This description", Everybody) },
            Endpoint::View => said("This description, for people", Everybody).answers_text(HTML),
            Endpoint::ViewFile => said("A file of the page for people", Everybody).answers_text("*/*"),
            Endpoint::Metrics => said("Metrics, as OpenMetrics", Readers).answers_text(METRICS),
            Endpoint::Health => said("Whether the process serves", Everybody).answers_text(TEXT),
            Endpoint::Ready => said("Whether this node can answer for the cluster", Everybody).answers_text(TEXT),
        };
        described.queried(endpoint)
    }

    /// What the endpoint takes in the query, but for what many take.
    fn queried(self, endpoint: Endpoint) -> Described {
        match endpoint {
            Endpoint::ListSecrets => self
                .query("prefix", text_schema(), "Only names that begin so")
                .query("contains", text_schema(), "Only names that have this in them, in capitals or not")
                .query("after", text_schema(), "Only names that come after this one")
                .query(
                    "limit",
                    number_schema(1, 10_000),
                    "At most so many; X-Next-After names where to go on",
                ),
            Endpoint::ReadSecret => self
                .query(
                    "version",
                    number_schema(1, i64::MAX),
                    "Another version; a past one takes a token whose role may read the secret",
                )
                .query("field", text_schema(), "One member of a map, as value"),
            Endpoint::UpdateSecret => {
                self.query("apply", flag_schema(), "false: the target has the password already")
            }
            Endpoint::DeleteSecret => self
                .query("recoverable", flag_schema(), "Keep it for a while, so that it can be had back")
                .query("version", number_schema(1, i64::MAX), "Only this past version, for good"),
            Endpoint::ListVersions => {
                self.query("past", flag_schema(), "All that are known: each is a VersionEntry too")
            }
            Endpoint::UndeleteSecret => {
                self.query("version", number_schema(1, i64::MAX), "Only this version")
            }
            Endpoint::ListTokens => self
                .query(
                    "given",
                    flag_schema(),
                    "Those that logins and other tokens gave: each is a GivenTokenInfo",
                )
                .query("limit", number_schema(1, 1_000), "Of those at most so many")
                .query("after", text_schema(), "Of those go on behind this X-Next-After"),
            Endpoint::ListDeleted => self
                .query("prefix", text_schema(), "Only names that begin so")
                .query("limit", number_schema(1, 10_000), "At most so many")
                .query("after", text_schema(), "Go on behind this X-Next-After"),
            Endpoint::Restore => self
                .query("dry_run", flag_schema(), "Change nothing, and answer RestoreEffects")
                .query("prefix", text_schema(), "Only secrets whose names begin so")
                .query("revive_tokens", flag_schema(), "Tokens that were revoked since count again")
                .query("unreadable", flag_schema(), "Take values too that key management can't open")
                .query(
                    "other_cluster",
                    flag_schema(),
                    "Put another cluster's secrets in the place of those that are here",
                ),
            Endpoint::ReadAudit => self
                .query("from", text_schema(), "Not before this time (RFC 3339)")
                .query("to", text_schema(), "Before this time")
                .query("actor", text_schema(), "Only of this token, or system:<worker>")
                .query("name", text_schema(), "Only about this")
                .query("action", text_schema(), "Only of this action")
                .query("outcome", text_schema(), "Only of this outcome")
                .query("before", number_schema(0, i64::MAX), "Only records numbered below this")
                .query("after", number_schema(0, i64::MAX), "Only records numbered above this")
                .query("limit", number_schema(1, 1_000), "At most so many"),
            Endpoint::RemoveNode => {
                self.query("force", flag_schema(), "Also where what is left couldn't go on for now")
            }
            _ => self,
        }
    }

    fn knows<T: ToSchema>(self, schemas: &mut Schemas) -> Described {
        register::<T>(schemas);
        self
    }

    fn operation(self, route: &Route) -> OperationBuilder {
        let mut operation = OperationBuilder::new()
            .operation_id(Some(route.name))
            .summary(Some(self.summary))
            .responses(self.responses(route));
        if route.path.contains("{name}") {
            operation = operation.parameter(path_parameter(route.endpoint));
        }
        if route.freshness.takes_consistency() {
            operation = operation.parameter(consistency());
        }
        if TAKES_IF_MATCH.contains(&route.endpoint) {
            operation = operation.parameter(if_match());
        }
        if crate::idempotency::ENDPOINTS.contains(&route.endpoint) {
            operation = operation.parameter(idempotency_key());
        }
        for parameter in self.query {
            operation = operation.parameter(parameter);
        }
        if let Some((media_type, schema)) = self.takes {
            let content = ContentBuilder::new().schema(Some(schema)).build();
            let body = RequestBodyBuilder::new().required(Some(Required::True)).content(media_type, content);
            operation = operation.request_body(Some(body.build()));
        }
        let none: [&str; 0] = [];
        match self.access {
            Access::Everybody => operation,
            Access::Readers => operation
                .security(SecurityRequirement::default())
                .security(SecurityRequirement::new(BEARER, none)),
            Access::Token => operation.security(SecurityRequirement::new(BEARER, none)),
        }
    }

    fn responses(&self, route: &Route) -> ResponsesBuilder {
        let mut success = ResponseBuilder::new().description("Done");
        if let Some((media_type, schema)) = &self.answers {
            success =
                success.content(*media_type, ContentBuilder::new().schema(Some(schema.clone())).build());
        }
        let mut responses = ResponsesBuilder::new().response(route.success.to_string(), success.build());
        if route.endpoint == Endpoint::Restore {
            let plan =
                ContentBuilder::new().schema(Some(Ref::from_schema_name(RestoreEffects::name()))).build();
            responses = responses.response(
                "200",
                ResponseBuilder::new().description("What it would change").content(JSON, plan).build(),
            );
        }
        refusals::add(responses, route, self.access, self.takes.is_some())
    }
}

fn path_parameter(endpoint: Endpoint) -> Parameter {
    let schema = match endpoint {
        Endpoint::PromoteNode | Endpoint::RemoveNode => number_schema(1, i64::MAX),
        _ => text_schema(),
    };
    ParameterBuilder::new()
        .name(parameter_name(endpoint))
        .parameter_in(ParameterIn::Path)
        .required(Required::True)
        .schema(Some(schema))
        .build()
}

fn consistency() -> Parameter {
    let words = ObjectBuilder::new().schema_type(Type::String).enum_values(Some(["local", "linearizable"]));
    ParameterBuilder::new()
        .name("consistency")
        .parameter_in(ParameterIn::Query)
        .required(Required::False)
        .description(Some("How current the state must be that is answered from"))
        .schema(Some(Schema::Object(words.build())))
        .build()
}

fn if_match() -> Parameter {
    ParameterBuilder::new()
        .name("If-Match")
        .parameter_in(ParameterIn::Header)
        .required(Required::False)
        .description(Some("Only if the secret is still at the version of this ETag"))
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

fn text_schema() -> RefOr<Schema> {
    Schema::Object(ObjectBuilder::new().schema_type(Type::String).build()).into()
}

fn flag_schema() -> RefOr<Schema> {
    Schema::Object(ObjectBuilder::new().schema_type(Type::Boolean).build()).into()
}

#[expect(clippy::cast_precision_loss, reason = "bounds, of which the largest means none")]
fn number_schema(min: i64, max: i64) -> RefOr<Schema> {
    let number = ObjectBuilder::new().schema_type(Type::Integer).minimum(Some(min as f64));
    let number = if max == i64::MAX { number } else { number.maximum(Some(max as f64)) };
    Schema::Object(number.build()).into()
}
