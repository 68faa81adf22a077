//! Wrapping serialized JSON in `Zeroizing` misses the allocations that its buffer outgrew.

use super::finding::Finding;
use super::tree::Tree;

const CALLS: [&str; 2] = ["Zeroizing::new(serde_json::to_", "Zeroizing::new(to_json("];

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let sources =
        tree.texts.iter().filter(|file| file.path.starts_with("crates/") && file.path.ends_with(".rs"));
    let findings = sources.flat_map(|file| {
        let lines =
            file.text.lines().zip(1..).filter(|(line, _)| CALLS.iter().any(|call| line.contains(call)));
        lines.map(|(_, number)| {
            Finding::new(&file.path, number, "this leaves copies in freed memory: use `secret_json::to_vec`")
        })
    });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_json_that_is_zeroized_too_late() {
        let findings = |source| check(&Tree::from_files(&[("crates/x/src/lib.rs", source)])).len();
        assert_eq!(findings("fn f() { Zeroizing::new(serde_json::to_vec(&token)?); }"), 1);
        assert_eq!(findings("fn f() { Zeroizing::new(to_json(&token)); }"), 1);
        assert_eq!(findings("fn f() { secret_json::to_vec(&token)?; }"), 0);
    }
}
