//! The private CA of the vault's own HTTPS certificate, as clients know it.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest, Sha256};

use crate::shell::ShellCommand;

pub const FINGERPRINT_VARIABLE: &str = "VAULT_CA_FINGERPRINT";
pub const FINGERPRINT_OPTION: &str = "--ca-fingerprint";
/// These encode to the 64 characters of a PEM line.
const PEM_LINE_BYTES: usize = 48;

/// The SHA-256 of a certificate's DER encoding, which browsers also show.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CaFingerprint([u8; 32]);

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("must be the SHA-256 fingerprint of a certificate: 64 hexadecimal digits")]
pub struct InvalidFingerprint;

impl CaFingerprint {
    #[must_use]
    pub fn of(der: &[u8]) -> CaFingerprint {
        CaFingerprint(Sha256::digest(der).into())
    }
}

/// Accepts the colons of OpenSSL and the spaces of browsers.
impl FromStr for CaFingerprint {
    type Err = InvalidFingerprint;

    fn from_str(text: &str) -> Result<CaFingerprint, InvalidFingerprint> {
        let mut bytes = [0; 32];
        hex::decode_to_slice(text.trim().replace([':', ' '], ""), &mut bytes)
            .map_err(|_| InvalidFingerprint)?;
        Ok(CaFingerprint(bytes))
    }
}

impl fmt::Display for CaFingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

/// One certificate. Its PEM is encoded anew, so it has nothing else that was in the same file, such as a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerCa {
    pem: String,
    fingerprint: CaFingerprint,
}

impl ServerCa {
    #[must_use]
    pub fn from_der(der: &[u8]) -> ServerCa {
        let lines: String = der.chunks(PEM_LINE_BYTES).map(|line| STANDARD.encode(line) + "\n").collect();
        let pem = format!("-----BEGIN CERTIFICATE-----\n{lines}-----END CERTIFICATE-----\n");
        ServerCa { pem, fingerprint: CaFingerprint::of(der) }
    }

    #[must_use]
    pub fn pem(&self) -> &str {
        &self.pem
    }

    #[must_use]
    pub fn fingerprint(&self) -> CaFingerprint {
        self.fingerprint
    }
}

/// Returns the command for a first login, without its `--method`.
pub fn login_command(url: &str, ca: Option<CaFingerprint>) -> ShellCommand {
    ShellCommand::new("login").option("--address", url).options(FINGERPRINT_OPTION, ca)
}

/// Tells the recipient of a link how to make their browser trust the vault.
#[must_use]
pub fn browser_note(url: &str, ca: CaFingerprint) -> String {
    format!(
        "The vault has a private CA. Before you open the link, download {url}/ui/ca.crt despite the browser's \
         warning. Import it as a trusted authority only if its SHA-256 fingerprint is {ca}."
    )
}

/// Returns the paragraphs that go with the link of an invitation.
#[must_use]
pub fn invitation_notes(url: &str, ca: Option<CaFingerprint>) -> Vec<String> {
    let login = format!("Once you have a password, log in with: {}", login_command(url, ca));
    ca.map(|ca| browser_note(url, ca)).into_iter().chain([login]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_only_whole_fingerprints() {
        for text in ["ab".repeat(32), ["AB"; 32].join(":"), "AB ".repeat(32) + "\n"] {
            assert_eq!(text.parse(), Ok(CaFingerprint([0xab; 32])));
        }
        for text in [String::new(), "ab".repeat(20), "ab".repeat(33), "ä".repeat(32)] {
            assert_eq!(text.parse::<CaFingerprint>(), Err(InvalidFingerprint));
        }
    }
}
