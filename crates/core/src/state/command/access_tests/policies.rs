//! Tests for writing, replacing and deleting policies, and for policy limits.

use super::*;
use crate::limits::{POLICIES_BYTES_MAX, POLICIES_MAX};
use crate::state::table::access_counts;
use crate::state::table::policies::{self, StoredPolicy};

impl Vault {
    fn put_policy(&mut self, name: &str, text: &str) -> Result<StoredPolicy, Refusal> {
        let put = PutPolicy {
            sealed: None,
            allows_slashes: None,
            name: policy_name(name),
            text: text.to_owned(),
            mac: MAC,
        };
        let mac_input = put.mac_input();
        match self.run(Command::PutPolicy(put))? {
            Effect::Policy(policy) => {
                assert_eq!(policy.mac_input(), mac_input);
                Ok(*policy)
            }
            other => panic!("{other:?}"),
        }
    }

    fn delete_policy(&mut self, name: &str) -> Result<Effect, Refusal> {
        self.run(Command::DeletePolicy(DeletePolicy { name: policy_name(name) }))
    }
}

#[test]
fn writes_and_deletes_policy() {
    let mut vault = Vault::new();
    let before = vault.rows.clone();
    let first = vault.put_policy("App", "one").unwrap();
    vault.now_ms += 5;
    let second = vault.put_policy("app", "longer").unwrap();
    assert_eq!((second.created_at, second.updated_at), (first.created_at, vault.now()));
    assert_eq!(policies::get(&vault.visible_rows(), &policy_name("app")), Ok(Some(second.clone())));
    assert_eq!(policies::page(&vault.visible_rows(), None, 9), Ok(vec![second]));
    let counts = access_counts::get(&vault.rows).unwrap();
    assert_eq!((counts.policies, counts.policy_bytes), (1, 6));
    vault.delete_policy("app").unwrap();
    assert_eq!(vault.delete_policy("app"), Err(Refusal::PolicyNotFound));
    vault.now_ms -= 5;
    let left: Vec<_> = vault.rows.keys().filter(|key| !before.contains_key(*key)).collect();
    assert!(left.is_empty(), "{left:?}");
}

#[test]
fn protects_built_in_policies() {
    let mut vault = Vault::new();
    assert_eq!(vault.put_policy("root", ""), Err(Refusal::PolicyBuiltIn));
    assert_eq!(vault.delete_policy("root"), Err(Refusal::PolicyBuiltIn));
    vault.put_policy("default", "path").unwrap();
    assert_eq!(vault.delete_policy("default"), Err(Refusal::PolicyBuiltIn));
}

#[test]
fn enforces_policy_limits() {
    let mut vault = Vault::new();
    vault.put_policy("a", "12").unwrap();
    access_counts::change(&mut vault.rows, |counts| counts.policies = POLICIES_MAX).unwrap();
    assert_eq!(vault.put_policy("b", ""), Err(Refusal::TooManyPolicies));
    vault.put_policy("a", "123").unwrap();
    access_counts::change(&mut vault.rows, |counts| counts.policy_bytes = POLICIES_BYTES_MAX).unwrap();
    assert_eq!(vault.put_policy("a", "1234"), Err(Refusal::TooManyPolicies));
    vault.put_policy("a", "1").unwrap();
}

#[test]
fn mac_covers_name_and_text() {
    let put = |name, text: &str| PutPolicy {
        sealed: None,
        allows_slashes: None,
        name: policy_name(name),
        text: text.to_owned(),
        mac: MAC,
    };
    assert_ne!(put("a", "b").mac_input(), put("ab", "").mac_input());
    assert_ne!(put("a", "b").mac_input(), put("a", "c").mac_input());
}

#[test]
fn backups_include_policies() {
    assert!(table::is_slotted(&[Tag::Policies as u8]) && table::is_slotted(&[Tag::AccessCounts as u8]));
}
