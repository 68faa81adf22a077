//! Takes the release notes from the changelog.

use std::path::PathBuf;

use anyhow::Context;

use super::contents;
use super::release::Release;

pub(super) const FILE: &str = "RELEASE-NOTES.md";
const FOOTER: &str =
    "`CHANGELOG.md` has these notes with links to the manual, and says which upgrades are supported.";

pub(super) fn make(release: &Release) -> anyhow::Result<PathBuf> {
    let version = Release::VERSION;
    let changelog = contents::read(release, "CHANGELOG.md")?;
    let notes = section(&changelog, version)
        .with_context(|| format!("CHANGELOG.md needs release notes under the heading `## {version}`"))?;
    let notes = without_local_links(notes);
    let file = release.file(FILE);
    std::fs::write(&file, format!("{notes}\n\n{FOOTER}\n")).context(FILE)?;
    Ok(file)
}

fn section<'a>(changelog: &'a str, version: &str) -> Option<&'a str> {
    let mut sections = changelog.split("\n## ").filter_map(|section| section.split_once('\n'));
    let (_, text) = sections.find(|(heading, _)| heading.split(' ').next() == Some(version))?;
    Some(text.trim()).filter(|text| !text.is_empty())
}

/// Replaces each link into the repository with its text, because the notes are read elsewhere.
fn without_local_links(text: &str) -> String {
    let mut parts = text.split("](");
    let mut result = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match (result.rfind('['), part.split_once(')')) {
            (Some(start), Some((target, rest))) if !target.contains(':') => {
                result.remove(start);
                result.push_str(rest);
            }
            _ => result.extend(["](", part]),
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_only_links_that_work_anywhere() {
        let text = "[a](docs/a.md#b) [c](https://example.org) ([d](#d))";
        assert_eq!(without_local_links(text), "a [c](https://example.org) (d)");
    }

    #[test]
    fn takes_only_the_section_of_the_version() {
        let changelog =
            "# Changelog\n\n## 1.0.10\n\n## 1.0.1 (abc)\n\nNew\n### Added\nMore\n\n## 1.0.0\n\nOld\n";
        assert_eq!(section(changelog, "1.0.1"), Some("New\n### Added\nMore"));
        assert_eq!(section(changelog, "1.0.0"), Some("Old"));
        assert_eq!(section(changelog, "1.0.10"), None);
        assert_eq!(section(changelog, "1.0"), None);
    }
}
