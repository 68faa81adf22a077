//! The `audit` commands that use the API.

mod discard;
mod export;
pub(crate) mod search;
mod status;
mod table;
pub mod verify;

use std::io::{self, Write};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use hyperion_vault_api::client::Client;
use serde_json::value::RawValue;

pub use self::discard::DiscardArgs;
pub use self::export::ExportArgs;
pub use self::search::SearchArgs;
pub use self::status::StatusArgs;
use crate::failure::{with_hint, with_upgrade_hint};
use crate::output::{is_pipe_open, report_error};
use crate::remote::{Remote, block_on};
use crate::watch::is_temporary;

const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);
const PAGE_RECORDS: &str = "1000";

/// Print a node's most recent audit records as JSON Lines, oldest first.
///
/// Each node has its own audit log, so pass a single --address, or use `audit search`. Requires an admin token or read on /sys/review.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault audit tail
  hyperion-vault audit tail -f --name shop/db | jq .")]
pub struct TailArgs {
    /// Keep printing new records
    #[arg(short, long)]
    follow: bool,
    /// Number of records to print
    #[arg(short = 'n', long, value_name = "COUNT", default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..=1_000))]
    lines: u16,
    /// Print JSON Lines, which is also the default
    #[arg(long = "json")]
    _json: bool,
    #[command(flatten)]
    filters: Filters,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Args)]
struct Filters {
    /// Filter by actor: a token name or `system:<worker>`
    #[arg(long)]
    actor: Option<String>,
    /// Filter by secret, role or token name, or by a full path such as /payroll/key
    #[arg(long)]
    name: Option<String>,
    /// Filter by the path of a KV mount
    #[arg(long, value_name = "PATH")]
    mount: Option<String>,
    /// Filter by action, such as secret.read
    #[arg(long)]
    action: Option<String>,
    /// Filter by outcome, such as denied
    #[arg(long)]
    outcome: Option<String>,
}

impl Filters {
    fn parameters(&self) -> Vec<(&str, &str)> {
        let Filters { actor, name, mount, action, outcome } = self;
        let all =
            [("actor", actor), ("name", name), ("mount", mount), ("action", action), ("outcome", outcome)];
        all.into_iter().filter_map(|(name, value)| Some((name, value.as_deref()?))).collect()
    }
}

pub fn run_search(args: &SearchArgs) -> anyhow::Result<ExitCode> {
    block_on(search::run(args))
}

pub fn run_export(args: &ExportArgs) -> anyhow::Result<ExitCode> {
    block_on(export::run(args))
}

pub fn run_status(args: &StatusArgs) -> anyhow::Result<ExitCode> {
    block_on(status::run(args))
}

pub fn run_discard(args: &DiscardArgs) -> anyhow::Result<()> {
    block_on(discard::run(args))
}

pub fn run_tail(args: &TailArgs) -> anyhow::Result<()> {
    block_on(tail(args))
}

async fn tail(args: &TailArgs) -> anyhow::Result<()> {
    let client = if args.follow { args.remote.service_client()? } else { args.remote.client()? };
    if args.follow {
        crate::token_renewer::renew_until_exit(&args.remote)?;
    }
    let (records, mut cursor) = newest(&client, args).await?;
    let mut is_open = print(&records)?;
    let mut last_time = records.last().map(|record| record.time.clone());
    while args.follow && is_open {
        tokio::time::sleep(FOLLOW_INTERVAL).await;
        let (mut records, mut next_cursor) = newer_than(&client, args, &cursor, None).await?;
        if next_cursor.newest <= cursor.newest {
            // Every poll is itself audited, so a sequence number that did not advance means the log started over.
            cursor.own.append(&mut next_cursor.own);
            cursor.newest = 0;
            (records, next_cursor) = newer_than(&client, args, &cursor, last_time.as_deref()).await?;
        }
        is_open = print(&records)?;
        last_time = records.last().map(|record| record.time.clone()).or(last_time);
        cursor = next_cursor;
    }
    Ok(())
}

/// The highest sequence number scanned, and the IDs of our own requests, whose records are not printed.
#[derive(Default)]
struct Cursor {
    newest: u64,
    own: Vec<String>,
}

