//! What a token may do with a path.

use std::collections::BTreeMap;

use hyperion_vault_app::service_tokens::Which;
use hyperion_vault_core::policy::Acl;
use hyperion_vault_pipeline::{Call, RequestError};

use crate::VaultApi;
use crate::asked::Asked;
use crate::error::invalid;
use crate::fields::Fields;
use crate::reply::{Replied, Reply};

/// Paths that are asked about at once.
const PATHS_MAX: usize = 1_000;

pub(crate) async fn own(_: &VaultApi, asked: &Asked, call: &mut Call) -> Replied {
    let (principal, body) = asked.body(call).await?;
    answer(&principal.acl, &Fields::parse(&body)?)
}

pub(crate) async fn of_token(api: &VaultApi, asked: &Asked, call: &mut Call) -> Replied {
    let (_, body) = asked.body(call).await?;
    let fields = Fields::parse(&body)?;
    let token = fields.text("token")?.ok_or_else(|| invalid("no token supplied"))?;
    of(api, &Which::Token(token.as_bytes()), &fields, call)
}

pub(crate) async fn of_accessor(api: &VaultApi, asked: &Asked, call: &mut Call) -> Replied {
    let (_, body) = asked.body(call).await?;
    let fields = Fields::parse(&body)?;
    let accessor = fields.text("accessor")?.ok_or_else(|| invalid("no accessor supplied"))?;
    of(api, &Which::by_accessor(&accessor)?, &fields, call)
}

fn of(api: &VaultApi, which: &Which<'_>, fields: &Fields<'_>, call: &Call) -> Replied {
    let bearer = api.service_tokens.find(which)?.ok_or_else(|| invalid("invalid token or accessor"))?;
    let acl = call.acl_of(&bearer)?;
    answer(&acl, fields)
}

fn answer(acl: &Acl, fields: &Fields<'_>) -> Replied {
    let paths = asked_paths(fields)?;
    let mut answers: BTreeMap<&str, Vec<&str>> =
        paths.iter().map(|path| (path.as_str(), acl.capabilities(path))).collect();
    if let [path] = paths.as_slice() {
        answers.insert("capabilities", acl.capabilities(path));
    }
    Ok(Reply::at_both_levels(&answers))
}

fn asked_paths(fields: &Fields<'_>) -> Result<Vec<String>, RequestError> {
    let paths = match fields.texts("paths")? {
        Some(paths) => Some(paths),
        None => fields.texts("path")?,
    };
    let paths = paths.filter(|paths| !paths.is_empty()).ok_or_else(|| invalid("paths must be supplied"))?;
    if paths.len() > PATHS_MAX {
        return Err(invalid(format!("ask about at most {PATHS_MAX} paths")));
    }
    Ok(paths)
}
