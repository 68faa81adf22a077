//! Encrypts and decrypts recovery copies with [age](https://age-encryption.org/v1).
//!
//! The `age` crate takes its randomness from the operating system and has no way to inject another source.

use std::collections::BTreeMap;
use std::io::{Read, Write};

use age::secrecy::ExposeSecret;
use age::{Decryptor, Encryptor, Identity, IdentityFile, Recipient};
use zeroize::Zeroizing;

/// Maximum number of recipients. Each adds about 100 bytes to every version, or 1,560 if it is post-quantum.
pub const RECIPIENTS_MAX: usize = 8;
/// Longer than the plaintext of any recovery copy.
const PLAINTEXT_BYTES_MAX: usize = 128;

/// The start of an age private key.
pub const PRIVATE_KEY_PREFIX: &str = "AGE-SECRET-KEY-";

/// The public keys that recovery copies are encrypted to. Any one private key decrypts a copy.
pub struct Recipients(BTreeMap<String, Box<dyn Recipient + Send + Sync>>);

/// An invalid list of recipients. Never includes the input, which may be a private key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RecipientsError {
    #[error("entry {0} is a private key; keep it offline and list its public key (`age-keygen -y`)")]
    PrivateKey(usize),
    #[error("entry {0} is not a native age public key (age1…); SSH and plugin recipients are not supported")]
    Invalid(usize),
    #[error("lists more than {RECIPIENTS_MAX} recipients")]
    TooMany,
    #[error("mixes post-quantum (age1pq1…) and classic recipients, which age does not allow")]
    Mixed,
}

impl Recipients {
    /// Parses public keys separated by commas or whitespace, ignoring `#` comments. Returns `None` if there are none.
    pub fn parse(text: &str) -> Result<Option<Recipients>, RecipientsError> {
        let lines = hyperion_vault_core::text_file::without_mark(text).lines();
        let entries = lines
            .flat_map(|line| line.split('#').next().unwrap_or_default().split([',', ' ', '\t']))
            .filter(|entry| !entry.is_empty());
        let mut recipients = Recipients(BTreeMap::new());
        for (position, entry) in (1..).zip(entries) {
            if entry.to_ascii_uppercase().starts_with(PRIVATE_KEY_PREFIX) {
                return Err(RecipientsError::PrivateKey(position));
            }
            let recipient = parse_recipient(entry).ok_or(RecipientsError::Invalid(position))?;
            recipients.0.insert(entry.to_owned(), recipient);
            if recipients.0.len() > RECIPIENTS_MAX {
                return Err(RecipientsError::TooMany);
            }
        }
        if recipients.0.is_empty() {
            return Ok(None);
        }
        recipients.encrypt(&[]).ok_or(RecipientsError::Mixed)?;
        Ok(Some(recipients))
    }

    /// Returns the public keys, sorted and without duplicates.
    pub fn public_keys(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// Returns an age file. Fails only for recipients that [`Recipients::parse`] rejects.
    #[must_use]
    pub fn encrypt(&self, plaintext: &[u8]) -> Option<Vec<u8>> {
        let recipients = self.0.values().map(|recipient| &**recipient as &dyn Recipient);
        let mut writer = Encryptor::with_recipients(recipients).ok()?.wrap_output(Vec::new()).ok()?;
        writer.write_all(plaintext).ok()?;
        writer.finish().ok()
    }
}

#[expect(deprecated, reason = "`age-keygen` creates X25519 keys by default")]
fn parse_recipient(text: &str) -> Option<Box<dyn Recipient + Send + Sync>> {
    match text.parse::<age::x25519::Recipient>() {
        Ok(classic) => Some(Box::new(classic)),
        Err(_) => Some(Box::new(text.parse::<age::pq::Recipient>().ok()?)),
    }
}

/// Returns a new private key and its public key.
#[must_use]
#[expect(deprecated, reason = "a post-quantum recipient adds 1,560 bytes to every version")]
pub fn generate_recovery_key() -> (Zeroizing<String>, String) {
    let identity = age::x25519::Identity::generate();
    (Zeroizing::new(identity.to_string().expose_secret().to_owned()), identity.to_public().to_string())
}

/// Private keys that decrypt recovery copies.
#[derive(Default)]
pub struct Identities(Vec<Box<dyn Identity + Send + Sync>>);

/// An invalid identity file. Never includes the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum IdentitiesError {
    #[error("line {0} is a public key, but the private key ({PRIVATE_KEY_PREFIX}…) is required")]
    PublicKey(usize),
    #[error("the file is encrypted; decrypt it with `age --decrypt` and pipe the result to `--identity -`")]
    Encrypted,
    #[error("line {0} is not a native age private key ({PRIVATE_KEY_PREFIX}…)")]
    Invalid(usize),
    #[error("the file contains no private key")]
    Empty,
}

impl Identities {
    /// Adds the keys in an identity file, as written by `age-keygen`.
    pub fn add_file(&mut self, text: &str) -> Result<(), IdentitiesError> {
        let known = self.0.len();
        for (number, line) in (1..).zip(text.lines().map(str::trim)) {
            if line.starts_with("age1") {
                return Err(IdentitiesError::PublicKey(number));
            }
            if line.starts_with("age-encryption.org/") || line.starts_with("-----BEGIN AGE ENCRYPTED") {
                return Err(IdentitiesError::Encrypted);
            }
            let parsed = IdentityFile::from_buffer(line.as_bytes()).ok();
            let identities = parsed.and_then(|file| file.into_identities().ok());
            self.0.extend(identities.ok_or(IdentitiesError::Invalid(number))?);
        }
        if self.0.len() == known { Err(IdentitiesError::Empty) } else { Ok(()) }
    }

    /// Decrypts a recovery copy. Returns `None` if no key matches or the copy was modified.
    #[must_use]
    pub fn decrypt(&self, encrypted: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        let identities = self.0.iter().map(|identity| &**identity as &dyn Identity);
        let reader = Decryptor::new_buffered(encrypted).ok()?.decrypt(identities).ok()?;
        // Leave spare capacity, because reallocating would leave a copy of the key in freed memory.
        let mut plaintext = Zeroizing::new(Vec::with_capacity(2 * PLAINTEXT_BYTES_MAX));
        reader.take(PLAINTEXT_BYTES_MAX as u64).read_to_end(&mut plaintext).ok()?;
        Some(plaintext)
    }
}
