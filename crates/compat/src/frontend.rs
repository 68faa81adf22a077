//! This API as a frontend of the vault.

use std::sync::Arc;

use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderMap, HeaderName, Uri};
use axum::response::Response;
use futures::future::BoxFuture;
use hyperion_vault_app::auth_settings::AuthSettings;
use hyperion_vault_app::logins::Logins;
use hyperion_vault_app::mounts::Mounts;
use hyperion_vault_app::policies::Policies;
use hyperion_vault_app::readiness::Readiness;
use hyperion_vault_app::replica::Replica;
use hyperion_vault_app::secrets::Secrets;
use hyperion_vault_app::service_tokens::ServiceTokens;
use hyperion_vault_app::wrapping::Wrapping;
use hyperion_vault_pipeline::query::single;
use hyperion_vault_pipeline::{Call, Frontend, Matched, RequestError, ShownToken, bearer};
use percent_encoding::percent_decode_str;

use crate::asked::Asked;
use crate::operation::Operation;
use crate::query::asks_for_list;
use crate::reply::{Replied, Reply};
use crate::route::{Endpoint, resolve};
use crate::{error, wrapping};

const X_VAULT_TOKEN: HeaderName = HeaderName::from_static("x-vault-token");
const X_VAULT_REQUEST: HeaderName = HeaderName::from_static("x-vault-request");
const X_VAULT_NAMESPACE: HeaderName = HeaderName::from_static("x-vault-namespace");

/// Paths that are of this API alone.
const OWN_PATHS: [&str; 3] = ["/v1/secret/", "/v1/sys/", "/v1/auth/"];

/// The use cases that requests are answered by.
pub struct VaultApi {
    pub secrets: Arc<Secrets>,
    pub mounts: Mounts,
    pub logins: Arc<Logins>,
    pub policies: Policies,
    pub service_tokens: Arc<ServiceTokens>,
    pub auth_settings: Arc<AuthSettings>,
    pub wrapping: Wrapping,
    pub readiness: Readiness,
    pub replica: Arc<Replica>,
}

impl VaultApi {
    /// Whether a request that no other API knows is meant for this one: its clients show that by headers of theirs.
    #[must_use]
    pub fn is_meant_by(target: &Uri, headers: &HeaderMap) -> bool {
        let is_client_s = headers.contains_key(X_VAULT_TOKEN) || headers.contains_key(X_VAULT_REQUEST);
        VaultApi::owns(target) || (is_client_s && target.path().starts_with("/v1/"))
    }

    /// Whether a path is of this API alone.
    #[must_use]
    pub fn owns(target: &Uri) -> bool {
        OWN_PATHS.iter().any(|own| target.path().starts_with(own))
    }

    async fn reply(&self, endpoint: Endpoint, call: &mut Call) -> Replied {
        if !is_own_namespace(&call.headers) {
            return Ok(Reply::errors(404, &["namespace not found"]));
        }
        let life = wrapping::asked_life(&call.headers)?;
        let asked = Asked::admit(endpoint, call)?;
        let reply = endpoint.operation.answer(self, &asked, call).await?;
        match life {
            Some(life) => wrapping::wrapped(self, reply, life, &asked, call).await,
            None => Ok(reply),
        }
    }
}

impl Frontend for VaultApi {
    type Endpoint = Endpoint;

    fn route(&self, method: &str, target: &Uri) -> Result<Matched<Endpoint>, RequestError> {
        let path = percent_decode_str(target.path()).decode_utf8().map_err(|_| RequestError::NoSuchPath)?;
        let (row, parameter) = resolve(method, asks_for_list(target.query()), &path);
        Ok(Matched { route: &row.route, parameter })
    }

    fn token(&self, headers: &HeaderMap) -> Option<ShownToken> {
        let own = single(headers, &X_VAULT_TOKEN).filter(|token| !token.is_empty());
        match own {
            Some(token) => Some(ShownToken::new(token)),
            None if headers.contains_key(AUTHORIZATION) => bearer(headers),
            None => None,
        }
    }

    /// `bao kv` looks up the mount before every command, and clients send their current token with a login.
    fn spends_token_use(&self, endpoint: Endpoint) -> bool {
        use Operation::{BeginSignOn, FinishSignOn, LogIn, LogInByPassword, LookUpWrapping, ReadMount};
        !matches!(
            endpoint.operation,
            ReadMount | LookUpWrapping | LogIn | LogInByPassword | BeginSignOn | FinishSignOn
        )
    }

    fn takes_foreign_index(&self) -> bool {
        true
    }

    fn answer<'a>(
        &'a self,
        endpoint: Endpoint,
        call: &'a mut Call,
    ) -> BoxFuture<'a, Result<Response, RequestError>> {
        Box::pin(async move {
            let reply = self.reply(endpoint, call).await?;
            Ok(reply.into_response(call.audit.request_id()))
        })
    }

    fn error(&self, error: &RequestError) -> Response {
        error::reply(error).into_response("")
    }
}

/// There is one namespace, which clients name in several ways.
fn is_own_namespace(headers: &HeaderMap) -> bool {
    let named = headers.get(X_VAULT_NAMESPACE).map(|name| name.as_bytes().trim_ascii());
    let named = named.map(|name| name.strip_suffix(b"/").unwrap_or(name));
    matches!(named, None | Some(b"" | b"root"))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_for_this_api_by_its_path_or_its_client() {
        let meant = |path: &str, header: Option<HeaderName>| {
            let headers = header.into_iter().map(|name| (name, "x".parse().unwrap())).collect();
            VaultApi::is_meant_by(&path.parse().unwrap(), &headers)
        };
        assert!(meant("/v1/secret/data/x", None) && meant("/v1/sys/health", None));
        assert!(!meant("/v1/secrets/x", None) && !meant("/v1/kv/data/x", None));
        assert!(meant("/v1/kv/data/x", Some(X_VAULT_TOKEN)) && meant("/v1/kv/data/x", Some(X_VAULT_REQUEST)));
        assert!(!meant("/metrics", Some(X_VAULT_TOKEN)));
    }

    #[test]
    fn the_one_namespace_has_several_names() {
        let is_own = |name: &str| {
            is_own_namespace(&[(X_VAULT_NAMESPACE, name.parse().unwrap())].into_iter().collect())
        };
        assert!(is_own("") && is_own("root") && is_own("root/") && is_own("/"));
        assert!(!is_own("team") && !is_own("team/a"));
        assert!(is_own_namespace(&HeaderMap::new()));
    }
}
