//! `change.json`, which holds what a change replaces until the node has started. It lets a later run go back too.

use std::collections::BTreeMap;
use std::fs::{self, File};

use anyhow::Context;
use hyperion_vault_api::text::SecretText;
use hyperion_vault_engine::secret_json;
use serde::{Deserialize, Serialize};

use crate::init::draft::expose;
use crate::init::files::read_if_present;
use crate::init::layout::{Layout, SETTINGS_FILE};
use crate::init::rewrite::{Rewrite, keep_previous, replace};
use crate::init::systemd;

const FILE: &str = "change.json";

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Journal {
    /// The former content of files, by name. New files are not taken back, because a CA may already know such a key.
    #[serde(serialize_with = "expose")]
    former: BTreeMap<String, SecretText>,
    /// The `vault.env` that the change writes.
    #[serde(serialize_with = "expose")]
    written: BTreeMap<String, SecretText>,
    drop_in: Vec<String>,
    pub(super) was_running: bool,
}

impl Journal {
    /// Ignores the journal if `vault.env` was edited since, because going back would discard those edits.
    pub(super) fn read(layout: &Layout) -> anyhow::Result<Option<Journal>> {
        let Some(text) = read_if_present(&layout.config.join(FILE))? else { return Ok(None) };
        // The parser's message could quote a key.
        let journal = serde_json::from_str::<Journal>(&text).ok();
        let journal = journal
            .with_context(|| format!("{} is damaged; check vault.env, and delete it", layout.file(FILE)))?;
        let present = layout.read_text()?;
        Ok((holds(&journal.former, &present) || holds(&journal.written, &present)).then_some(journal))
    }

    /// Continues the journal of an interrupted run, unless that left a running node and this is another change.
    pub(super) fn begin(layout: &Layout, rewrite: &Rewrite, is_running: bool) -> anyhow::Result<Journal> {
        let mut journal = match Journal::read(layout)? {
            Some(earlier) if !is_running || holds(&earlier.written, &rewrite.text) => earlier,
            _ => Journal {
                drop_in: systemd::read_drop_in(layout)?,
                was_running: is_running,
                ..Journal::default()
            },
        };
        journal.former.entry(SETTINGS_FILE.to_owned()).or_insert(SecretText::new(layout.read_text()?));
        for (name, content) in rewrite.replaced() {
            journal.former.entry(name.clone()).or_insert_with(|| SecretText::new(content.clone()));
        }
        journal.written.insert(SETTINGS_FILE.to_owned(), SecretText::new(rewrite.text.clone()));
        replace(layout, FILE, std::str::from_utf8(&secret_json::to_vec(&journal)?)?)?;
        Ok(journal)
    }

    pub(super) fn restore(&self, layout: &Layout) -> anyhow::Result<()> {
        self.former.iter().try_for_each(|(name, content)| replace(layout, name, content.expose()))?;
        if systemd::read_drop_in(layout)? != self.drop_in {
            systemd::install_drop_in(&self.drop_in)?;
        }
        Ok(())
    }

    pub(super) fn commit(&self, layout: &Layout) -> anyhow::Result<()> {
        for (name, content) in
            self.former.iter().filter(|(_, content)| !holds(&self.written, content.expose()))
        {
            keep_previous(layout, name, content.expose())?;
        }
        Journal::remove(layout)
    }

    pub(super) fn remove(layout: &Layout) -> anyhow::Result<()> {
        fs::remove_file(layout.config.join(FILE)).with_context(|| layout.file(FILE))?;
        Ok(File::open(&layout.config)?.sync_all()?)
    }
}

fn holds(files: &BTreeMap<String, SecretText>, settings: &str) -> bool {
    files.get(SETTINGS_FILE).is_some_and(|text| text.expose() == settings)
}
