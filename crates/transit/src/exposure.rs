//! Decides whether key material that someone saw is still in use.

use hyperion_vault_core::time::Timestamp;
use hyperion_vault_engine::{CLOCK_SKEW_MAX, EngineError, Exposure, Host};

use crate::store::NamedKey;

/// Assumes that the person saw every version that existed at `seen_at`.
pub(crate) fn of_key(host: &dyn Host, name: &str, seen_at: Timestamp) -> Result<Exposure, EngineError> {
    let Some(named) = NamedKey::load(host, name)? else { return Ok(Exposure::Missing) };
    let key = &named.key;
    // An import is recorded as it happens, and an export often follows the creation at once.
    let was_seen = |number: u32, created_at_ms: u64| {
        let limit = if number == 1 || key.is_imported { seen_at.plus(CLOCK_SKEW_MAX) } else { seen_at };
        created_at_ms <= limit.as_unix_ms()
    };
    if was_seen(key.latest_version, named.version(host, key.latest_version)?.0.created_at_ms) {
        return Ok(Exposure::Current);
    }
    let oldest = named.versions(host, key.usable_versions()).next().transpose()?;
    let is_accepted = oldest.is_some_and(|(number, version)| was_seen(number, version.created_at_ms));
    Ok(if is_accepted { Exposure::Superseded } else { Exposure::Ended })
}
