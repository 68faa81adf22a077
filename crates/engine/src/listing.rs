//! Lists the names in a table, with the paging of Vault's API.

use crate::fields::Fields;
use crate::{EngineError, Host, Response, Table};

const LISTED_NAMES_MAX: usize = 100_000;

/// Handles a listing whose fields are [`Field::PAGING`](crate::Field::PAGING).
pub fn list_names(host: &dyn Host, table: &Table, fields: &Fields<'_>) -> Result<Response, EngineError> {
    let after = fields.text("after")?.filter(|after| !after.is_empty());
    let requested = fields.number("limit")?.and_then(|limit| usize::try_from(limit).ok());
    let limit = requested.filter(|limit| *limit > 0).unwrap_or(usize::MAX).min(LISTED_NAMES_MAX);
    let mut names: Vec<String> = Vec::new();
    while names.len() < limit {
        let after = names.last().or(after.as_ref()).map(String::as_str);
        let page = host.list(table, "", after, limit - names.len())?;
        if page.is_empty() {
            break;
        }
        names.extend(page);
    }
    let response = Response::keys(&names)?;
    if names.len() < LISTED_NAMES_MAX {
        return Ok(response);
    }
    Ok(response.with_warning(format!("only {LISTED_NAMES_MAX} names are listed: continue with `after`")))
}
