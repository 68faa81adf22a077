//! The commands that record which restored credentials have been tried.

use minicbor::{Decode, Encode};

use crate::state::table::credential_checks::{self, Coverage, CredentialCheck, CredentialId};
use crate::state::table::restore::{self, RestoreId};
use crate::state::{RowsMut, StateFault};
use crate::time::Timestamp;

/// It has no effect if another restore than `restore` is the latest by then.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct CredentialCommand {
    #[cbor(n(0), with = "minicbor::bytes")]
    pub restore: Option<RestoreId>,
    #[n(1)]
    pub step: CredentialStep,
}

/// Variant numbers must never be reused.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum CredentialStep {
    /// Adds credentials to try, unless another node has already finished the list.
    #[n(0)]
    List {
        #[cbor(n(0), with = "minicbor::bytes")]
        lineage: [u8; 16],
        #[n(1)]
        ids: Vec<CredentialId>,
        #[n(2)]
        is_last: bool,
    },
    /// The service has rejected this revision of the credential, or does not let the vault test it.
    #[n(1)]
    Tried {
        #[n(0)]
        id: CredentialId,
        #[n(1)]
        revision: u64,
        #[n(2)]
        is_rejected: bool,
    },
    /// The credential works, or no longer exists.
    #[n(2)]
    Clear(#[n(0)] CredentialId),
}

impl CredentialCommand {
    pub(super) fn apply(&self, now: Timestamp, rows: &mut dyn RowsMut) -> Result<(), StateFault> {
        if credential_checks::last_restore(rows)? != self.restore {
            return Ok(());
        }
        match &self.step {
            CredentialStep::List { lineage, ids, is_last } => {
                let coverage = Coverage { lineage: *lineage, restore: self.restore };
                let covered = credential_checks::coverage(rows)?;
                if covered == Some(coverage) {
                    return Ok(());
                }
                // After an upgrade, the restore may be long ago. A recovery has no date in the state.
                let is_recovery = covered.is_some_and(|covered| covered.lineage != *lineage);
                let since =
                    restore::get(rows)?.last.filter(|_| !is_recovery).map_or(now, |last| last.at.min(now));
                ids.iter().try_for_each(|id| credential_checks::doubt(rows, id.clone(), since))?;
                if *is_last { credential_checks::put_coverage(rows, &coverage) } else { Ok(()) }
            }
            CredentialStep::Tried { id, revision, is_rejected } => {
                let Some(check) = credential_checks::get(rows, id)? else { return Ok(()) };
                let is_rejected = check.is_rejected || *is_rejected;
                credential_checks::put(
                    rows,
                    &CredentialCheck { is_rejected, tried: Some(*revision), ..check },
                )
            }
            CredentialStep::Clear(id) => credential_checks::remove(rows, id),
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::name::{SecretName, TokenName};
    use crate::state::Command;
    use crate::state::command::HealthCommand;

    const NOW: Timestamp = Timestamp::from_unix_ms(1);

    fn role() -> CredentialId {
        CredentialId::Engine([7; 16], 3, "a".to_owned())
    }

    fn list(lineage: u8) -> CredentialStep {
        CredentialStep::List { lineage: [lineage; 16], ids: vec![role()], is_last: true }
    }

    fn rejection() -> CredentialStep {
        CredentialStep::Tried { id: role(), revision: 5, is_rejected: true }
    }

    /// Abbreviates the byte string of 16 sevens as `ID`.
    fn encoded(value: impl Encode<()>) -> String {
        hex::encode(minicbor::to_vec(value).unwrap()).replace(&format!("50{}", "07".repeat(16)), "ID")
    }

    #[test]
    fn encoding_is_stable() {
        let secret = CredentialId::Secret(SecretName::parse("a").unwrap(), [7; 16]);
        for (step, expected) in [
            (list(7), "820083ID81820183ID036161f5"),
            (rejection(), "820183820183ID03616105f5"),
            (CredentialStep::Clear(secret), "8202818200826161ID"),
        ] {
            let command = Command::Health(HealthCommand::Credentials(CredentialCommand {
                restore: Some([7; 16]),
                step,
            }));
            assert_eq!(encoded(command), format!("8218a08182098182ID{expected}"));
        }
        let check = CredentialCheck { id: role(), since: NOW, is_rejected: true, tried: Some(5) };
        assert_eq!(encoded(check), "84820183ID03616101f505");
        assert_eq!(encoded(Coverage { lineage: [7; 16], restore: Some([7; 16]) }), "82IDID");
    }

    #[test]
    fn a_check_dates_from_its_restore_or_recovery() {
        let mut rows: BTreeMap<Vec<u8>, Vec<u8>> = BTreeMap::new();
        let last = Some(restore::EndedRestore { id: [9; 16], at: NOW, by: TokenName::parse("a").unwrap() });
        restore::put(&mut rows, &restore::Restore { last, ..Default::default() }).unwrap();
        let later = NOW.plus_ms(5);
        for (lineage, since) in [(1, NOW), (2, later)] {
            CredentialCommand { restore: Some([9; 16]), step: list(lineage) }
                .apply(later, &mut rows)
                .unwrap();
            assert_eq!(credential_checks::get(&rows, &role()).unwrap().unwrap().since, since);
        }
    }

    #[test]
    fn late_and_repeated_steps_undo_nothing() {
        let mut rows: BTreeMap<Vec<u8>, Vec<u8>> = BTreeMap::new();
        let mut apply = |restore, step| {
            CredentialCommand { restore, step }.apply(NOW, &mut rows).unwrap();
            credential_checks::get(&rows, &role()).unwrap().map(|check| (check.is_rejected, check.tried))
        };
        assert_eq!(apply(None, list(1)), Some((false, None)));
        assert_eq!(apply(None, rejection()), Some((true, Some(5))));
        assert_eq!(apply(None, list(1)), Some((true, Some(5))));
        assert_eq!(apply(None, list(2)), Some((true, None)));
        assert_eq!(apply(Some([9; 16]), CredentialStep::Clear(role())), Some((true, None)));
        assert_eq!(apply(None, CredentialStep::Clear(role())), None);
        assert_eq!(apply(None, rejection()), None);
    }
}
