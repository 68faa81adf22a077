//! Crash-safe replacement of a stored password, for static roles and for a connection's own account.
//!
//! An attempt commits the new password as pending, sends it, and then commits the outcome. The first commit also sets a
//! deadline, at which the leader repeats an interrupted attempt with the same password. Until then both passwords are
//! stored, and one of them works. A password that the database's policy refuses is replaced, and so is one that
//! PostgreSQL may have logged, once it is certain that the account does not have it.

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::DatabaseIdentifier;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_engine::{CLOCK_SKEW_MAX, EngineError, Exposure, Host, SecretText, Transaction};
use hyperion_vault_sql::DatabaseError;
use hyperion_vault_sql::accounts::{Accounts, CALL_SECONDS_MAX, Logins, Statements};
use hyperion_vault_sql::rotation::{Evidence, is_in_effect, is_spent, is_unchanged, rotate_account};
use serde::{Deserialize, Serialize};

use crate::Context;
use crate::calls::{START_WITHIN, failed, start_in_time};
use crate::outside::outcome;
use crate::password::{generate_password, plaintext};
use crate::store::{Record, Stored};

/// After this time, no statement of an attempt can take effect. A retry tests the password before it sends it.
const ATTEMPT_MAX: Seconds = Seconds::new(START_WITHIN.get() + 2 * CALL_SECONDS_MAX);
/// Each retried password costs a failed login whenever the database rejects the current one.
const RETRIED_PASSWORDS_MAX: usize = 3;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Credential {
    /// Absent until the first rotation of a static role succeeds, or if a connection's URL contains the password.
    pub(crate) password: Option<SecretText>,
    /// When `password` was supplied or rotated.
    #[serde(with = "crate::time")]
    pub(crate) set_at: Timestamp,
    /// When the vault generated `password`, or the epoch if a person supplied it or that is unknown.
    #[serde(default, with = "crate::time")]
    generated_at: Timestamp,
    /// The Unix time since which the record stands for its present account. Earlier releases did not store it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    account_since_ms: Option<u64>,
    /// See [`Evidence::LoginRejected`].
    #[serde(default)]
    pub(crate) is_untestable: bool,
    pub(crate) pending: Option<Pending>,
    /// The Unix time of the first rotation that has missed its window since the password was set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) missed_ms: Option<u64>,
    /// The last passwords that took several attempts to set, or were replaced after a failed test, newest first. If
    /// cluster time jumps, the statement of a failed attempt can arrive after later rotations and restore one of them.
    /// A pooler can fail the test of a password that the database has.
    #[serde(default)]
    retried: Vec<SecretText>,
    /// An attempt may be running until this time. Nothing else may change the record meanwhile.
    #[serde(with = "crate::time")]
    busy_until: Timestamp,
    /// The statement of a failed attempt may still arrive until this time, and would overwrite a newer password.
    #[serde(with = "crate::time")]
    unsettled_until: Timestamp,
}

/// A password that the database may or may not have.
#[derive(Serialize, Deserialize)]
pub(crate) struct Pending {
    pub(crate) password: SecretText,
    #[serde(with = "crate::time")]
    pub(crate) retry_at: Timestamp,
    #[serde(default, with = "crate::time")]
    generated_at: Timestamp,
    /// Whether it has replaced another, and no attempt has begun since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_unsent: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Attempt {
    First,
    /// The database may already have the pending password.
    Retry,
    /// The first with a password that has replaced another.
    Replacement,
}

impl Credential {
    /// Returns the time at which the leader must act, given the time of the next scheduled rotation.
    pub(crate) fn deadline(&self, due_at: Option<Timestamp>) -> Option<Timestamp> {
        let Some(pending) = &self.pending else {
            return due_at.map(|due_at| due_at.max(self.unsettled_until));
        };
        let since = due_at.map_or(pending.retry_at, |due_at| due_at.min(pending.retry_at));
        // Every node reads from the deadline how late a rotation is, so an attempt that begins late leaves it in the past.
        let began_late = since.plus(ATTEMPT_MAX).plus(ATTEMPT_MAX) <= self.busy_until;
        Some(if began_late { since } else { since.max(self.busy_until) })
    }

