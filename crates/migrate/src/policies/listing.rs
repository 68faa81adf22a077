//! Reports the folders for which HashiCorp Vault decides a listing differently.
//!
//! Among wildcard rules, Vault 2.0.1 prefers one that matches a folder without its trailing slash. The destination prefers one
//! that matches it with the slash. A wider right fails the run. It reveals only names, so it holds no login back.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_core::policy::{Acl, Capability, Policy};

use super::rewrite::{ANY_NAME, fill_templates, replace_paths};
use crate::report::Category;
use crate::rights::{self, Difference};
use crate::run::Run;

const NEXT_STEP: &str = "Check the access. A rule for the folder's exact path means the same on both sides.";

type Names = BTreeSet<String>;
/// Each folder with whether the destination allows the listing.
type Folders = BTreeSet<(String, bool)>;

/// The names of the policies that a token can have.
#[derive(Default)]
pub(crate) struct Holdings {
    pub(crate) always: Names,
    /// A token gets at most one of these.
    pub(crate) of_entities: BTreeSet<Names>,
    /// A token gets any number of these.
    pub(crate) of_groups: BTreeSet<Names>,
}

#[derive(Default)]
pub(crate) struct Listings {
    /// The source's policies by name. Empty for OpenBao.
    policies: BTreeMap<String, Outline>,
    /// Many logins have the same policies.
    compared: BTreeMap<Names, Folders>,
}

/// A policy whose templates are filled in.
struct Outline {
    text: String,
    paths: BTreeSet<String>,
    /// The folders that the rules name, without a trailing slash.
    folders: BTreeSet<String>,
    /// Allows listing wherever a rule matches.
    any_rule: Acl,
}

/// Reports how the login, entity or group at `path` differs.
pub(crate) fn report(run: &Run<'_>, path: &str, holdings: &Holdings) {
    let folders = run.observed.borrow_mut().listings.compare(holdings);
    let (gained, lost): (Vec<_>, Vec<_>) = folders.into_iter().partition(|(_, is_allowed)| *is_allowed);
    let gains = gained.into_iter().map(|(folder, _)| {
        Difference::Gain(format!("Vault refuses to list {folder}, which has no rule for its exact path"))
    });
    rights::report(run, path, "These may list more than at the source", gains);
    for (folder, _) in lost {
        let problem = format!(
            "These may lose the right to list {folder}, because Vault ranks their wildcard rules differently."
        );
        run.report(Category::Manual.at(path, problem, NEXT_STEP));
    }
}

impl Listings {
    pub(super) fn add(&mut self, name: &str, text: &str) {
        self.policies.insert(name.to_owned(), Outline::new(text));
    }

    fn compare(&mut self, holdings: &Holdings) -> Folders {
        let mut folders = Folders::new();
        for names in self.combinations(holdings) {
            let compare = |names: &Names| {
                differing(&Vec::from_iter(names.iter().filter_map(|name| self.policies.get(name))))
            };
            folders.extend(self.compared.entry(names).or_insert_with_key(compare).iter().cloned());
        }
        folders
    }

    /// A difference comes from two rules, one that each server prefers. So no more than two additions need combining.
    /// What an entity's policies do by themselves is reported for that entity.
    fn combinations(&self, Holdings { always, of_entities, of_groups }: &Holdings) -> BTreeSet<Names> {
        let mut combinations = BTreeSet::from([always.clone()]);
        for first in of_entities.union(of_groups).take_while(|_| !self.policies.is_empty()) {
            let with_first = always | first;
            let seconds = of_groups.iter().filter(|second| self.overlap(first, second));
            combinations.extend(seconds.map(|second| &with_first | second));
            if of_groups.contains(first) || self.overlap(always, first) {
                combinations.insert(with_first);
            }
        }
        combinations
    }

    /// Whether a rule on one side matches a folder that the other side names.
    fn overlap(&self, left: &Names, right: &Names) -> bool {
        let outlines =
            |names: &Names| Vec::from_iter(names.iter().filter_map(|name| self.policies.get(name)));
        let right = outlines(right);
        outlines(left).iter().any(|one| right.iter().any(|other| one.reaches(other) || other.reaches(one)))
    }
}

impl Outline {
    fn new(text: &str) -> Outline {
        let mut paths = BTreeSet::new();
        let text = replace_paths(text, |path| {
            let filled = fill_templates(path.trim_start_matches('/'), ANY_NAME);
            paths.insert(filled.clone());
            Some(filled)
        });
        let folders = paths.iter().flat_map(|path| folders_of(path)).filter(|folder| !folder.is_empty());
        Outline {
            text,
            folders: folders.collect(),
            any_rule: compile(paths.iter().map(|path| rule(path, "list"))),
            paths,
        }
    }

    fn reaches(&self, other: &Outline) -> bool {
        other
            .folders
            .iter()
            .any(|folder| self.matches_without_slash(folder) || self.any_rule.can_list(folder))
    }

    fn matches_without_slash(&self, folder: &str) -> bool {
        self.any_rule.permits(folder, Capability::List)
    }
}

fn differing(policies: &[&Outline]) -> Folders {
    let acl = compile(policies.iter().map(|policy| policy.text.clone()));
    let lists = |path: &str| acl.capabilities(path).contains(&"list");
    let folders = policies.iter().flat_map(|policy| &policy.folders);
    folders
        .filter(|folder| policies.iter().any(|policy| policy.matches_without_slash(folder)))
        .filter(|folder| lists(folder) != lists(&format!("{folder}/")))
        .map(|folder| (format!("{folder}/"), !lists(folder)))
        .filter(|(folder, _)| policies.iter().all(|policy| !policy.paths.contains(folder)))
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
                let found = differing(&[
                    &Outline::new(&rule(listed, "list")),
                    &Outline::new(&rule(other, capability)),
                ]);
                let found: Vec<_> =
                    found.iter().map(|(folder, is_allowed)| (folder.as_str(), *is_allowed)).collect();
                assert_eq!(found, expected, "list on {listed}, {capability} on {other}");
            }
        }
    }

    /// Regression: the policies of a shared login role were not combined with those of its entities and groups.
    #[test]
    fn combines_only_the_policies_that_one_token_can_have() {
        let mut listings = Listings::default();
        listings.add("narrow", &rule("kv/a/*", "list"));
        listings.add("wide", &rule("kv/*", "deny"));
        listings.add("other", &rule("other/*", "list"));
        let each =
            |names: &[&str]| BTreeSet::from_iter(names.iter().map(|name| Names::from([(*name).to_owned()])));
        for (always, of_entities, of_groups, is_wider) in [
            ("narrow", &["other", "wide"][..], &[][..], true),
            ("wide", &[], &["narrow"], true),
            ("other", &["wide"], &["narrow"], true),
            ("other", &[], &["narrow", "wide"], true),
            ("other", &["narrow", "wide"], &[], false),
        ] {
            let holdings = Holdings {
                always: [always.to_owned()].into(),
                of_entities: each(of_entities),
                of_groups: each(of_groups),
            };
            let expected = Folders::from_iter(is_wider.then(|| ("kv/a/".to_owned(), true)));
            assert_eq!(listings.compare(&holdings), expected, "{always} {of_entities:?} {of_groups:?}");
        }
    }
}
