//! Token IDs that an admin chooses. They can be guessed, so lockouts treat them like the bootstrap token.

use std::fmt;

use hyperion_vault_core::redact::TOKEN_PREFIX;
use hyperion_vault_core::token::TokenFingerprint;
use zeroize::Zeroizing;

use crate::access::authentication::{BOOTSTRAP_TOKEN_BYTES_MAX, BOOTSTRAP_TOKEN_BYTES_RECOMMENDED};
use crate::error::AppError;

/// The value that clients will present as the token. Zeroized on drop.
pub struct ChosenId(Zeroizing<String>);

impl ChosenId {
    /// # Errors
    /// [`AppError::Invalid`] if the ID does not fit in a header, or looks like a generated token.
    pub fn parse(text: Zeroizing<String>) -> Result<ChosenId, AppError> {
        if ChosenId::is_well_formed(text.as_bytes()) {
            return Ok(ChosenId(text));
        }
        Err(AppError::Invalid(format!(
            "custom token ID must have 1 to {BOOTSTRAP_TOKEN_BYTES_MAX} printable ASCII characters without spaces \
             or '.', and must not start with {TOKEN_PREFIX}"
        )))
    }

    pub(crate) fn is_well_formed(token: &[u8]) -> bool {
        (1..=BOOTSTRAP_TOKEN_BYTES_MAX).contains(&token.len())
            && !token.starts_with(TOKEN_PREFIX.as_bytes())
            && token.iter().all(|byte| byte.is_ascii_graphic() && *byte != b'.')
    }

    pub(super) fn digest(&self) -> TokenFingerprint {
        TokenFingerprint::of(self.0.as_bytes())
    }

    pub(super) fn to_token(&self) -> Zeroizing<String> {
        self.0.clone()
    }

    pub(super) fn warning(&self) -> Option<String> {
        (self.0.len() < BOOTSTRAP_TOKEN_BYTES_RECOMMENDED).then(|| {
            format!("A short token ID can be guessed; use at least {BOOTSTRAP_TOKEN_BYTES_RECOMMENDED} random bytes")
        })
    }
}

impl fmt::Debug for ChosenId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ChosenId(..)")
    }
}
