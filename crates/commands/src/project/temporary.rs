//! Temporary access in `project grant` and `project show`.

use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_api::temporary::{TemporaryAccess, TemporaryAccessRequest};
use hyperion_vault_core::shell::ShellCommand;

use crate::failure::with_hint;
use crate::http_status::{DENIED, UNAUTHENTICATED};
use crate::output::{self, Format, or_dash, printable, report_error, table, whole_secs};

/// `project show` has more with --json.
const ENDED_SHOWN_MAX: usize = 10;

pub(super) async fn set(
    client: &Client,
    project: &str,
    request: &TemporaryAccessRequest,
    format: &Format,
) -> anyhow::Result<()> {
    let grants = client.set_temporary_access(project, request).await.map_err(|error| {
        if error.status() == Some(DENIED) && request.duration_secs.is_none() {
            report_error(
                "an approver ends the access of a request with `hyperion-vault access deny ID --reason TEXT`",
            );
        }
        with_hint(error)
    })?;
    output::print(format, &grants, |grants| match grants.is_empty() {
        true => printable(&format!("{} has no temporary access there", request.name)),
        false => Vec::from_iter(grants.iter().map(|grant| summary(project, grant))).join("\n"),
    })
}

/// Reports a grant that was just given or ended.
pub(crate) fn summary(project: &str, grant: &TemporaryAccess) -> String {
    let TemporaryAccess { name, level, environment, ends_at, active, .. } = grant;
    printable(&match active {
        true => {
            format!("gave {name} {level} access to {project}/{environment} until {}", whole_secs(ends_at))
        }
        false => format!("ended the temporary {level} access of {name} to {project}/{environment}"),
    })
}

pub(super) async fn list(client: &Client, project: &str) -> anyhow::Result<Vec<TemporaryAccess>> {
    optional_section("temporary grants", client.temporary_access(project).await)
}

/// `project show` goes on without a list for which the token has no use left.
pub(super) fn optional_section<T>(
    items: &str,
    listed: Result<Vec<T>, ClientError>,
) -> anyhow::Result<Vec<T>> {
    match listed {
        Err(error) if matches!(error.status(), Some(UNAUTHENTICATED | DENIED)) => {
            report_error(&printable(&format!("warning: {items} are not shown: {error}")));
            Ok(Vec::new())
        }
        listed => listed.map_err(with_hint),
    }
}

pub(super) fn describe(project: &str, grants: &[TemporaryAccess]) -> String {
    let shown = grants.iter().filter(|grant| grant.active).count() + ENDED_SHOWN_MAX;
    let rows = grants.iter().take(shown).map(|grant| {
        [
            if grant.kind == "group" { format!("{} (group)", grant.name) } else { grant.name.clone() },
            format!("{} {}", grant.level, grant.environment),
            whole_secs(&grant.given_at),
            if grant.active { whole_secs(&grant.ends_at) } else { "ended".to_owned() },
            grant.given_by.clone(),
            or_dash(Some(&grant.reason).filter(|reason| !reason.is_empty())),
            grant.id.clone(),
        ]
    });
    let rows = table(["TEMPORARY", "ACCESS", "FROM", "UNTIL", "GIVEN BY", "REASON", "ID"], rows);
    let older = if grants.len() > shown { "\nfor older grants, pass --json" } else { "" };
    let reads = ShellCommand::new("audit search").option("--in", project).literal("--grant ID");
    format!("{rows}{older}\nto see what was read: {}", printable(&reads.to_string()))
}
