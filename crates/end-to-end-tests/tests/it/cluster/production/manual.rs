//! The manual's limits on how long requests may fail. They are read from its text, so that the two cannot differ.

use std::time::Duration;

use crate::docs::document;

/// From the end of a KMS outage until every request succeeds again.
pub(super) fn kms_recovery() -> Duration {
    seconds_before("docs/operations/key-management.md", "s of the end of an outage")
}

/// From one node's loss of the KMS until no client is on that node. Under load, its first call fails at once.
pub(super) fn kms_failover() -> Duration {
    seconds_before("docs/operations/operating-a-node.md", "s after its first failed call")
}

/// From the crash of the leader until writes succeed again.
pub(super) fn election() -> Duration {
    seconds_after("docs/operations/operating-a-node.md", "writes until the election, for up to")
}

/// From a node's loss of its peers until no client is on that node.
pub(super) fn partition() -> Duration {
    seconds_after(
        "docs/operations/operating-a-node.md",
        "cut off from its peers | Those that reach it, for up to",
    )
}

/// From a node's first blocked write until no client is on that node.
pub(super) fn hung_disk() -> Duration {
    seconds_before("docs/operations/operating-a-node.md", "s from its first blocked write")
}

fn seconds_before(page: &str, phrase: &str) -> Duration {
    seconds(split(page, phrase).0.split_whitespace().last())
}

fn seconds_after(page: &str, phrase: &str) -> Duration {
    seconds(split(page, phrase).1.split_whitespace().next())
}

fn split(page: &str, phrase: &str) -> (String, String) {
    let text = document(page).replace('\n', " ");
    let (before, after) =
        text.split_once(phrase).unwrap_or_else(|| panic!("{page} no longer says {phrase:?}"));
    (before.to_owned(), after.to_owned())
}

fn seconds(word: Option<&str>) -> Duration {
    Duration::from_secs(word.unwrap().parse().unwrap())
}

#[test]
fn states_every_limit() {
    assert!(
        [kms_recovery(), kms_failover(), election(), partition(), hung_disk()]
            .iter()
            .all(|limit| !limit.is_zero())
    );
}
