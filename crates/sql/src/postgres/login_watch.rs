//! Inspects the server's login messages to track the authentication method and result.
//!
//! The client library exposes neither, and would send a cleartext password to any server that requests one.
//!
//! A message consists of a type byte, a big-endian `u32` length that includes itself, and a body. The body of an `R`
//! message starts with a big-endian `u32` authentication code (see "Frontend/Backend Protocol", "Message Formats").

use std::io;

const AUTHENTICATION: u8 = b'R';
const ERROR_RESPONSE: u8 = b'E';
const CODE_OK: u32 = 0;
const CODE_CLEARTEXT_PASSWORD: u32 = 3;
const CODE_MD5_PASSWORD: u32 = 5;
const CODE_SASL: u32 = 10;

const TYPE_BYTES: usize = 1;
const LENGTH_BYTES: usize = 4;
/// Length of the inspected message prefix: type, length and code.
const HEAD_BYTES: usize = TYPE_BYTES + LENGTH_BYTES + 4;

/// The state of the authentication exchange so far.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct LoginProgress {
    pub(super) password_requested: bool,
    /// The server sent `AuthenticationOk`. The client library separately verifies the server's SCRAM signature.
    pub(super) authenticated: bool,
    /// The server sent an error before authentication completed. Later messages are ignored.
    pub(super) refused: bool,
    /// Set if the vault aborted the login.
    pub(super) stopped: Option<LoginStop>,
}

/// The reason the vault aborted a login.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LoginStop {
    /// The server accepted the login without a password.
    PasswordNotRequested,
    /// A server without a verified certificate requested a cleartext password.
    Unprotected,
    /// The server requested MD5 authentication when SCRAM was required.
    Md5Requested,
}

/// The permitted authentication methods. SCRAM is always permitted, because it protects the password and authenticates
/// the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PasswordExchange {
    /// SCRAM only.
    Scram,
    /// SCRAM or MD5. MD5 reveals only a hash, but does not authenticate the server.
    Md5,
    /// Any method, including cleartext. Requires a verified server certificate.
    Any,
}

/// An incremental parser for the server's side of one login.
pub(super) struct LoginWatch {
    allowed: PasswordExchange,
    progress: LoginProgress,
    head: [u8; HEAD_BYTES],
    head_bytes: usize,
    /// Bytes left to skip in the current message.
    body_left: usize,
}

impl LoginWatch {
    pub(super) fn new(allowed: PasswordExchange) -> LoginWatch {
        let progress = LoginProgress::default();
        LoginWatch { allowed, progress, head: [0; HEAD_BYTES], head_bytes: 0, body_left: 0 }
    }

    pub(super) fn progress(&self) -> LoginProgress {
        self.progress
    }

    /// Processes a chunk of any size from the server. On error, the caller must abort the login without passing the
    /// bytes to the client library.
    pub(super) fn read(&mut self, bytes: &[u8]) -> io::Result<()> {
        for byte in bytes {
            if self.progress.authenticated || self.progress.refused {
                return Ok(());
            }
            self.read_byte(*byte)?;
        }
        Ok(())
    }

    fn read_byte(&mut self, byte: u8) -> io::Result<()> {
        if self.body_left > 0 {
            self.body_left -= 1;
            return Ok(());
        }
        if let Some(slot) = self.head.get_mut(self.head_bytes) {
            *slot = byte;
            self.head_bytes += 1;
        }
        if self.head_bytes < TYPE_BYTES + LENGTH_BYTES {
            return Ok(());
        }
        let [kind, l0, l1, l2, l3, code @ ..] = self.head;
        let message_bytes = TYPE_BYTES + u32::from_be_bytes([l0, l1, l2, l3]) as usize;
        if self.head_bytes < message_bytes.min(HEAD_BYTES) {
            return Ok(());
        }
        let has_code = self.head_bytes == HEAD_BYTES;
        self.progress.refused = kind == ERROR_RESPONSE;
        self.body_left = message_bytes.saturating_sub(self.head_bytes);
        self.head_bytes = 0;
        if kind == AUTHENTICATION && has_code {
            self.handle_auth_code(u32::from_be_bytes(code))
        } else {
            Ok(())
        }
    }

