//! Requires a doc comment at the start of every non-test module.

use super::finding::Finding;
use super::tree::Tree;

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let modules = tree.product().filter(|file| file.path.contains("/src/"));
    let undocumented = modules.filter(|module| {
        let text = tree.texts.iter().find(|file| file.path == module.path);
        text.is_some_and(|file| !file.text.trim_start().starts_with("//!"))
    });
    let message = "no module documentation: start the file with a `//!` comment";
    undocumented.map(|module| Finding::new(&module.path, 1, message)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_undocumented_module() {
        let tree = Tree::from_files(&[
            ("crates/x/src/lib.rs", "\n//! Domain rules.\n"),
            ("crates/x/src/bare.rs", "/// Item documentation.\nfn f() {}"),
            ("crates/x/src/empty.rs", ""),
            ("crates/x/tests/it/main.rs", ""),
        ]);
        let findings: Vec<_> = check(&tree).iter().map(ToString::to_string).collect();
        assert_eq!(findings.len(), 2);
        assert!(findings[0].starts_with("crates/x/src/bare.rs:1: no module documentation"), "{findings:?}");
    }
}
