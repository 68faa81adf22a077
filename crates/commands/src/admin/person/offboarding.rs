//! `hyperion-vault user offboard` and `clean-up`.

use anyhow::{Context, ensure};
use clap::Args;
use hyperion_vault_api::access::OffboardingReport;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::offboarding::{
    CleanUpReport, CleanUpRequest, ExposedItem, ExposureReport, Offboarding,
};
use hyperion_vault_core::shell::ShellCommand;

use super::confirm::verdict_table;
use crate::admin::Confirmation;
use crate::failure::with_hint;
use crate::output::{self, Format, or_dash, printable, report_error, table, whole_secs};

/// Disable a person, end their tokens and shares, and list what they still know or hold.
///
/// The list has the secrets and keys that still have a value that they saw, and the credentials that they created for
/// services. `user clean-up` then revokes and rotates those. Values that were only edited or deleted stay on the list
/// until `user confirm`. Exits with 1 if the list is incomplete.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault user offboard oidc/ada@example.com")]
pub(in crate::admin) struct Offboard {
    /// A name from `access people`. The auth method can be omitted
    pub name: String,
    #[command(flatten)]
    strictness: Strictness,
    #[command(flatten)]
    confirmation: Confirmation,
    #[command(flatten)]
    format: Format,
}

/// Revoke the credentials that an offboarded person created, and rotate the secrets that they know.
///
/// Shows the steps and asks for confirmation. Services that use a revoked credential need a new one. Exits with 1 if a step
/// fails or the list is incomplete.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault user clean-up ada --dry-run
  hyperion-vault user clean-up ada --keep token:deploy")]
pub(in crate::admin) struct CleanUp {
    /// A name from `access people`. The auth method can be omitted
    pub name: String,
    /// Leave this item of the preview alone. Can be repeated
    #[arg(long, value_name = "ITEM")]
    keep: Vec<String>,
    /// Show the steps without taking them. This also works before offboarding
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    strictness: Strictness,
    #[command(flatten)]
    confirmation: Confirmation,
    #[command(flatten)]
    format: Format,
}

#[derive(Args)]
struct Strictness {
    /// Also exit with 1 if anything on the list is neither rotated nor confirmed
    #[arg(long)]
    strict: bool,
}

impl Strictness {
    fn check(&self, exposure: &ExposureReport) -> anyhow::Result<()> {
        ensure!(exposure.gaps.is_empty(), "the list is incomplete, because {}", exposure.gaps.join(", and "));
        if self.strict {
            let verdicts = exposure.verdicts.as_ref().context("--strict needs a newer server; upgrade it")?;
            let open = verdicts.iter().filter(|one| !one.settled).count();
            ensure!(open == 0, "values and credentials that may still work: {open}; replace or confirm them");
        }
        Ok(())
    }
}

impl Offboard {
    pub(super) async fn run(&self, client: &Client, full_name: &str) -> anyhow::Result<()> {
        let warning = format!("{} will be disabled, and their tokens, leases and shares revoked.", self.name);
        self.confirmation.require(&warning, &self.name)?;
        let done = client.offboard_in_detail(full_name).await.map_err(with_hint)?;
        let exposure = done.exposure.clone().unwrap_or_else(|| from_older_server(&done.report));
        output::print(&self.format, &done, |done| describe_offboarding(done, &exposure))?;
        self.strictness.check(&exposure)
    }
}

impl CleanUp {
    pub(super) async fn run(&self, client: &Client, full_name: String) -> anyhow::Result<()> {
        let mut request = CleanUpRequest::default();
        (request.name, request.keep) = (full_name, self.keep.clone());
        let mut report = client.clean_up_after(&request).await.map_err(with_hint)?;
        if !self.dry_run && report.exposure.plan.is_some() {
            if !self.confirmation.yes {
                report_error(&describe(&report.name, &report.exposure));
            }
            self.confirmation
                .require("The items marked revoke or rotate will stop working as they are.", &self.name)?;
            request.confirm = report.exposure.plan;
            report = client.clean_up_after(&request).await.map_err(with_hint)?;
        }
        output::print(&self.format, &report, describe_clean_up)?;
        let failed = report.steps.iter().filter(|step| step.error.is_some()).count();
        ensure!(
            failed == 0,
            "{failed} of {} steps failed; remove the cause and run this again",
            report.steps.len()
        );
        self.strictness.check(&report.exposure)
    }
}

fn describe_offboarding(done: &Offboarding, exposure: &ExposureReport) -> String {
    let name = printable(&done.report.name);
    let mut head = vec![format!("disabled {name}; tokens revoked: {}", done.report.revoked_tokens)];
    for (label, count) in [
        ("leases queued for revocation", done.queued_leases),
        ("SSH certificates revoked", done.revoked_certificates),
        ("shares ended", done.ended_shares),
        ("wrapped responses ended", done.ended_wrapped_responses),
    ] {
        head.extend((count > 0).then(|| format!("{label}: {count}")));
    }
    let next = exposure.plan.as_ref().map(|_| {
        format!("\nto revoke and rotate, run `{}`", ShellCommand::new("user clean-up").operands([&name]))
    });
    format!("{}\n{}{}", head.join("; "), describe(&done.report.name, exposure), next.unwrap_or_default())
}

