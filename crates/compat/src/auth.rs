//! `auth/MOUNT/…`: logins and auth method configuration. Operators choose mount names, so the mount is looked up first
//! and its auth method interprets the rest of the path.

mod approle;
mod cert;
mod jwt;
mod kubernetes;
mod management;
pub(crate) mod sign_on;
mod token_fields;
mod userpass;

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::logins::{LoginError, MountedAuthMethod, Origin};
use hyperion_vault_app::service_tokens::IssuedServiceToken;
use hyperion_vault_core::auth::AuthMethod;
use hyperion_vault_pipeline::{Admission, Call, Freshness, RequestError, Route};
use serde::Serialize;

use crate::error::invalid;
use crate::fields::Fields;
use crate::operation::Operation;
use crate::reply::{HandlerResult, Reply};
use crate::route::{Access, Endpoint, Row, Verb};
use crate::route_match::RouteMatch;
use crate::{VaultApi, fallback};
use management::ManagementRequest;

/// Matches the paths of all auth methods except `token`, whose routes are in the main table.
const PATTERN: &str = "/v1/auth/{*}";
const LOGIN: &str = "login";

const fn row(verb: Verb, method: &'static str, operation: Operation, admission: Admission) -> Row {
    let access = match (admission, operation) {
        (_, Operation::WriteLoginSetting) => Access::Upsert,
        (Admission::Token, _) => Access::Policy,
        _ => Access::Open,
    };
    let endpoint = Endpoint { operation, verb, access, pattern: PATTERN, engine: None };
    let route = Route {
        endpoint,
        name: operation.name(),
        method,
        path: PATTERN,
        success: operation.success(),
        freshness: match (verb, admission) {
            (Verb::Read | Verb::List, Admission::Token) => Freshness::Configurable,
            (_, Admission::Token) => Freshness::Applied,
            // A login must see recent changes made through other nodes, such as a deleted role.
            _ => Freshness::Latest,
        },
        admission,
        action: operation.action(),
    };
    Row { verb, route }
}

static READ: Row = row(Verb::Read, "GET", Operation::ReadLoginSetting, Admission::Token);
static LIST: Row = row(Verb::List, "LIST", Operation::ListLoginSettings, Admission::Token);
static WRITE: Row = row(Verb::Write, "POST", Operation::WriteLoginSetting, Admission::Token);
static DELETE: Row = row(Verb::Delete, "DELETE", Operation::DeleteLoginSetting, Admission::Token);
static SECRET_ID: Row = row(Verb::Write, "POST", Operation::UseSecretId, Admission::Token);
/// Machine credentials are signed or random, so a failed login does not count as a guess.
static LOG_IN: Row = row(Verb::Write, "POST", Operation::LogIn, Admission::Credentials);
static BEGIN_SIGN_ON: Row = row(Verb::Write, "POST", Operation::BeginSignOn, Admission::Credentials);
static FINISH_SIGN_ON: Row = row(Verb::Read, "GET", Operation::FinishSignOn, Admission::Credentials);
static LOG_IN_BY_PASSWORD: Row = row(Verb::Write, "POST", Operation::LogInByPassword, Admission::Guess);

/// Returns the route of an auth method request and the path after `auth/`. `path` is decoded and has no trailing slash.
/// The mount takes its first `depth` segments after `auth/`.
pub(crate) fn resolve(verb: Option<Verb>, path: &str, depth: usize) -> Option<(&'static Row, String)> {
    let rest = method_path(path)?;
    let segments: Vec<_> = rest.split('/').skip(depth.saturating_sub(1)).collect();
    let row = match (verb?, segments.as_slice()) {
        (Verb::Write, [_, LOGIN]) => &LOG_IN,
        (Verb::Write, [_, LOGIN, _]) => &LOG_IN_BY_PASSWORD,
        (Verb::Write, [_, "oidc", "auth_url"]) => &BEGIN_SIGN_ON,
        (Verb::Read, [_, "oidc", "callback"]) => &FINISH_SIGN_ON,
        (Verb::Write, [_, "role", _, "secret-id" | "custom-secret-id" | "secret-id-accessor", ..]) => {
            &SECRET_ID
        }
        (Verb::Write, _) => &WRITE,
        (Verb::Read, _) => &READ,
        (Verb::List, _) => &LIST,
        (Verb::Delete, _) => &DELETE,
        (Verb::Patch, _) => return None,
    };
    Some((row, rest.to_owned()))
}