    /// Whether the vault has set the password after `since`. A backup from a wrong clock can have dates after `now`.
    pub(crate) fn is_rotated_between(&self, since: Timestamp, now: Timestamp) -> bool {
        self.generated_at != Timestamp::EPOCH && since < self.set_at && self.set_at <= now
    }

    /// Fails if an attempt may be running.
    fn check_idle(&self, now: Timestamp) -> Result<(), EngineError> {
        check_passed(self.busy_until, now, "a password rotation is in progress")
    }

    /// Fails unless an attempt may begin.
    fn check_rotatable(&self, now: Timestamp) -> Result<(), EngineError> {
        self.check_idle(now)?;
        if self.pending.is_some() {
            return Ok(());
        }
        check_passed(self.unsettled_until, now, "an earlier password change may still take effect")
    }

    /// Returns the earlier passwords that a delayed statement may have restored.
    pub(crate) fn earlier_passwords(&self) -> impl Iterator<Item = &SecretText> {
        let current = self.password.as_ref().map(SecretText::expose);
        self.retried.iter().filter(move |retried| Some(retried.expose()) != current)
    }

    /// Notes that later rotations leave the password of any earlier account as it is.
    pub(crate) fn begin_account(&mut self, now: Timestamp) {
        self.account_since_ms = Some(now.as_unix_ms());
    }

    pub(crate) fn forget_earlier_passwords(&mut self) {
        self.retried.clear();
    }

    pub(crate) fn supply_password(&mut self, password: SecretText, now: Timestamp) {
        self.set_password(password, now);
        self.generated_at = Timestamp::EPOCH;
    }

    fn set_password(&mut self, password: SecretText, now: Timestamp) {
        self.password = Some(password);
        self.missed_ms = None;
        // A restore orders passwords by this time, and cluster time can stand still.
        self.set_at = now.max(Timestamp::from_unix_ms(self.set_at.as_unix_ms().saturating_add(1)));
    }

    /// Records that the database has an earlier password. The rotation that it undid becomes pending again, unless a
    /// newer one is pending.
    pub(crate) fn revert_to(&mut self, earlier: SecretText, now: Timestamp) {
        if let Some(password) = self.password.replace(earlier) {
            let generated_at = std::mem::take(&mut self.generated_at);
            self.pending.get_or_insert(Pending { password, retry_at: now, generated_at, is_unsent: false });
        }
    }

    /// Shortens the waits that began before a rewind, and returns whether anything changed. `set_at` stays, because it
    /// orders the passwords in backups.
    fn correct_dates(&mut self, now: Timestamp) -> bool {
        let dates = |this: &Credential| {
            (this.busy_until, this.unsettled_until, this.generated_at, this.deadline(None))
        };
        let before = dates(self);
        self.busy_until = self.busy_until.min(now.plus(ATTEMPT_MAX));
        self.unsettled_until = self.unsettled_until.min(now.plus(ATTEMPT_MAX));
        if self.generated_at > now {
            self.generated_at = Timestamp::EPOCH;
        }
        if let Some(pending) = &mut self.pending {
            pending.retry_at = pending.retry_at.min(now);
            if pending.generated_at > now {
                pending.generated_at = Timestamp::EPOCH;
            }
        }
        dates(self) != before
    }

    /// Makes the pending password the current one.
    fn finish(&mut self, is_retry: bool, now: Timestamp) {
        let Some(Pending { password, generated_at, .. }) = self.pending.take() else { return };
        self.generated_at = generated_at;
        if is_retry {
            self.remember(password.clone());
        }
        self.set_password(password, now);
    }

    fn remember(&mut self, password: SecretText) {
        if self.retried.iter().all(|retried| retried.expose() != password.expose()) {
            self.retried.insert(0, password);
            self.retried.truncate(RETRIED_PASSWORDS_MAX);
        }
    }

    fn replace_pending(&mut self, host: &dyn Host, policy: &str) -> Result<(), EngineError> {
        if let Some(pending) = &mut self.pending {
            pending.password = generate_password(host, policy)?;
            pending.generated_at = host.now();
            pending.is_unsent = true;
        }
        Ok(())
    }

