//! Writes changes of rights before they are made, and withdraws those that then fail.

use hyperion_vault_core::state::ReserveUse;
use hyperion_vault_core::state::rights::{Kind, RightsChange};

use super::{AuditContext, Completion};
use crate::reserve::ORDINARY_FLOOR_BYTES;
use crate::rights::{SECRETS_BESIDE_RIGHTS_MAX, split};
use crate::{AccessEffect, AuditError, Event, Outcome, RightsRecord};

/// Below this much free space, the revocation of many tokens does not list them.
const LISTING_FLOOR_BYTES: u64 = 4 * ORDINARY_FLOOR_BYTES;

/// The changes that are in the log, but are not known to have been made.
#[derive(Default)]
pub(super) struct Announced {
    /// One for each record.
    parts: Vec<Vec<RightsRecord>>,
    is_refused: bool,
}

impl Announced {
    pub(super) fn is_open(&self) -> bool {
        !self.parts.is_empty()
    }
}

impl AuditContext {
    /// Declares that the recorded change was made, so that a later failure of the operation does not withdraw it.
    /// A step of access gets a second record, which proves that it was applied.
    pub fn confirm_rights(&mut self) {
        self.announced = Announced::default();
        if let Some(access) = self.event.access.as_mut().filter(|it| !it.step.is_empty() && !it.applied) {
            access.applied = true;
            self.has_unrecorded_fields = true;
        }
    }

    /// Declares that the recorded change was certainly not made.
    pub fn refuse_rights(&mut self) {
        self.announced.is_refused = true;
    }

    /// `is_covered` means that the operation already has its record, and only the changes are new.
    pub(super) async fn announce_rights(
        &mut self,
        end: Completion,
        changes: Vec<RightsChange>,
        mut is_covered: bool,
    ) -> Result<(), AuditError> {
        if self.lacks_room_for(&changes) {
            let was_noted =
                self.event.detail.replace("disk nearly full: revoked tokens not listed").is_some();
            return if is_covered && was_noted { Ok(()) } else { self.record(end).await };
        }
        // Until the last part is written, the change is not proposed.
        self.announced.is_refused = true;
        for part in split(changes) {
            self.write_part(end, part.clone(), is_covered).await?;
            self.announced.parts.push(part);
            is_covered = true;
        }
        self.announced.is_refused = false;
        Ok(())
    }

    /// Revoking tokens in bulk is a way out of a full disk, which their list must not block.
    fn lacks_room_for(&self, changes: &[RightsChange]) -> bool {
        self.claim.change == Some(ReserveUse::Removal)
            && self.log.free_bytes() < LISTING_FLOOR_BYTES
            && changes.len() > 1
            && changes.iter().all(|change| matches!(change.holder.kind, Kind::Session | Kind::ServiceToken))
    }

    /// Withdraws the announced changes of an operation that goes on, and that then needs a new record.
    pub(super) async fn withdraw_rights(&mut self) -> Result<(), AuditError> {
        let Announced { parts, is_refused } = std::mem::take(&mut self.announced);
        let outcome = if is_refused { Outcome::Conflict } else { Outcome::Unavailable };
        let end = Completion { status: None, outcome };
        for part in parts {
            self.write_part(end, part, true).await?;
        }
        self.recorded = Some((end, self.event.version));
        Ok(())
    }

    /// Records the final outcome of an operation whose announced changes were not confirmed.
    pub(super) async fn finish_without_rights(&mut self, end: Completion) -> Result<(), AuditError> {
        if end.outcome == Outcome::Ok {
            self.withdraw_rights().await?;
            return self.record(end).await;
        }
        for (index, part) in std::mem::take(&mut self.announced).parts.into_iter().enumerate() {
            self.write_part(end, part, index > 0).await?;
        }
        Ok(())
    }

    async fn write_part(
        &mut self,
        end: Completion,
        rights: Vec<RightsRecord>,
        is_covered: bool,
    ) -> Result<(), AuditError> {
        if !is_covered {
            if self.event.secrets.len() <= SECRETS_BESIDE_RIGHTS_MAX && self.event.certificate.is_none() {
                self.event.rights = rights;
                return self.record(end).await;
            }
            self.record(end).await?;
        }
        // The access record must not count the operation again.
        let event = Event {
            effect: Some(AccessEffect::Undisclosed),
            secrets: Vec::new(),
            certificate: None,
            status: end.status,
            outcome: end.outcome,
            rights,
            ..self.event.clone()
        };
        let floor_bytes = self.claim.floor_bytes(&event, true);
        self.log.append_above(event, floor_bytes).await.map(drop)
    }
}