/// Returns the path after `/v1/auth/`, unless it belongs to the token method.
pub(crate) fn method_path(path: &str) -> Option<&str> {
    path.strip_prefix("/v1/auth/")
        .filter(|rest| !matches!(rest.split('/').next(), Some("token")) && !rest.is_empty())
}

/// An enabled auth method and the path segments after its mount.
struct AuthTarget {
    mounted: MountedAuthMethod,
    rest: Vec<String>,
}

impl AuthTarget {
    fn find(api: &VaultApi, call: &Call) -> Result<Option<AuthTarget>, RequestError> {
        let Some(mounted) = api.logins.containing(&call.parameter)? else { return Ok(None) };
        let rest = call.parameter.split('/').skip(mounted.name().as_str().split('/').count());
        Ok(Some(AuthTarget { mounted, rest: rest.map(str::to_owned).collect() }))
    }

    /// Borrows the segments for matching against slice patterns.
    fn rest(&self) -> Vec<&str> {
        self.rest.iter().map(String::as_str).collect()
    }
}

/// Dispatches a management request to the auth method at its mount.
pub(crate) async fn manage(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let (caller, body) = match matched.verb {
        Verb::Write => matched.body(call).await?,
        _ => (call.principal()?, Vec::new().into()),
    };
    let Some(target) = AuthTarget::find(api, call)? else {
        return fallback::no_such_path(api, matched, call).await;
    };
    let request = ManagementRequest {
        api,
        caller,
        verb: matched.verb,
        target: &target,
        fields: &Fields::parse(&body)?,
    };
    let audit = &mut call.audit;
    match target.mounted.method() {
        AuthMethod::AppRole => approle::manage(&request, audit).await,
        AuthMethod::Jwt => jwt::manage(&request, audit).await,
        AuthMethod::Kubernetes => kubernetes::manage(&request, audit).await,
        AuthMethod::UserPass => userpass::manage(&request, audit).await,
        AuthMethod::Certificate => cert::manage(&request, audit).await,
        AuthMethod::Token => Ok(unsupported()),
    }
}

pub(crate) async fn log_in(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let Some(target) = AuthTarget::find(api, call)? else {
        return fallback::no_such_path(api, matched, call).await;
    };
    let body = call.bytes().await?;
    let request = (api, &target.mounted, body.as_slice());
    let origin = Origin { path: &matched.path, client: call.client, session_max: None };
    let result = match (target.mounted.method(), target.rest().as_slice()) {
        (AuthMethod::AppRole, [LOGIN]) => approle::log_in(request, origin, &mut call.audit).await?,
        (AuthMethod::Jwt, [LOGIN]) => jwt::log_in(request, origin, &mut call.audit).await?,
        (AuthMethod::Kubernetes, [LOGIN]) => {
            let result = kubernetes::log_in(request, origin, &mut call.audit).await?;
            // Kubernetes auth clients expect 403 for a rejected login.
            if let Err(LoginError::NotAdmitted { reason, .. }) = &result {
                return Ok(Reply::errors(403, &[reason]));
            }
            result
        }
        (AuthMethod::Certificate, [LOGIN]) => {
            let certificates = call.certificates.clone();
            let certificates = certificates.as_ref().map_or(&[][..], |chain| &chain.0);
            cert::log_in(request, certificates, origin, &mut call.audit).await?
        }
        _ => return Ok(unsupported()),
    };
    login_reply(api, result)
}

