//! What this node's calls and probes have shown, and when to probe next.

use std::collections::BTreeMap;
use std::time::Duration;

use hyperion_vault_backoff::Backoff;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_engine::CallOutcome;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Above this, successes are forgotten.
const ENTRIES_MAX: usize = 16_384;
const OUTAGE_PAUSES: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(15));
/// A service may lock an account after a few failed logins.
const REFUSAL_PAUSES: Backoff = Backoff::new(Duration::from_secs(30), Duration::from_secs(900));

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    /// Reaching a service and logging in to it.
    Connection,
    /// A use of a connection that no probe can repeat, such as creating an account for a role.
    Operation,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum State {
    /// No call has been conclusive.
    Unknown,
    /// It was failing before this node started.
    Inherited,
    Working,
    Failing(String),
    /// It has failed, but is no longer listed: a peer has succeeded, or its connection is the cause.
    Dismissed,
}

impl State {
    pub(super) fn is_open(&self) -> bool {
        matches!(self, State::Inherited | State::Failing(_))
    }
}

#[derive(Clone)]
pub(super) struct Entry<Id> {
    pub state: State,
    /// When `state` was last set.
    pub at: Timestamp,
    /// Counts how often it was set, which shows that a call has overtaken a probe.
    pub updates: u64,
    /// For an operation, the connection whose next probe may explain its failure.
    suspect: Option<Id>,
    probe_at: Option<Instant>,
    failed_probes: u32,
    /// `failed_probes` when a peer's success last ended a pause.
    hastened_after: Option<u32>,
    probed_revision: Option<u64>,
}

impl<Id> Entry<Id> {
    fn set(&mut self, state: State, at: Timestamp) {
        self.state = state;
        self.at = at;
        self.updates += 1;
    }

    pub(super) fn awaits_probe(&self) -> bool {
        self.probe_at.is_some()
    }

    /// An edit of the connection ends the pause.
    pub(super) fn is_probe_due(&self, revision: u64) -> bool {
        self.probe_at.is_some_and(|at| at <= Instant::now() || self.probed_revision != Some(revision))
    }
}

/// The entry of a connection when its probe began.
#[derive(Clone, Copy)]
pub(super) struct Probe {
    pub updates: u64,
    pub revision: u64,
}

type Entries<Id> = BTreeMap<(Kind, Id), Entry<Id>>;

pub(crate) struct Calls<Id>(Mutex<Entries<Id>>);

impl<Id: Clone + Ord> Calls<Id> {
    pub(crate) fn new() -> Self {
        Calls(Mutex::default())
    }

    pub(crate) fn record(
        &self,
        connection: &Id,
        operation: Option<&Id>,
        outcome: CallOutcome,
        at: Timestamp,
    ) {
        let entries = &mut *self.0.lock();
        let Some(own) = entry(entries, Kind::Connection, connection) else { return };
        let was_failing = own.state.is_open();
        let is_success = matches!(outcome, CallOutcome::Worked | CallOutcome::WorkedInPart);
        // The first result that contradicts the state is checked at once.
        if is_success == was_failing {
            own.probe_at = Some(Instant::now());
        }
        let state = match outcome {
            CallOutcome::Unavailable(cause) | CallOutcome::LoginRefused(cause) => {
                return own.set(State::Failing(cause), at);
            }
            CallOutcome::Failed(_) if was_failing => return,
            CallOutcome::Failed(cause) => State::Failing(cause),
            CallOutcome::WorkedInPart => State::Working,
            CallOutcome::Worked => {
                own.set(State::Working, at);
                State::Working
            }
        };
        let Some(operation) = operation.and_then(|id| entry(entries, Kind::Operation, id)) else { return };
        if is_success || !operation.state.is_open() {
            operation.suspect = (!is_success).then(|| connection.clone());
        }
        operation.set(state, at);
    }

    /// Returns a number that changes with each successful call, or `None` unless the connection works.
    pub(crate) fn last_success(&self, connection: &Id) -> Option<u64> {
        let entries = self.0.lock();
        let own = entries.get(&(Kind::Connection, connection.clone()))?;
        (own.state == State::Working).then_some(own.updates)
    }

