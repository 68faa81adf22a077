//! Reads the route of a secrets engine, such as `/database/static-creds/app`, as if it were a secret.

use std::collections::BTreeMap;
use std::time::Duration;

use hyperion_vault_api::client::{ClientError, Located};
use hyperion_vault_api::history::{Material, SecretMaterial};
use hyperion_vault_api::secrets::Kind;
use hyperion_vault_api::text::SecretText;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_engine::{Effect, Verb};
use serde::Deserialize;
use serde_json::value::RawValue;
use zeroize::Zeroizing;

use crate::admin::engines::routes_of;
use crate::http_status::INVALID;

/// A rotation takes a moment, and the TTL is rounded down.
const ROTATION_DELAY: Duration = Duration::from_secs(2);
/// Longer, because a rotation that is paused or failing stays overdue.
const OVERDUE_DELAY: Duration = Duration::from_secs(5);

/// Returns the response as a login if it has a username and a password, and as a map otherwise. Also returns the time
/// after which it will have changed, which is [`Duration::MAX`] if that is unknown.
pub(super) async fn read(at: &Located) -> Result<(SecretMaterial, Duration), ClientError> {
    check_route(at).map_err(|message| ClientError::refused(INVALID, message))?;
    let (material, ttl_secs) = parse(&at.read_route().await?).ok_or(ClientError::Unreadable)?;
    let changes_after = match ttl_secs {
        Some(0) => OVERDUE_DELAY,
        Some(secs) => Duration::from_secs(secs).saturating_add(ROTATION_DELAY),
        None => Duration::MAX,
    };
    let name = [at.root(), at.name()].concat();
    Ok((SecretMaterial::new(name, Kind::Automatic, 0, material, Timestamp::EPOCH), changes_after))
}

/// Sources are read repeatedly, and a project file or a stored value can name them, so a read must have no effect.
fn check_route(at: &Located) -> Result<(), String> {
    let kind = at.engine().unwrap_or_default();
    match routes_of(kind).iter().find(|route| route.verb == Verb::Read && route.parameters(at.name()).is_some()) {
        None => Err(format!("{} is a {kind} mount, which has no such path to read", at.root())),
        Some(route) if route.effect == Effect::Change => {
            Err("each read of this path creates credentials; use `run --lease NAME=PATH`, which also revokes them".to_owned())
        }
        Some(_) => Ok(()),
    }
}

fn parse(body: &[u8]) -> Option<(Material, Option<u64>)> {
    #[derive(Deserialize)]
    struct Envelope<'a> {
        #[serde(borrow)]
        data: BTreeMap<String, &'a RawValue>,
    }
    let mut data = serde_json::from_slice::<Envelope<'_>>(body).ok()?.data;
    // It counts down, so it would make every read look like a change.
    let ttl_secs = data.remove("ttl").and_then(|ttl| ttl.get().parse().ok());
    let text = |name: &str| serde_json::from_str::<SecretText>(data.get(name)?.get()).ok();
    if let Some((username, password)) = text("username").zip(text("password")) {
        return Some((Material::UserPass { username, password }, ttl_secs));
    }
    let mut json = Zeroizing::new(Vec::with_capacity(body.len()));
    serde_json::to_writer(&mut *json, &data).ok()?;
    let json = Zeroizing::new(std::str::from_utf8(&json).ok()?.to_owned());
    Some((Material::Map(SecretText::new(json)), ttl_secs))
}
