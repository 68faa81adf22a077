//! Tests skip through the shared helper, so that CI fails and other runs list them.

use super::finding::Finding;
use super::tree::Tree;

const HELPER: &str = "crates/fixtures/src/prerequisite.rs";
/// Split so that this file does not match.
const MARKER: &str = concat!("\"SKIP", "PED");

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let sources = tree.texts.iter().filter(|file| file.path.ends_with(".rs") && file.path != HELPER);
    let findings = sources.flat_map(|file| {
        let lines = file.text.lines().zip(1..).filter(|(line, _)| line.contains(MARKER));
        lines.map(|(_, number)| {
            Finding::new(&file.path, number, "this skip passes in CI: call `prerequisite::skip`")
        })
    });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_helper_may_report_a_skip() {
        let source = format!("fn f() {{ println!({MARKER}\"); }}");
        assert_eq!(check(&Tree::from_files(&[("crates/x/tests/it/main.rs", &source)])).len(), 1);
        assert!(check(&Tree::from_files(&[(HELPER, &source)])).is_empty());
    }
}
