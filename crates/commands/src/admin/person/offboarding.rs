//! `hyperion-vault user offboard` and `clean-up`.

use anyhow::ensure;
use clap::Args;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::offboarding::{
    CleanUpReport, CleanUpRequest, ExposedItem, ExposureReport, Offboarding, OffboardingResult,
};
use hyperion_vault_core::shell::ShellCommand;

use super::AdminCredentials;
use super::confirm::verdict_table;
use crate::admin::Confirmation;
use crate::failure::with_hint;
use crate::output::{self, Format, or_dash, printable, report_error, table, whole_secs};

/// Disable a person, end their tokens and shares, and list what they still know or hold.
///
/// The list has the secrets and keys that still have a value that they saw, and the credentials that they created for
/// services. `user clean-up` then revokes and rotates those. Values that were only edited or deleted stay on the list
/// until `user confirm`. Exits with 1 if the list is incomplete.
///
/// Like `user disable`, it changes nothing until you keep or revoke each admin credential that they made.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault user offboard oidc/ada@example.com")]
pub(in crate::admin) struct Offboard {
    /// A name from `access people`. The auth method can be omitted
    pub name: String,
    #[command(flatten)]
    credentials: AdminCredentials,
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
    /// Leave this item of the preview alone, now and in later commands. Can be repeated
    #[arg(long, value_name = "ITEM")]
    keep: Vec<String>,
    /// Revoke or rotate this item, although it was kept before. Can be repeated
    #[arg(long, value_name = "ITEM")]
    include: Vec<String>,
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
    /// Also exit with 1 unless the result is settled: everything on the list is rotated or confirmed
    #[arg(long)]
    strict: bool,
}

impl Strictness {
    fn check(&self, exposure: &ExposureReport) -> anyhow::Result<()> {
        ensure!(exposure.gaps.is_empty(), "the list is incomplete, because {}", exposure.gaps.join(", and "));
        ensure!(
            !self.strict || exposure.result == OffboardingResult::Settled,
            "the result is \"{}\"; values and credentials that may still work: {}; replace or confirm them",
            exposure.result.label(),
            exposure.verdicts.iter().filter(|one| one.result != OffboardingResult::Settled).count()
        );
        Ok(())
    }
}

impl Offboard {
    pub(super) async fn run(&self, client: &Client, full_name: String) -> anyhow::Result<()> {
        let warning = format!("{} will be disabled, and their tokens, leases and shares revoked.", self.name);
        self.confirmation.require(&warning, &self.name)?;
        let done = client.offboard(&self.credentials.request(full_name)).await.map_err(with_hint)?;
        output::print(&self.format, &done, describe_offboarding)?;
        self.strictness.check(&done.exposure)
    }
}

impl CleanUp {
    pub(super) async fn run(&self, client: &Client, full_name: String) -> anyhow::Result<()> {
        let mut request = CleanUpRequest {
            name: full_name,
            keep: self.keep.clone(),
            include: self.include.clone(),
            confirm: None,
        };
        let mut report = client.clean_up_after(&request).await.map_err(with_hint)?;
        let has_steps = report.exposure.plan.is_some();
        if !self.dry_run && has_steps {
            if !self.confirmation.yes {
                report_error(&describe(&report.name, &report.exposure));
            }
            self.confirmation
                .require("The items marked revoke or rotate will stop working as they are.", &self.name)?;
        }
        // Even without steps, the server must store what is kept.
        if !self.dry_run && (has_steps || !self.keep.is_empty() || !self.include.is_empty()) {
            request.confirm = Some(report.exposure.plan.unwrap_or_default());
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

fn describe_offboarding(done: &Offboarding) -> String {
    let exposure = &done.exposure;
    let name = printable(&done.name);
    let mut head = vec![format!("disabled {name}; tokens revoked: {}", done.revoked_tokens)];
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
    format!("{}\n{}{}", head.join("; "), describe(&done.name, exposure), next.unwrap_or_default())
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
    let mut lines = vec![format!("{}: {}", exposure.result.label(), headline(exposure))];
    lines.extend(describe_items(exposure));
    // The table of items already has the unchanged ones.
    let verdicts: Vec<_> =
        exposure.verdicts.iter().filter(|one| one.settled || one.verdict != "unchanged").collect();
    lines.extend((!verdicts.is_empty()).then(|| format!("\n{}", verdict_table(&verdicts))));
    if verdicts.iter().any(|one| one.result == OffboardingResult::Unknown) {
        let command = ShellCommand::new("user confirm --all").operands([printable(name)]);
        lines.push(format!("once you have checked them, {next} `{command}`"));
    }
    lines.extend(exposure.caveats.iter().map(|caveat| printable(&format!("note: {caveat}"))));
    lines.join("\n")
}

fn headline(exposure: &ExposureReport) -> &'static str {
    if exposure.verdicts.iter().any(|one| one.result != OffboardingResult::Settled) {
        "they may still know or hold:"
    } else if !exposure.gaps.is_empty() {
        "nothing was found, but the list is incomplete"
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
