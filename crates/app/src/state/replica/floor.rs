//! The floor of feature levels, which every use case assumes. Below it, a node replicates, but serves only what an admin
//! needs to start, upgrade or remove the members that hold the cluster back.

use hyperion_vault_core::shell::ShellCommand;
use hyperion_vault_core::state::{Command, FEATURE_FLOOR, StateFault};
use tokio::time::{Instant, sleep};

use super::{LEVEL_POLL_INTERVAL, LEVEL_WAIT_MAX, Replica};
use crate::error::{AppError, Unavailability};
use crate::ports::MemberStatus;

const RISING: &str = "this node is waiting for the cluster's feature level to rise; retry in a moment";

impl Replica {
    /// Whether this node has applied the rise to the floor. From then on, the call is one atomic load.
    pub fn has_floor(&self) -> Result<bool, StateFault> {
        self.has_level(FEATURE_FLOOR)
    }

    /// Waits briefly if no member holds the level back, because the leader is then about to raise it.
    pub async fn wait_for_floor(&self) -> Result<(), StateFault> {
        let until = Instant::now() + LEVEL_WAIT_MAX;
        while !self.has_floor()? && self.awaited_members().is_empty() && Instant::now() < until {
            sleep(LEVEL_POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// # Errors
    /// [`AppError::Unavailable`] below the floor, naming the members that hold the level back.
    pub fn check_floor(&self) -> Result<(), AppError> {
        if self.has_floor()? {
            return Ok(());
        }
        let awaited = Vec::from_iter(self.awaited_members().iter().map(describe));
        if awaited.is_empty() {
            return Err(AppError::unavailable(RISING, "below the floor"));
        }
        let message = format!(
            "the vault serves once every member has reported feature level {FEATURE_FLOOR} or later, and until then \
             only admins can log in: {}",
            awaited.join("; ")
        );
        Err(AppError::unavailable_because(Unavailability::Members, message, "below the floor"))
    }

    /// Whether all members are running, and some have yet to be restarted with a newer release.
    #[must_use]
    pub fn awaits_only_upgrades(&self) -> bool {
        let awaited = self.awaited_members();
        !awaited.is_empty() && awaited.iter().all(|member| member.reachable)
    }

    /// Refuses a command that a member from below the floor might apply differently, and waits briefly for its level.
    pub(super) async fn wait_for_support(&self, command: &Command) -> Result<(), AppError> {
        if !self.has_floor()? && !command.is_allowed_below_floor() {
            self.wait_for_floor().await?;
            self.check_floor()?;
        }
        self.wait_for_level(command.level()).await
    }

    fn awaited_members(&self) -> Vec<MemberStatus> {
        let mut members = self.consensus.members();
        members.retain(|member| {
            !member.reachable || member.feature_level.is_some_and(|level| level < FEATURE_FLOOR)
        });
        members
    }
}

fn describe(member: &MemberStatus) -> String {
    let id = member.node_id;
    if member.reachable {
        format!("node {id} runs an older release, so upgrade it")
    } else {
        let remove = ShellCommand::new("cluster remove").arg(id);
        format!("node {id} does not respond, so start it with this release, or remove it with `{remove}`")
    }
}
