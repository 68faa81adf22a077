//! Project rules that the compiler does not enforce: lengths, names, crate boundaries, links and forbidden paths.
//!
//! Each rule is a function from the source tree to its findings. It has its own module and is listed in [`RULES`].

mod arrows;
mod boundaries;
mod dependencies;
mod docs;
mod examples;
mod finding;
mod forbidden;
mod layers;
mod length;
pub(crate) mod links;
mod manifest;
mod names;
mod portability;
mod printed_commands;
mod purity;
mod secrecy;
mod secret_json;
mod skips;
mod templates;
mod tree;
mod unit_tests;

use std::path::Path;

use crate::terminal::print_line;
use finding::Finding;
use tree::Tree;

type Rule = fn(&Tree) -> Vec<Finding>;

const RULES: &[Rule] = &[
    length::check,
    names::check,
    docs::check,
    examples::check,
    portability::check,
    purity::check,
    boundaries::check,
    arrows::check,
    layers::check,
    dependencies::check,
    secrecy::check,
    secret_json::check,
    printed_commands::check,
    forbidden::check,
    links::check,
    skips::check,
    templates::check,
    unit_tests::check,
];

/// Checks the files under `root` and prints the findings. Returns `true` if there are none.
///
/// # Errors
/// When the files can't be listed or read, or a Rust file can't be parsed.
pub(crate) fn run(root: &Path) -> anyhow::Result<bool> {
    let tree = Tree::load(root)?;
    let mut findings: Vec<Finding> = RULES.iter().flat_map(|rule| rule(&tree)).collect();
    findings.sort();
    findings.dedup();
    for note in length::long_functions(&tree) {
        print_line(&note);
    }
    for finding in &findings {
        print_line(&finding.to_string());
    }
    print_line(&format!("tidy: {}; {} found", length::summary(&tree), findings.len()));
    Ok(findings.is_empty())
}
