//! Reads or generates a user's password, and shows a generated one.

use std::io::{self, IsTerminal};
use std::path::PathBuf;

use clap::Args;
use hyperion_vault_admin::{Body, Resource};
use hyperion_vault_api::text::SecretText;
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::user_password::check_length;
use hyperion_vault_crypto::generate_from_alphabet;
use hyperion_vault_platform::OsEntropy;
use zeroize::Zeroizing;

use super::{report, say};
use crate::output::{Format, secret_line};
use crate::value_input::{self, InputMode};

/// Omits characters that are easily confused. 24 of these have 139 bits of entropy.
const ALPHABET: &[u8] = b"abcdefghijkmnpqrstuvwxyzABCDEFGHJKLMNPQRSTUVWXYZ23456789";
const GENERATED_CHARS: usize = 24;
const EMPTY_INPUT_HINT: &str = "pipe the password, or pass --password-file or --generate";

#[derive(Args)]
pub(super) struct PasswordSource {
    /// Read the password from a file [default: standard input or a prompt]
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Generate a password and show it once. If output is redirected, only the password is printed
    #[arg(long, conflicts_with = "password_file")]
    generate: bool,
}

impl PasswordSource {
    pub(super) fn read(&self) -> anyhow::Result<SecretText> {
        if !self.generate {
            let file = self.password_file.as_deref();
            let password = value_input::read("Password", file, InputMode::Text, true, EMPTY_INPUT_HINT)?;
            check_length(password.expose())?;
            return Ok(password);
        }
        generate()
    }

    /// Reports the change, with the password if it was generated.
    pub(super) fn report(
        &self,
        format: &Format,
        verb: &str,
        user: &Resource,
        password: &SecretText,
    ) -> anyhow::Result<()> {
        if !self.generate {
            return report(format, verb, user);
        }
        if format.json {
            let mut json = Body::default();
            json.add_text("name", user.name())?;
            json.add_text("password", password.expose())?;
            return secret_line(&json.to_bytes());
        }
        if io::stdout().is_terminal() {
            say(&format!("{verb} {user}; the password will not be shown again:"))?;
        }
        secret_line(password.expose().as_bytes())
    }
}

pub(super) fn generate() -> anyhow::Result<SecretText> {
    let password = generate_from_alphabet(ALPHABET, GENERATED_CHARS, |bytes| OsEntropy.fill(bytes));
    Ok(SecretText::new(Zeroizing::new(std::str::from_utf8(password.expose())?.to_owned())))
}
