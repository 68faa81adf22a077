//! `auth/MOUNT/…`: logins and auth method configuration. Operators choose mount names, so the mount is looked up first
//! and the rest of the path is matched against the routes that its auth method declares.

use hyperion_vault_app::access::logins::{Entry, LoginError, Mode, MountedAuthMethod, Origin};
use hyperion_vault_app::access::service_tokens::IssuedServiceToken;
use hyperion_vault_app::state::replica::request;
use hyperion_vault_auth::{Credential, Purpose, Response, SignOn, SignOnCallback, required};
use hyperion_vault_core::error_code::ErrorCode;
use hyperion_vault_core::lockout::Guess;
use hyperion_vault_pipeline::{Admission, Call, Freshness, RequestError, Route};
use serde::Serialize;
use serde_json::json;
use zeroize::Zeroizing;

use crate::error::invalid;
use crate::fields::Fields;
use crate::operation::Operation;
use crate::reply::{HandlerResult, Reply};
use crate::route::{Access, Endpoint, Row, Verb};
use crate::route_match::RouteMatch;
use crate::{VaultApi, fallback, mfa, query};

/// Matches the paths of all auth methods except `token`, whose routes are in the main table.
pub(crate) const PATTERN: &str = "/v1/auth/{*}";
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

/// Dispatches a management request to the auth method at its mount.
pub(crate) async fn manage(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let (caller, body) = match matched.verb {
        Verb::Write => matched.body(call).await?,
        _ => (call.principal()?, Vec::new().into()),
    };
    let path = call.parameter.clone();
    let Some((mounted, route)) = api.logins.resolve(matched.verb, &path)? else {
        return fallback::no_such_path(api, matched, call).await;
    };
    let fields = Fields::parse(&body)?;
    let Some((route, name)) = route else { return Ok(unsupported()) };
    let entry = Entry { mounted: &mounted, caller: &caller, pattern: route.pattern, name };
    let (response, warnings) =
        api.logins.manage(route.verb, entry, (&fields, Mode::Api), &mut call.audit).await?;
    let reply = match response {
        Response::Empty => Reply::no_content().with_warnings(notices_for_body(call)),
        Response::Accepted => {
            call.audit.set_success_status(202);
            Reply::json(&()).with_status(202)
        }
        Response::NotFound => Reply::not_found(),
        Response::Missing(message) => Reply::errors(404, ErrorCode::NotFound, &[&message]),
        Response::Defaults(defaults) => Reply::json(&defaults),
        Response::Data(json) => Reply::data(json),
        Response::SecretId(json, accessor) => Reply::secret_id(json, accessor),
        Response::Keys(keys) => keys_reply(&keys),
    };
    Ok(reply.with_warnings(warnings))
}

/// Takes the notices of a request that has no other content. As warnings, they turn its 204 into a 200.
pub(crate) fn notices_for_body(call: &mut Call) -> Vec<String> {
    let notices = request::take_notices();
    if !notices.is_empty() {
        call.audit.set_success_status(200);
    }
    notices
}

/// Handles the routes that need no token.
pub(crate) async fn log_in(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let path = call.parameter.clone();
    let Some((mounted, route)) = api.logins.resolve(matched.verb, &path)? else {
        return fallback::no_such_path(api, matched, call).await;
    };
    let Some((route, name)) = route else {
        fallback::authorize(call)?;
        return Ok(unsupported());
    };
    let origin = Origin { path: &matched.path, client: call.client, session_max: None };
    let login = Login { api, mounted: &mounted, origin };
    let result = match route.purpose {
        Purpose::Login => login.with_request(call).await?,
        Purpose::PasswordLogin => Box::pin(login.with_password(name, call)).await?,
        Purpose::SignOn if route.verb == Verb::Write => return login.begin_sign_on(call).await,
        Purpose::SignOn => Box::pin(login.finish_sign_on(call)).await?,
        Purpose::Setting(_) | Purpose::SecretIds | Purpose::Transition => return Ok(unsupported()),
    };
    match result {
        Err(LoginError::NotAdmitted { reason, .. })
            if api.logins.declaration(mounted.method()).refuses_as_denied =>
        {
            Ok(Reply::errors(403, ErrorCode::Denied, &[&format!("permission denied: {reason}")]))
        }
        Err(LoginError::NeedsSecondFactor(challenge)) => {
            Box::pin(mfa::login::challenge(api, &challenge, call)).await
        }
        result => login_reply(api, result),
    }
}

struct Login<'a> {
    api: &'a VaultApi,
    mounted: &'a MountedAuthMethod,
    origin: Origin<'a>,
}

