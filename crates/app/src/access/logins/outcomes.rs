//! Records which auth methods can't check credentials, for example because their provider is down or refuses the vault.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use hyperion_vault_auth::AuthError;
use hyperion_vault_core::auth::AuthName;
use hyperion_vault_core::time::Timestamp;
use parking_lot::Mutex;

use super::{Logins, MountedAuthMethod};
use crate::error::AppError;
use crate::problem::{Code, Facts, Problem, Scope, Source, Subject};

/// The latest conclusive outcome at each mount on this node.
pub(super) type Outcomes = Mutex<BTreeMap<AuthName, Outcome>>;

#[derive(Clone)]
pub(super) struct Outcome {
    at: Timestamp,
    failure: Option<String>,
}

impl Logins {
    /// Passes on the result of a method's verification, and records it.
    pub(super) fn recorded<T>(
        &self,
        mounted: &MountedAuthMethod,
        result: Result<T, AuthError>,
    ) -> Result<T, AuthError> {
        match &result {
            Ok(_) => self.record_outcome(mounted, None),
            Err(error) => self.record_failure(mounted, error),
        }
        result
    }

    /// A refused credential is inconclusive, because a method may refuse it without asking its provider.
    pub(super) fn record_failure(&self, mounted: &MountedAuthMethod, error: &AuthError) {
        if let AuthError::Unavailable { message, detail } | AuthError::Interrupted { message, detail } = error
        {
            // Many messages already end with the cause.
            let is_repeated = detail.rsplit(": ").next().is_some_and(|cause| message.contains(cause));
            self.record_outcome(
                mounted,
                Some(if is_repeated { message.clone() } else { format!("{message} ({detail})") }),
            );
        }
    }

    fn record_outcome(&self, mounted: &MountedAuthMethod, failure: Option<String>) {
        let outcome = Outcome { at: self.replica.present_time(), failure };
        self.outcomes.lock().insert(mounted.name().clone(), outcome);
    }
}

/// A failure is listed until a later login at that mount succeeds, on any node.
pub struct LoginProblems(pub Arc<Logins>);

#[async_trait]
impl Source for LoginProblems {
    fn name(&self) -> &'static str {
        "auth methods"
    }

    fn scope(&self) -> Scope {
        Scope::Node
    }

    async fn check(&self, _: Timestamp) -> Result<Vec<Problem>, AppError> {
        let outcomes = self.0.outcomes.lock().clone();
        let mut found = Vec::new();
        for (mount, Outcome { at, failure }) in outcomes {
            if self.0.settings.mount(&mount)?.is_none() {
                self.0.outcomes.lock().remove(&mount);
            } else if let Some(cause) = failure {
                let fix = "Repair the provider, or the method's address and credential for it. Then log in once to confirm.";
                let problem =
                    Problem::new(Code::LoginsFailing, Subject::AuthMethod(mount.to_string()), at, cause, fix);
                found.push(problem.with_command(&["auth", "show", mount.as_str()]));
            }
        }
        Ok(found)
    }

    /// The Unix time in milliseconds of the last success, by mount.
    fn facts(&self) -> Facts {
        let outcomes = self.0.outcomes.lock();
        let successes = outcomes.iter().filter(|(_, outcome)| outcome.failure.is_none());
        successes.map(|(mount, outcome)| (mount.to_string(), outcome.at.as_unix_ms().to_string())).collect()
    }

    fn compare(&self, peers: &BTreeMap<u64, Facts>, now: Timestamp) -> Vec<Problem> {
        self.0.outcomes.lock().retain(|mount, outcome| {
            let successes = peers.values().filter_map(|facts| facts.get(mount.as_str())?.parse().ok());
            !successes.map(Timestamp::from_unix_ms).any(|at| outcome.at < at && at <= now)
        });
        Vec::new()
    }
}