    fn begin(&mut self, host: &dyn Host, policy: &str, now: Timestamp) -> Result<Attempt, EngineError> {
        self.check_rotatable(now)?;
        let attempt = match self.pending.as_mut().map(|pending| std::mem::take(&mut pending.is_unsent)) {
            None => Attempt::First,
            Some(false) => Attempt::Retry,
            Some(true) => Attempt::Replacement,
        };
        if attempt == Attempt::First {
            self.pending = Some(Pending {
                password: generate_password(host, policy)?,
                retry_at: now,
                generated_at: now,
                is_unsent: false,
            });
        }
        self.busy_until = now.plus(ATTEMPT_MAX);
        Ok(attempt)
    }
}

fn check_passed(until: Timestamp, now: Timestamp, reason: &str) -> Result<(), EngineError> {
    match until.since(now) {
        Seconds::ZERO => Ok(()),
        left => Err(EngineError::External(format!("{reason}; try again in at most {} s", left.get()))),
    }
}

/// The account whose password changes, and the means to change it.
pub(crate) struct Account {
    pub(crate) connection: String,
    pub(crate) logins: Logins,
    pub(crate) username: DatabaseIdentifier,
    pub(crate) statements: Statements,
    pub(crate) password_policy: String,
}

/// Makes one attempt. Its first commit includes `transaction`.
///
/// After an error the new password stays pending, unless the database certainly never had it.
pub(crate) async fn rotate<T: Record>(
    context: Context<'_>,
    record: &mut Stored<T>,
    account: &Account,
    transaction: Transaction,
) -> Result<(), EngineError> {
    let host = context.host;
    let accounts = context.accounts()?;
    // The commit below fails if another attempt begins meanwhile.
    if let Some(spent) = spent_password(accounts, record.value.credential(), account, host.now()).await {
        record.value.credential_mut().remember(spent);
        record.value.credential_mut().replace_pending(host, &account.password_policy)?;
    }
    let began_at = context.host.now();
    let attempt = record.value.credential_mut().begin(host, &account.password_policy, began_at)?;
    record.save(host, transaction).await?;
    let result = apply((host, accounts), record.value.credential_mut(), account, began_at, attempt).await;
    if result.is_ok() {
        record.value.reschedule(host.now());
    }
    record.save(host, Transaction::default()).await?;
    result
}

/// Returns the pending password if it must not be sent again, and the attempt that sent it has failed.
async fn spent_password(
    accounts: &dyn Accounts,
    credential: &Credential,
    account: &Account,
    now: Timestamp,
) -> Option<SecretText> {
    let Account { logins, username, .. } = account;
    let is_settled = credential.busy_until.max(credential.unsettled_until) <= now;
    match &credential.pending {
        Some(pending) if logins.current.sends_plaintext() && !pending.is_unsent && is_settled => {
            let password = plaintext(&pending.password);
            let tested = logins.call(|login| is_in_effect(accounts, login, username, &password)).await;
            (tested == Ok(false)).then(|| pending.password.clone())
        }
        Some(_) | None => None,
    }
}

/// Sends the pending password and records the outcome in `credential`.
async fn apply(
    (host, accounts): (&dyn Host, &dyn Accounts),
    credential: &mut Credential,
    Account { connection, logins, username, statements, password_policy }: &Account,
    began_at: Timestamp,
    attempt: Attempt,
) -> Result<(), EngineError> {
    let is_retry = attempt == Attempt::Retry;
    let Some(pending) = &credential.pending else {
        return Err(EngineError::Internal("no pending password to apply".to_owned()));
    };
    let password = plaintext(&pending.password);
    let change = |login| {
        start_in_time(
            host,
            began_at,
            rotate_account(accounts, login, statements, username, &password, is_retry),
        )
    };
    let result = logins.call(change).await;
    host.record_call(connection, None, outcome(&result));
    credential.busy_until = Timestamp::EPOCH;
    let is_untestable = result == Ok(Evidence::LoginRejected);
    let Err(error) = result else {
        credential.is_untestable = is_untestable;
        credential.finish(is_retry, host.now());
        return Ok(());
    };
    let is_sent_once = logins.current.sends_plaintext();
    if is_sent_once && is_retry {
        // It only tested the password.
        return Err(describe(&error, credential));
    }
    let is_discarded = is_spent(&logins.current, username, &error);
    if error.fault.is_unavailability() && !is_discarded {
        credential.unsettled_until = host.now().plus(Seconds::new(CALL_SECONDS_MAX));
    } else if attempt == Attempt::First
        && is_unchanged(accounts, &logins.current, statements, username, &password, &error).await
    {
        credential.pending = None;
    } else if is_discarded
        || (error.fault == RotationFault::PasswordRefused
            && attempt != Attempt::First
            && credential.unsettled_until <= began_at)
    {
        credential.replace_pending(host, password_policy)?;
    }
    Err(describe(&error, credential))
}

