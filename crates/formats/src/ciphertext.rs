//! Recognizes values that another tool encrypted in place.

const SOPS_PREFIX: &str = "ENC[AES256_GCM,data:";
const DOTENVX_PREFIX: &str = "encrypted:";
/// Shorter text after the prefix is more likely a password than ciphertext.
const DOTENVX_BASE64_BYTES_MIN: usize = 16;

/// A tool that encrypts the values of a file and leaves its keys readable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encryptor {
    Sops,
    Dotenvx,
}

impl Encryptor {
    /// `text` may be the JSON encoding of a nested value.
    pub(crate) fn detect(text: &str) -> Option<Encryptor> {
        let is_base64 = |rest: &str| {
            rest.len() >= DOTENVX_BASE64_BYTES_MIN
                && rest.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte))
        };
        if text.starts_with(SOPS_PREFIX) || (text.starts_with(['{', '[']) && text.contains(SOPS_PREFIX)) {
            return Some(Encryptor::Sops);
        }
        text.strip_prefix(DOTENVX_PREFIX).is_some_and(is_base64).then_some(Encryptor::Dotenvx)
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Encryptor::Sops => "sops",
            Encryptor::Dotenvx => "dotenvx",
        }
    }

    /// The command that prints the decrypted file.
    pub(crate) fn decrypt_command(self) -> &'static str {
        match self {
            Encryptor::Sops => "sops decrypt FILE",
            Encryptor::Dotenvx => "dotenvx decrypt --stdout",
        }
    }
}
