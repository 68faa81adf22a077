//! Builds the manual as a site with mdBook.
//!
//! `docs/README.md` is the table of contents. Every file that a page links to becomes part of the site, so the same links
//! work there and in the repository.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::Context;

use super::needs;
use crate::step::Step;
use crate::tidy::links::resolve;

const CONTENTS: &str = "docs/README.md";
const BUILD: Step = Step::new("target/tools/mdbook/bin/mdbook", &["build", "target/book"]);
/// The default preprocessors would rename each README without adjusting the links to it.
const CONFIG: &str = r#"[book]
title = "hyperion-vault"
[build]
build-dir = "html"
create-missing = false
use-default-preprocessors = false
[output.html]
smart-punctuation = false
no-section-label = true
fold.enable = true
playground.runnable = false
print.enable = false
"#;
/// Other files get the suffix `.txt`, so that a browser shows them.
const SHOWN_AS_IS: [&str; 4] = [".md", ".png", ".svg", ".json"];

/// Contents by path in the site.
type Files = BTreeMap<String, Vec<u8>>;

pub(crate) fn docs(root: &Path) -> anyhow::Result<bool> {
    needs::require(&[needs::MDBOOK], root)?;
    let mut files = collect(root)?;
    let source = root.join("target/book/src");
    files.insert("SUMMARY.md".to_owned(), summary(&files).into_bytes());
    if source.exists() {
        fs::remove_dir_all(&source)?;
    }
    for (path, bytes) in files {
        let file = source.join(&path);
        fs::create_dir_all(file.parent().unwrap_or(&source))
            .and_then(|()| fs::write(&file, bytes))
            .context(path)?;
    }
    fs::write(root.join("target/book/book.toml"), CONFIG)?;
    BUILD.run(root)
}

/// Follows the links from the table of contents.
fn collect(root: &Path) -> anyhow::Result<Files> {
    let mut files = Files::new();
    let mut pending = vec![CONTENTS.to_owned()];
    while let Some(path) = pending.pop() {
        if files.contains_key(&in_site(&path)) {
            continue;
        }
        let mut bytes =
            read(&root.join(&path)).with_context(|| format!("cannot read the link target {path}"))?;
        if path.ends_with(".md") {
            bytes = relinked(&path, &String::from_utf8(bytes)?, &mut pending).into_bytes();
        }
        files.insert(in_site(&path), bytes);
    }
    Ok(files)
}

/// A directory becomes the list of its files.
fn read(path: &Path) -> std::io::Result<Vec<u8>> {
    if !path.is_dir() {
        return fs::read(path);
    }
    let mut names: Vec<_> =
        fs::read_dir(path)?.flatten().map(|entry| entry.file_name().display().to_string()).collect();
    names.sort();
    Ok(names.join("\n").into_bytes())
}

fn in_site(path: &str) -> String {
    let suffix = if SHOWN_AS_IS.iter().any(|kind| path.ends_with(kind)) { "" } else { ".txt" };
    path.strip_prefix("docs/").map_or_else(|| format!("repository/{path}"), str::to_owned) + suffix
}

/// Points the local links of a page at their place in the site, and adds their files to `targets`.
fn relinked(page: &str, text: &str, targets: &mut Vec<String>) -> String {
    let to_root = "../".repeat(in_site(page).matches('/').count());
    let mut result = String::new();
    let mut is_code = false;
    for line in text.split_inclusive('\n') {
        is_code ^= line.trim_start().starts_with("```");
        let mut parts = line.split("](");
        result.extend(parts.next());
        for part in parts {
            let (file, rest) = part.split_at(part.find([')', ' ', '#']).unwrap_or_default());
            if is_code || file.is_empty() || file.contains(':') {
                result.extend(["](", part]);
            } else {
                let target = resolve(page, file);
                result.extend(["](", &to_root, &in_site(&target), rest]);
                targets.push(target);
            }
        }
    }
    result
}

/// Each heading of the contents starts a part, and each list item is a chapter. Other pages follow the README of their
/// folder if that is a chapter, and otherwise come last.
fn summary(files: &Files) -> String {
    let text = |path: &str| String::from_utf8_lossy(files.get(path).map_or(&[][..], Vec::as_slice));
    let nested = |path: &String| {
        format!(
            "  - [{}]({path})",
            text(path).lines().find_map(|line| line.strip_prefix("# ")).unwrap_or(path)
        )
    };
    let contents = text("README.md");
    let is_listed =
        |path: &str| path == "README.md" || contents.lines().filter_map(chapter).any(|(_, own)| own == path);
    let mut others: Vec<_> = files.keys().filter(|path| path.ends_with(".md") && !is_listed(path)).collect();
    let mut lines = vec!["# Summary\n\n[Contents](README.md)".to_owned()];
    for line in contents.lines() {
        lines.extend(line.strip_prefix("## ").map(|part| format!("\n# {part}\n")));
        if let Some((title, path)) = chapter(line) {
            lines.push(format!("- [{title}]({path})"));
            lines.extend(others.extract_if(.., |other| resolve(other, "README.md") == path).map(nested));
        }
    }
    lines.push("- [Other pages]()".to_owned());
    lines.extend(others.into_iter().map(nested));
    lines.join("\n") + "\n"
}

fn chapter(line: &str) -> Option<(&str, &str)> {
    let (title, rest) = line.strip_prefix("- [")?.split_once("](")?;
    Some((title, rest.split([')', '#']).next()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_that_leave_the_manual_stay_in_the_site() {
        let unchanged = "[c](#c) [d](https://example.org)\n```\n[e](e.md)\n```\n";
        let mut targets = Vec::new();
        let page =
            relinked("docs/adr/1.md", &format!("[a](../a.md#x) [b](../../b.rs) {unchanged}"), &mut targets);
        assert_eq!(page, format!("[a](../a.md#x) [b](../repository/b.rs.txt) {unchanged}"));
        assert_eq!(targets, ["docs/a.md", "b.rs"]);
        assert_eq!(relinked("SECURITY.md", "[a](docs/a.md)", &mut targets), "[a](../a.md)");
    }

    #[test]
    fn every_page_is_one_chapter() {
        let root = crate::workspace_root();
        let summary = summary(&collect(root).unwrap());
        let list = |folder: &str| String::from_utf8(read(&root.join("docs").join(folder)).unwrap()).unwrap();
        let top = list("");
        let pages: Vec<_> = top.lines().filter(|name| name.ends_with(".md")).collect();
        assert_eq!(pages, ["README.md"], "every other page belongs in a folder");
        for folder in ["getting-started", "concepts", "guides", "operations", "reference", "contributing"] {
            for name in list(folder).lines() {
                let page = format!("{folder}/{name}");
                let count = summary.lines().filter_map(chapter).filter(|(_, path)| *path == page).count();
                assert_eq!(count, 1, "{CONTENTS} needs one list item that starts with a link to {page}");
            }
        }
    }
}
