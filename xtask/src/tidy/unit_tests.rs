//! Rejects unit tests in a library with `test = false`, where they would never run.

use super::finding::Finding;
use super::manifest::UNIT_TESTS_SUFFIX;
use super::tree::{TextFile, Tree};

const TEST_ATTRIBUTES: [&str; 5] =
    ["#[test]", "#[tokio::test", "#[cfg(test)]", "#![cfg(test)]", "#[cfg(all(test,"];
const MESSAGE: &str =
    "this test code never runs, because the library has `test = false`: move it to `tests/it`";

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let manifests = tree.texts.iter().filter_map(|file| Some((file, file.path.strip_suffix("/Cargo.toml")?)));
    let mut findings = Vec::new();
    for (manifest, folder) in manifests {
        let has_test_package = tree.has(&format!("{folder}{UNIT_TESTS_SUFFIX}/Cargo.toml"));
        if !disables_unit_tests(&manifest.text) || has_test_package {
            continue;
        }
        let src = format!("{folder}/src/");
        let sources =
            tree.texts.iter().filter(|file| file.path.starts_with(&src) && file.path.ends_with(".rs"));
        findings.extend(sources.flat_map(test_attributes));
    }
    findings
}

/// Returns whether the manifest's `[lib]` section has `test = false`.
fn disables_unit_tests(manifest: &str) -> bool {
    let below_header = manifest.lines().skip_while(|line| !line.starts_with("[lib]")).skip(1);
    let mut section = below_header.take_while(|line| !line.starts_with('['));
    section.any(|line| line.replace(' ', "").starts_with("test=false"))
}

fn test_attributes(file: &TextFile) -> Vec<Finding> {
    let is_test =
        |line: &str| TEST_ATTRIBUTES.iter().any(|attribute| line.trim_start().starts_with(*attribute));
    let lines = file.text.lines().zip(1..).filter(|(line, _)| is_test(line));
    lines.map(|(_, number)| Finding::new(&file.path, number, MESSAGE)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNTESTED: (&str, &str) = ("crates/x/Cargo.toml", "[lib]\ntest = false\n");
    const UNIT_TEST: (&str, &str) =
        ("crates/x/src/a.rs", "#[cfg(test)]\nmod tests {\n    #[test]\n    fn f() {}\n}");

    fn findings(files: &[(&str, &str)]) -> Vec<Finding> {
        check(&Tree::from_files(files))
    }

    #[test]
    fn rejects_unit_tests_that_never_run() {
        let expected = [1, 3].map(|line| Finding::new(UNIT_TEST.0, line, MESSAGE));
        assert_eq!(findings(&[UNTESTED, UNIT_TEST]), expected);
    }

    #[test]
    fn accepts_comments_and_tests_that_run() {
        let tested = (UNTESTED.0, "[lib]\ndoctest = false\n[[bin]]\ntest = false\n");
        assert!(findings(&[tested, UNIT_TEST]).is_empty());
        assert!(findings(&[UNTESTED, UNIT_TEST, ("crates/x-unit-tests/Cargo.toml", "")]).is_empty());
        assert!(findings(&[UNTESTED, ("crates/x/tests/it/main.rs", UNIT_TEST.1)]).is_empty());
        assert!(findings(&[UNTESTED, (UNIT_TEST.0, "//! Replaces `#[test]`.")]).is_empty());
    }
}
