//! Makes every node erase replaced data from its files.

use std::collections::BTreeSet;

use minicbor::{Decode, Encode};

use crate::state::table::{compaction, restore};
use crate::state::{Effect, Outcome, RowsMut, StateFault};
use crate::wrap::KeyVersion;

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct RequestCompaction {
    /// The master key versions that the proposer found in no live row.
    #[n(0)]
    pub unused: BTreeSet<KeyVersion>,
}

impl RequestCompaction {
    pub(in crate::state) fn apply(&self, rows: &mut dyn RowsMut) -> Result<Outcome, StateFault> {
        compaction::request(rows)?;
        // The proposer has not seen the staged rows.
        if restore::get(rows)?.staging.is_none() {
            let state = compaction::Compaction { unused: self.unused.clone(), ..compaction::get(rows)? };
            compaction::put(rows, &state)?;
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
    use crate::state::command::BeginRestore;
    use crate::time::Timestamp;

    fn request() -> RequestCompaction {
        RequestCompaction { unused: [KeyVersion { key_id: "k".to_owned(), version: Some(2) }].into() }
    }

    #[test]
    fn encoding_is_stable() {
        let command = minicbor::to_vec(Command::RequestCompaction(request())).unwrap();
        assert_eq!(command, b"\x82\x18\x8c\x81\x81\x81\x82\x61k\x02");
        let row = compaction::Compaction {
            requested: 1,
            unused: request().unused,
            known_keys: vec!["j".to_owned()],
        };
        assert_eq!(minicbor::to_vec(row).unwrap(), b"\x83\x01\x81\x82\x61k\x02\x81\x61j");
    }

    #[test]
    fn no_version_is_unused_during_a_restore() {
        let mut rows: BTreeMap<Vec<u8>, Vec<u8>> = BTreeMap::new();
        let begin = BeginRestore { id: [1; 16], prefix: None, revive_tokens: false, is_exact: None };
        assert_eq!(begin.apply(Timestamp::EPOCH, &mut rows).unwrap(), Effect::Done.outcome());
        assert_eq!(request().apply(&mut rows).unwrap(), Effect::Done.outcome());
        let state = compaction::get(&rows).unwrap();
        assert_eq!((state.requested, state.unused.len()), (1, 0));
    }
}
