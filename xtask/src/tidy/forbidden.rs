//! Rejects machine-specific paths and crate sources other than crates.io.

use super::finding::Finding;
use super::tree::{TextFile, Tree};

/// Machine-specific directories, split so that this file does not match.
const MACHINE_FOLDERS: [&str; 3] = [concat!("/wo", "rk/"), concat!("/ro", "ot/"), concat!("/ho", "me/")];

/// The only source allowed in `Cargo.lock`.
const CRATES_IO: &str = "\"registry+https://github.com/rust-lang/crates.io-index\"";
/// Cargo configuration sections that can select another registry.
const SOURCE_SECTIONS: [&str; 3] = ["[source", "[registries", "[registry"];

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    tree.texts.iter().flat_map(|file| machine_folders(file).chain(foreign_sources(file))).collect()
}

fn machine_folders(file: &TextFile) -> impl Iterator<Item = Finding> {
    file.text.lines().zip(1..).filter_map(|(line, number)| {
        let folder = MACHINE_FOLDERS.iter().find(|folder| begins_a_path(line, folder))?;
        let message = format!("`{folder}` is machine-specific: use a path relative to the workspace root");
        Some(Finding::new(&file.path, number, message))
    })
}

/// Returns whether `folder` occurs in `line` at the start of a path.
fn begins_a_path(line: &str, folder: &str) -> bool {
    line.match_indices(folder).any(|(at, _)| {
        let before = line.get(..at).and_then(|before| before.chars().next_back());
        before.is_none_or(|char| !(char.is_alphanumeric() || "./_-~$}*>".contains(char)))
    })
}

fn foreign_sources(file: &TextFile) -> impl Iterator<Item = Finding> {
    let lock = file.path.ends_with("Cargo.lock");
    let config = file.path.contains(".cargo/config");
    file.text.lines().zip(1..).filter_map(move |(line, number)| {
        let fetches_elsewhere = line.strip_prefix("source = ").is_some_and(|source| source != CRATES_IO);
        if lock && fetches_elsewhere {
            return Some(Finding::new(
                &file.path,
                number,
                "not from crates.io: depend on a published version",
            ));
        }
        let redirects = SOURCE_SECTIONS.iter().any(|section| line.trim_start().starts_with(section));
        let message = "registry override in the repository: move it to the configuration in your CARGO_HOME";
        (config && redirects).then(|| Finding::new(&file.path, number, message))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(path: &str, text: &str) -> usize {
        check(&Tree::from_files(&[(path, text)])).len()
    }

    #[test]
    fn rejects_machine_specific_paths() {
        for folder in MACHINE_FOLDERS {
            for text in [
                format!("see {folder}x"),
                format!("{folder}x"),
                format!("\"{folder}\""),
                format!("({folder}a)"),
            ] {
                assert_eq!(findings("a.md", &text), 1, "{text}");
            }
            for text in [format!("target{folder}x"), format!("..{folder}x"), format!("${{X}}{folder}y")] {
                assert_eq!(findings("a.md", &text), 0, "{text}");
            }
        }
    }

    #[test]
    fn rejects_other_registries() {
        assert_eq!(findings("Cargo.lock", &format!("source = {CRATES_IO}\n")), 0);
        assert_eq!(findings("Cargo.lock", "source = \"git+https://example.org/x\"\n"), 1);
        assert_eq!(findings("Cargo.lock", "source = \"sparse+https://mirror.example/index/\"\n"), 1);
        assert_eq!(findings(".cargo/config.toml", "[source.crates-io]\nreplace-with = \"mirror\"\n"), 1);
        assert_eq!(findings(".cargo/config.toml", "[alias]\nxtask = \"run\"\n"), 0);
    }
}