    /// Takes note that the connection's own credential works. A failing connection still has to pass a probe.
    pub(crate) fn record_accepted_credential(&self, connection: &Id, at: Timestamp) {
        let entries = &mut *self.0.lock();
        let Some(own) = entry(entries, Kind::Connection, connection) else { return };
        if own.state.is_open() {
            own.probe_at = Some(Instant::now());
        } else {
            own.set(State::Working, at);
        }
    }

    /// `outcome` is `None` if the probe could not be made.
    pub(super) fn record_probe(
        &self,
        connection: &Id,
        probe: Probe,
        outcome: Option<CallOutcome>,
        at: Timestamp,
    ) {
        let entries = &mut *self.0.lock();
        let Some(own) = entries.get_mut(&(Kind::Connection, connection.clone())) else { return };
        let (state, pauses) = match outcome {
            None => (None, OUTAGE_PAUSES),
            Some(CallOutcome::Worked | CallOutcome::WorkedInPart) => (Some(State::Working), OUTAGE_PAUSES),
            Some(CallOutcome::LoginRefused(cause)) => (Some(State::Failing(cause)), REFUSAL_PAUSES),
            Some(CallOutcome::Unavailable(cause) | CallOutcome::Failed(cause)) => {
                (Some(State::Failing(cause)), OUTAGE_PAUSES)
            }
        };
        if let Some(state) = state.clone().filter(|_| own.updates == probe.updates) {
            own.set(state, at);
        }
        let continues = state.is_none() || own.state.is_open();
        own.failed_probes = if continues { own.failed_probes.saturating_add(1) } else { 0 };
        own.probe_at = continues.then(|| Instant::now() + pauses.pause(own.failed_probes));
        own.hastened_after = own.hastened_after.filter(|_| continues);
        own.probed_revision = Some(probe.revision);
        let Some(state) = state else { return };
        for operation in entries.values_mut().filter(|entry| entry.suspect.as_ref() == Some(connection)) {
            operation.suspect = None;
            if state.is_open() {
                operation.set(State::Dismissed, at);
            }
        }
    }

    /// Takes over a problem from before this node's start. Returns whether there is still no newer evidence.
    pub(super) fn inherit(&self, kind: Kind, id: &Id, at: Timestamp) -> bool {
        let entries = &mut *self.0.lock();
        let Some(entry) = entry(entries, kind, id) else { return true };
        if entry.state == State::Unknown {
            entry.set(State::Inherited, at);
            entry.probe_at = (kind == Kind::Connection).then(Instant::now);
        }
        entry.state == State::Inherited
    }

    /// Ends the failure of an operation that has succeeded on a peer since, unless this node's connection is in doubt.
    pub(super) fn record_peer_success(&self, operation: &Id, at: Timestamp) {
        let mut entries = self.0.lock();
        let entry = entries.get_mut(&(Kind::Operation, operation.clone()));
        if let Some(entry) = entry.filter(|entry| entry.at < at && entry.suspect.is_none()) {
            entry.set(State::Dismissed, at);
        }
    }

    /// Probes a connection that has worked on a peer since it failed here. This ends only every second pause, because the
    /// service may refuse this node alone.
    pub(super) fn hasten_probe(&self, connection: &Id, worked_at: Timestamp) {
        let mut entries = self.0.lock();
        let Some(own) = entries.get_mut(&(Kind::Connection, connection.clone())) else { return };
        if own.at < worked_at
            && own.hastened_after.is_none_or(|count| own.failed_probes > count.saturating_add(1))
        {
            own.hastened_after = Some(own.failed_probes);
            own.probe_at = Some(Instant::now());
        }
    }

    pub(super) fn forget(&self, kind: Kind, id: &Id) {
        self.0
            .lock()
            .retain(|key, entry| (key.0, &key.1) != (kind, id) && entry.suspect.as_ref() != Some(id));
    }

    pub(super) fn select(&self, kind: Kind, selects: impl Fn(&Entry<Id>) -> bool) -> Vec<(Id, Entry<Id>)> {
        let entries = self.0.lock();
        let selected = entries.iter().filter(|(key, entry)| key.0 == kind && selects(entry));
        selected.map(|((_, id), entry)| (id.clone(), entry.clone())).collect()
    }
}

