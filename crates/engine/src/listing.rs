//! Lists the names in a table, with the paging of Vault's API.

use serde_json::{Map, Value, json};

use crate::fields::Fields;
use crate::{EngineError, Host, Response, Table};

const LISTED_NAMES_MAX: usize = 100_000;

/// Handles a listing whose fields are [`Field::PAGING`](crate::Field::PAGING).
pub fn list_names(host: &dyn Host, table: &Table, fields: &Fields<'_>) -> Result<Response, EngineError> {
    list(host, table, fields, Response::keys)
}

/// Like [`list_names`], with a description of each item in `key_info`.
pub fn list_described(
    host: &dyn Host,
    table: &Table,
    fields: &Fields<'_>,
    describe: impl Fn(&str) -> Result<Value, EngineError>,
) -> Result<Response, EngineError> {
    list(host, table, fields, |names| {
        let info = names.iter().map(|name| Ok((name.clone(), describe(name)?)));
        let info = info.collect::<Result<Map<_, _>, EngineError>>()?;
        if info.is_empty() {
            Err(EngineError::NotFound)
        } else {
            Response::json(&json!({"keys": names, "key_info": info}))
        }
    })
}

fn list(
    host: &dyn Host,
    table: &Table,
    fields: &Fields<'_>,
    respond: impl FnOnce(&[String]) -> Result<Response, EngineError>,
) -> Result<Response, EngineError> {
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
    let response = respond(&names)?;
    if names.len() < LISTED_NAMES_MAX {
        return Ok(response);
    }
    Ok(response.with_warning(format!("only {LISTED_NAMES_MAX} names are listed: continue with `after`")))
}
