//! Passwords, and URLs that may contain one.

use hyperion_vault_crypto::{Plaintext, generate_from_sets, generate_with_required};
use hyperion_vault_engine::{EngineError, Host};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use zeroize::Zeroizing;

/// Vault's default password policy: 20 characters, with at least one from each set.
const PASSWORD_CHARS: usize = 20;
const PASSWORD_SETS: [&str; 4] =
    ["abcdefghijklmnopqrstuvwxyz", "ABCDEFGHIJKLMNOPQRSTUVWXYZ", "0123456789", "-"];

/// Text that is zeroized on drop. It is serialized only into encrypted rows and into responses that disclose it.
#[derive(Clone, Default)]
pub(crate) struct SecretText(Zeroizing<String>);

impl SecretText {
    /// `policy` names a password policy, or is empty.
    pub(crate) fn generate_password(host: &dyn Host, policy: &str) -> Result<SecretText, EngineError> {
        let entropy = host.entropy();
        if !policy.is_empty() {
            let missing = || {
                EngineError::Invalid(format!(
                    "password policy {policy:?} does not exist; create it under sys/policies/password"
                ))
            };
            let policy = host.password_policy(policy)?.ok_or_else(missing)?;
            return Ok(SecretText(generate_from_sets(policy.sets(), |bytes| entropy.fill(bytes))));
        }
        let alphabet = PASSWORD_SETS.concat();
        let password = generate_with_required(alphabet.as_bytes(), PASSWORD_SETS, PASSWORD_CHARS, |bytes| {
            entropy.fill(bytes)
        });
        Ok(SecretText::from(String::from_utf8_lossy(password.expose()).into_owned()))
    }

    pub(crate) fn expose(&self) -> &str {
        &self.0
    }

    pub(crate) fn to_plaintext(&self) -> Plaintext {
        Plaintext::from(self.0.as_bytes())
    }
}

impl From<String> for SecretText {
    fn from(text: String) -> SecretText {
        SecretText(Zeroizing::new(text))
    }
}

impl Serialize for SecretText {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for SecretText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<SecretText, D::Error> {
        String::deserialize(deserializer).map(SecretText::from)
    }
}
