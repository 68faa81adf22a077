//! Finishes a pending login with its codes.
//!
//! Right and wrong codes are committed by the same conditional write, before anything depends on the verdict. Neither
//! parallel requests nor a failing write can therefore test a code without counting it.

use std::collections::BTreeSet;
use std::net::IpAddr;

use hyperion_vault_audit::{Action, AuditContext};
use hyperion_vault_auth::{RecheckReason, UNREADABLE_ACCOUNT, Verified};
use hyperion_vault_core::identity::Identity;
use hyperion_vault_core::time::{Seconds, Timestamp};
use zeroize::Zeroizing;

use super::challenge::{Resumed, ended};
use super::factors::{Accepted, Factor, Rejected, Verdict};
use super::key::Match;
use super::{Factors, TotpMethod};
use crate::access::logins::accounts::metadata_of;
use crate::access::logins::issue::{SecondFactor, check_address, login_alias};
use crate::access::logins::{LoginError, Logins, Origin};
use crate::access::service_tokens::IssuedServiceToken;
use crate::error::AppError;

/// A code from an authenticator app, or a recovery code.
pub struct Passcode {
    /// The ID or name of an MFA method.
    pub method: String,
    pub code: Zeroizing<String>,
}

impl Passcode {
    /// As in Vault, `value` may begin with `passcode=`.
    #[must_use]
    pub fn new(method: &str, value: &str) -> Passcode {
        let code = Zeroizing::new(value.strip_prefix("passcode=").unwrap_or(value).to_owned());
        Passcode { method: method.to_owned(), code }
    }
}

impl Logins {
    /// `session_max` must be the one with which the login began.
    ///
    /// # Errors
    /// [`LoginError::NotAdmitted`] if the codes are not accepted, in which case the client may try again.
    pub async fn finish_login(
        &self,
        request_id: &str,
        codes: &[Passcode],
        (client, session_max): (IpAddr, Option<Seconds>),
        audit: &mut AuditContext,
    ) -> Result<IssuedServiceToken, LoginError> {
        let before = self.replica.view();
        let login = self.resume(request_id, audit)?;
        if login.pending.session_max != session_max {
            return Err(ended().into());
        }
        let answers = Box::pin(self.ask_after_challenge(&login)).await?;
        let accepted = match Box::pin(self.check_account(&login)).await {
            Ok(()) => self.check_codes(&login, codes, client, audit).await,
            Err(error) => Err(error),
        };
        let Resumed { pending, mounted, verified, .. } = login;
        let accepted =
            accepted.inspect_err(|error| self.refused(&mounted, Some(&verified.role), error, audit))?;
        audit.detail(match accepted {
            Accepted::Code => "with an MFA code",
            Accepted::RecoveryCode { .. } => "with a recovery code",
            Accepted::Enrolled => "second factor enrolled",
        });
        let origin = Origin { path: &pending.path, client, session_max };
        let user = verified.role.clone();
        let mut issued =
            self.issue_token(&mounted, origin, verified, answers, SecondFactor::Passed, audit).await?;
        self.refuse_former_password(mounted.name(), &user, Some(&before))?;
        if let Accepted::RecoveryCode { left } = accepted {
            issued
                .warnings
                .push(format!("unused recovery codes: {left}; replace your second factor to get new ones"));
        }
        Ok(issued)
    }

