//! Checks that a watcher received each change once and in order, however often it reconnected.

use std::collections::BTreeSet;

/// A line of a watch that has an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Event {
    pub(crate) name: String,
    pub(crate) version: u64,
    /// The whole line, including its cursor.
    pub(crate) line: String,
}

/// `replay` is a single stream from the watcher's first cursor. `written` has the names and versions of the writes that
/// were acknowledged after that cursor, so that the check does not rest on the change log alone.
pub(crate) fn check(received: &[Event], replay: &[Event], written: &[(String, u64)]) -> Result<(), String> {
    if let Some(at) = (0..received.len().max(replay.len())).find(|at| received.get(*at) != replay.get(*at)) {
        return Err(format!(
            "a watcher's event {at} is {:?} instead of {:?}",
            received.get(at),
            replay.get(at)
        ));
    }
    let mut versions = BTreeSet::new();
    for Event { name, version, line } in received {
        let is_write =
            ["created", "updated", "rotated"].iter().any(|kind| line.contains(&format!(":\"{kind}\"")));
        // An environment or preview that is created again gets a new map.
        let may_return = name.starts_with("shop/") || name.starts_with("review/preview/");
        if may_return && line.contains(r#":"deleted""#) {
            versions.retain(|(known, _)| *known != name);
        }
        // This secret is permanently deleted, after which its versions start again.
        if is_write && name != "large" && !versions.insert((name, version)) {
            return Err(format!("a watcher received version {version} of {name} twice"));
        }
    }
    match written.iter().find(|(name, version)| !versions.contains(&(name, version))) {
        Some((name, version)) => Err(format!("a watcher missed version {version} of {name}")),
        None => Ok(()),
    }
}

#[test]
fn finds_missing_and_repeated_events() {
    let event = |version| Event { name: "a".to_owned(), version, line: r#"{"event":"updated"}"#.to_owned() };
    let all = [event(1), event(2)];
    let written = [("a".to_owned(), 2)];
    assert_eq!(check(&all, &all, &written), Ok(()));
    assert!(check(&all[1..], &all, &written).unwrap_err().contains("event 0"));
    assert!(check(&all[..1], &all[..1], &written).unwrap_err().contains("missed"));
    let twice = [event(2), event(2)];
    assert!(check(&twice, &twice, &written).unwrap_err().contains("twice"));
}

#[test]
fn an_environment_or_preview_starts_again_only_after_its_deletion() {
    for name in ["shop/e0", "review/preview/one"] {
        let event =
            |kind| Event { name: name.to_owned(), version: 1, line: format!(r#"{{"event":"{kind}"}}"#) };
        let again = ["created", "deleted", "created"].map(event);
        assert_eq!(check(&again, &again, &[]), Ok(()));
        let twice = ["created", "created"].map(event);
        assert!(check(&twice, &twice, &[]).unwrap_err().contains("twice"));
    }
}
