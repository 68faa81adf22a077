//! `hyperion-vault audit search`: searches the logs of all nodes, and says what it could not search.

use std::collections::BTreeSet;
use std::io::IsTerminal;
use std::process::ExitCode;

use anyhow::ensure;
use clap::{ArgGroup, Args};
use hyperion_vault_api::audit::AuditStatus;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::time::{parse_rfc3339, rfc3339};
use hyperion_vault_audit_format::gap::LogGap;
use hyperion_vault_audit_format::period::{Logs, OldestRecord};
use hyperion_vault_core::ports::Clock;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_platform::SystemClock;

use super::{Filters, Record, parse_record, print, table, with_upgrade_hint};
use crate::duration::parse_secs;
use crate::output::{line, report_error};
use crate::project::{IN_PROJECT, Scope};
use crate::remote::Remote;

const PAGE_RECORDS_MAX: u64 = 1_000;

/// Search the audit logs of all nodes, and print the matches, newest first.
///
/// A terminal gets a table, and a pipe or file gets JSON Lines. For a file that can be verified, use `audit export`.
///
/// Whatever was not searched is reported on standard error. Exits with 1 if a node did not answer, a line is damaged, or
/// the logs don't reach back to --since. Requires an admin token or read on /sys/review, except that
/// owners can list their project's records with --in.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault audit search --name /secret/shop/db
  hyperion-vault audit search --person ada --since 30d --action secret.read
  hyperion-vault audit search --rights --name admins
  hyperion-vault audit search --since 2026-03-01 --until 2026-04-01 --all")]
#[command(group(
    ArgGroup::new("filter")
        .args(["person", "rights", "since", "until", "actor", "name", "mount", "action", "outcome"])
        .multiple(true)
        .conflicts_with(IN_PROJECT)
))]
pub struct SearchArgs {
    #[command(flatten)]
    scope: Scope,
    /// List only what was read during this temporary grant; `project show` has the IDs
    #[arg(long, value_name = "ID", requires = IN_PROJECT, conflicts_with = "filter")]
    grant: Option<String>,
    /// Filter by person: a user name, an account such as ldap/ada, or an entity's name or ID. Finds what they did, changes of
    /// their rights, and their failed logins
    #[arg(long)]
    person: Option<String>,
    /// Only changes of rights. --name then also matches who gained or lost a right, and the right
    #[arg(long)]
    rights: bool,
    /// Start at this time: an age such as 12h or 30d, a date in UTC, or an RFC 3339 time
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    since: Option<Timestamp>,
    /// End before this time
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    until: Option<Timestamp>,
    #[command(flatten)]
    filters: Filters,
    /// Stop after this many records
    #[arg(short = 'n', long, value_name = "COUNT", default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..))]
    lines: u64,
    /// Print every match
    #[arg(long, conflicts_with = "lines")]
    all: bool,
    /// Print JSON Lines with every field, even on a terminal
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    remote: Remote,
}

pub(crate) fn parse_time(text: &str) -> Result<Timestamp, &'static str> {
    // A bare number is more likely a year than an age in seconds.
    let age = parse_secs(text).ok().filter(|_| text.ends_with(char::is_alphabetic));
    age.map(|secs| SystemClock.now().minus_ms(secs.saturating_mul(1_000)))
        .or_else(|| parse_rfc3339(text).ok())
        .or_else(|| parse_rfc3339(&format!("{text}T00:00:00Z")).ok())
        .ok_or(
            "must be an age such as 30d, a date such as 2026-03-01, or a time such as 2026-03-01T08:00:00Z",
        )
}

