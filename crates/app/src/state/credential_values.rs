//! Finds a credential by its value, to revoke it after a leak.

use hyperion_vault_core::redact::credentials_in;
use hyperion_vault_core::state::table::one_time::{self, OneTimeResponse};
use hyperion_vault_core::state::table::{service_tokens, token_fingerprints, tokens};
use hyperion_vault_core::state::{Bearer, StateFault};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_core::token::{Token, TokenFingerprint};
use hyperion_vault_crypto::KEY_BYTES;
use zeroize::Zeroizing;

use crate::ports::View;

/// The lengths of a generated token, a code, and a bootstrap token as the manual makes it.
const USUAL_LENGTHS: [usize; 3] = [47, 64, 68];

/// A credential that has not ended. It may be unusable for now, such as the token of a disabled person.
pub enum Credential {
    Token(Bearer),
    /// A share, an invitation or a wrapped response.
    OneTime(Box<OneTimeResponse>),
}

/// Finds a token of any kind, or a one-time value. `text` is its value, or has it inside, as a link does.
///
/// # Errors
/// Fails if a row is damaged.
pub fn find(view: &View, now: Timestamp, text: &str) -> Result<Option<Credential>, StateFault> {
    let hash = TokenFingerprint::of(text.as_bytes());
    if let Some(token) = service_tokens::by_chosen_id(&**view, &hash)?.filter(|token| token.is_live(now)) {
        return Ok(Some(Credential::Token(Bearer::Service(Box::new(token)))));
    }
    find_exact(view, now, text)?.map_or_else(|| find_inside(view, now, text), |found| Ok(Some(found)))
}

fn find_inside(view: &View, now: Timestamp, text: &str) -> Result<Option<Credential>, StateFault> {
    let values = credentials_in(text)
        .flat_map(|word| USUAL_LENGTHS.iter().filter_map(move |length| word.get(..*length)).chain([word]));
    values.map(|value| find_exact(view, now, value)).find_map(Result::transpose).transpose()
}

fn named_token(view: &View, value: &str) -> Result<Option<Token>, StateFault> {
    let fingerprint = TokenFingerprint::of(value.as_bytes());
    let Some(name) = token_fingerprints::get(&**view, &fingerprint)? else { return Ok(None) };
    Ok(tokens::get(&**view, &name)?.filter(|token| token.fingerprint == fingerprint))
}

fn find_exact(view: &View, now: Timestamp, value: &str) -> Result<Option<Credential>, StateFault> {
    if let Some(token) = named_token(view, value)?.filter(|token| token.is_live(now)) {
        return Ok(Some(Credential::Token(Bearer::Named(Box::new(token)))));
    }
    let fingerprint = TokenFingerprint::of(value.as_bytes());
    if let Some(token) =
        service_tokens::by_fingerprint(&**view, &fingerprint)?.filter(|token| token.is_live(now))
    {
        return Ok(Some(Credential::Token(Bearer::Service(Box::new(token)))));
    }
    let mut code = Zeroizing::new([0; KEY_BYTES]);
    if hex::decode_to_slice(value, code.as_mut_slice()).is_err() {
        return Ok(None);
    }
    let row = one_time::get(&**view, &TokenFingerprint::of(code.as_slice()))?;
    Ok(row.filter(|row| row.expires_at > now).map(|row| Credential::OneTime(Box::new(row))))
}
