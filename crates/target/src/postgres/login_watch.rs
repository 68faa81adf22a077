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
    pub(super) asked: bool,
    /// The server says that the account is in. Whether it may say so is for the client library to judge, which
    /// verifies that the server knows the password too.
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
    NotAsked,
    /// A server without a verified certificate requested a cleartext password.
    Unprotected,
    /// The server requested MD5 authentication when SCRAM was required.
    HasMd5,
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
    seen: LoginProgress,
    head: [u8; HEAD_BYTES],
    head_bytes: usize,
    /// Bytes left to skip in the current message.
    body_left: usize,
}

impl LoginWatch {
    pub(super) fn new(allowed: PasswordExchange) -> LoginWatch {
        let seen = LoginProgress::default();
        LoginWatch { allowed, seen, head: [0; HEAD_BYTES], head_bytes: 0, body_left: 0 }
    }

    pub(super) fn seen(&self) -> LoginProgress {
        self.seen
    }

    /// Processes a chunk of any size from the server. On error, the caller must abort the login without passing the
    /// bytes to the client library.
    pub(super) fn read(&mut self, bytes: &[u8]) -> io::Result<()> {
        for byte in bytes {
            if self.seen.authenticated || self.seen.refused {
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
        if let Some(place) = self.head.get_mut(self.head_bytes) {
            *place = byte;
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
        self.seen.refused = kind == ERROR_RESPONSE;
        self.body_left = message_bytes.saturating_sub(self.head_bytes);
        self.head_bytes = 0;
        if kind == AUTHENTICATION && has_code { self.judge(u32::from_be_bytes(code)) } else { Ok(()) }
    }

    fn judge(&mut self, code: u32) -> io::Result<()> {
        match code {
            CODE_OK if !self.seen.asked => return self.stop(LoginStop::NotAsked),
            CODE_OK => self.seen.authenticated = true,
            CODE_CLEARTEXT_PASSWORD if self.allowed != PasswordExchange::Any => {
                return self.stop(LoginStop::Unprotected);
            }
            CODE_MD5_PASSWORD if self.allowed == PasswordExchange::Scram => {
                return self.stop(LoginStop::HasMd5);
            }
            CODE_CLEARTEXT_PASSWORD | CODE_MD5_PASSWORD | CODE_SASL => self.seen.asked = true,
            // SASL continuation messages and other methods are handled by the client library.
            _ => {}
        }
        Ok(())
    }

    fn stop(&mut self, why: LoginStop) -> io::Result<()> {
        self.seen.stopped = Some(why);
        Err(io::Error::other("the login is not safe to go on with"))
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
    /// An error whose text looks like the message that lets an account in.
    const ERROR: &[u8] = b"E\0\0\0\x0eR\0\0\0\x08\0\0\0\0\0";

    /// Returns the login progress and whether the login may continue. Asserts that both are the same for every chunk
    /// size.
    fn seen(allowed: PasswordExchange, messages: &[&[u8]]) -> (LoginProgress, bool) {
        let bytes = messages.concat();
        let mut of_sizes = (1..=bytes.len()).map(|size| {
            let mut watch = LoginWatch::new(allowed);
            let went_on = bytes.chunks(size).all(|piece| watch.read(piece).is_ok());
            (watch.seen(), went_on)
        });
        let first = of_sizes.next().unwrap();
        assert!(of_sizes.all(|other| other == first), "pieces of other sizes are seen otherwise");
        first
    }

    #[test]
    fn a_login_by_scram_is_seen_to_its_end() {
        let asked = LoginProgress { asked: true, ..LoginProgress::default() };
        assert_eq!(seen(PasswordExchange::Scram, &[EMPTY, SASL, SASL_FINAL]), (asked, true));
        assert_eq!(
            seen(PasswordExchange::Scram, &[SASL, SASL_FINAL, OK]),
            (LoginProgress { authenticated: true, ..asked }, true)
        );
        assert_eq!(
            seen(PasswordExchange::Scram, &[SASL, ERROR]),
            (LoginProgress { refused: true, ..asked }, true)
        );
        assert_eq!(
            seen(PasswordExchange::Scram, &[SASL, ERROR, OK]),
            (LoginProgress { refused: true, ..asked }, true),
            "it is over"
        );
        assert_eq!(
            seen(PasswordExchange::Scram, &[SASL, OK, ERROR]),
            (LoginProgress { authenticated: true, ..asked }, true)
        );
    }

    #[test]
    fn a_server_that_asks_for_nothing_gets_no_further() {
        let stopped = LoginProgress { stopped: Some(LoginStop::NotAsked), ..LoginProgress::default() };
        assert_eq!(seen(PasswordExchange::Any, &[OK]), (stopped, false));
        assert_eq!(seen(PasswordExchange::Scram, &[EMPTY, OK]), (stopped, false));
    }

    #[test]
    fn a_password_is_asked_for_in_the_ways_that_are_allowed() {
        let stopped = |why| (LoginProgress { stopped: Some(why), ..LoginProgress::default() }, false);
        let authenticated =
            (LoginProgress { asked: true, authenticated: true, ..LoginProgress::default() }, true);
        for (allowed, cleartext, md5) in [
            (PasswordExchange::Scram, stopped(LoginStop::Unprotected), stopped(LoginStop::HasMd5)),
            (PasswordExchange::Md5, stopped(LoginStop::Unprotected), authenticated),
            (PasswordExchange::Any, authenticated, authenticated),
        ] {
            assert_eq!(seen(allowed, &[CLEARTEXT, OK]), cleartext);
            assert_eq!(seen(allowed, &[MD5, OK]), md5);
        }
    }
}
