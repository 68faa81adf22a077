//! Rebuilds everyone's rights from the audit log alone, by the rules in the manual.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_api::time::parse_rfc3339;
use hyperion_vault_core::time::Timestamp;
use serde_json::Value;

/// A kind, and an ID or name.
pub(super) type Key = (String, String);
/// A right and its end.
type Right = (Key, Option<Timestamp>);

#[derive(Debug, Default)]
pub(super) struct Ledger(BTreeMap<Key, BTreeSet<Right>>);

pub(super) fn key(kind: &str, name: &str) -> Key {
    (kind.to_owned(), name.to_owned())
}

fn key_of(item: &Value) -> Key {
    key(item["kind"].as_str().unwrap(), item["id"].as_str().or(item["name"].as_str()).unwrap_or_default())
}

fn rights_in(list: &Value) -> impl Iterator<Item = Right> {
    let items = list.as_array().into_iter().flatten();
    items.map(|item| (key_of(item), item["until"].as_str().map(|time| parse_rfc3339(time).unwrap())))
}

impl Ledger {
    /// Fails if the log takes a right that it never gave, or gives one twice.
    pub(super) fn replay(log: &str) -> Ledger {
        let mut ledger = Ledger::default();
        for line in
            log.split_inclusive('\n').filter(|line| line.ends_with('\n') && line.contains(r#""rights":"#))
        {
            let record: Value = serde_json::from_str(line).unwrap();
            assert_eq!(record["outcome"], "ok", "no change was concurrent: {line}");
            record["rights"].as_array().unwrap().iter().for_each(|change| ledger.apply(change));
        }
        ledger
    }

    fn apply(&mut self, change: &Value) {
        if change["holder"]["kind"] == "everyone" {
            self.0.retain(|(kind, _), _| kind != "session");
            return;
        }
        let held = self.0.entry(key_of(&change["holder"])).or_default();
        assert!(rights_in(&change["removed"]).all(|right| held.remove(&right)), "not held: {change}");
        assert!(rights_in(&change["added"]).all(|right| held.insert(right)), "already held: {change}");
    }

    /// Returns everything that a token holds, also through its entity, groups and roles. Empty if it does not work.
    pub(super) fn rights_of(&self, token: &str, now: Timestamp) -> BTreeSet<Key> {
        let mut all = BTreeSet::new();
        let is_session = self.0.contains_key(&key("session", token));
        let mut pending =
            Vec::from(["token", "session", "service_token"].map(|kind| (key(kind, token), false)));
        while let Some((holder, is_inherited)) = pending.pop() {
            let held = self.0.get(&holder).into_iter().flatten();
            for (right, _) in held.filter(|(_, until)| until.is_none_or(|until| now < until)) {
                match right.0.as_str() {
                    "disabled" => return BTreeSet::new(),
                    "parent" if self.rights_of(&right.1, now).is_empty() => return BTreeSet::new(),
                    "admin" | "owner" if is_inherited && !is_session => {}
                    _ if !all.insert(right.clone()) => {}
                    "entity" => pending.extend([(right.clone(), true), (self.successor(right), true)]),
                    "group" | "role" => pending.push((right.clone(), is_inherited)),
                    _ => {}
                }
            }
        }
        all
    }

    /// Returns the entity into which this one was merged, or else itself.
    fn successor(&self, entity: &Key) -> Key {
        let merged = (entity.clone(), None);
        let found = self.0.iter().find(|((kind, _), held)| kind == "entity" && held.contains(&merged));
        found.map_or(entity, |(holder, _)| holder).clone()
    }
}