fn describe_clean_up(report: &CleanUpReport) -> String {
    let steps = report.steps.iter().map(|step| match (&step.error, &step.item) {
        (None, ExposedItem { step, id, .. }) => printable(&format!("{step}d {id}")),
        (Some(error), ExposedItem { step, id, .. }) => printable(&format!("FAILED to {step} {id}: {error}")),
    });
    steps.chain([describe(&report.name, &report.exposure)]).collect::<Vec<_>>().join("\n")
}

pub(super) fn describe(name: &str, exposure: &ExposureReport) -> String {
    describe_exposure(name, exposure, "run")
}

/// `next` introduces the command that confirms values.
pub(in crate::admin) fn describe_exposure(name: &str, exposure: &ExposureReport, next: &str) -> String {
    let mut lines = vec![headline(exposure).to_owned()];
    lines.extend(describe_items(exposure));
    // The table of items already has the unchanged ones.
    let verdicts = exposure.verdicts.iter().flatten();
    let verdicts: Vec<_> = verdicts.filter(|one| one.settled || one.verdict != "unchanged").collect();
    lines.extend((!verdicts.is_empty()).then(|| format!("\n{}", verdict_table(&verdicts))));
    if verdicts.iter().any(|one| !one.settled && one.verdict != "elsewhere") {
        let command = ShellCommand::new("user confirm --all").operands([printable(name)]);
        lines.push(format!("once you have checked them, {next} `{command}`"));
    }
    lines.extend(exposure.caveats.iter().map(|caveat| printable(&format!("note: {caveat}"))));
    lines.join("\n")
}

fn headline(exposure: &ExposureReport) -> &'static str {
    if exposure.items.iter().any(|item| item.step != "none")
        || exposure.verdicts.iter().flatten().any(|one| !one.settled)
    {
        "they may still know or hold:"
    } else if !exposure.gaps.is_empty() {
        "nothing was found, but the list is incomplete"
    } else if exposure.verdicts.is_none() {
        "nothing was found, but this older server omits values that were partly edited or removed"
    } else if !exposure.acknowledged_gaps.is_empty() {
        "nothing is left, except for what the acknowledged gaps may hide"
    } else {
        "no secret to change"
    }
}

/// Items with the same advice share a footnote.
fn describe_items(exposure: &ExposureReport) -> Vec<String> {
    let mut lines = Vec::new();
    let mut advice = Vec::new();
    let mut rows = Vec::new();
    for ExposedItem { id, kind, keys, last_seen_at, state, step, advice: text, .. } in &exposure.items {
        let position = advice.iter().position(|known| *known == text).unwrap_or(advice.len());
        advice.extend((position == advice.len()).then_some(text));
        let keys = or_dash((!keys.is_empty()).then(|| keys.join(" ")));
        rows.push([
            id.clone(),
            kind.clone(),
            whole_secs(last_seen_at),
            state.clone(),
            format!("{step} [{}]", position + 1),
            keys,
        ]);
    }
    lines.extend(
        (!rows.is_empty()).then(|| table(["ITEM", "KIND", "LAST SEEN", "STATE", "STEP", "KEYS"], rows)),
    );
    lines.extend(advice.iter().zip(1..).map(|(text, number)| printable(&format!("[{number}] {text}"))));
    lines
}

fn from_older_server(report: &OffboardingReport) -> ExposureReport {
    let item = |id: String, kind: &str, at: &str, is_missing: bool| {
        let mut item = ExposedItem::default();
        [item.kind, item.last_seen_at, item.state, item.step, item.advice] =
            [kind, at, if is_missing { "missing" } else { "current" }, "manual", "Replace it."]
                .map(str::to_owned);
        item.id = id;
        item
    };
    let secrets = report
        .secrets
        .iter()
        .map(|it| item(format!("/{}/{}", it.mount, it.name), "secret", &it.last_seen_at, it.missing));
    let tokens =
        report.remaining_tokens.iter().map(|name| item(format!("token:{name}"), "token", "-", false));
    let nodes = report.unreachable_nodes.iter().map(|node| format!("node {node} did not respond"));
    let mut exposure = ExposureReport::default();
    exposure.items = secrets.chain(tokens).collect();
    exposure.gaps =
        nodes.chain(report.partial.then(|| "the audit logs are too long to search".to_owned())).collect();
    exposure.caveats =
        vec!["this older server omits secrets engines, secret IDs and partly changed maps".to_owned()];
    exposure
}
