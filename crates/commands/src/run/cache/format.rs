//! The encrypted form of cached values.
//!
//! ```text
//! format u8 | stored at u64 | expires at u64 | nonce, 24 bytes | XChaCha20-Poly1305 of part*
//! ```
//!
//! Numbers are big-endian, and times are Unix milliseconds. Each part follows its length, a u64. The header and
//! the entry's identity are associated data. See [`Contents`] for the parts of each format.

use anyhow::Context;
use hkdf::Hkdf;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_crypto::{KEY_BYTES, NONCE_BYTES, xchacha20_decrypt, xchacha20_encrypt};
use sha2::Sha256;
use zeroize::Zeroizing;

use crate::sources::{Parts, Value};

const FORMAT_VARIABLES: u8 = 1;
const FORMAT_READ: u8 = 2;
pub(super) const HEADER_BYTES: usize = 17;
const KEY_LABEL: &[u8] = b"hyperion-vault run cache: key, v1";
const ID_LABEL: &[u8] = b"hyperion-vault run cache: key ID, v1";

pub(in crate::run) enum Contents {
    /// Format 1, which is only read: the name and final value of each variable.
    Variables(Vec<Value>),
    /// Format 2: what was read from the vault.
    Read(Parts),
}

/// Readable without the key, so that any `run` can remove an expired entry.
#[derive(Clone, Copy)]
pub(super) struct Header {
    pub(super) stored_at: Timestamp,
    pub(super) expires_at: Timestamp,
}

impl Header {
    pub(super) fn parse(bytes: &[u8]) -> Option<Header> {
        let mut rest =
            bytes.strip_prefix(&[FORMAT_READ]).or_else(|| bytes.strip_prefix(&[FORMAT_VARIABLES]))?;
        let mut time = || take_number(&mut rest).map(Timestamp::from_unix_ms);
        Some(Header { stored_at: time()?, expires_at: time()? })
    }

    fn encode(self) -> Vec<u8> {
        let times = [self.stored_at, self.expires_at].map(|time| time.as_unix_ms().to_be_bytes());
        [&[FORMAT_READ], times.as_flattened()].concat()
    }
}

pub(super) struct Key {
    bytes: Zeroizing<[u8; KEY_BYTES]>,
    /// Not secret.
    pub(super) id: String,
}

impl Key {
    pub(super) fn derive(secret: &[u8]) -> anyhow::Result<Key> {
        let hkdf = Hkdf::<Sha256>::new(None, secret);
        let mut bytes = Zeroizing::new([0; KEY_BYTES]);
        let mut id = [0; 8];
        let derived =
            hkdf.expand(KEY_LABEL, bytes.as_mut_slice()).and_then(|()| hkdf.expand(ID_LABEL, &mut id));
        derived.ok().context("failed to derive the key of the cache")?;
        Ok(Key { bytes, id: hex::encode(id) })
    }

    pub(super) fn seal(
        &self,
        identity: &str,
        header: Header,
        nonce: [u8; NONCE_BYTES],
        parts: &Parts,
    ) -> Option<Vec<u8>> {
        let mut plaintext =
            Zeroizing::new(Vec::with_capacity(parts.iter().map(|part| size_of::<u64>() + part.len()).sum()));
        for part in parts {
            plaintext.extend_from_slice(&(part.len() as u64).to_be_bytes());
            plaintext.extend_from_slice(part);
        }
        let header = header.encode();
        let associated = [header.as_slice(), identity.as_bytes()].concat();
        let ciphertext = xchacha20_encrypt(&self.bytes, &nonce, &associated, &plaintext).ok()?;
        Some([header, nonce.to_vec(), ciphertext].concat())
    }

    pub(super) fn open(&self, identity: &str, sealed: &[u8]) -> Option<(Header, Contents)> {
        let (header, rest) = sealed.split_at_checked(HEADER_BYTES)?;
        let (nonce, ciphertext) = rest.split_first_chunk()?;
        let associated = [header, identity.as_bytes()].concat();
        let plaintext = Zeroizing::new(xchacha20_decrypt(&self.bytes, nonce, &associated, ciphertext).ok()?);
        let mut rest = plaintext.as_slice();
        let mut parts = Parts::new();
        while !rest.is_empty() {
            parts.push(Zeroizing::new(take_field(&mut rest)?.to_vec()));
        }
        let contents = match header.starts_with(&[FORMAT_VARIABLES]) {
            true => Contents::Variables(parts.chunks(2).map(variable).collect::<Option<_>>()?),
            false => Contents::Read(parts),
        };
        Some((Header::parse(header)?, contents))
    }
}

fn variable(pair: &[Zeroizing<Vec<u8>>]) -> Option<Value> {
    let [name, bytes] = pair else { return None };
    Some(Value::given(std::str::from_utf8(name).ok()?, bytes, "the cache"))
}

fn take_number(rest: &mut &[u8]) -> Option<u64> {
    rest.split_off(..size_of::<u64>())?.try_into().ok().map(u64::from_be_bytes)
}

fn take_field<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(take_number(rest)?).ok()?;
    rest.split_off(..length)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Computed with libsodium.
    const FORMAT_1: &str = "0100000000000000010000000000000002070707070707070707070707070707070707070707070707\
        7a50df7b7c6f2f15f915a4d1d05bbffbd53d3cbd4777a424fbe4a7f80d9a26d7d10c21";

    /// Computed with libsodium.
    const FORMAT_2: &str = "0200000000000000010000000000000002070707070707070707070707070707070707070707070707\
        7a50df7b7c6f2f15f915a4d1d05bbffbd53d3c4fae62b0dc8232d913d62664d43b0704";

    #[test]
    fn formats_are_stable() {
        let key = Key::derive(b"token").unwrap();
        let header = Header { stored_at: Timestamp::from_unix_ms(1), expires_at: Timestamp::from_unix_ms(2) };
        let parts = vec![Zeroizing::new(b"A".to_vec()), Zeroizing::new(vec![0, 0xff])];
        let sealed = key.seal("entry", header, [7; NONCE_BYTES], &parts).unwrap();
        assert_eq!(hex::encode(&sealed), FORMAT_2);
        assert!(matches!(key.open("entry", &sealed), Some((_, Contents::Read(read))) if read == parts));

        let (header, contents) = key.open("entry", &hex::decode(FORMAT_1).unwrap()).unwrap();
        assert_eq!(header.expires_at.as_unix_ms(), 2);
        assert!(
            matches!(contents, Contents::Variables(it) if it[0].name == "A" && *it[0].bytes == [0, 0xff])
        );
    }

    #[test]
    fn rejects_any_damage_and_other_keys_and_entries() {
        let (key, sealed) = (Key::derive(b"token").unwrap(), hex::decode(FORMAT_1).unwrap());
        assert!(key.open("other", &sealed).is_none());
        assert!(Key::derive(b"other").unwrap().open("entry", &sealed).is_none());
        for index in 0..sealed.len() {
            let mut damaged = sealed.clone();
            damaged[index] ^= 1;
            assert!(key.open("entry", &damaged).is_none() && key.open("entry", &sealed[..index]).is_none());
        }
    }
}
