//! Handlers for one-time shares. The code is accepted only in the request body, because URLs are logged and a link
//! preview must not consume the share.

use axum::http::StatusCode;
use hyperion_vault_api::access::ShareInfo;
use hyperion_vault_api::history::{OpenShareRequest, OpenedShare, ShareAnswer, ShareRequest};
use hyperion_vault_api::text::SecretText;
use hyperion_vault_api::time::rfc3339;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::mounts::SecretMounts;
use hyperion_vault_app::secrets::shares::{NewShare, Shares, invalid_error, parse_code};
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::policy::Action;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_crypto::Plaintext;
use hyperion_vault_pipeline::{Call, respond};
use zeroize::Zeroizing;

use crate::HandlerResult;

pub(crate) async fn store(shares: &Shares, mounts: &SecretMounts, call: &mut Call) -> HandlerResult {
    call.principal()?;
    let [source] = call.query(["source"])?;
    let body: ShareRequest = call.json().await?;
    let principal = call.principal()?;
    let value = Plaintext::from(body.value.expose().as_bytes());
    let mut new = NewShare::parse(value, body.expires_in_secs.map(Seconds::new))?;
    if let Some(source) = source {
        let (at_source, name) = mounts.locate(&principal, &source)?;
        let name =
            at_source.mount.name(&name).map_err(|error| AppError::Invalid(format!("`source` {error}")))?;
        if !(at_source.mount.is_built_in() && call.reads_without_token()) {
            at_source.authorize(Action::Read, &name)?;
        }
        call.audit.detail("source named by the client");
        new = new.of_secret(&FullPath::of(at_source.mount.path(), name.as_str()), false);
    }
    let share = shares.create(&principal, call.used_token().cloned(), new, &mut call.audit).await?;
    let response = ShareAnswer { code: share.code.to_string(), expires_at: rfc3339(share.expires_at) };
    Ok(respond::secret_json(StatusCode::CREATED, response.into_json()))
}

pub(crate) async fn list(shares: &Shares, call: &mut Call) -> HandlerResult {
    let caller = call.principal()?;
    call.no_query()?;
    let listed = shares.list(&caller).await?.into_iter().map(|share| ShareInfo {
        id: share.accessor.to_string(),
        created_by: share.created_by,
        created_at: rfc3339(share.created_at),
        expires_at: rfc3339(share.created_at.plus(share.ttl)),
        secret: share.secret,
    });
    Ok(respond::json(StatusCode::OK, &listed.collect::<Vec<_>>()))
}

pub(crate) async fn revoke(shares: &Shares, call: &mut Call) -> HandlerResult {
    let caller = call.principal()?;
    call.no_query()?;
    shares.revoke(&caller, &call.parameter, &mut call.audit).await?;
    Ok(respond::no_content())
}

pub(crate) async fn open(shares: &Shares, call: &mut Call) -> HandlerResult {
    call.no_query()?;
    let body: OpenShareRequest = call.json().await?;
    let found = shares.find(&parse_code(body.code.expose())?).await?.ok_or_else(invalid_error)?;
    call.identify();
    let value = shares.receive(found, &mut call.audit).await?;
    // Shares are always created from text.
    let value = std::str::from_utf8(value.expose()).map_err(AppError::internal)?;
    let opened = OpenedShare { value: SecretText::new(Zeroizing::new(value.to_owned())) };
    Ok(respond::secret_json(StatusCode::OK, opened.to_json()))
}
