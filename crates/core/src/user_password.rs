//! The rule for a password that a person chooses in the CLI or the web UI. The Vault API accepts any, as Vault does.

/// The minimum of NIST SP 800-63B for a password that is one of two factors.
pub const PASSWORD_CHARS_MIN: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("this password is too short; it must have at least {PASSWORD_CHARS_MIN} characters")]
pub struct ShortPassword;

pub fn check_length(password: &str) -> Result<(), ShortPassword> {
    if password.chars().count() < PASSWORD_CHARS_MIN { Err(ShortPassword) } else { Ok(()) }
}
