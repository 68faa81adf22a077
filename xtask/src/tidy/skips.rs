//! Tests reach external programs and skip through the shared fixtures, so that CI fails and other runs list the skips.

use super::finding::Finding;
use super::tree::{TextFile, Tree};

const HELPER: &str = "crates/fixtures/src/prerequisite.rs";
/// Split so that this file does not match.
const MARKER: &str = concat!("\"SKIP", "PED");

/// Programs that every Linux system with Rust and a C compiler has.
const BASE_PROGRAMS: &str = "bash cargo cat chroot cp date env false grep mkfifo mount sh sha256sum sleep strip tar true \
    umount unshare";

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let sources = tree.texts.iter().filter(|file| file.path.ends_with(".rs") && file.path != HELPER);
    let findings = sources.flat_map(|file| {
        let lines = file.text.lines().zip(1..);
        lines.filter_map(|(line, number)| Some(Finding::new(&file.path, number, problem(file, line)?)))
    });
    findings.collect()
}

fn problem(file: &TextFile, line: &str) -> Option<&'static str> {
    if line.contains(MARKER) {
        return Some("this skip passes in CI: call `prerequisite::skip`");
    }
    if !file.path.contains("/tests/") || line.trim_start().starts_with("//") {
        return None;
    }
    if line.contains("target/tools/") {
        return Some("this tool may be missing: call `tools::installed`");
    }
    let (program, rest) = line.split_once("Command::new(\"")?.1.split_once('"')?;
    let is_handled = BASE_PROGRAMS.split(' ').any(|base| base == program)
        || rest.contains(".is_ok")
        || rest.contains(".is_err")
        || file.text.contains(&format!("has(\"{program}\")"));
    (!is_handled).then_some("this program may be missing: call `prerequisite::command`")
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

    #[test]
    fn tests_must_allow_for_missing_programs() {
        for (body, findings) in [
            (r#"Command::new("jq")"#, 1),
            (r#"root.join("target/tools/axe")"#, 1),
            (r#"Command::new("sh")"#, 0),
            (r#"Command::new("jq").status().is_ok()"#, 0),
            (r#"if has("jq") { Command::new("jq"); }"#, 0),
        ] {
            let tree = Tree::from_files(&[("crates/x/tests/it/main.rs", &format!("fn f() {{ {body} }}"))]);
            assert_eq!(check(&tree).len(), findings, "{body}");
        }
    }
}
