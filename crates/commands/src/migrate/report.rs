//! Renders the report of a migration.

use hyperion_vault_migrate::{Category, Finding, Kind, Report};

use crate::output::{Colour, coloured, printable, table};

/// Paths shown for each problem. `--json` lists all of them.
const PATHS_SHOWN_MAX: usize = 20;

pub(super) fn render(report: &Report) -> String {
    let header = match report.dry_run {
        true => ["ITEMS", "TO CREATE", "TO UPDATE", "UNCHANGED"],
        false => ["ITEMS", "CREATED", "UPDATED", "UNCHANGED"],
    };
    let rows = report.counts.iter().map(|(kind, counts)| {
        [
            name(*kind).to_owned(),
            counts.created.to_string(),
            counts.updated.to_string(),
            counts.unchanged.to_string(),
        ]
    });
    let is_same = |a: &Finding, b: &Finding| {
        (a.category, &a.problem, &a.next_step) == (b.category, &b.problem, &b.next_step)
    };
    let summary = match (report.dry_run, report.complete) {
        (true, true) => "Dry run: nothing was changed.",
        (true, false) => "Dry run: nothing was changed. The migration would be incomplete.",
        (false, true) => "The copy is verified. Take the remaining steps above before you switch over.",
        (false, false) => "The migration is incomplete. Resolve the problems above and run again.",
    };
    let mut sections = vec![table(header, rows)];
    sections.extend(report.findings.chunk_by(is_same).map(section));
    sections.push(summary.to_owned());
    sections.join("\n\n")
}

/// Renders findings that differ only in their paths.
fn section(findings: &[Finding]) -> String {
    let Some(Finding { category, problem, next_step, .. }) = findings.first() else { return String::new() };
    let mut lines = vec![format!("{} {}", label(*category), printable(problem))];
    lines.extend(
        findings.iter().take(PATHS_SHOWN_MAX).map(|finding| format!("    {}", printable(&finding.path))),
    );
    if findings.len() > PATHS_SHOWN_MAX {
        lines.push(format!("    and {} more, which --json lists", findings.len() - PATHS_SHOWN_MAX));
    }
    lines.push(format!("  Next: {}", printable(next_step)));
    lines.join("\n")
}

fn label(category: Category) -> String {
    match category {
        Category::Conflict => coloured("Conflict:", Colour::Red),
        Category::Limit => coloured("Limit:", Colour::Red),
        Category::Denied => coloured("Denied:", Colour::Red),
        Category::Failed => coloured("Failed:", Colour::Red),
        Category::Rights => coloured("Rights:", Colour::Red),
        Category::Removed => coloured("Removed:", Colour::Yellow),
        Category::Manual => coloured("Manual:", Colour::Yellow),
    }
}

const fn name(kind: Kind) -> &'static str {
    match kind {
        Kind::Secrets => "secrets",
        Kind::Projects => "projects",
        Kind::Roles => "roles",
        Kind::TransitKeys => "Transit keys",
        Kind::DatabaseRoles => "database roles",
        Kind::AwsRoles => "AWS roles",
        Kind::CertificateRoles => "certificate roles",
        Kind::IdentityTokenSettings => "identity token settings",
        Kind::Mounts => "mounts and their settings",
        Kind::Policies => "policies",
        Kind::AuthMethods => "auth methods",
        Kind::ClusterSettings => "roles, users and settings",
        Kind::Entities => "entities",
        Kind::Groups => "groups",
        Kind::Aliases => "aliases",
    }
}
