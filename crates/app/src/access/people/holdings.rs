//! The credentials that a person holds, directly or through other credentials, and since when.
//!
//! Records arrive newest first and from several nodes. So each new holding asks for another search, and the order of two
//! records counts only where the clocks leave no doubt.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_audit::{Action, Actor, Record};
use hyperion_vault_core::service_token::Accessor;
use hyperion_vault_core::time::{Seconds, Timestamp};

use super::exposure::WRITE_DELAY_MAX;
use crate::access::logins::{Fingerprint, Handled};

/// The largest difference between the clocks of two nodes that cannot hide a credential.
const SKEW_MAX: Seconds = Seconds::new(60);
const CREDENTIALS_MAX: usize = 500_000;

/// The position of a record in the logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Stamp {
    pub time: Timestamp,
    node: u64,
    seq: u64,
}

impl Stamp {
    const NOW: Stamp = Stamp { time: Timestamp::from_unix_ms(u64::MAX), node: u64::MAX, seq: 0 };

    pub(super) fn of(record: &Record) -> Stamp {
        Stamp { time: record.time, node: record.node, seq: record.seq }
    }

    /// Whether it is certain that this came first.
    fn precedes(self, other: Stamp) -> bool {
        if self.node == other.node { self.seq < other.seq } else { other.time.since(self.time) > SKEW_MAX }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Credential {
    /// A name or an accessor. The records of a login token in the web UI have only `METHOD/NAME`, which is held too.
    Token(String),
    /// An accessor.
    SecretId(String),
    /// The full path of a user, a role ID or a configuration.
    Setting(String),
}

impl Credential {
    /// The [ID](super::Item::id) of its item.
    pub(super) fn id(&self) -> String {
        match self {
            Credential::Token(name) => format!("token:{name}"),
            Credential::SecretId(accessor) => format!("secret-id:{accessor}"),
            Credential::Setting(path) => path.clone(),
        }
    }

    /// Returns the `METHOD/NAME` as which a password or role ID logs in.
    pub(super) fn login(&self) -> Option<String> {
        let Credential::Setting(path) = self else { return None };
        let path = path.strip_prefix("/auth/")?;
        let (method, name) =
            path.split_once("/users/").or_else(|| path.strip_suffix("/role-id")?.rsplit_once("/role/"))?;
        Some(format!("{method}/{name}"))
    }

    /// Returns what the records of its uses contain.
    fn search_key(&self) -> Option<String> {
        match self {
            Credential::Token(name) => Some(Actor::Token(name.clone()).into_text()),
            Credential::SecretId(accessor) => Some(accessor.clone()),
            Credential::Setting(_) => self.login(),
        }
    }
}

/// One occasion on which they got a credential.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Holding {
    pub at: Stamp,
    /// False if it more likely is someone else's, or may have been replaced.
    pub is_certain: bool,
    pub fingerprint: Option<Fingerprint>,
    /// For a login token, the credential of the login.
    pub source: Option<Credential>,
}

/// Asks for the records that involve any of `keys`.
pub(super) struct Search {
    pub keys: BTreeSet<String>,
    pub since: Timestamp,
    pub is_certain: bool,
}

#[derive(Default)]
pub(super) struct Holdings {
    held: BTreeMap<Credential, Vec<Holding>>,
    /// When anyone issued each named token, or wrote each setting.
    writes: BTreeMap<Credential, Vec<(Stamp, Option<Fingerprint>)>>,
    /// The last time that each user changed their own password.
    changes: BTreeMap<String, Stamp>,
    restores: Vec<Stamp>,
    /// Since when to search for each key, by whether its credential is certain.
    pending: BTreeMap<(bool, String), Timestamp>,
}

/// A sign-in with a token has its holder as the name, and a login has the new token.
pub(super) fn is_login(record: &Record) -> bool {
    matches!(record.action, Action::LogIn | Action::SessionBegin)
        && record.actor.contains('/')
        && record.name.as_deref().and_then(Accessor::parse).is_some()
}

impl Holdings {
    pub(super) fn is_full(&self) -> bool {
        self.held.len() >= CREDENTIALS_MAX
    }

    pub(super) fn has_any(&self) -> bool {
        !self.pending.is_empty() || !self.held.is_empty()
    }

    pub(super) fn search_for(&mut self, key: String, since: Timestamp, is_certain: bool) {
        let since = Timestamp::from_unix_ms(since.as_unix_ms().saturating_sub(SKEW_MAX.get() * 1_000));
        let earliest = self.pending.entry((is_certain, key)).or_insert(since);
        *earliest = since.min(*earliest);
    }

    pub(super) fn next_search(&mut self, keys_max: usize) -> Option<Search> {
        let ((is_certain, key), since) = self.pending.pop_last()?;
        let mut search = Search { keys: [key].into(), since, is_certain };
        while let Some(next) = self
            .pending
            .last_entry()
            .filter(|next| next.key().0 == is_certain && search.keys.len() < keys_max)
        {
            let ((_, key), since) = next.remove_entry();
            search.keys.insert(key);
            search.since = since.min(search.since);
        }
        Some(search)
    }

