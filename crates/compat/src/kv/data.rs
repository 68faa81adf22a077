//! `MOUNT/data/…`: reading, writing and merging values.

use hyperion_vault_api::material::MERGE_PATCH_MEDIA_TYPE;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::resolved::PlainForm;
use hyperion_vault_app::secrets::{
    ExpectedVersion, NewSecret, NewSecretValue, SecretChange, SecretMap, SecretState, Secrets,
};
use hyperion_vault_core::error_code::ErrorCode;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Operation, Principal, SecretPermit};
use hyperion_vault_core::secret::{Secret, SecretFormat, SecretKind, VersionNumber};
use hyperion_vault_crypto::Plaintext;
use hyperion_vault_pipeline::{Call, RequestError};
use serde_json::value::RawValue;

use super::resolved::{self, Part};
use super::response::{Version, version_with_data};
use super::secret_name;
use crate::VaultApi;
use crate::error::{CAS_MISMATCH, invalid, rejected};
use crate::fields::Fields;
use crate::query;
use crate::reply::{HandlerResult, Reply};
use crate::route_match::RouteMatch;

/// Maximum attempts at a write while the secret is being created or deleted concurrently.
const WRITE_ATTEMPTS_MAX: usize = 5;

pub(crate) async fn read(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let principal = call.principal()?;
    let name = secret_name(call)?;
    let permit = principal.authorize(Operation::Read, &name)?;
    call.check_reader_address()?;
    let form = resolved::plain_form(api, &principal, &name, Part::Data, call).await?;
    if form == PlainForm::Resolved {
        return resolved::plain_reply(api, &principal, &name, Part::Data, call).await;
    }
    let version = requested_version(call)?;
    let Some(found) = api.secrets.read_version(permit, version).await? else { return Ok(Reply::not_found()) };
    found.payload.as_ref().map_or(Ok(()), |payload| form.confirm(payload))?;
    call.audit.set_seen(found.seen);
    let unknown = query::unknown(call.raw_query(), &["version"]);
    let unknown: Vec<&str> = unknown.iter().map(|name| &**name).collect();
    // A deleted version is a 404 with metadata, which lets clients distinguish it from a missing one.
    let status = if found.payload.is_some() { 200 } else { 404 };
    Ok(Reply::data(version_with_data(&found)).with_status(status).warn_ignored(&unknown))
}

/// Returns `None` (the current version) if the parameter is absent, 0 or negative.
pub(super) fn requested_version(call: &Call) -> Result<Option<VersionNumber>, RequestError> {
    match query::value(call.raw_query(), "version").as_deref() {
        None | Some("") => Ok(None),
        Some(number) => {
            let number: i64 = number.parse().map_err(|_| invalid("version must be a number"))?;
            Ok((number > 0).then(|| VersionNumber::new(number.unsigned_abs())))
        }
    }
}

/// The body of a write or patch request.
pub(super) struct WriteRequest<'a> {
    pub data: &'a RawValue,
    /// The expected current version, for check-and-set.
    pub cas: Option<u64>,
}

