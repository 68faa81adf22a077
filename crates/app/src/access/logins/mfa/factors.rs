//! An entity's second factors, with their used codes and failed attempts.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_core::auth::GuardedBytes;
use hyperion_vault_core::identity::{Identity, IdentityId};
use hyperion_vault_core::time::{Seconds, Timestamp};
use minicbor::{Decode, Encode};

use super::key::{Key, Match};
use super::{Config, MethodId, TotpMethod, invalid};
use crate::access::logins::LoginError;
use crate::error::AppError;

/// The wait after `max_validation_attempts` wrong codes. It doubles with each further one.
const FIRST_DELAY_SECONDS: u64 = 30;
const DELAY_SECONDS_MAX: u64 = 86_400;
/// Exceeds the usual encoding, so that the buffer leaves no copy of a seed behind by growing.
const FACTOR_BYTES: usize = 4_096;

#[derive(Default, Encode, Decode)]
pub struct Factors {
    /// `None` records a reset, so that a restore does not undo it.
    #[n(0)]
    pub(super) by_method: BTreeMap<MethodId, Option<Factor>>,
    /// The IDs and expiry times of the challenges that were answered.
    #[n(1)]
    pub(super) answered: BTreeMap<IdentityId, Timestamp>,
    /// The methods for which one of its logins had a factor in another entity. It takes a reset to enroll again.
    #[n(2)]
    pub(super) needs_reset: Option<BTreeSet<MethodId>>,
}

#[derive(Clone, Encode, Decode)]
pub(super) struct Factor {
    #[n(0)]
    pub key: Key,
    /// Wrong codes since the last right one.
    #[n(1)]
    failures: u32,
    #[n(2)]
    pub locked_until: Timestamp,
    /// Replaces `key` when one of its codes is first used, so a lost response locks nobody out.
    #[n(3)]
    pub next: Option<Key>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Accepted {
    Code,
    RecoveryCode { left: usize },
    Enrolled,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum Rejected {
    #[error("the MFA code is wrong")]
    Wrong,
    #[error("the MFA code was already used; wait for the next one")]
    Used,
    #[error("too many wrong MFA codes; try again in {} seconds, or use a recovery code", .0.get())]
    Locked(Seconds),
    #[error("a code is missing for a required MFA method")]
    Missing,
    #[error("no second factor is enrolled for a required MFA method; ask an admin")]
    NotEnrolled,
}

pub(super) type Verdict = Result<Accepted, Rejected>;

impl Rejected {
    /// The stable value written to the audit log.
    pub(super) fn detail(self) -> &'static str {
        match self {
            Rejected::Wrong => "wrong MFA code",
            Rejected::Used => "used MFA code",
            Rejected::Locked(_) => "too many wrong MFA codes",
            Rejected::Missing => "missing MFA code",
            Rejected::NotEnrolled => "no second factor enrolled",
        }
    }
}

impl From<Rejected> for LoginError {
    fn from(rejected: Rejected) -> LoginError {
        LoginError::not_admitted(rejected.detail(), rejected.to_string())
    }
}

impl Factor {
    pub(super) fn new(key: Key) -> Factor {
        Factor { key, failures: 0, locked_until: Timestamp::EPOCH, next: None }
    }

    /// Spends a right code or counts a wrong one. The caller must commit the factor before it acts on the verdict.
    pub(super) fn attempt(
        &mut self,
        method: &TotpMethod,
        code: &str,
        now: Timestamp,
    ) -> Result<Verdict, AppError> {
        // A much longer wait began while the clocks were ahead.
        let is_locked = (1..=2 * DELAY_SECONDS_MAX).contains(&self.locked_until.since(now).get());
        for (mut key, next) in [(self.key.clone(), self.next.clone())]
            .into_iter()
            .chain(self.next.clone().map(|key| (key, None)))
        {
            // Recovery codes ignore the delay. Otherwise, whoever knows the password could keep its owner out.
            let accepted = if key.spend_recovery_code(code) {
                Accepted::RecoveryCode { left: key.recovery_codes.len() }
            } else if is_locked {
                continue;
            } else {
                match key.spend_code(method, code, now)? {
                    Match::Fresh => Accepted::Code,
                    Match::Used => return Ok(Err(Rejected::Used)),
                    Match::None => continue,
                }
            };
            *self = Factor { next, ..Factor::new(key) };
            return Ok(Ok(accepted));
        }
        if is_locked {
            return Ok(Err(Rejected::Locked(self.locked_until.since(now))));
        }
        self.failures = self.failures.saturating_add(1);
        if let Some(excess) = self.failures.checked_sub(method.max_validation_attempts) {
            let delay = FIRST_DELAY_SECONDS.saturating_mul(2_u64.saturating_pow(excess));
            self.locked_until = now.plus(Seconds::new(delay.min(DELAY_SECONDS_MAX)));
        }
        Ok(Err(Rejected::Wrong))
    }
}

impl Factors {
    pub fn of(entity: &Identity) -> Result<Factors, AppError> {
        let Some(encoded) = &entity.factors else { return Ok(Factors::default()) };
        minicbor::decode(encoded.as_bytes()).map_err(AppError::internal)
    }

