//! Enforces lockouts and records guesses.

use hyperion_vault_app::error::{AppError, TokenProblem};
use hyperion_vault_core::lockout::{Guess, is_foreign_token};

use crate::call::Call;
use crate::error::RequestError;
use crate::route::Admission;
use crate::token::PresentedToken;

impl Call {
    /// Many clients may share an address, so a lockout rejects only requests that could be guesses.
    pub(crate) fn check_lockout(&mut self, admission: Option<Admission>) -> Result<(), AppError> {
        if !self.hide_locked_chosen_token()? {
            return Ok(());
        }
        let Err(locked_out) = self.guard.lockouts.check(self.client, &Guess::Other) else { return Ok(()) };
        let access = &self.guard.access;
        match admission {
            Some(Admission::Guess) => Err(locked_out),
            Some(Admission::Credentials) => Ok(()),
            Some(Admission::Address)
                if access.allows_tokenless_read(self.client) && self.allows_access_by_address() =>
            {
                Ok(())
            }
            _ if access.is_valid_generated_token(self.token.as_ref(), self.client)? => Ok(()),
            // Vault's clients log in again after this error, but not after a 429.
            _ if self.token().is_some_and(is_foreign_token) => {
                Err(AppError::Unauthenticated { detail: "unknown token", token: TokenProblem::Unknown })
            }
            _ => Err(locked_out),
        }
    }

    /// While the bootstrap token and chosen IDs are locked for this client, replaces such a token with an unknown one of
    /// the same format, so that no route can reveal a correct guess. Returns whether they are locked.
    pub(crate) fn hide_locked_chosen_token(&mut self) -> Result<bool, AppError> {
        if self.guard.lockouts.allows_bootstrap_token(self.client) {
            return Ok(false);
        }
        if let Some(token) = &self.token
            && self.guard.access.is_chosen_token(token)?
        {
            let prefix = if is_foreign_token(token) { "hvs." } else { "hvt_" };
            let unknown = format!("{prefix}locked-{}", self.audit.request_id());
            self.token = Some(PresentedToken::new(unknown.as_bytes()));
        }
        Ok(true)
    }

    /// Fails if the client may not try this password. Call it before the password is hashed.
    pub fn admit_password(&self, guess: &Guess) -> Result<(), RequestError> {
        Ok(self.guard.lockouts.check(self.client, guess)?)
    }

    /// Records the result of a password check, like [`Call::record_guess`].
    pub fn record_password(&self, guess: &Guess, is_correct: bool) -> Result<(), RequestError> {
        Ok(self.guard.lockouts.record(self.client, guess, is_correct)?)
    }

    /// Records a guess before the response is sent. Fails if concurrent guesses have locked the client out, so that the
    /// result is not revealed.
    pub fn record_guess(&self, is_correct: bool) -> Result<(), RequestError> {
        Ok(self.guard.lockouts.record(self.client, &Guess::Other, is_correct)?)
    }

    /// Records the request's token as a wrong guess, like [`Call::record_guess`]. Repeating a token is one guess.
    pub fn record_unknown_token(&self) -> Result<(), RequestError> {
        let guess = self.token().map_or(Guess::Other, Guess::of_token);
        Ok(self.guard.lockouts.record(self.client, &guess, false)?)
    }

    /// Records a handler's error if it may be due to a wrong guess.
    pub(crate) fn record_failure(&self, error: &AppError) -> Result<(), RequestError> {
        match error {
            AppError::ReaderDenied(_) if !self.token().is_some_and(is_foreign_token) => {
                self.record_guess(false)
            }
            error if error.may_be_guess() => self.record_unknown_token(),
            _ => Ok(()),
        }
    }
}
