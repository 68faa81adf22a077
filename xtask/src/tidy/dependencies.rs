//! Finds unused dependencies.

use std::collections::HashSet;

use proc_macro2::{TokenStream, TokenTree};

use super::finding::Finding;
use super::manifest::{DEV_FEATURES, Section, UNIT_TESTS_SUFFIX, dependencies};
use super::tree::{TextFile, Tree};

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let manifests = tree.texts.iter().filter_map(|file| Some((file, manifest_dir(&file.path)?)));
    manifests.flat_map(|(manifest, folder)| unused(tree, manifest, folder)).collect()
}

/// Returns a manifest's directory with a trailing `/`, or an empty string for the root manifest.
fn manifest_dir(path: &str) -> Option<&str> {
    path.strip_suffix("Cargo.toml").filter(|folder| folder.is_empty() || folder.ends_with('/'))
}

fn unused(tree: &Tree, manifest: &TextFile, folder: &str) -> Vec<Finding> {
    let product = referenced_crates(tree, &folder.replace(UNIT_TESTS_SUFFIX, ""), &["src/", "build.rs"]);
    let tests = referenced_crates(tree, folder, &["tests/", "examples/", "benches/"]);
    let member_dependencies = member_dependencies(tree);
    let unused = dependencies(&manifest.text).filter(|dependency| {
        let in_code = dependency.name.replace('-', "_");
        !match dependency.section {
            _ if folder.contains(DEV_FEATURES) || dependency.name.ends_with(DEV_FEATURES) => true,
            Section::Product => product.contains(&in_code),
            Section::Tests => product.contains(&in_code) || tests.contains(&in_code),
            Section::Workspace => member_dependencies.contains(dependency.name),
        }
    });
    let finding = |name: &str, line| {
        Finding::new(&manifest.path, line, format!("unused dependency `{name}`: remove it"))
    };
    unused.map(|dependency| finding(dependency.name, dependency.line)).collect()
}

/// Returns the dependencies declared by any workspace member.
fn member_dependencies(tree: &Tree) -> HashSet<&str> {
    let manifests = tree.texts.iter().filter(|file| manifest_dir(&file.path).is_some());
    let all =
        manifests.filter(|file| !file.path.contains(DEV_FEATURES)).flat_map(|file| dependencies(&file.text));
    all.filter(|entry| entry.section != Section::Workspace).map(|entry| entry.name).collect()
}

/// Returns the identifiers that could be crate names in the given paths of a crate, including unit tests.
fn referenced_crates(tree: &Tree, folder: &str, parts: &[&str]) -> HashSet<String> {
    let mut named = HashSet::new();
    for file in tree.texts.iter().filter(|file| file.path.ends_with(".rs")) {
        let inside = file.path.strip_prefix(folder);
        if inside.is_some_and(|path| parts.iter().any(|part| path.starts_with(part)))
            && let Ok(tokens) = file.text.parse()
        {
            collect_roots(tokens, &mut named);
        }
    }
    named
}

/// Collects the first segment of each `name::…` path, `use name` and `extern crate name`. Comments are ignored.
fn collect_roots(tokens: TokenStream, roots: &mut HashSet<String>) {
    let tokens: Vec<TokenTree> = tokens.into_iter().collect();
    for (at, token) in tokens.iter().enumerate() {
        let before = tokens.get(..at).unwrap_or_default();
        let after = tokens.get(at + 1..).unwrap_or_default();
        match token {
            TokenTree::Ident(name) if is_root(before, after) => {
                roots.insert(name.to_string());
            }
            TokenTree::Group(group) => collect_roots(group.stream(), roots),
            _ => {}
        }
    }
}

/// Returns whether the identifier between these tokens starts a longer path or is imported on its own.
fn is_root(before: &[TokenTree], after: &[TokenTree]) -> bool {
    match (before, after) {
        ([.., TokenTree::Ident(_), colon, second], _) if is_punct(colon, ':') && is_punct(second, ':') => {
            false
        }
        (_, [colon, second, ..]) if is_punct(colon, ':') && is_punct(second, ':') => true,
        ([.., TokenTree::Ident(word)], [end, ..]) => {
            (word == "use" || word == "crate")
                && (is_punct(end, ';') || matches!(end, TokenTree::Ident(end) if end == "as"))
        }
        _ => false,
    }
}

fn is_punct(token: &TokenTree, sign: char) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == sign)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(files: &[(&str, &str)]) -> Vec<String> {
        check(&Tree::from_files(files)).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn reports_unused_dependency() {
        let manifest = "[dependencies]\narc-swap.workspace = true\nhex = \"0.4\"\n";
        // A field, local module or comment with the crate's name does not count as a use.
        let source = "// arc_swap::ArcSwap\nuse hex::encode;\nstruct S { arc_swap: crate::arc_swap::A }";
        let files = [("crates/x/Cargo.toml", manifest), ("crates/x/src/lib.rs", source)];
        let elsewhere = ("crates/y/src/lib.rs", "use arc_swap::ArcSwap;");
        assert_eq!(
            findings(&[files[0], files[1], elsewhere]),
            ["crates/x/Cargo.toml:2: unused dependency `arc-swap`: remove it"]
        );
    }

    #[test]
    fn recognizes_all_reference_forms() {
        for source in [
            "use a_b::C;",
            "use a_b;",
            "use a_b::{C, D};",
            "fn f() { ::a_b::c(); }",
            "fn f() { m!(x, a_b::c) }",
            "#[derive(a_b::C)] struct S;",
            "#[cfg(test)] mod tests { fn f() { use a_b::*; } }",
        ] {
            let manifest = ("crates/x/Cargo.toml", "[dependencies]\na-b = \"1\"\n");
            assert!(findings(&[manifest, ("crates/x/src/a/b.rs", source)]).is_empty(), "{source}");
        }
    }

    #[test]
    fn test_only_use_requires_dev_dependency() {
        let test = ("crates/x/tests/it/main.rs", "use hex::encode;");
        assert!(findings(&[("crates/x/Cargo.toml", "[dev-dependencies]\nhex = \"1\"\n"), test]).is_empty());
        assert_eq!(findings(&[("crates/x/Cargo.toml", "[dependencies]\nhex = \"1\"\n"), test]).len(), 1);
        assert_eq!(findings(&[("crates/x/Cargo.toml", "[dev-dependencies]\nhex = \"1\"\n")]).len(), 1);
    }

    #[test]
    fn reports_unused_workspace_dependency() {
        let root = ("Cargo.toml", "[workspace.dependencies]\nhex = \"1\"\ninsta = \"1\"\n");
        let member = ("xtask/Cargo.toml", "[dependencies]\nhex.workspace = true\n");
        assert_eq!(
            findings(&[root, member, ("xtask/src/main.rs", "use hex::encode;")]),
            ["Cargo.toml:3: unused dependency `insta`: remove it"]
        );
    }
}