    fn handle_auth_code(&mut self, code: u32) -> io::Result<()> {
        match code {
            CODE_OK if !self.progress.password_requested => {
                return self.stop(LoginStop::PasswordNotRequested);
            }
            CODE_OK => self.progress.authenticated = true,
            CODE_CLEARTEXT_PASSWORD if self.allowed != PasswordExchange::Any => {
                return self.stop(LoginStop::Unprotected);
            }
            CODE_MD5_PASSWORD if self.allowed == PasswordExchange::Scram => {
                return self.stop(LoginStop::Md5Requested);
            }
            CODE_CLEARTEXT_PASSWORD | CODE_MD5_PASSWORD | CODE_SASL => {
                self.progress.password_requested = true
            }
            // SASL continuation messages and other methods are handled by the client library.
            _ => {}
        }
        Ok(())
    }

    fn stop(&mut self, reason: LoginStop) -> io::Result<()> {
        self.progress.stopped = Some(reason);
        Err(io::Error::other("insecure authentication method"))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    const OK: &[u8] = b"R\0\0\0\x08\0\0\0\0";
    const CLEARTEXT: &[u8] = b"R\0\0\0\x08\0\0\0\x03";
    const MD5: &[u8] = b"R\0\0\0\x0c\0\0\0\x05salt";
    const SASL: &[u8] = b"R\0\0\0\x17\0\0\0\x0aSCRAM-SHA-256\0\0";
    const SASL_FINAL: &[u8] = b"R\0\0\0\x0a\0\0\0\x0cv=";
    const EMPTY: &[u8] = b"N\0\0\0\x04";
    /// An error message whose body looks like `AuthenticationOk`.
    const ERROR: &[u8] = b"E\0\0\0\x0eR\0\0\0\x08\0\0\0\0\0";

    /// Returns the login progress and whether the login may continue. Asserts that both are the same for every chunk
    /// size.
    fn progress(allowed: PasswordExchange, messages: &[&[u8]]) -> (LoginProgress, bool) {
        let bytes = messages.concat();
        let mut results = (1..=bytes.len()).map(|size| {
            let mut watch = LoginWatch::new(allowed);
            let is_allowed = bytes.chunks(size).all(|chunk| watch.read(chunk).is_ok());
            (watch.progress(), is_allowed)
        });
        let first = results.next().unwrap();
        assert!(results.all(|other| other == first), "the result depends on the chunk size");
        first
    }

    #[test]
    fn tracks_scram_login() {
        let password_requested = LoginProgress { password_requested: true, ..LoginProgress::default() };
        assert_eq!(progress(PasswordExchange::Scram, &[EMPTY, SASL, SASL_FINAL]), (password_requested, true));
        assert_eq!(
            progress(PasswordExchange::Scram, &[SASL, SASL_FINAL, OK]),
            (LoginProgress { authenticated: true, ..password_requested }, true)
        );
        assert_eq!(
            progress(PasswordExchange::Scram, &[SASL, ERROR]),
            (LoginProgress { refused: true, ..password_requested }, true)
        );
        assert_eq!(
            progress(PasswordExchange::Scram, &[SASL, ERROR, OK]),
            (LoginProgress { refused: true, ..password_requested }, true),
            "messages after an error must be ignored"
        );
        assert_eq!(
            progress(PasswordExchange::Scram, &[SASL, OK, ERROR]),
            (LoginProgress { authenticated: true, ..password_requested }, true)
        );
    }

    #[test]
    fn rejects_passwordless_login() {
        let stopped =
            LoginProgress { stopped: Some(LoginStop::PasswordNotRequested), ..LoginProgress::default() };
        assert_eq!(progress(PasswordExchange::Any, &[OK]), (stopped, false));
        assert_eq!(progress(PasswordExchange::Scram, &[EMPTY, OK]), (stopped, false));
    }

    #[test]
    fn enforces_allowed_auth_methods() {
        let stopped = |reason| (LoginProgress { stopped: Some(reason), ..LoginProgress::default() }, false);
        let authenticated = (
            LoginProgress { password_requested: true, authenticated: true, ..LoginProgress::default() },
            true,
        );
        for (allowed, cleartext, md5) in [
            (PasswordExchange::Scram, stopped(LoginStop::Unprotected), stopped(LoginStop::Md5Requested)),
            (PasswordExchange::Md5, stopped(LoginStop::Unprotected), authenticated),
            (PasswordExchange::Any, authenticated, authenticated),
        ] {
            assert_eq!(progress(allowed, &[CLEARTEXT, OK]), cleartext);
            assert_eq!(progress(allowed, &[MD5, OK]), md5);
        }
    }
}
