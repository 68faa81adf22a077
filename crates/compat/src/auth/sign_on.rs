//! `auth/MOUNT/oidc/…`: the two requests with which a CLI runs a browser login.

use hyperion_vault_app::logins::{LoginError, Origin, SignOn, SignOnCallback};
use hyperion_vault_core::auth::AuthMethod;
use hyperion_vault_pipeline::Call;
use serde::Serialize;
use zeroize::Zeroizing;

use super::{AuthTarget, login_reply, required, unsupported};
use crate::error::invalid;
use crate::fields::Fields;
use crate::reply::{HandlerResult, Reply};
use crate::route_match::RouteMatch;
use crate::{VaultApi, fallback, query};

#[derive(Serialize)]
struct AuthUrlResponse {
    auth_url: String,
}

pub(crate) async fn begin(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let Some(target) = AuthTarget::find(api, call)? else {
        return fallback::no_such_path(api, matched, call).await;
    };
    if target.mounted.method() != AuthMethod::Jwt {
        return Ok(unsupported());
    }
    let body = call.bytes().await?;
    let (role, redirect_uri, client_nonce) = {
        let fields = Fields::parse(&body)?;
        let text = |name| fields.text(name).map(Option::unwrap_or_default);
        (text("role")?, required(fields.text("redirect_uri")?, "redirect_uri")?, text("client_nonce")?)
    };
    let request = SignOn { role: &role, redirect_uri: &redirect_uri, client_nonce: &client_nonce };
    match api.logins.begin_sign_on(&target.mounted, request).await {
        Ok(auth_url) => {
            // Distinguishes this audit record from that of a completed login.
            call.audit.detail("redirected to the identity provider");
            Ok(Reply::json(&AuthUrlResponse { auth_url }))
        }
        Err(LoginError::App(error)) => Err(error.into()),
        Err(error) => Err(invalid(error)),
    }
}

pub(crate) async fn finish(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let Some(target) = AuthTarget::find(api, call)? else {
        return fallback::no_such_path(api, matched, call).await;
    };
    if target.mounted.method() != AuthMethod::Jwt {
        return Ok(unsupported());
    }
    let parameters = call.raw_query().to_owned();
    let text = |name| query::value(&parameters, name).unwrap_or_default();
    let (state, client_nonce) = (text("state"), text("client_nonce"));
    let code = Zeroizing::new(required(Some(text("code").into_owned()), "code")?);
    let callback = SignOnCallback { state: &state, code, issuer: None, client_nonce: &client_nonce };
    let origin = Origin { path: &matched.path, client: call.client, session_max: None };
    login_reply(api, api.logins.finish_sign_on(&target.mounted, callback, origin, &mut call.audit).await)
}
