//! Rejects vague module names such as `utils`.

use syn::Item;

use super::finding::Finding;
use super::tree::{RustFile, Tree};

const VAGUE_WORDS: [&str; 8] =
    ["util", "utils", "helper", "helpers", "manager", "managers", "common", "misc"];

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let files = tree.rust.iter().filter_map(|file| {
        let vague = file.path.trim_end_matches(".rs").split('/').find_map(find_vague_word)?;
        Some(Finding::new(&file.path, 1, advice(vague)))
    });
    files.chain(tree.rust.iter().flat_map(inline_modules)).collect()
}

fn inline_modules(file: &RustFile) -> impl Iterator<Item = Finding> {
    file.syntax.items.iter().filter_map(|item| {
        let Item::Mod(module) = item else { return None };
        let vague = find_vague_word(&module.ident.to_string())?;
        Some(Finding::new(&file.path, module.ident.span().start().line, advice(vague)))
    })
}

fn find_vague_word(name: &str) -> Option<&'static str> {
    name.split(['_', '-']).find_map(|word| VAGUE_WORDS.into_iter().find(|vague| *vague == word))
}

fn advice(vague: &str) -> String {
    format!("`{vague}` is too vague: name the module after its responsibility")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_vague_module_names() {
        for (path, text) in [
            ("crates/x/src/utils.rs", ""),
            ("crates/x/src/common/a.rs", ""),
            ("crates/x/tests/it/helpers.rs", ""),
            ("crates/x/src/key_manager.rs", ""),
            ("crates/x/src/lib.rs", "mod misc { }"),
        ] {
            assert_eq!(check(&Tree::from_files(&[(path, text)])).len(), 1, "{path}");
        }
    }

    #[test]
    fn matches_whole_words_only() {
        let tree = Tree::from_files(&[("crates/x/src/utility_poles.rs", "mod commonwealth {}")]);
        assert!(check(&tree).is_empty());
    }
}
