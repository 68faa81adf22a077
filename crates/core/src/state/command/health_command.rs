//! The commands that record and silence problems, and record the outcomes of backups.

use minicbor::{Decode, Encode};

use crate::state::table::health::{self, BackupOutcomes, ProblemRecord, SILENCES_MAX, Silence, StoreOutcome};
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};
use crate::time::Timestamp;

/// A node has at most two stores. The others are those of earlier settings.
const STORES_MAX: usize = 8;

/// Variant numbers must never be reused.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum HealthCommand {
    /// Replaces the silence with the same code and subject.
    #[n(0)]
    Silence(#[n(0)] Silence),
    /// Ends the silence with this code and subject. If there is none, it ends all that are [selected](Silence::is_selected_by).
    #[n(1)]
    Unsilence {
        #[n(0)]
        code: String,
        #[n(1)]
        subject: Option<String>,
    },
    #[n(2)]
    RecordDownload(#[n(0)] Timestamp),
    #[n(3)]
    RecordStore(#[n(0)] StoreOutcome),
    /// Has no effect unless it follows the stored revision, so a deposed leader cannot end its successor's problems.
    #[n(4)]
    RecordProblems(#[n(0)] ProblemRecord),
    #[n(9)]
    Credentials(#[n(0)] super::CredentialCommand),
}

impl HealthCommand {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        match self {
            HealthCommand::Silence(new) => {
                let mut silences = health::silences(rows)?;
                silences.retain(|old| {
                    old.is_in_force(now) && (old.code != new.code || old.subject != new.subject)
                });
                if silences.len() >= SILENCES_MAX {
                    return Ok(Refusal::TooManySilences.outcome());
                }
                silences.push(new.clone());
                health::put_silences(rows, &silences)?;
            }
            HealthCommand::Unsilence { code, subject } => {
                let mut silences = health::silences(rows)?;
                silences.retain(|old| old.is_in_force(now));
                let before = silences.len();
                silences.retain(|old| old.code != *code || old.subject != *subject);
                if silences.len() == before {
                    silences.retain(|old| !old.is_selected_by(code, subject.as_deref()));
                }
                health::put_silences(rows, &silences)?;
            }
            HealthCommand::Credentials(command) => command.apply(now, rows)?,
            HealthCommand::RecordDownload(at) => {
                let outcomes = health::backup_outcomes(rows)?;
                let downloaded_at =
                    outcomes.downloaded_at.filter(|known| *known <= now).max(Some(now.min(*at)));
                health::put_backup_outcomes(rows, &BackupOutcomes { downloaded_at, ..outcomes })?;
            }
            HealthCommand::RecordProblems(new) => {
                let stored = health::problem_record(rows, new.node)?.map_or(0, |old| old.revision);
                if stored.checked_add(1) == Some(new.revision) {
                    health::put_problem_record(rows, new)?;
                }
            }
            HealthCommand::RecordStore(new) => {
                let mut outcomes = health::backup_outcomes(rows)?;
                outcomes.stores.retain(|old| old.location != new.location);
                outcomes.stores.push(new.clone());
                outcomes.stores.drain(..outcomes.stores.len().saturating_sub(STORES_MAX));
                health::put_backup_outcomes(rows, &outcomes)?;
            }
        }
        Ok(Effect::Done.outcome())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::state::Command;

    const NOW: Timestamp = Timestamp::from_unix_ms(1);
    const END: Timestamp = Timestamp::from_unix_ms(9);

    fn silence(subject: &str) -> Silence {
        Silence {
            code: "c".to_owned(),
            subject: Some(subject.to_owned()),
            until: Some(END),
            reason: Some("r".to_owned()),
            created_by: "a".to_owned(),
            created_at: NOW,
        }
    }

    #[test]
    fn encoding_is_stable() {
        let store = StoreOutcome {
            location: "l".to_owned(),
            newest_at: Some(NOW),
            failure: Some((END, "f".to_owned())),
        };
        for (command, expected) in [
            (HealthCommand::Silence(silence("s")), "8200818661636173096172616101"),
            (
                HealthCommand::Unsilence { code: "c".to_owned(), subject: Some("s".to_owned()) },
                "82018261636173",
            ),
            (HealthCommand::RecordDownload(NOW), "82028101"),
            (HealthCommand::RecordStore(store), "82038183616c0182096166"),
        ] {
            let command = Command::Health(command);
            assert_eq!(hex::encode(minicbor::to_vec(command).unwrap()), format!("8218a081{expected}"));
        }
    }

    #[test]
    fn problems_are_recorded_only_on_top_of_the_stored_revision() {
        let record =
            |revision, sealed: &[u8]| ProblemRecord { node: Some(2), revision, sealed: sealed.to_vec() };
        let command = Command::Health(HealthCommand::RecordProblems(record(1, b"a")));
        assert_eq!(hex::encode(minicbor::to_vec(command).unwrap()), "8218a0818204818302014161");
        assert_eq!(ProblemRecord::context(Some(2)), b"\x20\x01open_problems\0\0\0\0\0\0\0\x02");

        let mut rows: BTreeMap<Vec<u8>, Vec<u8>> = BTreeMap::new();
        let mut apply = |record| {
            HealthCommand::RecordProblems(record).apply(NOW, &mut rows).unwrap();
            health::problem_records(&rows).unwrap()
        };
        assert_eq!(apply(record(1, b"a")), [record(1, b"a")]);
        assert_eq!(apply(record(1, b"")), [record(1, b"a")]);
        assert_eq!(apply(record(2, b"")), []);
    }

    #[test]
    fn only_silences_in_force_count_towards_the_limit() {
        let mut rows: BTreeMap<Vec<u8>, Vec<u8>> = BTreeMap::new();
        let mut add =
            |subject: &str, now| HealthCommand::Silence(silence(subject)).apply(now, &mut rows).unwrap();
        for number in (0..SILENCES_MAX).chain([0]) {
            assert_eq!(add(&number.to_string(), NOW), Effect::Done.outcome());
        }
        assert_eq!(add("more", NOW), Refusal::TooManySilences.outcome());
        assert_eq!(add("more", END), Effect::Done.outcome());
    }

    #[test]
    fn rewind_does_not_lengthen_a_silence() {
        let created_at = NOW.plus_ms(86_400_000);
        let misdated = Silence { created_at, until: Some(created_at.plus_ms(1)), ..silence("s") };
        assert!(misdated.is_in_force(created_at) && !misdated.is_in_force(NOW));
    }
}
