//! Resolved environments: the read-only view `sys/resolved/MOUNT/`, and the plain reads that give the same.

use hyperion_vault_api::layers::LAYERS_HEADER;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::limits::rate_limits::meter::secret_path;
use hyperion_vault_app::secrets::resolved::PlainForm;
use hyperion_vault_audit::Action;
use hyperion_vault_core::error_code::ErrorCode;
use hyperion_vault_core::mount::Mount;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Denied, Principal};
use hyperion_vault_core::secret::VersionNumber;
use hyperion_vault_pipeline::{Call, RequestError};

use super::data::requested_version;
use super::metadata::Metadata;
use super::response::{Version, with_data};
use super::{subkeys, unversioned};
use crate::error::{self, invalid, rejected};
use crate::reply::{HandlerResult, Reply};
use crate::route::Mounted;
use crate::route_match::RouteMatch;
use crate::{VaultApi, query};

/// Followed by the path of a KV mount, it appears to clients as a mount of version 2.
pub(crate) const ROOT: &str = "sys/resolved/";

/// What a request asks of an environment.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Data,
    Metadata,
    Subkeys,
    /// The data in the form of KV version 1.
    Unversioned,
}

/// Decides what a plain read gives. Any value of the header asks for the stored form. The caller has authorized the read.
pub(super) async fn plain_form(
    api: &VaultApi,
    caller: &Principal,
    name: &SecretName,
    part: Part,
    call: &mut Call,
) -> Result<PlainForm, RequestError> {
    let version = version_of(part, call)?;
    if call.headers.contains_key(LAYERS_HEADER) {
        return Ok(PlainForm::Stored);
    }
    Ok(api.secrets.plain_form(Some(caller), name, version).await?)
}

/// Answers a plain read with the resolved form.
pub(super) async fn plain_reply(
    api: &VaultApi,
    caller: &Principal,
    name: &SecretName,
    part: Part,
    call: &mut Call,
) -> HandlerResult {
    // Boxed, to keep the future of other reads small.
    naming_refused_source(Box::pin(reply(api, caller, name, part, call)).await)
}

/// As an error, a denial would be restated in terms of the requested path.
pub(super) fn naming_refused_source(result: HandlerResult) -> HandlerResult {
    match result {
        Err(denied @ RequestError::App(AppError::Denied(_))) => Ok(error::reply(&denied)),
        result => result,
    }
}

/// Lists the environments in a folder.
pub(crate) async fn list(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let (kind, folder) = select_mount(api, call)?;
    if kind != "metadata" {
        let message = format!("list environments at {ROOT}{}/metadata/FOLDER", call.mount().path());
        return Err(rejected(ErrorCode::UnsupportedPath, message));
    }
    let folder = if folder.is_empty() { folder } else { format!("{folder}/") };
    let keys = api.secrets.list_environments(&call.principal()?, &folder).await?;
    Ok(if keys.is_empty() { Reply::not_found() } else { Reply::json(&serde_json::json!({"keys": keys})) })
}

pub(crate) async fn read(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let (folder, name) = select_mount(api, call)?;
    let (part, action) = match folder.as_str() {
        "data" => (Part::Data, Action::SecretRead),
        "metadata" => (Part::Metadata, Action::SecretVersions),
        "subkeys" => (Part::Subkeys, Action::SecretVersions),
        _ => {
            let mount = call.mount().path();
            let message = format!("read an environment at {ROOT}{mount}/data/PROJECT/ENVIRONMENT");
            return Err(rejected(ErrorCode::UnsupportedPath, message));
        }
    };
    call.audit.refine_action(action);
    let name = call.mount().name(&name).map_err(|error| invalid(format!("path {error}")))?;
    call.audit.set_name(name.as_str());
    let caller = call.principal()?;
    if part != Part::Metadata {
        call.check_reader_address()?;
    }
    reply(api, &caller, &name, part, call).await
}

/// Refuses a change, and names the path that takes it.
pub(crate) async fn refuse(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let (folder, name) = select_mount(api, call)?;
    let stored = secret_path(call.mount(), &folder, &name);
    let message = format!("{ROOT} only reads environments; change the stored secrets at {stored}");
    Ok(Reply::errors(405, ErrorCode::InvalidRequest, &[&message]))
}

/// Returns the path of the plain read that a request is like, so that the same rate limits apply.
pub(crate) fn plain_path(api: &VaultApi, parameter: &str) -> Option<String> {
    let (mount, folder, name) = split(api, parameter).ok()??;
    Some(secret_path(&mount, folder, name))
}

/// Returns the KV mount of a path below [`ROOT`], the segment that follows it, and the rest.
fn split<'a>(api: &VaultApi, path: &'a str) -> Result<Option<(Mount, &'a str, &'a str)>, RequestError> {
    let Mounted::Kv(mount) = api.locate(&format!("/v1/{path}"))? else { return Ok(None) };
    let rest = path.get(mount.path().len() + 1..).unwrap_or_default();
    let (folder, name) = rest.split_once('/').unwrap_or((rest, ""));
    Ok(Some((mount, folder, name)))
}

/// Makes the mount in the path that of the request, and returns the two parts that follow it.
fn select_mount(api: &VaultApi, call: &mut Call) -> Result<(String, String), RequestError> {
    let caller = call.principal()?;
    let path = call.parameter.clone();
    match split(api, &path)? {
        Some((mount, folder, name)) if caller.can_see_mount(mount.path()) => {
            call.set_mount(mount);
            Ok((folder.to_owned(), name.to_owned()))
        }
        // This caller could see any mount that contained the path.
        None if caller.can_see_mount(&path) => {
            Err(rejected(ErrorCode::MountNotFound, format!("no KV mount contains {path}")))
        }
        Some(_) | None => Err(Denied::outside_rules(&path).into()),
    }
}

fn version_of(part: Part, call: &Call) -> Result<Option<VersionNumber>, RequestError> {
    match part {
        Part::Data | Part::Subkeys => requested_version(call),
        Part::Metadata | Part::Unversioned => Ok(None),
    }
}

async fn reply(
    api: &VaultApi,
    caller: &Principal,
    name: &SecretName,
    part: Part,
    call: &mut Call,
) -> HandlerResult {
    let version = version_of(part, call)?;
    match part {
        Part::Data => {
            let found = api.secrets.read_resolved(caller, name, version, &mut call.audit).await?;
            let unknown = query::unknown(call.raw_query(), &["version"]);
            let unknown: Vec<&str> = unknown.iter().map(|name| &**name).collect();
            Ok(Reply::data(with_data(&Version::resolved(&found.plan), found.map.expose()))
                .warn_ignored(&unknown))
        }
        Part::Unversioned => {
            let found = api.secrets.read_resolved(caller, name, version, &mut call.audit).await?;
            unversioned::reply(api, found.map.expose().to_vec().into(), found.rotates_in, call)
        }
        Part::Metadata => {
            Ok(Reply::json(&Metadata::resolved(&*api.secrets.describe_resolved(caller, name)?)))
        }
        Part::Subkeys => {
            let depth = subkeys::requested_depth(call)?;
            let found = api.secrets.read_resolved_keys(caller, name, version).await?;
            subkeys::reply(Version::resolved(&found.plan), Some(found.map.expose()), depth)
        }
    }
}
