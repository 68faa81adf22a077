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
pub(super) struct Ledger {
    held: BTreeMap<Key, BTreeSet<Right>>,
    /// The `METHOD/NAME` of each session, by accessor.
    logins: BTreeMap<String, String>,
}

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
            self.held.retain(|(kind, _), _| kind != "session");
            return;
        }
        let (kind, name) = key_of(&change["holder"]);
        if let Some(login) = change["holder"]["logins"][0].as_str().filter(|_| kind == "session") {
            self.logins.insert(name, login.to_owned());
        }
        let held = self.held.entry(key_of(&change["holder"])).or_default();
        assert!(rights_in(&change["removed"]).all(|right| held.remove(&right)), "not held: {change}");
        assert!(rights_in(&change["added"]).all(|right| held.insert(right)), "already held: {change}");
    }

    /// Returns everything that a token holds, also through its entity, groups and roles. Empty if it does not work.
    pub(super) fn rights_of(&self, token: &str, now: Timestamp) -> BTreeSet<Key> {
        let mut all = BTreeSet::new();
        let is_session = self.held.contains_key(&key("session", token));
        let mut pending =
            Vec::from(["token", "session", "service_token"].map(|kind| (key(kind, token), false)));
        while let Some((holder, is_inherited)) = pending.pop() {
            let held = self.held.get(&holder).into_iter().flatten();
            for (right, _) in held.filter(|(_, until)| until.is_none_or(|until| now < until)) {
                match right.0.as_str() {
                    "disabled" => return BTreeSet::new(),
                    "parent" if self.rights_of(&right.1, now).is_empty() => return BTreeSet::new(),
                    "admin" | "owner" if is_inherited && !is_session => {}
                    "role" if holder.1 == token && !self.keeps(token, right, now) => {}
                    _ if !all.insert(right.clone()) => {}
                    "entity" => pending.extend([(right.clone(), true), (self.successor(right), true)]),
                    "group" | "role" => pending.push((right.clone(), is_inherited)),
                    _ => {}
                }
            }
        }
        all
    }

    /// Whether a token's user, its mappings or its parent still give it one of its own roles.
    fn keeps(&self, token: &str, role: &Key, now: Timestamp) -> bool {
        let has_role = |holder: &Key| self.direct(holder, "role").any(|right| right == role);
        if let Some(login) = self.logins.get(token) {
            if login.starts_with("userpass/") {
                return has_role(&key("user", login));
            }
            let entities = self.direct(&key("session", token), "entity").map(|entity| self.successor(entity));
            return Vec::from_iter(entities)
                .iter()
                .any(|entity| self.direct(entity, "group_mapping").any(has_role));
        }
        self.direct(&key("service_token", token), "parent").all(|(_, parent)| {
            self.keeps(parent, role, now) || self.rights_of(parent, now).contains(&key("admin", ""))
        })
    }

    fn direct<'a>(&'a self, holder: &Key, kind: &'a str) -> impl Iterator<Item = &'a Key> + use<'a> {
        self.held
            .get(holder)
            .into_iter()
            .flatten()
            .map(|(right, _)| right)
            .filter(move |right| right.0 == kind)
    }

    /// Returns the entity into which this one was merged, or else itself.
    fn successor(&self, entity: &Key) -> Key {
        let merged = (entity.clone(), None);
        let found = self.held.iter().find(|((kind, _), held)| kind == "entity" && held.contains(&merged));
        found.map_or(entity, |(holder, _)| holder).clone()
    }
}
