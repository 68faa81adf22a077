//! Resolved environments: their own route, and the plain reads that give the same.

use axum::http::{HeaderMap, StatusCode};
use hyperion_vault_api::layers::LAYERS_HEADER;
use hyperion_vault_app::access::authentication::Reader;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::resolved::{
    EnvironmentReader, PlainForm, ResolvedEnvironment, SOURCE_SECRETS_MAX,
};
use hyperion_vault_app::secrets::{OpenedSecret, Secrets, batch_too_large};
use hyperion_vault_core::limits::BATCH_RESPONSE_BYTES_MAX;
use hyperion_vault_core::mount::Mount;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::secret::VersionNumber;
use hyperion_vault_pipeline::{Call, RequestError};

use super::request::{self, Part};
use super::{response, select};
use crate::HandlerResult;

pub(crate) async fn read(secrets: &Secrets, call: &mut Call) -> HandlerResult {
    let caller = call.principal()?;
    call.check_reader_address()?;
    let name = request::parse_parameter(call)?;
    let (version, part) = request::parse_read(call)?;
    let found = secrets.read_resolved(&caller, &name, version, &mut call.audit).await?;
    response::value(StatusCode::OK, select(found.into_secret(name)?, part, call)?)
}

/// Decides what a read gives. Any value of the header asks for the stored form.
pub(super) async fn plain_form(
    secrets: &Secrets,
    reader: &Reader,
    name: &SecretName,
    version: Option<VersionNumber>,
    headers: &HeaderMap,
) -> Result<PlainForm, AppError> {
    if headers.contains_key(LAYERS_HEADER) {
        return Ok(PlainForm::Stored);
    }
    let caller = match reader {
        Reader::Token(caller) => Some(&**caller),
        Reader::Address(caller) => caller.as_deref(),
    };
    secrets.plain_form(caller, name, version).await
}

/// Returns `None` if environments need a token, and the reader has no valid one.
pub(super) fn environment_reader<'a>(
    reader: &'a Reader,
    mount: &'a Mount,
    call: &Call,
) -> Option<EnvironmentReader<'a>> {
    match reader {
        Reader::Address(_) if call.reads_without_token() => Some(EnvironmentReader::Address(mount)),
        Reader::Token(caller) | Reader::Address(Some(caller)) => Some(EnvironmentReader::Token(caller)),
        Reader::Address(None) => None,
    }
}

async fn resolve(
    secrets: &Secrets,
    reader: &Reader,
    name: &SecretName,
    version: Option<VersionNumber>,
    call: &mut Call,
) -> Result<ResolvedEnvironment, RequestError> {
    let mount = call.mount().clone();
    Ok(match environment_reader(reader, &mount, call) {
        Some(reader) => secrets.read_resolved(reader, name, version, &mut call.audit).await?,
        // This tells the client what is wrong with its token.
        None => secrets.read_resolved(&call.principal()?, name, version, &mut call.audit).await?,
    })
}

pub(super) async fn respond(
    secrets: &Secrets,
    reader: &Reader,
    name: SecretName,
    version: Option<VersionNumber>,
    part: Part,
    call: &mut Call,
) -> HandlerResult {
    let found = resolve(secrets, reader, &name, version, call).await?;
    response::value(StatusCode::OK, select(found.into_secret(name)?, part, call)?)
}

/// Answers a batch in which some names are to be resolved. `opened` has the stored secrets.
pub(super) async fn respond_to_batch(
    secrets: &Secrets,
    reader: &Reader,
    names: Vec<SecretName>,
    is_resolved: Vec<bool>,
    opened: Vec<Option<OpenedSecret>>,
    call: &mut Call,
) -> HandlerResult {
    let mut values = Vec::<Option<OpenedSecret>>::new();
    let mut sources = Vec::new();
    for ((name, is_resolved), stored) in names.into_iter().zip(is_resolved).zip(opened) {
        if is_resolved {
            let found = resolve(secrets, reader, &name, None, call).await?;
            sources.extend(found.plan.seen().map(|(name, seen)| (name.clone(), seen)));
            values.push(Some(found.into_secret(name)?));
        } else if let Some(stored) = stored {
            sources.push((name, stored.seen()));
            values.push(Some(stored));
        }
        if sources.len() > SOURCE_SECRETS_MAX {
            let message = format!(
                "with their layers, these are over {SOURCE_SECRETS_MAX} secrets; request fewer names"
            );
            return Err(AppError::Invalid(message).into());
        }
        // References can make a result far larger than the stored values.
        if values.iter().flatten().map(|it| it.payload.bytes()).sum::<usize>() > BATCH_RESPONSE_BYTES_MAX {
            return Err(batch_too_large().into());
        }
    }
    call.audit.set_all_seen(sources.iter().map(|(name, seen)| (name, *seen)));
    response::values(values).await
}