impl Cursor {
    fn advance(&mut self, page: &mut Page) {
        self.newest = self.newest.max(page.newest);
        self.own.extend(page.request_id.take());
    }
}

/// Fetches the last `args.lines` records, oldest first. A short or empty page is not necessarily the last.
async fn newest(client: &Client, args: &TailArgs) -> anyhow::Result<(Vec<Record>, Cursor)> {
    let mut found = Vec::new();
    let mut before = None::<u64>;
    let mut cursor = Cursor::default();
    loop {
        let wanted = usize::from(args.lines).saturating_sub(found.len());
        let mut page =
            page(client, args, &wanted.to_string(), PageBounds { before, after: 0, from: None }, false)
                .await?;
        cursor.advance(&mut page);
        page.records.append(&mut found);
        found = page.records;
        match page.next_before {
            Some(next) if found.len() < usize::from(args.lines) => before = Some(next),
            _ => return Ok((found, cursor)),
        }
    }
}

/// Fetches the records after the cursor, oldest first. `from` is an optional lower time bound.
async fn newer_than(
    client: &Client,
    args: &TailArgs,
    cursor: &Cursor,
    from: Option<&str>,
) -> anyhow::Result<(Vec<Record>, Cursor)> {
    let mut found = Vec::new();
    let mut before = None::<u64>;
    let mut next_cursor = Cursor::default();
    loop {
        let bounds = PageBounds { before, after: cursor.newest, from };
        let mut page = page(client, args, PAGE_RECORDS, bounds, true).await?;
        next_cursor.advance(&mut page);
        page.records.retain(|record| !cursor.own.contains(&record.request_id));
        page.records.append(&mut found);
        found = page.records;
        match page.next_before {
            Some(next) => before = Some(next),
            None => return Ok((found, next_cursor)),
        }
    }
}

struct Record {
    request_id: String,
    time: String,
    text: Box<RawValue>,
}

struct Page {
    /// Sorted oldest first.
    records: Vec<Record>,
    /// Cursor for the next page, or `None` on the last page.
    next_before: Option<u64>,
    /// The highest sequence number that the server scanned.
    newest: u64,
    request_id: Option<String>,
}

/// Exclusive sequence number bounds and an optional start time.
struct PageBounds<'a> {
    before: Option<u64>,
    after: u64,
    from: Option<&'a str>,
}

async fn page(
    client: &Client,
    args: &TailArgs,
    limit: &str,
    bounds: PageBounds<'_>,
    reconnects: bool,
) -> anyhow::Result<Page> {
    let PageBounds { before, after, from } = bounds;
    let before = before.map(|before| before.to_string());
    let after_text = after.to_string();
    let own =
        [("limit", Some(limit)), ("before", before.as_deref()), ("after", Some(&after_text)), ("from", from)];
    let filters = args.filters.parameters();
    let own = own.into_iter().filter_map(|(name, value)| Some((name, value?)));
    let query: Vec<_> = own.chain(filters).collect();
    let (page, request_id) = loop {
        match client.audit(&query).await {
            Err(error) if reconnects && is_temporary(&error) => {
                report_error(&format!("reconnecting: {error}"));
                tokio::time::sleep(FOLLOW_INTERVAL).await;
            }
            result => break result.map_err(with_hint)?,
        }
    };
    let records = page.records.into_iter().rev().map(parse_record).collect::<anyhow::Result<_>>()?;
    Ok(Page { records, next_before: page.next_before, newest: page.newest.unwrap_or(after), request_id })
}

fn parse_record(text: Box<RawValue>) -> anyhow::Result<Record> {
    #[derive(serde::Deserialize)]
    struct RecordHeader {
        request_id: String,
        time: String,
    }
    let RecordHeader { request_id, time } =
        serde_json::from_str(text.get()).context("invalid audit record")?;
    Ok(Record { request_id, time, text })
}

/// Returns `false` if stdout was closed.
fn print(records: &[Record]) -> anyhow::Result<bool> {
    let mut out = io::stdout().lock();
    let printed = records.iter().try_for_each(|record| writeln!(out, "{}", record.text.get()));
    is_pipe_open(printed.and_then(|()| out.flush()))
}
