//! Generates and validates codes.

use std::collections::BTreeMap;

use hyperion_vault_core::time::Seconds;
use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::{EngineError, Host, Response, duration};
use serde::Serialize;
use zeroize::Zeroizing;

use crate::require;
use crate::store::{Key, Version, unix_seconds};

pub(crate) fn generate(host: &dyn Host, name: &str) -> Result<Response, EngineError> {
    #[derive(Serialize)]
    struct Generated<'a> {
        code: &'a str,
        generated: u64,
        expire_time: u64,
        period: String,
    }
    let (generator, now) = (Key::require(host, name)?.0.current.generator, unix_seconds(host.now()));
    let step = generator.step_at(now);
    Response::json(&Generated {
        code: &generator.code(step),
        generated: now,
        expire_time: generator.end_of(step),
        period: duration::format_go(Seconds::new(generator.period.get().into())),
    })
}

/// Accepts a code only after committing its time step, so that no node accepts it, or an earlier one, again.
pub(crate) async fn validate(
    host: &dyn Host,
    name: &str,
    fields: &Fields<'_>,
) -> Result<Response, EngineError> {
    let code = Zeroizing::new(fields.text("code")?.unwrap_or_default());
    require(!code.is_empty(), "the code value is required")?;
    let (mut key, revision) = Key::require(host, name)?;
    let Version { generator, skew, used_until, .. } = &mut key.current;
    require(code.len() == usize::from(generator.digits), "invalid number of digits for the code")?;
    let step_end = generator.find(&code, unix_seconds(host.now()), *skew);
    if let Some(end) = step_end {
        require(end > *used_until, "code already used; wait until the next time period")?;
        *used_until = end;
        key.commit(host, name, Some(revision)).await?;
    }
    Response::json(&BTreeMap::from([("valid", step_end.is_some())]))
}
