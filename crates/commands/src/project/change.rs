//! Shows the server's preview of a change to a project, and then its result.

use std::sync::{Arc, OnceLock};

use anyhow::ensure;
use clap::Args;
use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_api::projects::ProjectChange;

use crate::confirm::confirm;
use crate::failure::with_upgrade_hint;
use crate::output::{self, Format, printable, report_error};

#[derive(Args)]
pub(super) struct ChangeOptions {
    /// Only show what would change
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Skip the confirmation prompt
    #[arg(long)]
    pub(super) yes: bool,
    #[command(flatten)]
    pub(super) format: Format,
}

impl ChangeOptions {
    /// Calls `send` with a client and the value of `dry_run`. If there is a `word`, the user must type it after a preview,
    /// and the change is made only if it is still the one that they saw. Returns whether it was made.
    pub(super) async fn run(
        &self,
        client: &Client,
        word: Option<&str>,
        send: impl AsyncFn(&Client, bool) -> Result<ProjectChange, ClientError>,
    ) -> anyhow::Result<bool> {
        let mut shown = Vec::new();
        let mut sender = client.clone();
        if let Some(word) = word.filter(|_| !self.yes && !self.dry_run) {
            let (previewer, digest) = keeping_plan(client);
            let preview = send(&previewer, true).await.map_err(with_upgrade_hint)?;
            preview.steps.iter().for_each(|step| report_error(&printable(&format!("will {step}"))));
            shown = warnings(&preview);
            shown.iter().for_each(|warning| report_error(warning));
            confirm(preview.steps.is_empty(), "These changes will be made.", &printable(word))?;
            match digest.get() {
                Some(digest) => sender = sender.confirming_plan(digest.clone()),
                // The deletion of a preview has no digest.
                None => {
                    let again = send(client, true).await.map_err(with_upgrade_hint)?;
                    ensure!(
                        again.steps == preview.steps && again.warnings == preview.warnings,
                        "the plan has changed since it was shown, so nothing was changed; start again to see the new plan"
                    );
                }
            }
        }
        let change = send(&sender, self.dry_run).await.map_err(with_upgrade_hint)?;
        report_new_warnings(&change, &shown);
        self.print(&change)?;
        Ok(!self.dry_run)
    }

    pub(super) fn print(&self, change: &ProjectChange) -> anyhow::Result<()> {
        output::print(&self.format, change, |change| match (change.steps.is_empty(), change.dry_run) {
            (true, _) => "already up to date".to_owned(),
            (false, true) => format!("{}\nnothing was changed", steps(change)),
            (false, false) => steps(change),
        })
    }
}

/// Returns a client for one dry run, and the place where it leaves the digest of the plan.
pub(super) fn keeping_plan(client: &Client) -> (Client, Arc<OnceLock<String>>) {
    let digest = Arc::new(OnceLock::new());
    let kept = Arc::clone(&digest);
    (client.clone().on_plan(move |plan| drop(kept.set(plan.to_owned()))), digest)
}

pub(super) fn steps(change: &ProjectChange) -> String {
    Vec::from_iter(change.steps.iter().map(|step| printable(step))).join("\n")
}

fn warnings(change: &ProjectChange) -> Vec<String> {
    change.warnings.iter().map(|warning| printable(&format!("warning: {warning}"))).collect()
}

/// Leaves out the warnings that the preview has `shown`.
pub(super) fn report_new_warnings(change: &ProjectChange, shown: &[String]) {
    warnings(change)
        .iter()
        .filter(|warning| !shown.contains(warning))
        .for_each(|warning| report_error(warning));
}