impl<'a> WriteRequest<'a> {
    fn parse(fields: &Fields<'a>) -> Result<WriteRequest<'a>, RequestError> {
        let data = fields.raw("data").ok_or_else(|| invalid("no data provided"))?;
        let options = fields.object("options")?;
        let cas = options.map(|options| options.number("cas")).transpose()?.flatten();
        // A negative number cannot match any version.
        let cas = cas.map(|number| {
            u64::try_from(number).map_err(|_| rejected(ErrorCode::VersionMismatch, CAS_MISMATCH))
        });
        Ok(WriteRequest { data, cas: cas.transpose()? })
    }

    fn expected(&self) -> Option<ExpectedVersion> {
        self.cas.map(|number| ExpectedVersion::OneOf(vec![VersionNumber::new(number).into()]))
    }

    fn map(&self) -> Result<SecretMap, RequestError> {
        SecretMap::parse(self.data.get()).map_err(|error| invalid(format!("data {error}")))
    }

    /// Converts the data to the format of the existing secret.
    fn payload(&self, format: SecretFormat) -> Result<NewSecretValue, RequestError> {
        if format == SecretFormat::Map {
            return Ok(NewSecretValue::Map(self.map()?));
        }
        let fields = Fields::parse(self.data.get().as_bytes())?;
        let text = |name| Ok::<_, RequestError>(fields.text(name)?.map(Plaintext::from));
        let payload = match format {
            SecretFormat::UserPass => NewSecretValue::parse(None, text("username")?, text("password")?)?,
            _ => NewSecretValue::parse(text("value")?, None, None)?,
        };
        let is_known = fields.unknown().is_empty();
        payload.filter(|_| is_known).ok_or_else(|| {
            invalid(match format {
                SecretFormat::UserPass => {
                    "this secret stores a username and a password, so data must contain only those keys"
                }
                _ => "this secret stores a single value, so data must contain only the key value",
            })
        })
    }
}

pub(crate) async fn write(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let principal = call.principal()?;
    let name = secret_name(call)?;
    permit_write(&principal, &name, api.secrets.exists(&name)?)?;
    let body = call.bytes().await?;
    let fields = Fields::parse(&body)?;
    let secret = store(&api.secrets, &name, &WriteRequest::parse(&fields)?, call).await?;
    Ok(write_reply(&api.secrets, &secret, call)?.warn_ignored(&fields.unknown()))
}

/// Creates or updates the secret. Authorizes again, because the token may have been revoked while the body arrived.
pub(super) async fn store(
    secrets: &Secrets,
    name: &SecretName,
    new: &WriteRequest<'_>,
    call: &mut Call,
) -> Result<Secret, RequestError> {
    let principal = call.principal()?;
    for _ in 0..WRITE_ATTEMPTS_MAX {
        let state = secrets.state(name)?;
        let permit = permit_write(&principal, name, state.is_some())?;
        check_cas_required(secrets, name, new)?;
        let result = match state {
            Some(state) => update(secrets, permit, state, new, call).await,
            None => create(secrets, permit, new, call).await,
        };
        match result {
            // Retry if the secret was created or deleted concurrently.
            Err(RequestError::App(AppError::NotFound(_) | AppError::Conflict(_)))
                if secrets.state(name)?.is_some() != state.is_some() => {}
            result => return result,
        }
    }
    Err(AppError::unavailable(
        "too many concurrent changes to the secret; try again",
        "repeated write conflicts",
    )
    .into())
}

/// Requires `update` if the secret exists, and `create` otherwise.
pub(super) fn permit_write(
    principal: &Principal,
    name: &SecretName,
    exists: bool,
) -> Result<SecretPermit, RequestError> {
    let operation = if exists { Operation::Update } else { Operation::Create };
    Ok(principal.authorize(operation, name)?)
}

/// Enforces `cas_required`.
fn check_cas_required(
    secrets: &Secrets,
    name: &SecretName,
    new: &WriteRequest<'_>,
) -> Result<(), RequestError> {
    if new.cas.is_none() && secrets.requires_check_and_set(name)? {
        return Err(rejected(ErrorCode::VersionRequired, "check-and-set parameter required for this call"));
    }
    Ok(())
}

async fn create(
    secrets: &Secrets,
    permit: SecretPermit,
    new: &WriteRequest<'_>,
    call: &mut Call,
) -> Result<Secret, RequestError> {
    if new.cas.is_some_and(|number| number != 0) {
        return Err(rejected(ErrorCode::VersionMismatch, CAS_MISMATCH));
    }
    let payload = NewSecretValue::Map(new.map()?);
    let secret = NewSecret::parse(SecretKind::Manual, Some(payload), None, None, None)?;
    Ok(secrets.create(permit, secret, &mut call.audit).await?.secret)
}

async fn update(
    secrets: &Secrets,
    permit: SecretPermit,
    state: SecretState,
    new: &WriteRequest<'_>,
    call: &mut Call,
) -> Result<Secret, RequestError> {
    let payload = new.payload(state.format)?;
    let change = SecretChange::parse(Some(payload), None, None, None, new.expected())?;
    Ok(secrets.update(permit, change, &mut call.audit).await?)
}

pub(crate) async fn patch(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let name = authenticated_secret_name(call)?;
    call.principal()?.authorize(Operation::Patch, &name)?;
    let body = call.text(MERGE_PATCH_MEDIA_TYPE).await?;
    let permit = call.principal()?.authorize(Operation::Patch, &name)?;
    let fields = Fields::parse(body.as_bytes())?;
    let new = WriteRequest::parse(&fields)?;
    let Some(state) = api.secrets.state(&name)?.filter(|state| state.is_readable) else {
        return Ok(Reply::not_found());
    };
    check_cas_required(&api.secrets, &name, &new)?;
    let change = match state.format {
        SecretFormat::Map => SecretChange::merge(new.map()?, new.expected()),
        format => SecretChange::partial(new.payload(format)?, new.expected()),
    };
    let secret = api.secrets.update(permit, change, &mut call.audit).await?;
    Ok(write_reply(&api.secrets, &secret, call)?.warn_ignored(&fields.unknown()))
}

fn authenticated_secret_name(call: &mut Call) -> Result<SecretName, RequestError> {
    call.principal()?;
    secret_name(call)
}

/// Builds the response to a write: the metadata of the new version.
fn write_reply(secrets: &Secrets, secret: &Secret, call: &mut Call) -> HandlerResult {
    call.audit.version_of(secret.id, secret.current);
    let settings = secrets.history_settings(&secret.name)?;
    Ok(Reply::json(&Version::written(secret, &settings.custom_metadata)))
}
