//! Rotations of secrets that have failed or are overdue, and a cluster time that holds all of them up.

use std::sync::Arc;

use async_trait::async_trait;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::mounts::SecretMounts;
use hyperion_vault_app::problem::{Code, Problem, Scope, Source, Subject};
use hyperion_vault_app::state::pause::Pause;
use hyperion_vault_app::state::replica::Replica;
use hyperion_vault_app::state::scan::Scan;
use hyperion_vault_core::limits::RETRY_AFTER_MS_MAX;
use hyperion_vault_core::mount::{Mount, MountId};
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::secret::Secret;
use hyperion_vault_core::state::table::{rotation_due, secrets};
use hyperion_vault_core::time::{Seconds, Timestamp};

/// Allows for the jitter of a minute, and for many secrets that are due together.
const OVERDUE_AFTER: Seconds = Seconds::new(300);

pub struct RotationProblems {
    pub replica: Arc<Replica>,
    pub mounts: Arc<SecretMounts>,
    /// `VAULT_ROTATION_ENABLED`.
    pub is_enabled: bool,
}

#[async_trait]
impl Source for RotationProblems {
    fn name(&self) -> &'static str {
        "rotations"
    }

    fn scope(&self) -> Scope {
        Scope::State
    }

    /// A failed rotation is retried within [`RETRY_AFTER_MS_MAX`], so only the start of the index is read.
    async fn check(&self, now: Timestamp) -> Result<Vec<Problem>, AppError> {
        let view = self.replica.view();
        let pause = Pause::find(&*view, self.is_enabled)?;
        let mut found = Vec::from_iter(self.time_ahead(now)?);
        let mut schedule = Scan::new(|last, limit| rotation_due::page(&*view, last, limit)).small_pages();
        while let Some(due) = schedule.next_yielding().await? {
            if due.at.ms_since(now) > RETRY_AFTER_MS_MAX {
                break;
            }
            if let Some(secret) = secrets::get(&*view, &due.name)? {
                found.extend(self.problem_of(&secret, pause, now)?);
            }
        }
        Ok(found)
    }
}

impl RotationProblems {
    fn time_ahead(&self, now: Timestamp) -> Result<Option<Problem>, AppError> {
        let seconds = self.replica.time_ahead_ms()? / 1_000;
        Ok((seconds > 0).then(|| {
            let cause = format!(
                "cluster time is {seconds} s ahead, so nothing expires or rotates until the clocks catch up"
            );
            let fix = "Check that the clocks are right now, then rewind cluster time.";
            Problem::new(Code::TimeAhead, Subject::Cluster, now.min(self.replica.present_time()), cause, fix)
                .with_command(&["cluster", "rewind-time"])
        }))
    }

    fn problem_of(
        &self,
        secret: &Secret,
        pause: Option<Pause>,
        now: Timestamp,
    ) -> Result<Option<Problem>, AppError> {
        let is_paused = pause.is_some_and(|pause| pause == Pause::Configured || secret.target.is_some());
        let progress = secret.rotation.as_ref();
        let prepared_at = secret.pending().map(|pending| pending.prepared_at);
        let due_at = secret.next_rotation_at.into_iter().chain(prepared_at).min().unwrap_or(now);
        let (code, since, cause) = match progress.and_then(|progress| progress.last_fault) {
            Some(fault) => {
                let attempted_at = progress.and_then(|progress| progress.last_attempt_at).unwrap_or(now);
                (Code::RotationFailing, due_at.min(attempted_at), fault.message())
            }
            None if !is_paused && due_at.plus(OVERDUE_AFTER) <= now => (
                Code::RotationOverdue,
                due_at,
                "the leader has not rotated it, and its other problems or its log say why",
            ),
            None => return Ok(None),
        };
        Ok(self.subject(&secret.name)?.map(|subject| {
            let path = subject.name();
            let fix = "Remove the cause. The vault keeps trying, or you can rotate the secret now.";
            Problem::new(code, subject, since, cause, fix).with_command(&["secret", "rotate", &path])
        }))
    }

    /// Returns `None` in a disabled mount, whose secrets are not rotated.
    fn subject(&self, name: &SecretName) -> Result<Option<Subject>, AppError> {
        let mount = match name.mount() {
            None => Some(Mount::default().path().to_owned()),
            Some(MountId::Kv(id)) => self
                .mounts
                .record(&id)?
                .filter(|mount| mount.is_enabled())
                .map(|mount| mount.path.to_string()),
            Some(MountId::Cubbyhole(_)) => None,
        };
        Ok(mount.map(|mount| Subject::Secret { mount, name: name.as_str().to_owned(), key: None }))
    }
}