    pub(super) fn hold_all(&mut self, credentials: impl IntoIterator<Item = Credential>, holding: &Holding) {
        for credential in credentials {
            let key = credential.search_key();
            let is_certain = holding.is_certain && !matches!(credential, Credential::Setting(_));
            if self.hold(credential, holding.clone())
                && let Some(key) = key
            {
                self.search_for(key, holding.at.time, is_certain);
            }
        }
    }

    /// Holds the token of a login if they hold its credential. A password or role ID is usually used by its owner.
    pub(super) fn note_login(&mut self, record: &Record) {
        let at = Stamp::of(record);
        let Some(((method, name), accessor)) = record.actor.rsplit_once('/').zip(record.name.clone()) else {
            return;
        };
        let candidates = match record.secrets.first() {
            Some(secret_id) => vec![Credential::SecretId(secret_id.name.clone())],
            None => [format!("/auth/{method}/users/{name}"), format!("/auth/{method}/role/{name}/role-id")]
                .map(Credential::Setting)
                .into(),
        };
        let Some((found, source)) =
            candidates.into_iter().find_map(|source| Some((self.at(&source, at)?, source)))
        else {
            return;
        };
        let is_certain = found.is_certain && matches!(source, Credential::SecretId(_));
        let holding = Holding { at, is_certain, fingerprint: None, source: Some(source) };
        // The records of all its tokens name the login, so one key finds them.
        if self.hold(Credential::Token(accessor), holding.clone()) {
            self.search_for(record.actor.clone(), at.time, is_certain);
        }
        let sessions = self.held.entry(Credential::Token(record.actor.clone())).or_default();
        if sessions.first().is_none_or(|first| at < first.at) {
            *sessions = vec![Holding { is_certain: false, ..holding }];
        }
    }

    /// `settings` is what the record says about the credentials of an auth method.
    pub(super) fn note_replacement(&mut self, record: &Record, settings: Vec<Handled>) {
        let at = Stamp::of(record);
        let name = record.name.clone().unwrap_or_default();
        match record.action {
            Action::BackupRestore if record.detail.as_deref() != Some("dry run") => self.restores.push(at),
            Action::PasswordChange => {
                let last = self.changes.entry(name).or_insert(at);
                *last = at.max(*last);
            }
            Action::TokenIssue if Accessor::parse(&name).is_none() => {
                self.writes.entry(Credential::Token(name)).or_default().push((at, None));
            }
            _ => {
                for Handled { path, fingerprint, .. } in settings.into_iter().filter(|one| one.is_certain) {
                    self.writes.entry(Credential::Setting(path)).or_default().push((at, fingerprint));
                }
            }
        }
    }

    /// If they held the token of a request, returns whether that is certain.
    pub(super) fn token_of(&self, record: &Record) -> Option<bool> {
        self.at(&Credential::Token(record.token()?.to_owned()), Stamp::of(record))
            .map(|holding| holding.is_certain)
    }

    /// Whether they certainly held a token of this name or accessor at some time.
    pub(super) fn has_token(&self, name: &str) -> bool {
        self.held
            .get(&Credential::Token(name.to_owned()))
            .is_some_and(|all| all.iter().any(|holding| holding.is_certain))
    }

    /// Iterates over the credentials that have not been replaced.
    pub(super) fn current(&self) -> impl Iterator<Item = (&Credential, Holding)> {
        self.held.keys().filter_map(|credential| Some((credential, self.now(credential)?)))
    }

    pub(super) fn now(&self, credential: &Credential) -> Option<Holding> {
        self.at(credential, Stamp::NOW)
    }

    /// Whoever did that knew the earlier password, so it does not count as a replacement.
    pub(super) fn was_changed_by_user(&self, login: &str, since: Stamp) -> bool {
        self.changes.get(login).is_some_and(|last| *last > since)
    }

    /// Returns whether they issued the named token that was created at `time`, or `None` if no record is near enough.
    pub(super) fn is_issuer(&self, name: &str, time: Timestamp) -> Option<bool> {
        let token = Credential::Token(name.to_owned());
        let distance = |at: &Stamp| at.time.ms_since(time).max(time.ms_since(at.time));
        let nearest = self.writes.get(&token)?.iter().map(|(at, _)| *at).min_by_key(distance)?;
        let is_theirs =
            self.held.get(&token).is_some_and(|all| all.iter().any(|holding| holding.at == nearest));
        (distance(&nearest) <= WRITE_DELAY_MAX.get() * 1_000).then_some(is_theirs)
    }

    /// Returns whether that is news.
    fn hold(&mut self, credential: Credential, new: Holding) -> bool {
        let all = self.held.entry(credential).or_default();
        if all.iter().any(|known| known.at == new.at && known.is_certain >= new.is_certain) {
            return false;
        }
        all.retain(|known| known.at != new.at);
        all.push(new);
        true
    }

