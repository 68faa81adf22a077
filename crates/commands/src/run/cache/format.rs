//! The encrypted form of cached values.
//!
//! ```text
//! format u8 | stored at u64 | expires at u64 | nonce, 24 bytes | XChaCha20-Poly1305 of (name, value)*
//! ```
//!
//! Numbers are big-endian, and times are Unix milliseconds. Each name and value follows its length, a u64. The header and
//! the entry's identity are associated data.

use anyhow::Context;
use hkdf::Hkdf;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_crypto::{KEY_BYTES, NONCE_BYTES, xchacha20_decrypt, xchacha20_encrypt};
use sha2::Sha256;
use zeroize::Zeroizing;

use crate::sources::Value;

const FORMAT: u8 = 1;
pub(super) const HEADER_BYTES: usize = 17;
const KEY_LABEL: &[u8] = b"hyperion-vault run cache: key, v1";
const ID_LABEL: &[u8] = b"hyperion-vault run cache: key ID, v1";

/// Readable without the key, so that any `run` can remove an expired entry.
#[derive(Clone, Copy)]
pub(super) struct Header {
    pub(super) stored_at: Timestamp,
    pub(super) expires_at: Timestamp,
}

impl Header {
    pub(super) fn parse(bytes: &[u8]) -> Option<Header> {
        let mut rest = bytes.strip_prefix(&[FORMAT])?;
        let mut time = || take_number(&mut rest).map(Timestamp::from_unix_ms);
        Some(Header { stored_at: time()?, expires_at: time()? })
    }

    fn encode(self) -> Vec<u8> {
        let times = [self.stored_at, self.expires_at].map(|time| time.as_unix_ms().to_be_bytes());
        [&[FORMAT], times.as_flattened()].concat()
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
        values: &[Value],
    ) -> Option<Vec<u8>> {
        let fields = || values.iter().flat_map(|value| [value.name.as_bytes(), value.bytes.as_slice()]);
        let mut plaintext =
            Zeroizing::new(Vec::with_capacity(fields().map(|field| size_of::<u64>() + field.len()).sum()));
        for field in fields() {
            plaintext.extend_from_slice(&(field.len() as u64).to_be_bytes());
            plaintext.extend_from_slice(field);
        }
        let header = header.encode();
        let associated = [header.as_slice(), identity.as_bytes()].concat();
        let ciphertext = xchacha20_encrypt(&self.bytes, &nonce, &associated, &plaintext).ok()?;
        Some([header, nonce.to_vec(), ciphertext].concat())
    }

    pub(super) fn open(&self, identity: &str, sealed: &[u8]) -> Option<(Header, Vec<Value>)> {
        let (header, rest) = sealed.split_at_checked(HEADER_BYTES)?;
        let (nonce, ciphertext) = rest.split_first_chunk()?;
        let associated = [header, identity.as_bytes()].concat();
        let plaintext = Zeroizing::new(xchacha20_decrypt(&self.bytes, nonce, &associated, ciphertext).ok()?);
        let mut rest = plaintext.as_slice();
        let mut values = Vec::new();
        while !rest.is_empty() {
            let name = std::str::from_utf8(take_field(&mut rest)?).ok()?;
            values.push(Value::cached(name, take_field(&mut rest)?));
        }
        Some((Header::parse(header)?, values))
    }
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

    #[test]
    fn format_is_stable() {
        let key = Key::derive(b"token").unwrap();
        let header = Header { stored_at: Timestamp::from_unix_ms(1), expires_at: Timestamp::from_unix_ms(2) };
        let sealed = key.seal("entry", header, [7; NONCE_BYTES], &[Value::cached("A", &[0, 0xff])]).unwrap();
        assert_eq!(hex::encode(&sealed), FORMAT_1);
        let (header, values) = key.open("entry", &sealed).unwrap();
        assert_eq!((header.expires_at.as_unix_ms(), values[0].name.as_str()), (2, "A"));
        assert_eq!(*values[0].bytes, [0, 0xff]);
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
