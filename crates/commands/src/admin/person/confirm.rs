//! `hyperion-vault user confirm`, and the table of verdicts.

use std::collections::{BTreeMap, BTreeSet};

use clap::{ArgGroup, Args};
use hyperion_vault_api::client::Client;
use hyperion_vault_api::offboarding::{ConfirmReport, ConfirmRequest, KeyVerdict};

use super::offboarding::describe;
use crate::admin::Confirmation;
use crate::failure::with_upgrade_hint;
use crate::output::{self, Format, printable, report_error, table, whole_secs};

/// Confirm that values which a person saw no longer work, where the vault cannot prove it.
///
/// The vault cannot tell whether an edit replaced a password, or whether a deleted value was revoked. A confirmation holds
/// until the key changes again or the person sees another version of it.
#[derive(Args)]
#[command(
    group(ArgGroup::new("selector").multiple(true).required(true)),
    after_help = "Examples:
  hyperion-vault user confirm ada shop/prod --key DATABASE_URL
  hyperion-vault user confirm ada shop/ --key PORT --harmless
  hyperion-vault user confirm ada --all"
)]
pub(in crate::admin) struct Confirm {
    /// A name from `access people`. The auth method can be omitted
    pub name: String,
    #[command(flatten)]
    selection: Selection,
    /// Withdraw confirmations instead. With --key, a plain value becomes secret again
    #[arg(long, conflicts_with = "harmless")]
    undo: bool,
    /// Show what would be confirmed
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirmation: Confirmation,
    #[command(flatten)]
    format: Format,
}

#[derive(Args)]
struct Selection {
    /// Items of their list, or folders with a trailing slash
    #[arg(group = "selector", value_name = "ITEM")]
    items: Vec<String>,
    /// Only this key. Can be repeated
    #[arg(long, group = "selector")]
    key: Vec<String>,
    /// Everything on their list, except for values that are still in use
    #[arg(long, group = "selector", conflicts_with_all = ["items", "key", "harmless"])]
    all: bool,
    /// Include values that are still in use, because knowing them does no harm
    #[arg(long)]
    harmless: bool,
    /// With --harmless, mark the variables as plain for everyone, as `env mark` does. With --undo, take that mark back
    #[arg(long, requires = "key")]
    mark: bool,
}

impl Confirm {
    pub(super) async fn run(&self, client: &Client, full_name: String) -> anyhow::Result<()> {
        let mut request = ConfirmRequest {
            name: full_name,
            items: self.selection.items.clone(),
            keys: self.selection.key.clone(),
            harmless: self.selection.harmless,
            undo: self.undo,
            ..ConfirmRequest::default()
        };
        let mut report = client.confirm_verdicts(&request).await.map_err(with_upgrade_hint)?;
        let changes_mark =
            |one: &&KeyVerdict| if self.undo { one.plain } else { self.selection.harmless && one.markable };
        // An older server has no marks, and refuses the field.
        if self.selection.mark && report.exposure.verdicts.iter().any(|one| changes_mark(&one)) {
            request.plain = true;
            report = client.confirm_verdicts(&request).await.map_err(with_upgrade_hint)?;
            let mark = if self.undo { "secret" } else { "plain" };
            for KeyVerdict { id, key, .. } in report.selected.iter().filter(changes_mark) {
                let key = key.as_deref().unwrap_or_default();
                report_error(&printable(&format!("this marks {key} in {id} as {mark}, for everyone")));
            }
        } else if self.selection.mark {
            report_error("--mark changes nothing here; `hyperion-vault env mark` marks any variable");
        }
        if !self.dry_run && report.plan.is_some() {
            if !self.undo && !self.confirmation.yes {
                report_error(&format!("to confirm:\n{}", verdict_table(&Vec::from_iter(&report.selected))));
                self.confirmation
                    .require("You confirm that what they saw of these is of no use to them.", &self.name)?;
            }
            request.confirm = report.plan;
            report = client.confirm_verdicts(&request).await.map_err(with_upgrade_hint)?;
        }
        output::print(&self.format, &report, |report| self.describe(report))
    }

    fn describe(&self, report: &ConfirmReport) -> String {
        let verb = if self.undo { "reopen" } else { "confirm" };
        let list = describe(&report.name, &report.exposure);
        match report.selected.len() {
            0 => format!("nothing to {verb}\n{list}"),
            _ if self.dry_run => {
                format!("would {verb}:\n{}", verdict_table(&Vec::from_iter(&report.selected)))
            }
            count => format!("{verb}ed: {count}\n{list}"),
        }
    }
}

/// The keys of an item that have the same verdict and status share a row.
pub(super) fn verdict_table(verdicts: &[&KeyVerdict]) -> String {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    let mut advice = BTreeSet::new();
    for one in verdicts {
        let status = match &one.confirmed {
            Some(done) => format!("confirmed by {} at {}", done.by, whole_secs(&done.at)),
            None if one.plain => "plain".to_owned(),
            None => one.result.label().to_owned(),
        };
        groups.entry((&one.id, &one.verdict, status)).or_default().push(one.key.as_deref().unwrap_or("-"));
        advice.extend((!one.settled).then(|| printable(&format!("{}: {}", one.verdict, one.advice))));
    }
    let rows = groups
        .into_iter()
        .map(|((id, verdict, status), keys)| [id.clone(), verdict.clone(), status, keys.join(" ")]);
    let mut lines = vec![table(["ITEM", "VERDICT", "STATUS", "KEYS"], rows)];
    lines.extend(advice);
    lines.join("\n")
}