    /// Returns how they held the value that a credential had at a time.
    fn at(&self, credential: &Credential, time: Stamp) -> Option<Holding> {
        let writes = self.writes.get(credential).into_iter().flatten();
        let writes = writes.filter(|(at, _)| !time.precedes(*at));
        let last = writes.clone().max_by_key(|(at, _)| *at);
        let held = self.held.get(credential)?.iter().filter(|holding| !time.precedes(holding.at));
        let judge = |holding: &Holding| {
            let Some(&(written, fingerprint)) = last.filter(|(at, _)| *at > holding.at) else {
                return Some(holding.clone());
            };
            let is_same = match (holding.fingerprint, fingerprint) {
                (Some(own), Some(last)) => own.is_same(last),
                // An older release recorded no fingerprint, so only a change between later writes shows a new value.
                (None, Some(last)) => {
                    let mut later =
                        writes.clone().filter(|(at, _)| *at > holding.at).filter_map(|(_, value)| *value);
                    later.any(|value| value.is_same(last) == Some(false)).then_some(false)
                }
                (_, None) => Some(false),
            };
            let is_undone =
                self.restores.iter().any(|restore| !restore.precedes(written) && !time.precedes(*restore));
            match is_same {
                Some(true) => Some(holding.clone()),
                Some(false) if holding.at.precedes(written) && written.precedes(time) && !is_undone => None,
                Some(false) | None => Some(Holding { is_certain: false, ..holding.clone() }),
            }
        };
        held.filter_map(judge).max_by_key(|holding| (holding.is_certain, holding.at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stamp(seconds: u64, node: u64) -> Stamp {
        Stamp { time: Timestamp::EPOCH.plus(Seconds::new(seconds)), node, seq: seconds }
    }

    /// They issue the token at second 100 on node 1.
    fn certainty(reissued: Option<Stamp>, restored: Option<Stamp>, used: Stamp) -> Option<bool> {
        let token = Credential::Token("deploy".to_owned());
        let holding = Holding { at: stamp(100, 1), is_certain: true, fingerprint: None, source: None };
        let mut holdings = Holdings::default();
        holdings.hold_all([token.clone()], &holding);
        holdings
            .writes
            .insert(token.clone(), [holding.at].into_iter().chain(reissued).map(|at| (at, None)).collect());
        holdings.restores.extend(restored);
        holdings.at(&token, used).map(|holding| holding.is_certain)
    }

    #[test]
    fn a_name_is_theirs_until_it_is_certainly_reused() {
        for (reissued, restored, used, expected) in [
            (None, None, stamp(99, 1), None),
            // The clock of node 2 is behind.
            (None, None, stamp(99, 2), Some(true)),
            (Some(stamp(200, 1)), None, stamp(199, 1), Some(true)),
            (Some(stamp(200, 1)), None, stamp(201, 1), None),
            (Some(stamp(200, 1)), None, stamp(201, 2), Some(false)),
            (Some(stamp(200, 2)), None, Stamp::NOW, None),
            (Some(stamp(101, 2)), None, Stamp::NOW, Some(false)),
            (Some(stamp(200, 1)), Some(stamp(199, 1)), Stamp::NOW, None),
            (Some(stamp(200, 1)), Some(stamp(300, 1)), stamp(299, 1), None),
            (Some(stamp(200, 1)), Some(stamp(300, 1)), Stamp::NOW, Some(false)),
        ] {
            assert_eq!(certainty(reissued, restored, used), expected, "{reissued:?} {restored:?} {used:?}");
        }
    }

    /// Regression test: a key from before an upgrade counted as replaced when the same key was written again.
    #[test]
    fn a_value_without_a_fingerprint_is_uncertain_until_a_change_is_seen() {
        let key = Credential::Setting("/auth/ldap/config#client_tls_key".to_owned());
        let holding = Holding { at: stamp(100, 1), is_certain: false, fingerprint: None, source: None };
        let mut holdings = Holdings::default();
        holdings.hold_all([key.clone()], &holding);
        for (second, value, expected) in [(200, 7, Some(false)), (300, 7, Some(false)), (400, 8, None)] {
            holdings
                .writes
                .entry(key.clone())
                .or_default()
                .push((stamp(second, 1), Some(Fingerprint(value))));
            assert_eq!(holdings.at(&key, Stamp::NOW).map(|holding| holding.is_certain), expected);
        }
    }

    #[test]
    fn searches_are_bounded_and_keep_certain_keys_apart() {
        let mut holdings = Holdings::default();
        for (key, is_certain) in [("a", true), ("b", false), ("c", true), ("d", true)] {
            holdings.search_for(key.to_owned(), Timestamp::EPOCH, is_certain);
        }
        let searches = std::iter::from_fn(|| holdings.next_search(2));
        let searches: Vec<_> = searches.map(|search| (search.keys.len(), search.is_certain)).collect();
        assert_eq!(searches, [(2, true), (1, true), (1, false)]);
    }
}
