//! Decides which lockouts a wrong guess counts towards, and which ones stop it.

use std::net::IpAddr;
use std::sync::Arc;

use super::{EVERY_ADDRESS, GuessId, Key, LockedOut, Lockout, Lockouts, client_network};
use crate::time::Timestamp;

/// How many times more failures are allowed across users, or across addresses, than for one user at one address.
const SHARED_FAILURES_FACTOR: usize = 5;
/// The random part of a token with a one-letter prefix is at least this long.
const SHORT_PREFIX_TOKEN_BYTES_MIN: usize = 24;

/// What a lockout blocks.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scope {
    /// Every request that could be a guess.
    Address,
    /// The tokens that can be guessed, because an operator chose them: the bootstrap token and chosen IDs.
    BootstrapToken,
    /// The passwords of all users.
    Passwords,
    /// The password of one user, such as `userpass/ada`.
    User(Arc<str>),
}

impl Scope {
    /// Returns the name used in the API and in logs.
    #[must_use]
    pub fn as_str(&self) -> &'static str {
        match self {
            Scope::Address => "address",
            Scope::BootstrapToken => "bootstrap_token",
            Scope::Passwords => "passwords",
            Scope::User(_) => "user",
        }
    }

    #[must_use]
    pub fn user(&self) -> Option<&str> {
        if let Scope::User(user) = self { Some(user) } else { None }
    }
}

/// Something that a client presents and may have guessed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Guess {
    Token(GuessId),
    /// A token in Vault's or OpenBao's format. It is probably left over from a migration, and its client will log in
    /// again once it is rejected.
    ForeignToken(GuessId),
    /// The password of this user, who need not exist.
    Password(Arc<str>),
    /// For example a secret's value or a share code.
    Other,
}

impl Guess {
    #[must_use]
    pub fn of_token(token: &[u8]) -> Guess {
        let id = GuessId::of(token);
        if is_foreign_token(token) { Guess::ForeignToken(id) } else { Guess::Token(id) }
    }
}

/// Returns whether `token` looks like a service, batch or recovery token of Vault or OpenBao.
#[must_use]
pub fn is_foreign_token(token: &[u8]) -> bool {
    match token {
        [b'h', b'v', b's' | b'b' | b'r', b'.', ..] => true,
        [b's' | b'b' | b'r', b'.', random @ ..] => random.len() >= SHORT_PREFIX_TOKEN_BYTES_MIN,
        _ => false,
    }
}

impl Lockouts {
    /// Fails if `client` may not use the bootstrap token.
    pub fn check_bootstrap_token(&self, client: IpAddr, now: Timestamp) -> Result<(), LockedOut> {
        self.check(client, now)?;
        self.check_key(&(client_network(client), Scope::BootstrapToken), now)
    }

    /// Fails if `client` must be told that it is locked out, instead of the result of `guess`.
    pub fn check_guess(&self, client: IpAddr, guess: &Guess, now: Timestamp) -> Result<(), LockedOut> {
        match guess {
            Guess::ForeignToken(_) => Ok(()),
            Guess::Token(_) => self.check_bootstrap_token(client, now),
            Guess::Other => self.check(client, now),
            Guess::Password(user) => {
                let [here, all_users, everywhere] = password_keys(client, user);
                self.check(client, now)?;
                self.check_key(&here, now)?;
                self.check_key(&all_users, now)?;
                // Otherwise, anyone with a few addresses could keep a user from logging in.
                if self.familiar.contains(&here) { Ok(()) } else { self.check_key(&everywhere, now) }
            }
        }
    }

    /// Records a wrong guess, and returns the widest lockout that it triggered.
    pub fn record_wrong(&mut self, client: IpAddr, guess: &Guess, now: Timestamp) -> Option<Lockout> {
        let limit = self.config.failures_max as usize;
        let bootstrap = (client_network(client), Scope::BootstrapToken);
        match guess {
            Guess::Other => self.record_failure(client, None, now),
            Guess::ForeignToken(id) => self.fail(bootstrap, limit, Some(*id), now),
            Guess::Token(id) => {
                let narrow = self.fail(bootstrap, limit, Some(*id), now);
                self.record_failure(client, Some(*id), now).or(narrow)
            }
            Guess::Password(user) => {
                let [here, all_users, everywhere] = password_keys(client, user);
                let here = self.fail(here, limit, None, now);
                let all_users = self.fail(all_users, limit * SHARED_FAILURES_FACTOR, None, now);
                self.fail(everywhere, limit * SHARED_FAILURES_FACTOR, None, now).or(all_users).or(here)
            }
        }
    }

    /// Remembers the address of a correct password, which exempts it from that user's lockout at every address.
    pub fn record_correct(&mut self, client: IpAddr, guess: &Guess) {
        let Guess::Password(user) = guess else { return };
        let [here, ..] = password_keys(client, user);
        if self.familiar.insert(here.clone()) {
            self.familiar_by_age.push_back(here);
        }
        if self.familiar.len() > self.config.entries_max
            && let Some(oldest) = self.familiar_by_age.pop_front()
        {
            self.familiar.remove(&oldest);
        }
    }
}

/// Returns the keys of the user at this address, of all users at this address, and of the user at every address.
fn password_keys(client: IpAddr, user: &Arc<str>) -> [Key; 3] {
    let client = client_network(client);
    let user = Scope::User(Arc::clone(user));
    [(client, user.clone()), (client, Scope::Passwords), (EVERY_ADDRESS, user)]
}
