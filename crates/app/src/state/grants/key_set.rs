//! The generations of an integrity key, as the key ring of a cluster or a backup describes them.

use std::sync::Arc;

use hyperion_vault_core::auth::GuardedBytes;
use hyperion_vault_core::grant::GrantMac;
use hyperion_vault_core::state::EncodeError;
use hyperion_vault_core::state::content::ContentRecord;
use hyperion_vault_core::state::sealed::{RowKeys, Sealable};
use hyperion_vault_core::state::table::meta::{KeyRing, WrappedIntegrityKey};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_crypto::{IntegrityKey, KEY_BYTES};
use minicbor::{Decode, Decoder, Encode};
use zeroize::Zeroizing;

/// Replaced keys authenticate no row. They still recognize the marks of tokens, idempotency keys and recovery copies.
const EARLIER_KEYS_MAX: usize = 16;

/// Variant numbers are stored and must never be reused.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Phase {
    /// Rows from earlier versions may be unsealed.
    #[n(0)]
    Converting,
    #[n(1)]
    Settled,
    /// Every node unwraps the next key before any row uses it.
    #[n(2)]
    Announced(#[n(0)] Box<WrappedIntegrityKey>),
    /// Rows may still be under the previous key.
    #[n(3)]
    Replacing,
}

#[derive(Clone)]
pub struct KeySet {
    pub current: Arc<IntegrityKey>,
    /// The announced key, once this node has unwrapped it.
    pub next: Option<Arc<IntegrityKey>>,
    /// Newest first.
    pub(crate) earlier: Vec<Arc<IntegrityKey>>,
    pub phase: Phase,
    /// When the ring was written.
    pub since: Timestamp,
    /// `None` until the cluster seals rows.
    pub ring: Option<KeyRing>,
}

impl KeySet {
    pub(crate) fn without_ring(current: Arc<IntegrityKey>) -> KeySet {
        KeySet {
            current,
            next: None,
            earlier: Vec::new(),
            phase: Phase::Converting,
            since: Timestamp::EPOCH,
            ring: None,
        }
    }

    /// Returns `None` if the ring was altered or belongs to another key.
    pub fn open(current: Arc<IntegrityKey>, ring: Option<&KeyRing>) -> Option<KeySet> {
        let Some(ring) = ring else { return Some(KeySet::without_ring(current)) };
        let plaintext = current.open_record(&context(ring), ring.sealed.as_bytes()).ok()?;
        let mut decoder = Decoder::new(&plaintext);
        let (phase, since) = decoder.decode().ok()?;
        let (earlier, _) = plaintext.get(decoder.position()..)?.as_chunks::<KEY_BYTES>();
        let earlier = earlier.iter().map(|key| Arc::new(IntegrityKey::from_bytes(key))).collect();
        Some(KeySet { current, next: None, earlier, phase, since, ring: Some(ring.clone()) })
    }

    /// Returns the ring that follows this one. A `successor` becomes the current key, and the one that it replaces may
    /// sign until the ring is written again.
    pub fn next_ring(
        &self,
        phase: &Phase,
        successor: Option<&IntegrityKey>,
        now: Timestamp,
    ) -> Result<KeyRing, EncodeError> {
        let mut ring = KeyRing {
            revision: self.revision().saturating_add(1),
            generation: self.generation().saturating_add(successor.is_some().into()),
            signing_generation_min: self.generation(),
            sealed: GuardedBytes::new(Vec::new()),
        };
        let state = minicbor::to_vec((phase, now)).map_err(|_| EncodeError)?;
        let earlier =
            successor.map(|_| &self.current).into_iter().chain(&self.earlier).take(EARLIER_KEYS_MAX);
        let parts: Vec<&[u8]> =
            [state.as_slice()].into_iter().chain(earlier.map(|key| key.expose().as_slice())).collect();
        let sealed =
            successor.unwrap_or(&self.current).seal_record(&context(&ring), &Zeroizing::new(parts.concat()));
        ring.sealed = GuardedBytes::new(sealed.map_err(|_| EncodeError)?);
        Ok(ring)
    }

    pub(crate) fn revision(&self) -> u64 {
        self.ring.as_ref().map_or(0, |ring| ring.revision)
    }

    pub fn generation(&self) -> u32 {
        self.ring.as_ref().map_or(0, |ring| ring.generation)
    }

    /// The keys that authenticate rows, the current one first.
    pub(crate) fn in_use(&self) -> impl Iterator<Item = &Arc<IntegrityKey>> {
        let previous = self.earlier.first().filter(|_| self.phase == Phase::Replacing);
        [&self.current].into_iter().chain(&self.next).chain(previous)
    }

    /// Also includes the retired keys.
    pub fn all(&self) -> impl Iterator<Item = &Arc<IntegrityKey>> {
        [&self.current].into_iter().chain(&self.next).chain(&self.earlier)
    }

    pub(crate) fn verify(&self, mac_input: &[u8], mac: &GrantMac) -> bool {
        self.in_use().any(|key| key.verify(mac_input, mac))
    }

    /// Opens a record of the backup that has these keys.
    pub fn open_record(&self, mut record: ContentRecord) -> ContentRecord {
        record.open(self);
        record
    }
}

/// The context of a record never starts with a zero.
fn context(ring: &KeyRing) -> Vec<u8> {
    [
        [0].as_slice(),
        &ring.revision.to_be_bytes(),
        &ring.generation.to_be_bytes(),
        &ring.signing_generation_min.to_be_bytes(),
    ]
    .concat()
}

impl RowKeys for KeySet {
    fn encrypt(&self, context: &[u8], plaintext: &[u8]) -> Result<Vec<u8>, EncodeError> {
        self.current.seal_record(context, plaintext).map_err(|_| EncodeError)
    }

    fn decrypt(&self, context: &[u8], ciphertext: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        self.in_use().find_map(|key| key.open_record(context, ciphertext).ok())
    }

    fn hashes(&self, value: &[u8]) -> Vec<[u8; 32]> {
        self.in_use().map(|key| key.index_hash(value)).collect()
    }

    fn accepts_unsealed(&self) -> bool {
        self.phase == Phase::Converting
    }
}