/// Returns `None` if there is no room for another.
fn entry<'a, Id: Clone + Ord>(
    entries: &'a mut Entries<Id>,
    kind: Kind,
    id: &Id,
) -> Option<&'a mut Entry<Id>> {
    let key = (kind, id.clone());
    if entries.len() >= ENTRIES_MAX {
        entries.retain(|_, entry| entry.state.is_open() || entry.awaits_probe());
    }
    if entries.len() >= ENTRIES_MAX {
        return entries.get_mut(&key);
    }
    Some(entries.entry(key).or_insert(Entry {
        state: State::Unknown,
        at: Timestamp::EPOCH,
        updates: 0,
        suspect: None,
        probe_at: None,
        failed_probes: 0,
        hastened_after: None,
        probed_revision: None,
    }))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use CallOutcome::{Failed, LoginRefused, Unavailable, Worked, WorkedInPart};

    use super::*;

    const NOW: Timestamp = Timestamp::from_unix_ms(5);
    const LATER: Timestamp = Timestamp::from_unix_ms(6);

    impl Calls<&'static str> {
        fn call(&self, outcome: CallOutcome) {
            self.record(&"db", Some(&"role"), outcome, NOW);
        }

        fn due(&self, revision: u64) -> Option<Probe> {
            let (_, entry) = self.select(Kind::Connection, |entry| entry.is_probe_due(revision)).pop()?;
            Some(Probe { updates: entry.updates, revision })
        }

        fn probe(&self, outcome: CallOutcome) {
            self.record_probe(&"db", self.due(1).unwrap(), Some(outcome), NOW);
        }

        fn open(&self) -> String {
            let open = [Kind::Connection, Kind::Operation]
                .map(|kind| self.select(kind, |entry| entry.state.is_open()));
            Vec::from_iter(open.iter().flatten().map(|(id, _)| *id)).join(" ")
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_later_success_of_a_peer_ends_a_pause_but_not_the_next() {
        let calls = Calls::new();
        calls.call(LoginRefused(String::new()));
        calls.probe(LoginRefused(String::new()));
        calls.hasten_probe(&"db", NOW);
        assert!(calls.due(1).is_none());
        calls.hasten_probe(&"db", LATER);
        calls.probe(LoginRefused(String::new()));
        calls.hasten_probe(&"db", LATER);
        assert!(calls.due(1).is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn a_probe_decides_between_the_connection_and_the_operation() {
        let calls = Calls::new();
        calls.call(Failed(String::new()));
        calls.record_peer_success(&"role", LATER);
        assert_eq!(calls.open(), "role");
        calls.probe(Unavailable(String::new()));
        calls.call(WorkedInPart);
        assert_eq!(calls.open(), "db");
        calls.probe(Worked);
        assert_eq!(calls.open(), "");

        calls.call(Failed(String::new()));
        calls.probe(Worked);
        assert!(calls.due(2).is_none());
        calls.call(Failed(String::new()));
        calls.probe(Unavailable(String::new()));
        calls.record_peer_success(&"role", NOW);
        assert_eq!(calls.open(), "db role");
        calls.record_peer_success(&"role", LATER);
        assert_eq!(calls.open(), "db");
    }

    #[tokio::test(start_paused = true)]
    async fn a_refused_login_is_repeated_rarely_unless_it_is_edited() {
        let calls = Calls::new();
        assert!(calls.inherit(Kind::Connection, &"db", NOW));
        calls.probe(LoginRefused(String::new()));
        calls.call(LoginRefused(String::new()));
        tokio::time::advance(Duration::from_secs(29)).await;
        assert!(calls.due(1).is_none() && calls.due(2).is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn neither_a_slow_probe_nor_an_old_problem_overrides_a_call() {
        let calls = Calls::new();
        calls.call(Unavailable(String::new()));
        let probe = calls.due(1).unwrap();
        calls.call(Worked);
        calls.record_probe(&"db", probe, Some(Unavailable(String::new())), NOW);
        assert!(!calls.inherit(Kind::Connection, &"db", NOW));
        assert_eq!(calls.open(), "");
    }
}
