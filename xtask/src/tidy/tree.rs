//! Loads the repository's files and parses the Rust sources.

mod rust;

use std::collections::HashSet;
use std::fs;
use std::path::Path;

use anyhow::Context;

use crate::step::Step;
pub(super) use rust::{NamedPath, RustFile};

/// Lists tracked files and untracked files that are not ignored.
const LIST_FILES: Step = Step::new("git", &["ls-files", "-z", "--cached", "--others", "--exclude-standard"]);

pub(super) struct TextFile {
    /// Path relative to the workspace root.
    pub(super) path: String,
    pub(super) text: String,
}

/// The repository's files. Only the path is recorded for files that are not UTF-8.
#[derive(Default)]
pub(super) struct Tree {
    pub(super) texts: Vec<TextFile>,
    pub(super) rust: Vec<RustFile>,
    paths: HashSet<String>,
}

impl Tree {
    /// # Errors
    /// When git can't list the files, one can't be read, or a Rust file can't be parsed.
    pub(super) fn load(root: &Path) -> anyhow::Result<Tree> {
        let listed = LIST_FILES.output(root)?;
        let mut files = Vec::new();
        for path in listed.split(|byte| *byte == 0).filter(|path| !path.is_empty()) {
            let path = std::str::from_utf8(path).context("a file's name is not UTF-8")?;
            // A file that was deleted and not yet committed is still listed.
            if root.join(path).is_file() {
                files.push((path.to_owned(), fs::read(root.join(path)).with_context(|| path.to_owned())?));
            }
        }
        Tree::parse(files)
    }

    fn parse(files: Vec<(String, Vec<u8>)>) -> anyhow::Result<Tree> {
        let mut tree = Tree::default();
        for (path, bytes) in files {
            tree.paths.insert(path.clone());
            if let Ok(text) = String::from_utf8(bytes) {
                tree.texts.push(TextFile { path, text });
            }
        }
        for file in tree.texts.iter().filter(|file| file.path.ends_with(".rs")) {
            tree.rust.push(RustFile::parse(&file.path, &file.text)?);
        }
        tree.mark_test_modules();
        Ok(tree)
    }

    /// Marks files declared with `#[cfg(test)] mod name;` as test code.
    fn mark_test_modules(&mut self) {
        let declared: HashSet<String> = self.rust.iter().flat_map(RustFile::test_module_paths).collect();
        for file in &mut self.rust {
            file.is_test |= declared.iter().any(|path| path == &file.path);
        }
    }

    /// Returns whether `path` is a file or directory in the tree.
    pub(super) fn has(&self, path: &str) -> bool {
        let below = format!("{path}/");
        self.paths.contains(path) || self.paths.iter().any(|other| other.starts_with(&below))
    }

    /// Returns the Rust files that are not test code.
    pub(super) fn product(&self) -> impl Iterator<Item = &RustFile> {
        self.rust.iter().filter(|file| !file.is_test)
    }

    /// Builds a tree from pairs of path and content.
    #[cfg(test)]
    pub(super) fn from_files(files: &[(&str, &str)]) -> Tree {
        let owned = files.iter().map(|(path, text)| ((*path).to_owned(), text.as_bytes().to_vec()));
        Tree::parse(owned.collect()).unwrap()
    }
}
