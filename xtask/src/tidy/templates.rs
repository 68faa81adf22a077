//! Limits the length of lines in HTML templates, which no formatter wraps.

use super::finding::Finding;
use super::tree::Tree;

const LINE_CHARS_MAX: usize = 120;

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let templates =
        tree.texts.iter().filter(|file| file.path.contains("/templates/") && file.path.ends_with(".html"));
    let mut findings = Vec::new();
    for file in templates {
        for (index, line) in file.text.lines().enumerate() {
            let length = line.chars().count();
            if length > LINE_CHARS_MAX {
                let message = format!("line has {length} characters: wrap it at {LINE_CHARS_MAX}");
                findings.push(Finding::new(&file.path, index + 1, message));
            }
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_long_lines_of_html_templates() {
        let text = format!("{}\n{}\n", "…".repeat(120), "a".repeat(121));
        let tree = Tree::from_files(&[
            ("crates/x/templates/page.html", &text),
            ("deploy/chart/templates/service.yaml", &text),
            ("docs/page.html", &text),
        ]);
        let findings: Vec<_> = check(&tree).iter().map(ToString::to_string).collect();
        assert_eq!(findings, ["crates/x/templates/page.html:2: line has 121 characters: wrap it at 120"]);
    }
}