fn describe(error: &DatabaseError, credential: &Credential) -> EngineError {
    let outcome = match credential.pending {
        Some(_) => "the new password is stored, and the rotation will be retried",
        None => "the password is unchanged",
    };
    EngineError::External(format!("{}; {outcome}", failed("rotate the password", error)))
}

/// Loads a record that a request will change or delete, after waiting for a running attempt.
pub(crate) async fn load_idle<T: Record>(
    host: &dyn Host,
    name: &str,
) -> Result<Option<Stored<T>>, EngineError> {
    Stored::<T>::load_when(host, name, |record, now| record.credential().check_idle(now)).await
}

/// Loads a record that a request will rotate, after waiting until an attempt may begin.
pub(crate) async fn load_rotatable<T: Record>(
    host: &dyn Host,
    name: &str,
) -> Result<Option<Stored<T>>, EngineError> {
    Stored::<T>::load_when(host, name, |record, now| record.credential().check_rotatable(now)).await
}

/// Loads a record whose deadline has passed. Returns `None`, after correcting the deadline, if no rotation is due: a
/// restore can pair an index row with a newer version. Fails while another attempt may be running.
pub(crate) async fn load_due<T: Record>(
    host: &dyn Host,
    name: &str,
) -> Result<Option<Stored<T>>, EngineError> {
    let Some(mut record) = Stored::<T>::load(host, name)? else { return Ok(None) };
    if record.value.deadline().is_some_and(|at| at <= host.now()) {
        record.value.credential().check_idle(host.now())?;
        return Ok(Some(record));
    }
    record.save(host, Transaction::default()).await?;
    Ok(None)
}

/// Returns when the next rotation was or will be due, however its retries are scheduled.
pub(crate) fn due_since<T: Record>(host: &dyn Host, name: &str) -> Result<Option<Timestamp>, EngineError> {
    let Some(record) = Stored::<T>::load(host, name)? else { return Ok(None) };
    let Credential { pending, missed_ms, .. } = record.value.credential();
    let began_at = pending.as_ref().map(|pending| pending.retry_at);
    Ok([record.value.due_at(), began_at, missed_ms.map(Timestamp::from_unix_ms)].into_iter().flatten().min())
}

/// Brings forward the rotation and the waits that were scheduled before a rewind.
pub(crate) async fn correct_dates<T: Record>(host: &dyn Host, name: &str) -> Result<(), EngineError> {
    let Some(mut record) = Stored::<T>::load(host, name)? else { return Ok(()) };
    let now = host.now();
    let is_rescheduled = record.value.cap_schedule(now);
    if record.value.credential_mut().correct_dates(now) || is_rescheduled {
        record.save(host, Transaction::default()).await?;
    }
    Ok(())
}

/// Only a password that the vault generated after `seen_at` is certainly another one. A pending one can be read.
pub(crate) fn exposure<T: Record>(
    host: &dyn Host,
    name: &str,
    seen_at: Timestamp,
) -> Result<Exposure, EngineError> {
    let Some(record) = Stored::<T>::load(host, name)? else { return Ok(Exposure::Missing) };
    let credential = record.value.credential();
    Ok(if credential.generated_at <= seen_at {
        Exposure::Current
    } else if credential.account_since_ms > Some(seen_at.plus(CLOCK_SKEW_MAX).as_unix_ms()) {
        Exposure::Replaced
    } else {
        Exposure::Ended
    })
}
