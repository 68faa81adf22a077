//! Keeps the content of a file that is about to be replaced, because it may be the only copy of a key.

use anyhow::bail;
use hyperion_vault_server::config::settings_table::shown;

use super::files::read_if_present;
use super::layout::{Layout, SETTINGS_FILE};
use super::rewrite::replace;

const NUMBER_MAX: u32 = 10_000;

/// Keeps what the server may have run with as `NAME.previous`.
pub(super) fn keep_previous(layout: &Layout, name: &str, content: &str) -> anyhow::Result<()> {
    keep(layout, name, "previous", content)
}

/// Keeps what a failed or interrupted change wrote as `NAME.unused`, unless `next` loses nothing of it.
pub(super) fn keep_unused(layout: &Layout, name: &str, content: &str, next: &str) -> anyhow::Result<()> {
    if is_lost(name, content, next) { keep(layout, name, "unused", content) } else { Ok(()) }
}

/// An older copy gets the first free number.
fn keep(layout: &Layout, name: &str, suffix: &str, content: &str) -> anyhow::Result<()> {
    let copy = format!("{name}.{suffix}");
    if let Some(older) = read_if_present(&layout.config.join(&copy))?
        && is_lost(name, &older, content)
    {
        keep_numbered(layout, &copy, &older)?;
    }
    replace(layout, &copy, content)
}

fn keep_numbered(layout: &Layout, copy: &str, content: &str) -> anyhow::Result<()> {
    for name in (1..=NUMBER_MAX).map(|number| format!("{copy}.{number}")) {
        match read_if_present(&layout.config.join(&name))? {
            None => return replace(layout, &name, content),
            Some(found) if found.as_str() == content => return Ok(()),
            Some(_) => {}
        }
    }
    bail!("{} has {NUMBER_MAX} older copies; delete those that you no longer need", layout.file(copy))
}

/// Whether replacing `old` with `new` could lose a key. In `vault.env`, only a secret value counts.
fn is_lost(name: &str, old: &str, new: &str) -> bool {
    if name != SETTINGS_FILE {
        return old != new;
    }
    let removed = old.lines().filter(|line| !new.lines().any(|other| other == *line));
    removed.filter_map(|line| line.split_once('=')).any(|(name, value)| shown(name.trim(), value) != value)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn older_settings_are_kept_only_for_their_secrets() {
        let directory = tempfile::tempdir().unwrap();
        let layout = Layout::find(Some(directory.path())).unwrap();
        let with_key = "VAULT_LOCAL_MASTER_KEY=key\nVAULT_API_PORT=1\n";
        for text in [with_key, "VAULT_API_PORT=1\n", "VAULT_API_PORT=2\n", "VAULT_API_PORT=3\n"] {
            keep_previous(&layout, SETTINGS_FILE, text).unwrap();
        }
        let read = |name| fs::read_to_string(directory.path().join(name)).unwrap();
        assert_eq!(read("vault.env.previous"), "VAULT_API_PORT=3\n");
        assert_eq!(read("vault.env.previous.1"), with_key);
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 2);
    }
}