pub(super) async fn run(args: &SearchArgs) -> anyhow::Result<ExitCode> {
    ensure!(
        args.since.zip(args.until).is_none_or(|(since, until)| since < until),
        "--since must be before --until"
    );
    let client = args.remote.client()?;
    let mut faults = BTreeSet::new();
    let mut gaps = Vec::new();
    let mut printer = Printer {
        is_table: !args.json && std::io::stdout().is_terminal(),
        wanted: args.filters.name.clone().unwrap_or_default(),
        rows: Vec::new(),
    };
    let searched = print_matches(&client, args, &mut printer, &mut faults).await;
    printer.flush()?;
    let has_ended = searched?;
    if has_ended && args.scope.project.is_some() {
        gaps.push("only the records that the nodes still keep were searched".to_owned());
    } else if has_ended {
        let status = client.audit_status().await.map_err(with_upgrade_hint)?;
        gaps = gaps_since(&status, args.since.unwrap_or(Timestamp::EPOCH));
    }
    faults.iter().chain(&gaps).for_each(|note| report_error(note));
    let is_complete = faults.is_empty() && (gaps.is_empty() || args.since.is_none());
    Ok(if is_complete { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

struct Printer {
    is_table: bool,
    /// The name that the search asks for.
    wanted: String,
    /// Short pages are joined, so that their columns line up.
    rows: Vec<Record>,
}

impl Printer {
    /// Returns `false` if stdout was closed.
    fn print(&mut self, records: Vec<Record>) -> anyhow::Result<bool> {
        if !self.is_table {
            return print(&records);
        }
        self.rows.extend(records);
        if self.rows.len() as u64 >= PAGE_RECORDS_MAX {
            self.flush()?;
        }
        Ok(true)
    }

    fn flush(&mut self) -> anyhow::Result<()> {
        let rows = std::mem::take(&mut self.rows);
        if rows.is_empty() { Ok(()) } else { line(&table::render(&rows, &self.wanted)?) }
    }
}

/// Returns whether the search came to its end.
async fn print_matches(
    client: &Client,
    args: &SearchArgs,
    printer: &mut Printer,
    faults: &mut BTreeSet<String>,
) -> anyhow::Result<bool> {
    let mut wanted = if args.all { u64::MAX } else { args.lines };
    let mut cursor = None;
    let mut has_matches = false;
    while wanted > 0 {
        let own = [
            ("person", args.person.clone()),
            ("rights", args.rights.then(|| true.to_string())),
            ("from", args.since.map(rfc3339)),
            ("to", args.until.map(rfc3339)),
            ("limit", Some(wanted.min(PAGE_RECORDS_MAX).to_string())),
            ("grant", args.grant.clone()),
            ("cursor", cursor),
        ];
        let own = own.iter().filter_map(|(name, value)| Some((*name, value.as_deref()?)));
        let query: Vec<_> = own.chain(args.filters.parameters()).collect();
        let page = match &args.scope.project {
            Some(project) => client.project_audit(project, &query).await.map_err(with_upgrade_hint)?,
            None => client.search_audit(&query).await.map_err(with_upgrade_hint)?,
        };
        faults.extend(
            page.unreachable
                .iter()
                .map(|node| format!("node {node} did not answer, so its records are missing")),
        );
        faults.extend(
            page.damaged
                .iter()
                .map(|node| format!("damaged lines of node {node} were left out; run `audit verify` there")),
        );
        has_matches |= !page.records.is_empty();
        wanted = wanted.saturating_sub(page.records.len() as u64);
        if !printer.print(page.records.into_iter().map(parse_record).collect::<anyhow::Result<Vec<_>>>()?)? {
            return Ok(false);
        }
        cursor = page.next;
        if cursor.is_none() {
            if !has_matches && args.person.is_some() {
                report_error("no record matches; check the person's name with `access people`");
            }
            return Ok(true);
        }
    }
    printer.flush()?;
    report_error(&format!(
        "stopped at the limit of {}; pass --all to search the older records too",
        args.lines
    ));
    Ok(false)
}

/// Describes the records from `since` onwards that are no longer on any node.
pub(super) fn gaps_since(status: &AuditStatus, since: Timestamp) -> Vec<String> {
    logs(status).gaps_since(since).into_iter().map(|gap| describe_gap(status, gap)).collect()
}

pub(super) fn describe_gap(status: &AuditStatus, gap: LogGap) -> String {
    if let LogGap::Trimmed { node, .. } = gap
        && let Some(archive) =
            status.nodes.iter().find(|it| it.node_id == node).and_then(|it| it.archives.first())
    {
        return format!("{gap}; its archive in {} was not searched", archive.location);
    }
    gap.to_string()
}

pub(super) fn logs(status: &AuditStatus) -> Logs {
    let answered = status.nodes.iter().map(|node| {
        (node.node_id, Some(OldestRecord { seq: node.first_seq, time: node.since.as_deref().map(time_of) }))
    });
    Logs {
        members: answered.chain(status.unknown.iter().map(|node| (*node, None))).collect(),
        lost: status.lost.iter().map(|log| (log.node_id, time_of(&log.last_anchored_at))).collect(),
        restored_at: status.restored_at.as_deref().map(time_of),
    }
}

/// Returns the logs that are lost, or whose node did not answer.
pub(super) fn absent_logs(status: &AuditStatus) -> impl Iterator<Item = LogGap> {
    let gaps = logs(status).gaps_since(Timestamp::EPOCH).into_iter();
    gaps.filter(|gap| matches!(gap, LogGap::Lost { .. } | LogGap::Unanswered(_)))
}

/// A gap whose time cannot be read has no end.
fn time_of(text: &str) -> Timestamp {
    parse_rfc3339(text).unwrap_or(Timestamp::from_unix_ms(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restore_from_another_cluster_is_a_gap() {
        let at = Timestamp::from_unix_ms;
        let restored_at = Some(rfc3339(at(5_000)));
        let status = AuditStatus { nodes: Vec::new(), unknown: Vec::new(), lost: Vec::new(), restored_at };
        assert_eq!([4_000, 6_000].map(|since| gaps_since(&status, at(since)).len()), [1, 0]);
    }
}
