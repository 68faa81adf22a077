//! `auth/MOUNT/…`: logins, and what their methods are set to. Where a method stands is up to who enables it: the mount is looked
//! up first, and its method reads the rest of the path.

mod approle;
mod cert;
mod jwt;
mod kubernetes;
mod management;
pub(crate) mod sign_on;
mod token_fields;
mod userpass;

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::logins::{LoginError, Mounted, Origin};
use hyperion_vault_app::service_tokens::MadeToken;
use hyperion_vault_core::auth::AuthMethod;
use hyperion_vault_pipeline::{Admission, Call, Freshness, RequestError, Route};
use serde::Serialize;

use crate::asked::Asked;
use crate::error::invalid;
use crate::fields::Fields;
use crate::operation::Operation;
use crate::reply::{Replied, Reply};
use crate::route::{Access, Endpoint, Row, Verb};
use crate::token_view::TokenView;
use crate::{VaultApi, refusals};
use management::Management;

/// All paths below this belong to a login method, but for those of tokens, which have rows of their own.
const PATTERN: &str = "/v1/auth/{*}";
const LOGIN: &str = "login";

const fn row(verb: Verb, method: &'static str, operation: Operation, admission: Admission) -> Row {
    let access = match (admission, operation) {
        (_, Operation::WriteLoginSetting) => Access::Upsert,
        (Admission::Token, _) => Access::Policy,
        _ => Access::Open,
    };
    let endpoint = Endpoint { operation, verb, access, pattern: PATTERN };
    let route = Route {
        endpoint,
        name: operation.name(),
        method,
        path: PATTERN,
        success: operation.success(),
        freshness: match (verb, admission) {
            (Verb::Read | Verb::List, Admission::Token) => Freshness::Asked,
            (_, Admission::Token) => Freshness::Applied,
            // What was changed on another node a moment ago counts: a role that is gone lets nobody in.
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
/// What a machine shows was signed or made at random: nobody guesses it.
static LOG_IN: Row = row(Verb::Write, "POST", Operation::LogIn, Admission::Credentials);
static BEGIN_SIGN_ON: Row = row(Verb::Write, "POST", Operation::BeginSignOn, Admission::Credentials);
static FINISH_SIGN_ON: Row = row(Verb::Read, "GET", Operation::FinishSignOn, Admission::Credentials);
static LOG_IN_BY_PASSWORD: Row = row(Verb::Write, "POST", Operation::LogInByPassword, Admission::Guess);

/// The row of a request for a login method, and what follows `auth/`. `path` is decoded, without a closing slash.
pub(crate) fn resolve(verb: Option<Verb>, path: &str) -> Option<(&'static Row, String)> {
    let rest = path.strip_prefix("/v1/auth/").filter(|rest| !rest.is_empty())?;
    let segments: Vec<_> = rest.split('/').collect();
    if segments.first() == Some(&"token") {
        return None;
    }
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

/// What a request is about: a method that is there, and the rest of the path.
struct Subject {
    mounted: Mounted,
    rest: Vec<String>,
}

impl Subject {
    fn find(api: &VaultApi, call: &Call) -> Result<Option<Subject>, RequestError> {
        let mut segments = call.parameter.split('/').map(str::to_owned);
        let Some(mounted) = api.logins.mounted(&segments.next().unwrap_or_default())? else {
            return Ok(None);
        };
        Ok(Some(Subject { mounted, rest: segments.collect() }))
    }

    /// For patterns of slices.
    fn rest(&self) -> Vec<&str> {
        self.rest.iter().map(String::as_str).collect()
    }
}

/// Dispatches a management request to the auth method at its mount.
pub(crate) async fn manage(api: &VaultApi, asked: &Asked, call: &mut Call) -> Replied {
    let (caller, body) = match asked.verb {
        Verb::Write => asked.body(call).await?,
        _ => (call.principal()?, Vec::new().into()),
    };
    let Some(subject) = Subject::find(api, call)? else {
        return refusals::no_such_path(api, asked, call).await;
    };
    let request =
        Management { api, caller, verb: asked.verb, subject: &subject, fields: &Fields::parse(&body)? };
    let audit = &mut call.audit;
    match subject.mounted.method() {
        AuthMethod::AppRole => approle::manage(&request, audit).await,
        AuthMethod::Jwt => jwt::manage(&request, audit).await,
        AuthMethod::Kubernetes => kubernetes::manage(&request, audit).await,
        AuthMethod::UserPass => userpass::manage(&request, audit).await,
        AuthMethod::Certificate => cert::manage(&request, audit).await,
        AuthMethod::Token => Ok(unsupported()),
    }
}

pub(crate) async fn log_in(api: &VaultApi, asked: &Asked, call: &mut Call) -> Replied {
    let Some(subject) = Subject::find(api, call)? else {
        return refusals::no_such_path(api, asked, call).await;
    };
    let body = call.bytes().await?;
    let shown = (api, &subject.mounted, body.as_slice());
    let origin = Origin { path: &asked.path, client: call.client, session_max: None };
    let made = match (subject.mounted.method(), subject.rest().as_slice()) {
        (AuthMethod::AppRole, [LOGIN]) => approle::log_in(shown, origin, &mut call.audit).await?,
        (AuthMethod::Jwt, [LOGIN]) => jwt::log_in(shown, origin, &mut call.audit).await?,
        (AuthMethod::Kubernetes, [LOGIN]) => {
            let made = kubernetes::log_in(shown, origin, &mut call.audit).await?;
            // Its clients log in again on 403.
            if let Err(LoginError::NotAdmitted { reason, .. }) = &made {
                return Ok(Reply::errors(403, &[reason]));
            }
            made
        }
        (AuthMethod::Certificate, [LOGIN]) => {
            let certificates = call.certificates.clone();
            let certificates = certificates.as_ref().map_or(&[][..], |shown| &shown.0);
            cert::log_in(shown, certificates, origin, &mut call.audit).await?
        }
        _ => return Ok(unsupported()),
    };
    given(made)
}

/// Apart from the others, since a password may be guessed.
pub(crate) async fn log_in_by_password(api: &VaultApi, asked: &Asked, call: &mut Call) -> Replied {
    let Some(subject) = Subject::find(api, call)? else {
        return refusals::no_such_path(api, asked, call).await;
    };
    let rest = subject.rest();
    let (AuthMethod::UserPass, [LOGIN, name]) = (subject.mounted.method(), rest.as_slice()) else {
        return Ok(unsupported());
    };
    let body = call.bytes().await?;
    let origin = Origin { path: &asked.path, client: call.client, session_max: None };
    let made = userpass::log_in((api, &subject.mounted, &body), name, origin, &mut call.audit).await?;
    if !matches!(made, Err(LoginError::App(_))) {
        call.judge_guess(!matches!(made, Err(LoginError::WrongCredentials(_))))?;
    }
    given(made)
}

/// The answer to a login.
fn given(made: Result<MadeToken, LoginError>) -> Replied {
    match made {
        Ok(MadeToken { token, row, warnings }) => {
            let json = TokenView::of_service(&row).given(&token, row.grant.created_at);
            Ok(Reply::auth(json, Some(row.grant.accessor)).warning(warnings))
        }
        Err(LoginError::App(error)) => Err(error.into()),
        Err(refused) => Err(invalid(refused)),
    }
}

fn unsupported() -> Reply {
    Reply::errors(404, &["1 error occurred:\n\t* unsupported path\n\n"])
}

/// A list of names; where there are none, there is no list either.
fn keys_reply(keys: &[String]) -> Reply {
    #[derive(Serialize)]
    struct Keys<'a> {
        keys: &'a [String],
    }
    if keys.is_empty() { Reply::missing() } else { Reply::of(&Keys { keys }) }
}

/// A field that a login can't do without.
fn needed(text: Option<String>, name: &str) -> Result<String, AppError> {
    text.filter(|text| !text.is_empty()).ok_or_else(|| AppError::Invalid(format!("missing {name}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_below_a_method_names_a_row() {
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
            let found = resolve(Some(verb), &format!("/v1/auth/{path}"));
            assert_eq!(found.as_ref().map(|(row, _)| row.route.endpoint.operation), operation, "{path}");
            assert!(found.is_none_or(|(row, rest)| row.route.endpoint.path(&rest) == format!("auth/{path}")));
        }
        assert!(resolve(Some(Verb::Read), "/v1/auth").is_none());
    }
}
