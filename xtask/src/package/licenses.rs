//! Collects the licences of the linked crates. Most require their text to be distributed with the binary.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::path::Path;

use anyhow::Context;

use super::parts::Part;

const NAMES: [&str; 6] = ["license", "licence", "copying", "copyright", "notice", "unlicense"];

/// Lists the third-party crates, followed by each distinct licence text and the crates that use it.
pub(super) fn text(parts: &[Part]) -> anyhow::Result<String> {
    let mut crates_by_text: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut all = "The binary includes these crates. Their licence texts follow.\n\n".to_owned();
    for part in parts.iter().filter(|part| part.checksum.is_some()) {
        let name = format!("{} {}", part.name, part.version);
        writeln!(all, "{name}: {}", part.license.as_deref().unwrap_or("see the licence text"))?;
        for text in texts(&part.folder)? {
            let names = crates_by_text.entry(text).or_default();
            if names.last() != Some(&name) {
                names.push(name.clone());
            }
        }
    }
    for (text, names) in crates_by_text {
        write!(all, "\n{}\n{}\n\n{}\n", "=".repeat(80), names.join(", "), text.trim_end())?;
    }
    Ok(all)
}

/// Reads the licence files in a crate's root directory.
fn texts(folder: &Path) -> anyhow::Result<Vec<String>> {
    let mut texts = Vec::new();
    for entry in fs::read_dir(folder).with_context(|| folder.display().to_string())? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
        if NAMES.iter().any(|known| name.starts_with(known)) && path.is_file() {
            let bytes = fs::read(&path).with_context(|| path.display().to_string())?;
            texts.push(String::from_utf8_lossy(&bytes).replace('\r', ""));
        }
    }
    Ok(texts)
}
