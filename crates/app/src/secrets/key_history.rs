//! Finds the keys that each version of a map changed. Key names are as secret as values, so they are not stored with
//! the history: each request compares the decrypted versions.

use std::collections::BTreeMap;

use futures::{StreamExt, stream};
use hyperion_vault_core::limits::VALUE_BYTES_MAX;
use hyperion_vault_core::policy::{Action, SecretPermit};
use hyperion_vault_core::secret::{Secret, SecretFormat, VersionNumber};
use hyperion_vault_core::state::Refusal;
use hyperion_vault_core::state::table::{secrets, versions};
use hyperion_vault_crypto::SecretPayload;
use serde_json::value::RawValue;
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

use super::Secrets;
use super::key_timeout::{CONCURRENT_UNWRAPS, KeyTimeout};
use super::map::Entries;
use crate::error::AppError;
use crate::limits::memory;
use crate::ports::View;
use crate::state::replica::request;

/// One request compares the newest versions up to this total size.
const COMPARED_BYTES_MAX: u64 = 4 * VALUE_BYTES_MAX as u64;

/// The hash of each key's value. These must not leave the request.
type Hashes = BTreeMap<String, [u8; 32]>;

/// How a version of a map differs from the one before it.
#[derive(Default)]
pub struct ChangedKeys {
    pub added: Vec<String>,
    pub changed: Vec<String>,
    pub removed: Vec<String>,
}

impl ChangedKeys {
    fn between(old: &Hashes, new: &Hashes) -> ChangedKeys {
        let mut keys = ChangedKeys::default();
        for (key, hash) in new {
            match old.get(key) {
                None => keys.added.push(key.clone()),
                Some(before) if before != hash => keys.changed.push(key.clone()),
                Some(_) => {}
            }
        }
        keys.removed.extend(old.keys().filter(|key| !new.contains_key(*key)).cloned());
        keys
    }
}

impl Secrets {
    /// Returns the changes of the versions after `after`, by number. A version is left out if it or its predecessor
    /// can't be read. If decryption fails, the caller gets a notice, because the history must work without the KMS.
    pub async fn changed_keys(
        &self,
        permit: &SecretPermit,
        after: VersionNumber,
    ) -> Result<BTreeMap<u64, ChangedKeys>, AppError> {
        let view = self.replica.view();
        let secret = secrets::get(&*view, permit.name_for(Action::Read)?)?.ok_or(Refusal::SecretNotFound)?;
        let mut changes = BTreeMap::new();
        if secret.format != SecretFormat::Map {
            return Ok(changes);
        }
        let now = self.replica.now(&view)?;
        let mut numbers = Vec::new();
        let mut bytes = 0;
        for version in versions::history(&*view, &secret, now)?.versions.iter().rev() {
            if version.number >= after && version.state(&secret, now).is_readable() {
                if bytes + version.ciphertext_bytes > COMPARED_BYTES_MAX {
                    break;
                }
                bytes += version.ciphertext_bytes;
                numbers.push(version.number);
            }
        }
        numbers.reverse();
        memory::reserve_values(bytes).await?;
        let compared = Box::pin(self.compare_versions(&view, &secret, numbers, &mut changes));
        if let Err(error) = KeyTimeout::begin().of(compared).await {
            tracing::warn!(detail = error.detail(), "cannot compare the versions of a secret: {error}");
            request::notify(format!("some changed keys are not listed: {error}"));
        }
        Ok(changes)
    }

    async fn compare_versions(
        &self,
        view: &View,
        secret: &Secret,
        numbers: Vec<VersionNumber>,
        changes: &mut BTreeMap<u64, ChangedKeys>,
    ) -> Result<(), AppError> {
        let mut opened = stream::iter(numbers)
            .map(|number| self.hashes(view, secret, number))
            .buffered(CONCURRENT_UNWRAPS);
        let mut previous = (VersionNumber::NONE, Hashes::new());
        while let Some((number, hashes)) = opened.next().await.transpose()? {
            if previous.0.next() == number {
                changes.insert(number.get(), ChangedKeys::between(&previous.1, &hashes));
            }
            previous = (number, hashes);
        }
        Ok(())
    }

    async fn hashes(
        &self,
        view: &View,
        secret: &Secret,
        number: VersionNumber,
    ) -> Result<(VersionNumber, Hashes), AppError> {
        let payload = self.open_retained(view, secret, number).await?;
        memory::yield_before(payload.bytes()).await;
        Ok((number, hashes_of(&payload)?))
    }
}

/// Rejects the rollback of a key that would change nothing, which is probably a mistyped name or version.
pub(super) fn check_differs(
    current: &SecretPayload,
    earlier: &SecretPayload,
    key: &str,
) -> Result<(), AppError> {
    match (hashes_of(current)?.remove(key), hashes_of(earlier)?.remove(key)) {
        (None, None) => Err(AppError::NotFound("neither that version nor the current one has this key")),
        (now, then) if now == then => {
            Err(AppError::Conflict("the key already has the value of that version".to_owned()))
        }
        _ => Ok(()),
    }
}

fn hashes_of(payload: &SecretPayload) -> Result<Hashes, AppError> {
    let invalid = || AppError::internal("invalid stored map");
    let SecretPayload::Map(json) = payload else { return Err(invalid()) };
    serde_json::from_slice(json.expose()).and_then(|entries| hash_entries(&entries)).map_err(|_| invalid())
}

fn hash_entries(entries: &Entries<'_>) -> Result<Hashes, serde_json::Error> {
    entries.iter().map(|(key, value)| Ok((key.to_owned(), hash(value.get())?))).collect()
}

/// Ignores spacing, escapes and the order of keys, which differ between clients. Stored maps have a limited depth.
fn hash(json: &str) -> Result<[u8; 32], serde_json::Error> {
    let mut hasher = Sha256::new();
    let first = json.bytes().next().unwrap_or_default();
    hasher.update([first]);
    match first {
        b'"' => hasher.update(Zeroizing::new(serde_json::from_str::<String>(json)?).as_bytes()),
        b'[' => {
            for item in serde_json::from_str::<Vec<&RawValue>>(json)? {
                hasher.update(hash(item.get())?);
            }
        }
        b'{' => {
            for (key, value) in hash_entries(&serde_json::from_str::<Entries<'_>>(json)?)? {
                hasher.update(Sha256::digest(key));
                hasher.update(value);
            }
        }
        _ => hasher.update(json),
    }
    Ok(hasher.finalize().into())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn compares_values_and_not_their_spelling() {
        assert_eq!(hash(r#"{"a": ["\u00e4"], "b": 1}"#).unwrap(), hash(r#"{"b":1,"a":["ä"]}"#).unwrap());
        for (one, other) in [("1", "\"1\""), ("[]", "{}"), ("null", "\"\""), ("[1,2]", "[2,1]")] {
            assert_ne!(hash(one).unwrap(), hash(other).unwrap(), "{one}");
        }
    }
}
