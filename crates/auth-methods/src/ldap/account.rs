//! Reads a user's directory entry: their names, and whether the account is usable.

use hyperion_vault_core::time::Timestamp;
use sha2::{Digest, Sha256};

use super::directory::Entry;

/// Where a username is usually found, besides `userattr`.
const NAMES: [&str; 5] = ["uid", "sAMAccountName", "userPrincipalName", "mail", "cn"];
/// These change when an account is created again or gets a new password.
const STAMPED: [&str; 5] = ["entryUUID", "objectGUID", "pwdLastSet", "pwdChangedTime", "krbLastPwdChange"];
const STATUS: [&str; 4] = ["userAccountControl", "accountExpires", "nsAccountLock", "pwdAccountLockedTime"];
/// `ACCOUNTDISABLE` in Active Directory's `userAccountControl`.
const DISABLED_FLAG: u64 = 2;
/// Active Directory counts units of 100 ns since 1601.
const TICKS_PER_SEC: u64 = 10_000_000;
const SECS_FROM_1601_TO_1970: u64 = 11_644_473_600;
/// An administrator's lock in OpenLDAP. Other values come from wrong passwords, which anyone can cause.
const PERMANENT_LOCK: &str = "000001010000Z";
const STAMP_BYTES: usize = 8;

pub(super) struct Account {
    pub dn: String,
    /// The name that the user gave, as the directory spells it.
    pub username: String,
    pub alias: String,
    /// A digest of the entry's ID and of the time of its last password change.
    pub stamp: String,
    pub groups: Vec<String>,
}

pub(super) fn attributes(userattr: &str) -> Vec<&str> {
    let mut attributes = [&NAMES[..], &STAMPED, &STATUS].concat();
    attributes.retain(|name| !name.eq_ignore_ascii_case(userattr));
    attributes.push(userattr);
    attributes
}

/// Returns `None` if the directory matched `name` only through Unicode normalization. There are countless such
/// spellings, and each would have its own lockout.
pub(super) fn spelling(entry: &Entry, userattr: &str, name: &str) -> Option<String> {
    let folded = name.to_lowercase();
    let values = [userattr].into_iter().chain(NAMES).flat_map(|attribute| entry.texts(attribute));
    let mut names = values.flat_map(|value| [value, value.split('@').next().unwrap_or(value)]);
    let found = names.find(|value| value.to_lowercase() == folded).map(str::to_owned);
    found.or(name.is_ascii().then_some(folded))
}

pub(super) fn is_disabled(entry: &Entry, now: Timestamp) -> bool {
    let [control, expires, lock, locked_at] = STATUS.map(|name| entry.texts(name).next().unwrap_or_default());
    let secs_since_1601 = now.as_unix_ms() / 1_000 + SECS_FROM_1601_TO_1970;
    control.parse::<u64>().is_ok_and(|flags| flags & DISABLED_FLAG != 0)
        || expires.parse::<u64>().is_ok_and(|ticks| ticks != 0 && ticks / TICKS_PER_SEC <= secs_since_1601)
        || lock.eq_ignore_ascii_case("true")
        || locked_at == PERMANENT_LOCK
}

pub(super) fn stamp(entry: &Entry) -> String {
    let values = STAMPED.map(|name| hex::encode(entry.values(name).concat()));
    hex::encode(Vec::from_iter(Sha256::digest(values.join(",")).into_iter().take(STAMP_BYTES)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognizes_disabled_and_expired_accounts() {
        let in_2020 = Timestamp::from_unix_ms(1_600_000_000_500);
        for (attribute, usable, disabled) in [
            ("useraccountcontrol", "66048", "514"),
            ("accountexpires", "0", "132444735990000000"),
            ("accountexpires", "132444736010000000", "1"),
            ("accountexpires", "9223372036854775807", "1"),
            ("nsaccountlock", "false", "TRUE"),
            ("pwdaccountlockedtime", "20200913122640Z", "000001010000Z"),
        ] {
            let entry = |value: &str| Entry {
                attributes: [(attribute.to_owned(), vec![value.into()])].into(),
                ..Entry::default()
            };
            assert_eq!(
                [usable, disabled].map(|value| is_disabled(&entry(value), in_2020)),
                [false, true],
                "{usable}"
            );
        }
    }
}
