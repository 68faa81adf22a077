//! Reports the folders for which HashiCorp Vault decides a listing differently.
//!
//! Among wildcard rules, Vault 2.0.1 prefers one that matches a folder without its trailing slash. The destination prefers one
//! that matches it with the slash. Other versions may not differ, so a finding asks for a review and holds nothing back.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_core::policy::{Acl, Capability, Policy};

use super::rewrite::{ANY_NAME, fill_templates, replace_paths};
use crate::report::Category;
use crate::run::Run;

const NEXT_STEP: &str = "Check the access. A rule for the folder's exact path means the same on both sides.";

/// Whether the destination allows the listing, by folder.
type Folders = BTreeMap<String, bool>;

#[derive(Default)]
pub(crate) struct Listings {
    /// The texts of the source's policies by name. Empty for OpenBao.
    pub(super) policies: BTreeMap<String, String>,
    /// Many logins have the same policies.
    compared: BTreeMap<BTreeSet<String>, Folders>,
}

/// Reports how the login, entity or group at `path` differs with the policies in `names`.
pub(crate) fn report(run: &Run<'_>, path: &str, names: BTreeSet<String>) {
    let folders = {
        let mut observed = run.observed.borrow_mut();
        let Listings { policies, compared } = &mut observed.listings;
        let compare =
            |names: &BTreeSet<String>| differing(names.iter().filter_map(|name| policies.get(name)));
        compared.entry(names).or_insert_with_key(compare).clone()
    };
    for (folder, is_allowed) in folders {
        let change = if is_allowed { "gain" } else { "lose" };
        let problem = format!(
            "These may {change} the right to list {folder}, because Vault ranks their wildcard rules differently."
        );
        run.report(Category::Manual.at(path, problem, NEXT_STEP));
    }
}

fn differing<'a>(texts: impl Iterator<Item = &'a String>) -> Folders {
    let mut paths = BTreeSet::new();
    let acl = compile(texts.map(|text| {
        replace_paths(text, |path| {
            let filled = fill_templates(path.trim_start_matches('/'), ANY_NAME);
            paths.insert(filled.clone());
            Some(filled)
        })
    }));
    let any_rule = compile(paths.iter().map(|path| rule(path, "list")));
    let folders = paths.iter().flat_map(|path| folders_of(path));
    folders
        .filter(|folder| !folder.is_empty() && any_rule.permits(folder, Capability::List))
        .filter(|folder| acl.capabilities(folder).contains(&"list") != acl.can_list(folder))
        .map(|folder| (format!("{folder}/"), acl.can_list(&folder)))
        .filter(|(folder, _)| !paths.contains(folder))
        .collect()
}

fn rule(path: &str, capability: &str) -> String {
    format!("path \"{path}\" {{ capabilities = [\"{capability}\"] }}")
}

fn compile(texts: impl Iterator<Item = String>) -> Acl {
    let policies: Vec<_> = texts.filter_map(|text| Policy::parse(&text).ok()).collect();
    Acl::compile(&[], &policies.iter().collect::<Vec<_>>())
}

/// Returns the folder that a rule names, with and without its trailing wildcard segments.
fn folders_of(path: &str) -> [String; 2] {
    let stem = path.trim_end_matches(['*', '/']);
    [stem, stem.trim_end_matches("/+")].map(|folder| {
        let segments = folder.split('/').map(|segment| if segment == "+" { ANY_NAME } else { segment });
        segments.collect::<Vec<_>>().join("/")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_folders_that_vault_lists_differently() {
        for (listed, other, expected) in [
            ("kv/a/*", "kv/*", vec![("kv/a/", true)]),
            ("kv/a/+", "kv/a*", vec![("kv/a/", true), ("kv/a/NAME/", false)]),
            ("kv/{{identity.entity.id}}/*", "kv/*", vec![("kv/NAME/", true)]),
            ("kv/c++/*", "kv/*", vec![("kv/c++/", true)]),
            ("kv/*", "kv/a/*", vec![("kv/a/", false)]),
            ("kv/a/", "kv/*", vec![]),
            ("kv/a/*", "kv/a", vec![]),
            ("kv/a/*", "kv/b/*", vec![]),
        ] {
            for capability in ["read", "deny"] {
                let found = differing([rule(listed, "list"), rule(other, capability)].iter());
                let found: Vec<_> =
                    found.iter().map(|(folder, is_allowed)| (folder.as_str(), *is_allowed)).collect();
                assert_eq!(found, expected, "list on {listed}, {capability} on {other}");
            }
        }
    }
}