/// Separate from other logins because wrong passwords count towards the lockout.
pub(crate) async fn log_in_by_password(
    api: &VaultApi,
    matched: &RouteMatch,
    call: &mut Call,
) -> HandlerResult {
    let Some(target) = AuthTarget::find(api, call)? else {
        return fallback::no_such_path(api, matched, call).await;
    };
    let rest = target.rest();
    let (AuthMethod::UserPass, [LOGIN, name]) = (target.mounted.method(), rest.as_slice()) else {
        return Ok(unsupported());
    };
    let body = call.bytes().await?;
    let origin = Origin { path: &matched.path, client: call.client, session_max: None };
    let guess = target.mounted.password_guess(name);
    call.admit_password(&guess)?;
    let result = userpass::log_in((api, &target.mounted, &body), name, origin, &mut call.audit).await?;
    if !matches!(result, Err(LoginError::App(_))) {
        call.record_password(&guess, !matches!(result, Err(LoginError::WrongCredentials(_))))?;
    }
    login_reply(api, result)
}

fn login_reply(api: &VaultApi, result: Result<IssuedServiceToken, LoginError>) -> HandlerResult {
    match result {
        Ok(IssuedServiceToken { token, row, warnings }) => {
            let json = api.service_token_view(&row)?.auth_json(&token, row.grant.created_at);
            Ok(Reply::auth(json, Some(row.grant.accessor)).with_warnings(warnings))
        }
        Err(LoginError::App(error)) => Err(error.into()),
        Err(error) => Err(invalid(error)),
    }
}

fn unsupported() -> Reply {
    Reply::errors(404, &["1 error occurred:\n\t* unsupported path\n\n"])
}

/// Builds a LIST response. As in Vault, an empty list is a 404.
pub(crate) fn keys_reply(keys: &[String]) -> Reply {
    #[derive(Serialize)]
    struct Keys<'a> {
        keys: &'a [String],
    }
    if keys.is_empty() { Reply::not_found() } else { Reply::json(&Keys { keys }) }
}

/// Rejects a missing or empty field.
fn required(text: Option<String>, name: &str) -> Result<String, AppError> {
    text.filter(|text| !text.is_empty()).ok_or_else(|| AppError::Invalid(format!("missing {name}")))
}

#[cfg(test)]
mod tests {
    use hyperion_vault_core::mount::Mount;

    use super::*;

    #[test]
    fn resolves_auth_method_routes() {
        use Operation as O;
        for (verb, path, operation) in [
            (Verb::Write, "approle/login", Some(O::LogIn)),
            (Verb::Write, "people/login/a", Some(O::LogInByPassword)),
            (Verb::Write, "oidc/oidc/auth_url", Some(O::BeginSignOn)),
            (Verb::Read, "oidc/oidc/callback", Some(O::FinishSignOn)),
            (Verb::Read, "approle/login", Some(O::ReadLoginSetting)),
            (Verb::Write, "approle/role/a", Some(O::WriteLoginSetting)),
            (Verb::Write, "approle/role/a/secret-id", Some(O::UseSecretId)),
            (Verb::Write, "approle/role/a/secret-id/lookup", Some(O::UseSecretId)),
            (Verb::List, "jwt/role", Some(O::ListLoginSettings)),
            (Verb::Patch, "jwt/role/a", None),
            (Verb::Write, "token/create", None),
            (Verb::Read, "token", None),
        ] {
            let found = resolve(Some(verb), &format!("/v1/auth/{path}"), 1);
            assert_eq!(found.as_ref().map(|(row, _)| row.route.endpoint.operation), operation, "{path}");
            assert!(found.is_none_or(
                |(row, rest)| row.route.endpoint.path(&Mount::default(), &rest) == format!("auth/{path}")
            ));
        }
        assert!(resolve(Some(Verb::Read), "/v1/auth", 1).is_none());
    }
}
