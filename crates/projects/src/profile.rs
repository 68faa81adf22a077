//! Decides whether two logins may belong to one person. Offboarding and approvals share this test.

use std::collections::BTreeSet;

use hyperion_vault_core::identity::{AccountId, Alias, Identity};
use hyperion_vault_core::policy::fold_case;

/// The names and account IDs by which two people are compared.
pub struct Profile<'a> {
    pub entity: Option<&'a Identity>,
    pub names: Vec<&'a str>,
    pub stems: BTreeSet<String>,
    accounts: BTreeSet<&'a AccountId>,
}

impl<'a> Profile<'a> {
    pub fn new(name: &'a str, entity: Option<&'a Identity>) -> Profile<'a> {
        let aliases = entity.map(|entity| entity.aliases.as_slice()).unwrap_or_default();
        let mut names = vec![name];
        // The alias of an AppRole is its role ID, which must not be sent to a directory.
        for alias in
            aliases.iter().filter(|alias| !alias.mount_accessor.as_str().starts_with("auth_approle_"))
        {
            let known = alias.account.iter().flat_map(|account| account.claimed_names());
            names.extend(known.chain([alias.name.as_str()]));
        }
        names.extend(entity.and_then(|entity| entity.metadata.get("email")));
        let stems = names.iter().map(|name| stem(name)).filter(|stem| !stem.is_empty()).collect();
        Profile { entity, names, stems, accounts: aliases.iter().filter_map(Alias::account_id).collect() }
    }

    /// Whether `other` is similar and still needs a decision: it is not linked, marked as different or offboarded.
    pub fn resembles(&self, other: &Profile<'_>) -> bool {
        let is_decided = self.entity.zip(other.entity).is_some_and(|(one, other)| {
            one.id == other.id || is_retired(other, one) || is_distinct(one, other) || is_distinct(other, one)
        });
        self.is_similar(other)
            && !is_decided
            && other.entity.is_none_or(|entity| entity.is_offboarded.is_none())
    }

    pub fn is_similar(&self, other: &Profile<'_>) -> bool {
        !self.stems.is_disjoint(&other.stems) || !self.accounts.is_disjoint(&other.accounts)
    }
}

/// Two logins at one auth method are different people, unless one has a `~` suffix. The vault adds that to a name that
/// was unverified or has passed to another account.
pub fn are_comparable(share_method: bool, names: [&str; 2]) -> bool {
    !share_method || names.iter().any(|name| name.contains('~'))
}

/// Whether two entities are one person, or may be until an admin says that they differ.
pub fn may_be_one_person(one: &Identity, other: &Identity) -> bool {
    let comparable = |own: &Alias, theirs: &Alias| {
        are_comparable(own.mount_accessor == theirs.mount_accessor, [own.name.as_str(), theirs.name.as_str()])
    };
    one.id == other.id
        || (one.aliases.iter().any(|own| other.aliases.iter().any(|theirs| comparable(own, theirs)))
            && Profile::new("", Some(one)).resembles(&Profile::new("", Some(other))))
}

/// Whether an entity was created to refuse earlier logins of `owner`, and has not changed since.
fn is_retired(entity: &Identity, owner: &Identity) -> bool {
    let is_copy = |alias: &Alias| alias.merged_from.contains(&owner.id);
    entity.is_disabled && entity.revision == 1 && entity.aliases.iter().all(is_copy)
}

fn is_distinct(one: &Identity, other: &Identity) -> bool {
    one.distinct_from.iter().flatten().any(|id| *id == other.id || other.merged.contains(id))
}

/// Returns two forms of a name in lower case: without the vault's `~` suffix, and also without a domain or `+` tag.
pub fn usernames(name: &str) -> [String; 2] {
    let name = name.split('~').next().unwrap_or(name);
    [name, name.split(['@', '+']).next().unwrap_or(name)].map(fold_case)
}

/// `Ada.King@example.com`, `ada_king` and `Ada King` have the same stem.
pub fn stem(name: &str) -> String {
    let [_, mut local] = usernames(name);
    local.retain(char::is_alphanumeric);
    local
}
