//! `secret/metadata/…`: lists, what is known of a secret, and what it says of its versions.

use std::collections::BTreeMap;
use std::sync::Arc;

use hyperion_vault_api::material::MERGE_PATCH_MEDIA_TYPE;
use hyperion_vault_api::time::rfc3339;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::{HistoryChange, VersionedSecret};
use hyperion_vault_core::history::{CustomMetadata, VersionsMax, check_life};
use hyperion_vault_core::policy::{Action, Operation};
use hyperion_vault_core::state::command::{MetadataChange, Setting};
use hyperion_vault_core::time::Seconds;
use hyperion_vault_pipeline::{Call, RequestError};
use serde::Serialize;

use super::secret_name;
use super::shown::{ListedVersion, texts};
use crate::VaultApi;
use crate::asked::Asked;
use crate::duration;
use crate::error::invalid;
use crate::fields::Fields;
use crate::reply::{Replied, Reply};

pub(crate) async fn list(api: &VaultApi, _: &Asked, call: &mut Call) -> Replied {
    #[derive(Serialize)]
    struct Keys {
        keys: Vec<String>,
    }
    let principal = call.principal()?;
    let folder = match call.parameter.as_str() {
        "" => String::new(),
        folder => format!("{folder}/"),
    };
    let secrets = Arc::clone(&api.secrets);
    let listed = tokio::task::spawn_blocking(move || secrets.list_folder(&principal, &folder));
    let keys = listed.await.map_err(AppError::internal)??;
    Ok(if keys.is_empty() { Reply::missing() } else { Reply::of(&Keys { keys }) })
}

#[derive(Serialize)]
struct Metadata<'a> {
    cas_required: bool,
    created_time: String,
    current_version: u64,
    custom_metadata: Option<BTreeMap<&'a str, &'a str>>,
    delete_version_after: String,
    max_versions: u64,
    oldest_version: u64,
    updated_time: String,
    versions: BTreeMap<VersionKey, ListedVersion>,
}

/// In the order of the numbers, and not of their texts.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct VersionKey(u64);

impl Serialize for VersionKey {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

impl Metadata<'_> {
    fn of(found: &VersionedSecret) -> Metadata<'_> {
        let VersionedSecret { secret, settings, versions, .. } = found;
        Metadata {
            cas_required: settings.requires_check_and_set,
            created_time: rfc3339(secret.created_at),
            current_version: secret.current.get(),
            custom_metadata: texts(&settings.custom_metadata),
            delete_version_after: duration::go(settings.delete_after.unwrap_or(Seconds::ZERO)),
            max_versions: shown_max(settings.versions_max),
            // Zero until a version has been pruned.
            oldest_version: versions
                .first()
                .map(|oldest| oldest.number.get())
                .filter(|n| *n > 1)
                .unwrap_or(0),
            updated_time: rfc3339(secret.updated_at),
            versions: versions
                .iter()
                .map(|version| (VersionKey(version.number.get()), ListedVersion::of(version)))
                .collect(),
        }
    }
}

pub(crate) async fn read(api: &VaultApi, _: &Asked, call: &mut Call) -> Replied {
    let principal = call.principal()?;
    let permit = principal.authorize(Operation::ReadMetadata, &secret_name(call)?)?;
    let found = api.secrets.read_history(&permit)?;
    Ok(found.as_ref().map_or_else(Reply::missing, |found| Reply::of(&Metadata::of(found))))
}

pub(crate) async fn write(api: &VaultApi, _: &Asked, call: &mut Call) -> Replied {
    let operation = |name| {
        let is_there = api.secrets.state_of(name)?.is_some();
        Ok::<_, AppError>(if is_there { Operation::UpdateMetadata } else { Operation::CreateMetadata })
    };
    let principal = call.principal()?;
    let name = secret_name(call)?;
    principal.authorize(operation(&name)?, &name)?;
    let body = call.bytes().await?;
    let permit = call.principal()?.authorize(operation(&name)?, &name)?;
    let fields = Fields::parse(&body)?;
    let change = HistoryChange { custom_metadata: replaced(&fields)?, ..settings(&fields)? };
    if change != HistoryChange::default() {
        api.secrets.set_history(permit, change, &mut call.audit).await?;
    }
    Ok(Reply::nothing())
}

