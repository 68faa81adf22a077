//! OpenBao's recursive listing: `SCAN`, or `GET` with `scan=true`, on every path at which a KV mount can be listed.

use std::sync::LazyLock;

use hyperion_vault_pipeline::Call;
use serde::Serialize;

use super::excludes_deleted;
use crate::VaultApi;
use crate::intent::Intent;
use crate::operation::Operation;
use crate::reply::{HandlerResult, Reply};
use crate::route::{self, Mounted, ROWS, Row, UNVERSIONED_ROWS, Verb};
use crate::route_match::RouteMatch;

const OMITTED: &str = "The result omits subfolders that the token may neither scan nor list.";

/// The pipeline treats a scan as a listing. As in OpenBao, a cubbyhole cannot be scanned.
static SCAN_ROWS: LazyLock<Vec<Row>> = LazyLock::new(|| {
    let listings = ROWS.iter().chain(UNVERSIONED_ROWS).filter(|row| {
        row.route.endpoint.operation == Operation::ListSecrets && !row.route.path.starts_with("/v1/cubbyhole")
    });
    listings.map(|row| route::handler(Verb::List, row.route.path, Operation::ScanSecrets)).collect()
});

/// Returns the route and the folder of a scan. Every other path refuses it.
pub(crate) fn resolve(path: &str, mounted: &Mounted) -> (&'static Row, String) {
    let (listing, folder) = route::resolve(Intent::Perform(Verb::List), path, mounted);
    match SCAN_ROWS.iter().find(|row| row.route.path == listing.route.path) {
        Some(row) => (row, folder),
        None => route::resolve(Intent::Unsupported, path, mounted),
    }
}

/// Unlike a listing, an empty scan succeeds and has no `keys`.
pub(crate) async fn scan(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    #[derive(Serialize)]
    struct Keys {
        #[serde(skip_serializing_if = "Vec::is_empty")]
        keys: Vec<String>,
    }
    let principal = call.principal()?;
    let folder = if call.parameter.is_empty() { String::new() } else { format!("{}/", call.parameter) };
    let (mut keys, has_omitted) = api.secrets.scan_folder(&principal, &folder).await?;
    if excludes_deleted(call)? {
        keys = api.secrets.without_deleted(call.mount(), &folder, keys, None).await?;
    }
    Ok(Reply::json(&Keys { keys }).with_warnings(has_omitted.then(|| OMITTED.to_owned())))
}