    /// An entity with a factor never expires, or its first factor alone could enroll another.
    pub(super) fn store(&self, entity: &mut Identity) -> Result<(), AppError> {
        if self.by_method.is_empty() && self.answered.is_empty() && self.needs_reset.is_none() {
            return Ok(());
        }
        let mut encoded = Vec::with_capacity(FACTOR_BYTES * self.by_method.len());
        minicbor::encode(self, &mut encoded).map_err(AppError::internal)?;
        entity.factors = Some(GuardedBytes::new(encoded));
        entity.expires &= self.by_method.is_empty() && self.needs_reset.is_none();
        Ok(())
    }

    pub(super) fn get(&self, method: &TotpMethod) -> Option<&Factor> {
        self.by_method.get(&method.id)?.as_ref()
    }

    pub(super) fn get_mut(&mut self, method: &TotpMethod) -> Option<&mut Factor> {
        self.by_method.get_mut(&method.id)?.as_mut()
    }

    pub fn has_any(&self, methods: &[TotpMethod]) -> bool {
        methods.iter().any(|method| self.get(method).is_some())
    }

    /// Whether the entity has a factor for a method that still exists, or needs a reset for one.
    pub(crate) fn was_enrolled(&self, config: &Config) -> bool {
        config.methods.iter().any(|method| self.was_enrolled_for(&method.id))
    }

    /// Whether there is a factor for the method, or one that stayed with an earlier entity.
    pub(super) fn was_enrolled_for(&self, method: &MethodId) -> bool {
        matches!(self.by_method.get(method), Some(Some(_)))
            || self.needs_reset.as_ref().is_some_and(|ids| ids.contains(method))
    }

    /// Whether they hold no key, and only keep a login from enrolling.
    pub(crate) fn is_only_marker(&self) -> bool {
        self.needs_reset.is_some() && self.by_method.values().all(Option::is_none)
    }

    pub(super) fn is_lost(&self, method: &TotpMethod) -> bool {
        self.get(method).is_none() && self.needs_reset.as_ref().is_some_and(|ids| ids.contains(&method.id))
    }

    /// Stores a factor or records a reset.
    pub(super) fn set(&mut self, method: MethodId, factor: Option<Factor>) {
        self.by_method.insert(method, factor);
        self.needs_reset.iter_mut().for_each(|ids| ids.retain(|id| *id != method));
        self.needs_reset.take_if(|ids| ids.is_empty());
    }

    /// Keeps an entity that takes over a login of this one from enrolling, for the methods that it has no factor for.
    pub(crate) fn require_reset_of(&self, successor: &mut Identity) -> Result<(), AppError> {
        let mut factors = Factors::of(successor)?;
        let enrolled = self.by_method.iter().filter(|(_, factor)| factor.is_some()).map(|(id, _)| id);
        for id in enrolled.chain(self.needs_reset.iter().flatten()) {
            if factors.by_method.get(id).is_none_or(Option::is_none) {
                factors.needs_reset.get_or_insert_default().insert(*id);
            }
        }
        factors.store(successor)
    }

    /// Returns when one of `operators`, or of their `tokens`, generated a key that is still in use.
    pub(crate) fn generated_by(
        &self,
        operators: &[IdentityId],
        tokens: &[String],
        config: &Config,
    ) -> Option<Timestamp> {
        let keys = config.methods.iter().filter_map(|method| Some(&self.get(method)?.key));
        keys.filter(|key| {
            key.generated_by.is_some_and(|id| operators.contains(&id))
                || key.generated_with.as_ref().is_some_and(|token| tokens.contains(token))
        })
        .map(|key| key.created_at)
        .max()
    }

    /// Moves the factors of a merged entity to `target`. If both have one for a method, `force` keeps the target's.
    pub(crate) fn merge(target: &mut Identity, source: &Identity, force: bool) -> Result<(), AppError> {
        let mut factors = Factors::of(target)?;
        for (method, factor) in Factors::of(source)?.by_method {
            let own = factors.by_method.entry(method).or_default();
            if own.is_none() {
                *own = factor;
            } else if factor.is_some() && !force {
                return Err(invalid(format!(
                    "several of the entities have a second factor for the MFA method {method}; set force to keep only one, \
                     which is that of to_entity_id if it has one"
                )));
            }
        }
        factors.store(target)?;
        Factors::of(source)?.require_reset_of(target)
    }
}