pub(crate) async fn patch(api: &VaultApi, _: &Asked, call: &mut Call) -> Replied {
    let principal = call.principal()?;
    let name = secret_name(call)?;
    principal.authorize(Operation::PatchMetadata, &name)?;
    let body = call.text(MERGE_PATCH_MEDIA_TYPE).await?;
    let permit = call.principal()?.authorize(Operation::PatchMetadata, &name)?;
    let fields = Fields::parse(body.as_bytes())?;
    let change = HistoryChange { custom_metadata: merged(&fields)?, ..settings(&fields)? };
    api.secrets.set_history(permit, change, &mut call.audit).await?;
    Ok(Reply::nothing())
}

/// All versions, for good; the next of its name begins anew.
pub(crate) async fn delete(api: &VaultApi, _: &Asked, call: &mut Call) -> Replied {
    let principal = call.principal()?;
    let permit = principal.authorize(Action::Delete, &secret_name(call)?)?;
    match api.secrets.delete(permit, None, &mut call.audit).await {
        Ok(()) | Err(AppError::NotFound(_)) => Ok(Reply::nothing()),
        Err(other) => Err(other.into()),
    }
}

/// Settings that a secret and the mount have alike.
fn settings(fields: &Fields<'_>) -> Result<HistoryChange, RequestError> {
    check_metadata_cas(fields)?;
    Ok(HistoryChange {
        versions_max: versions_max(fields)?,
        requires_check_and_set: fields.flag("cas_required")?,
        delete_after: life(fields)?,
        custom_metadata: None,
    })
}

/// OpenBao checks metadata by a version of its own, too. Whoever asks for that must not believe that it is done here.
pub(super) fn check_metadata_cas(fields: &Fields<'_>) -> Result<(), RequestError> {
    if fields.flag("metadata_cas_required")? == Some(true) || fields.number("metadata_cas")?.is_some() {
        return Err(invalid("check-and-set of metadata isn't supported: leave out metadata_cas"));
    }
    Ok(())
}

/// KV v2 counts the current version among those that are kept; 0 is as for all.
pub(super) fn versions_max(fields: &Fields<'_>) -> Result<Option<Setting<VersionsMax>>, RequestError> {
    Ok(match fields.number("max_versions")? {
        None => None,
        Some(0) => Some(Setting::Clear),
        Some(number) => {
            let past = u64::try_from(number).map(|number| number - 1).unwrap_or(u64::MAX);
            let past = VersionsMax::parse(past).map_err(|_| invalid("max_versions must be from 0 to 101"))?;
            Some(Setting::Set(past))
        }
    })
}

pub(super) fn shown_max(versions_max: Option<VersionsMax>) -> u64 {
    versions_max.map_or(0, |past| u64::from(past.get()) + 1)
}

pub(super) fn life(fields: &Fields<'_>) -> Result<Option<Setting<Seconds>>, RequestError> {
    Ok(match fields.seconds("delete_version_after")? {
        None => None,
        Some(Seconds::ZERO) => Some(Setting::Clear),
        Some(life) => Some(Setting::Set(
            check_life(life).map_err(|_| invalid("delete_version_after must be at most ten years"))?,
        )),
    })
}

fn replaced(fields: &Fields<'_>) -> Result<Option<MetadataChange>, RequestError> {
    let texts = fields.text_map("custom_metadata")?;
    texts.map(|texts| Ok(MetadataChange::Replace(metadata(&texts)?))).transpose()
}

/// `null` removes a text.
fn merged(fields: &Fields<'_>) -> Result<Option<MetadataChange>, RequestError> {
    let Some(members) = fields.object("custom_metadata")? else { return Ok(None) };
    let removed = members.iter().filter(|(_, value)| value.get() == "null").map(|(name, _)| name.to_owned());
    let removed: Vec<String> = removed.collect();
    let texts = fields.texts_but_null("custom_metadata")?.unwrap_or_default();
    Ok(Some(MetadataChange::Merge(metadata(&texts)?, removed)))
}

fn metadata(texts: &[(String, String)]) -> Result<CustomMetadata, RequestError> {
    if texts.iter().any(|(_, value)| value.is_empty()) {
        return Err(invalid("a value of custom_metadata must not be empty"));
    }
    let texts = texts.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    CustomMetadata::parse(texts).map_err(invalid)
}
