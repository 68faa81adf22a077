//! OpenBao's recursive listing: `SCAN`, or `GET` with `scan=true`, on every path at which a KV mount can be listed.

use std::sync::LazyLock;

use hyperion_vault_pipeline::Call;
use serde::Serialize;

use crate::VaultApi;
use crate::operation::Operation;
use crate::query::{has_flag, is_list_query};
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

pub(crate) fn is_scan(method: &str, query: Option<&str>) -> bool {
    method == "SCAN" || (method == "GET" && has_flag(query, "scan") && !is_list_query(query))
}

/// Returns the route and the folder of a scan, or `None` for any other request.
pub(crate) fn resolve(
    method: &str,
    query: Option<&str>,
    path: &str,
    mounted: &Mounted,
) -> Option<(&'static Row, String)> {
    let (listing, folder) = is_scan(method, query).then(|| route::resolve("LIST", false, path, mounted))?;
    SCAN_ROWS.iter().find(|row| row.route.path == listing.route.path).map(|row| (row, folder))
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
    let (keys, has_omitted) = api.secrets.scan_folder(&principal, &folder).await?;
    Ok(Reply::json(&Keys { keys }).with_warnings(has_omitted.then(|| OMITTED.to_owned())))
}