type LoginResult = Result<IssuedServiceToken, LoginError>;

impl Login<'_> {
    async fn with(&self, credential: Credential<'_>, call: &mut Call) -> LoginResult {
        self.api.logins.log_in(self.mounted, credential, self.origin, &mut call.audit).await
    }

    async fn with_request(&self, call: &mut Call) -> Result<LoginResult, RequestError> {
        let body = call.bytes().await?;
        let chain = call.certificates.clone();
        let fields = &Fields::parse(&body)?;
        let certificates = chain.as_ref().map_or(&[][..], |chain| &chain.0);
        if let Some(unknown) = self.api.logins.unknown_secret_id(self.mounted, fields, call.client)? {
            call.admit_password(&unknown.guess)?;
            let adopt = self.api.logins.adopt_secret_id(self.mounted, &unknown, self.origin, &mut call.audit);
            let adopted = Box::pin(adopt).await;
            record_guess(call, &unknown.guess, &adopted)?;
            if let Err(error) = adopted {
                return Ok(Err(error));
            }
        }
        Ok(self.with(Credential::Request { fields, client: call.client, certificates }, call).await)
    }

    /// Wrong passwords count towards the lockout.
    async fn with_password(&self, name: &str, call: &mut Call) -> Result<LoginResult, RequestError> {
        let body = call.bytes().await?;
        let guess = self.mounted.password_guess(name);
        call.admit_password(&guess)?;
        let password = Zeroizing::new(required(Fields::parse(&body)?.text("password")?, "password")?);
        let result = self.with(Credential::Password { name, password }, call).await;
        record_guess(call, &guess, &result)?;
        Ok(result)
    }

    async fn begin_sign_on(&self, call: &mut Call) -> HandlerResult {
        let body = call.bytes().await?;
        let (role, redirect_uri, client_nonce) = {
            let fields = Fields::parse(&body)?;
            let text = |name| fields.text(name).map(Option::unwrap_or_default);
            (text("role")?, required(fields.text("redirect_uri")?, "redirect_uri")?, text("client_nonce")?)
        };
        let request = SignOn { role: &role, redirect_uri: &redirect_uri, client_nonce: &client_nonce };
        match self.api.logins.begin_sign_on(self.mounted, request).await {
            Ok(auth_url) => {
                // Distinguishes this audit record from that of a completed login.
                call.audit.detail("redirected to the identity provider");
                Ok(Reply::json(&json!({"auth_url": auth_url})))
            }
            Err(LoginError::App(error)) => Err(error.into()),
            Err(error) => Err(invalid(error)),
        }
    }

    async fn finish_sign_on(&self, call: &mut Call) -> Result<LoginResult, RequestError> {
        let parameters = call.raw_query().to_owned();
        let text = |name| query::value(&parameters, name).unwrap_or_default();
        let state = text("state");
        let client_nonce = text("client_nonce");
        let code = Zeroizing::new(required(Some(text("code").into_owned()), "code")?);
        let callback = SignOnCallback { state: &state, code, issuer: None, client_nonce: &client_nonce };
        Ok(self.with(Credential::SignOn(callback), call).await)
    }
}

/// A credential that could not be checked is no guess.
fn record_guess<T>(call: &Call, guess: &Guess, result: &Result<T, LoginError>) -> Result<(), RequestError> {
    match result {
        Err(LoginError::App(_)) => Ok(()),
        _ => call.record_password(guess, !matches!(result, Err(LoginError::WrongCredentials(_)))),
    }
}

pub(crate) fn login_reply(api: &VaultApi, result: LoginResult) -> HandlerResult {
    match result {
        Ok(IssuedServiceToken { token, row, warnings }) => {
            let json = api.service_token_view(&row)?.auth_json(&token, row.grant.created_at);
            Ok(Reply::auth(json, (!row.grant.is_batch()).then_some(row.grant.accessor))
                .with_warnings(warnings))
        }
        Err(LoginError::App(error)) => Err(error.into()),
        Err(error) => Err(invalid(error)),
    }
}

fn unsupported() -> Reply {
    Reply::errors(404, ErrorCode::UnsupportedPath, &["1 error occurred:\n\t* unsupported path\n\n"])
}

/// Builds a LIST response. As in Vault, an empty list is a 404.
pub(crate) fn keys_reply(keys: &[String]) -> Reply {
    #[derive(Serialize)]
    struct Keys<'a> {
        keys: &'a [String],
    }
    if keys.is_empty() { Reply::not_found() } else { Reply::json(&Keys { keys }) }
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
