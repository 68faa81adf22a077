//! The stored key of an engine mount, and the phases of its replacement.
//!
//! ```text
//! settled     key, 32 bytes
//! otherwise   old key, 32 bytes | new key, 32 bytes | 1 if announced, 2 if rows are being moved
//! ```

use hyperion_vault_cluster::InternalCall;
use hyperion_vault_core::auth::GuardedBytes;
use hyperion_vault_core::engine_row::{EngineRow, associated_data};
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::secret::{
    Description, SealedVersion, Secret, SecretFormat, SecretKind, VersionNumber,
};
use hyperion_vault_core::state::Refusal;
use hyperion_vault_core::state::command::CreateSecret;
use hyperion_vault_core::state::table::{kv_mounts, secrets, versions};
use hyperion_vault_core::time::Seconds;
use hyperion_vault_crypto::{
    AssociatedData, KEY_BYTES, NONCE_BYTES, OpenError, Plaintext, RowKey, SecretPayload,
};
use zeroize::Zeroizing;

use crate::error::AppError;
use crate::keys::envelope::Envelopes;
use crate::ports::View;

const ANNOUNCED: u8 = 1;
const REPLACING: u8 = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MountPhase {
    Settled,
    /// Rows are written under the old key until every node has the new one.
    Announced,
    Replacing,
}

pub struct MountKey {
    /// Has a new ID in each phase.
    pub secret: Secret,
    pub phase: MountPhase,
    /// Encrypts new rows.
    pub(super) current: RowKey,
    other: Option<RowKey>,
    stored: Plaintext,
}

impl MountKey {
    /// Tells from the secret that holds a key, without the KMS, whether it is being replaced.
    pub fn is_being_replaced(secret: &Secret) -> bool {
        secret.description.is_some()
    }

    pub async fn load(view: View, envelopes: &Envelopes, mount: &[u8; 16]) -> Result<MountKey, AppError> {
        let name = SecretName::engine_key(mount);
        let stored = secrets::get(&*view, &name)?.zip(versions::get(&*view, &name, VersionNumber::FIRST)?);
        let Some((secret, version)) = stored else {
            let is_purged = kv_mounts::get(&*view, mount)?.is_none();
            return Err(if is_purged { Refusal::MountNotFound.into() } else { unusable(mount) });
        };
        drop(view);
        let payload = envelopes.serve(&secret, VersionNumber::FIRST, &version.sealed).await?;
        MountKey::parse(secret, payload).ok_or_else(|| unusable(mount))
    }

    /// Returns `None` if the value is not a mount key.
    pub async fn open(
        envelopes: &Envelopes,
        secret: Secret,
        sealed: &SealedVersion,
    ) -> Result<Option<MountKey>, AppError> {
        let payload = envelopes.open(&secret, VersionNumber::FIRST, sealed).await?;
        Ok(MountKey::parse(secret, payload))
    }

    fn parse(secret: Secret, payload: SecretPayload) -> Option<MountKey> {
        let SecretPayload::Opaque(stored) = payload else { return None };
        let (phase, current, other) = match stored.expose().as_chunks::<KEY_BYTES>() {
            ([key], []) => (MountPhase::Settled, key, None),
            ([old, new], [ANNOUNCED]) => (MountPhase::Announced, old, Some(new)),
            ([old, new], [REPLACING]) => (MountPhase::Replacing, new, Some(old)),
            _ => return None,
        };
        let current = RowKey::from_bytes(current);
        let other = other.and_then(|other| RowKey::from_bytes(other));
        current.map(|current| MountKey { secret, phase, current, other, stored })
    }

    /// Returns the stored form of the next phase. A settled key gets a random successor.
    pub fn next_phase(&self, _: InternalCall, entropy: &dyn Entropy) -> Plaintext {
        let (old, rest) = self.stored.expose().split_at(KEY_BYTES);
        let new = rest.get(..KEY_BYTES).unwrap_or_default();
        match self.phase {
            MountPhase::Settled => [old, random_key(entropy).expose(), &[ANNOUNCED]].concat().into(),
            MountPhase::Announced => [old, new, &[REPLACING]].concat().into(),
            MountPhase::Replacing => new.into(),
        }
    }

    /// Returns the command that stores a key.
    pub async fn create(
        view: &View,
        envelopes: &Envelopes,
        mount: &[u8; 16],
        stored: Plaintext,
    ) -> Result<CreateSecret, AppError> {
        let name = SecretName::engine_key(mount);
        let id = envelopes.new_id();
        let description =
            Description::parse("being replaced").ok().filter(|_| stored.expose().len() > KEY_BYTES);
        let aad = AssociatedData { secret_id: &id, name: &name, version: VersionNumber::FIRST };
        let sealed = envelopes.seal(view, &aad, &SecretPayload::Opaque(stored)).await?;
        Ok(CreateSecret {
            name,
            id,
            kind: SecretKind::Manual,
            format: SecretFormat::Opaque,
            description,
            rotation_interval: None,
            grace_period: Seconds::ZERO,
            sealed,
            target: None,
            generator: None,
            author: None,
            history: None,
            is_supplied: None,
        })
    }

    pub(super) fn decrypt(&self, context: &[u8], sealed: &[u8]) -> Result<Zeroizing<Vec<u8>>, OpenError> {
        self.current
            .open(context, sealed)
            .or_else(|error| self.other.as_ref().ok_or(error)?.open(context, sealed))
    }

    /// Moves a row from `source` to the current key. Returns `false` if it is there already, or was altered.
    pub fn adopt(
        &self,
        row: &mut EngineRow,
        source: &MountKey,
        entropy: &dyn Entropy,
    ) -> Result<bool, AppError> {
        let context = associated_data(&row.id, &row.public)?;
        if self.current.open(&context, row.sealed.as_bytes()).is_ok() {
            return Ok(false);
        }
        let Ok(value) = source.decrypt(&context, row.sealed.as_bytes()) else { return Ok(false) };
        let mut nonce = [0; NONCE_BYTES];
        entropy.fill(&mut nonce);
        row.sealed =
            GuardedBytes::new(self.current.seal(nonce, &context, &value).map_err(AppError::internal)?);
        Ok(true)
    }
}

pub(super) fn random_key(entropy: &dyn Entropy) -> Plaintext {
    let mut bytes = vec![0; KEY_BYTES];
    entropy.fill(&mut bytes);
    bytes.into()
}

fn unusable(mount: &[u8; 16]) -> AppError {
    AppError::internal(format!("the key of mount {} is missing or invalid", hex::encode(mount)))
}
