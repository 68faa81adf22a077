//! The commands of secrets engines, which need at least feature level 13.

use minicbor::{Decode, Encode};

use super::{ChangeEngineRows, EnableEngine, QueueRevocations, ReleaseLeases, SetEnginePause};
use crate::state::{Outcome, RowsMut, StateFault};
use crate::time::Timestamp;

/// Variant numbers must never be reused.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum EngineCommand {
    #[n(0)]
    Enable(#[n(0)] Box<EnableEngine>),
    #[n(1)]
    ChangeRows(#[n(0)] ChangeEngineRows),
    #[n(2)]
    ReleaseLeases(#[n(0)] ReleaseLeases),
    #[n(3)]
    SetPause(#[n(0)] SetEnginePause),
    #[n(4)]
    QueueRevocations(#[n(0)] QueueRevocations),
    /// Applied like `ChangeRows`.
    #[n(110)]
    ChangeRowsFor(#[n(0)] RowPurpose, #[n(1)] ChangeEngineRows),
}

/// What a route declares about its transactions. It decides their use of a nearly full disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum RowPurpose {
    #[n(0)]
    Removal,
    #[n(1)]
    Upkeep,
    /// Removes access by adding rows, at most once for each certificate.
    #[n(2)]
    Revocation,
}

impl EngineCommand {
    #[must_use]
    pub fn change_rows(purpose: Option<RowPurpose>, change: ChangeEngineRows) -> EngineCommand {
        match purpose {
            Some(purpose) => EngineCommand::ChangeRowsFor(purpose, change),
            None => EngineCommand::ChangeRows(change),
        }
    }

    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        match self {
            EngineCommand::Enable(command) => command.apply(now, rows),
            EngineCommand::ChangeRows(command) | EngineCommand::ChangeRowsFor(_, command) => {
                command.apply(now, rows)
            }
            EngineCommand::ReleaseLeases(command) => command.apply(now, rows),
            EngineCommand::QueueRevocations(command) => command.apply(now, rows),
            EngineCommand::SetPause(command) => command.apply(now, rows),
        }
    }
}