    /// Refuses the login if its directory account was disabled or locked, got a new password or left a group while it waited.
    async fn check_account(&self, login: &Resumed) -> Result<(), LoginError> {
        let metadata = metadata_of(&login.verified)?;
        match self.verify_again(&login.mounted, &metadata, RecheckReason::SecondFactor).await {
            Ok(Some(now)) if !now.has_partial_groups && has_left_group(login, &now) => {
                Err(LoginError::not_admitted(
                    "directory account changed",
                    "your groups have changed; log in again",
                ))
            }
            Ok(_) | Err(LoginError::NotAdmitted { detail: UNREADABLE_ACCOUNT, .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    async fn check_codes(
        &self,
        login: &Resumed,
        codes: &[Passcode],
        client: IpAddr,
        audit: &mut AuditContext,
    ) -> Result<Accepted, LoginError> {
        let action = if audit.action() == Action::MfaChallenge { Action::LogIn } else { audit.action() };
        check_address(&login.verified, client)?;
        let change = |entity: &mut Identity, now: Timestamp| {
            let mut factors = Factors::of(entity)?;
            if factors.answered.contains_key(&login.pending.id) || login.pending.expires_at <= now {
                return Err(ended());
            }
            let verdict = login.attempt(&mut factors, codes, self.replica.present_time())?;
            if verdict.is_ok() {
                factors.answered.retain(|_, expires_at| *expires_at > now);
                factors.answered.insert(login.pending.id, login.pending.expires_at);
            }
            factors.store(entity).map(|()| verdict)
        };
        audit.begin_next(Action::MfaAttempt);
        let verdict = self.identities().change_entity(login.pending.entity, None, audit, change).await?;
        audit.begin_next(action);
        Ok(verdict?)
    }
}

impl Resumed {
    fn attempt(
        &self,
        factors: &mut Factors,
        codes: &[Passcode],
        now: Timestamp,
    ) -> Result<Verdict, AppError> {
        let selected = match self.select(factors, codes) {
            Ok(selected) => selected,
            Err(rejected) => return Ok(Err(rejected)),
        };
        let mut result = Accepted::Code;
        let mut enrolled = Vec::new();
        // New keys come first, so that a typing error there spends no other code.
        for (method, code) in selected.iter().filter(|(method, _)| factors.get(method).is_none()) {
            let (mut key, _) = self.new_key(method, now)?;
            if key.spend_code(method, code, now)? != Match::Fresh {
                return Ok(Err(Rejected::Wrong));
            }
            enrolled.push((method.id, Some(Factor::new(key))));
            result = Accepted::Enrolled;
        }
        for (method, code) in selected {
            match factors.get_mut(method).map(|factor| factor.attempt(method, code, now)).transpose()? {
                None | Some(Ok(Accepted::Code)) => {}
                Some(Ok(accepted)) => result = accepted,
                Some(Err(rejected)) => return Ok(Err(rejected)),
            }
        }
        enrolled.into_iter().for_each(|(method, factor)| factors.set(method, factor));
        Ok(Ok(result))
    }

    /// Picks one method and its code for each enforcement. If a factor is enrolled for it, a new one cannot stand in.
    fn select<'a>(
        &'a self,
        factors: &Factors,
        codes: &'a [Passcode],
    ) -> Result<Vec<(&'a TotpMethod, &'a str)>, Rejected> {
        let mut selected = Vec::new();
        let mut seen = BTreeSet::new();
        for any in self.requirement.constraints.values() {
            let is_usable = |method: &&TotpMethod| match factors.has_any(any) {
                true => factors.get(method).is_some(),
                false => self.requirement.can_enroll(method, factors),
            };
            let mut usable = any.iter().filter(is_usable).peekable();
            usable.peek().ok_or(Rejected::NotEnrolled)?;
            let found = usable.find_map(|method| {
                let sent =
                    codes.iter().find(|sent| method.is_named(&sent.method) && !sent.code.is_empty())?;
                Some((method, sent.code.as_str()))
            });
            let (method, code) = found.ok_or(Rejected::Missing)?;
            if seen.insert(method.id) {
                selected.push((method, code));
            }
        }
        Ok(selected)
    }
}

fn has_left_group(login: &Resumed, now: &Verified) -> bool {
    let earlier = login_alias(&login.mounted, &login.verified).reported_groups.unwrap_or_default();
    now.groups.as_ref().is_some_and(|groups| earlier.iter().any(|name| !groups.contains(name)))
}
