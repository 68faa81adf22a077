//! `hyperion-vault audit`: proving a node's trail, and following it.

use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, bail};
use clap::{Args, Subcommand};
use hyperion_vault_api::audit::{AuditHead, AuditTrailHeads};
use hyperion_vault_api::client::Client;
use hyperion_vault_audit::{Damage, Hash, Head, VerifyError, verify};
use hyperion_vault_server::config::audit_path;
use serde_json::value::RawValue;

use crate::failure::advise;
use crate::output::{still_read, written};
use crate::remote::{Remote, block_on};
use crate::server::environment;

/// The trail is not whole.
const NOT_WHOLE: u8 = 1;
/// It could not be checked.
const NOT_CHECKED: u8 = 2;
/// How often it is looked for new records.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);
/// Records of one page.
const PAGE_RECORDS: &str = "1000";

/// The audit trail
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault audit verify")]
pub(crate) struct AuditArgs {
    #[command(subcommand)]
    command: AuditCommand,
}

#[derive(Subcommand)]
enum AuditCommand {
    Verify(VerifyArgs),
    Tail(TailArgs),
}

/// Prove that the audit trail of this node is whole: no record changed, left out, moved or added.
///
/// The files alone prove that up to their end, for who can't write them all anew. With --against, they are held against
/// the heads that were anchored with the cluster, so that a cut end and a trail that was written anew are found too.
/// Exits with 0 when it is whole, 1 when it isn't, 2 when that could not be checked. Reads the files of this machine,
/// whether or not the vault runs.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault audit verify
  hyperion-vault audit verify --path /var/lib/hyperion-vault/audit/audit.jsonl
  VAULT_TOKEN_FILE=admin.token hyperion-vault audit verify --against https://vault-2.example:8200 --node-id 1")]
struct VerifyArgs {
    /// The active file [default: where the vault's settings in this environment put it]
    #[arg(long, value_name = "FILE")]
    path: Option<PathBuf>,
    /// A node to ask for what was anchored; best another one than the one whose files these are
    #[arg(long, value_name = "URL")]
    against: Option<String>,
    /// Whose files these are [default: NODE_ID, or 1]
    #[arg(long, value_name = "ID")]
    node_id: Option<u64>,
    /// The node lost its disk, and its trail began anew: that is no finding
    #[arg(long)]
    accept_new_trail: bool,
    #[command(flatten)]
    remote: Remote,
}

/// Print the newest records of a node's audit trail, as JSON Lines, the oldest first.
///
/// Each node has a trail of its own: give one --address. Takes an admin's token.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault audit tail
  hyperion-vault audit tail -f --name shop/db | jq .")]
struct TailArgs {
    /// Go on with what comes
    #[arg(short, long)]
    follow: bool,
    /// How many
    #[arg(short = 'n', long, value_name = "COUNT", default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..=1_000))]
    lines: u16,
    /// Only of this token, or `system:<worker>`
    #[arg(long)]
    actor: Option<String>,
    /// Only about this secret, role or token
    #[arg(long)]
    name: Option<String>,
    /// Only of this action, such as secret.read
    #[arg(long)]
    action: Option<String>,
    /// Only of this outcome, such as denied
    #[arg(long)]
    outcome: Option<String>,
    #[command(flatten)]
    remote: Remote,
}

pub(crate) fn run(args: AuditArgs) -> anyhow::Result<ExitCode> {
    match args.command {
        AuditCommand::Verify(args) => {
            // Printed at the end: whether the trail is whole doesn't depend on who reads that.
            let mut report = Vec::new();
            let verdict = verify_trail(args, &mut report);
            let printed = written(io::stdout().write_all(&report));
            Ok(printed.and(verdict).unwrap_or_else(|error| {
                crate::server::complain(&format!("{error:#}"));
                ExitCode::from(NOT_CHECKED)
            }))
        }
        AuditCommand::Tail(args) => block_on(tail(&args)).map(|()| ExitCode::SUCCESS),
    }
}

fn verify_trail(args: VerifyArgs, out: &mut Vec<u8>) -> anyhow::Result<ExitCode> {
    let vars: Vec<_> = environment().collect();
    let node_id = match args.node_id {
        Some(node_id) => node_id,
        None => node_id_of(&vars)?,
    };
    let path = args.path.unwrap_or_else(|| audit_path(vars.into_iter()));
    let cluster = args.against.as_ref().map(|address| args.remote.at(address).client()).transpose()?;
    let trails = match &cluster {
        Some(client) => block_on(anchored(client, node_id))?,
        None => Vec::new(),
    };
    if args.against.is_some() && trails.is_empty() {
        bail!("nothing is anchored of node {node_id}");
    }
    let heads = trails.first().map(heads_of).transpose()?.unwrap_or_default();
    match verify(&path, heads.iter().copied()) {
        Ok(whole) => {
            if let (Some(client), Some(trail)) = (&cluster, trails.first())
                && let Some(lost) = block_on(lost_from(client, node_id, trail.kept_from, whole.first_seq))?
            {
                let (path, last) = (path.display(), whole.first_seq - 1);
                writeln!(out, "NOT WHOLE: {path}: records {lost} to {last} are gone, and not for their age")?;
                return Ok(ExitCode::from(NOT_WHOLE));
            }
            writeln!(out, "{}: whole, records {} to {}", path.display(), whole.first_seq, whole.last_seq)?;
            print_anchored(out, &heads, whole.first_seq, args.against.is_some())?;
            let broken = !args.accept_new_trail && print_earlier(out, &trails)?;
            Ok(if broken { ExitCode::from(NOT_WHOLE) } else { ExitCode::SUCCESS })
        }
        Err(VerifyError { what: Damage::Unreadable(error), file, .. }) => {
            Err(anyhow::Error::new(error).context(file.display().to_string()))
        }
        Err(finding) => {
            writeln!(out, "NOT WHOLE: {finding}")?;
            Ok(ExitCode::from(NOT_WHOLE))
        }
    }
}

fn node_id_of(vars: &[(std::ffi::OsString, std::ffi::OsString)]) -> anyhow::Result<u64> {
    match vars.iter().find(|(name, _)| name == "NODE_ID") {
        Some((_, id)) => id.to_str().and_then(|id| id.parse().ok()).context("NODE_ID is no number"),
        None => Ok(1),
    }
}

/// The record after a head tells its hash too, so that a head right before the first record can be compared.
fn print_anchored(out: &mut impl Write, heads: &[Head], first_seq: u64, is_asked: bool) -> io::Result<()> {
    let held = heads.iter().filter(|head| head.seq.saturating_add(1) >= first_seq).count();
    match heads.iter().map(|head| head.seq).max() {
        Some(newest) if held == heads.len() => {
            writeln!(out, "holds all {held} anchored heads, the newest at record {newest}")
        }
        Some(newest) => writeln!(
            out,
            "holds {held} of {} anchored heads, the newest at record {newest}; the others are of records that were \
             removed for their age",
            heads.len()
        ),
        None if is_asked => Ok(()),
        None => writeln!(out, "not held against any anchored head: --against does that"),
    }
}

/// The first record that is missing at the beginning of a trail, if it begins later than was anchored. What went for its age
/// while the files were read was anchored before it went, so that is asked once more.
async fn lost_from(
    client: &Client,
    node_id: u64,
    kept_from: u64,
    first_seq: u64,
) -> anyhow::Result<Option<u64>> {
    if first_seq <= kept_from {
        return Ok(None);
    }
    tokio::time::sleep(FOLLOW_INTERVAL).await;
    let kept_from = anchored(client, node_id).await?.first().map_or(kept_from, |trail| trail.kept_from);
    Ok((first_seq > kept_from).then_some(kept_from))
}

/// Says that there were earlier trails; whether there were.
fn print_earlier(out: &mut impl Write, trails: &[AuditTrailHeads]) -> io::Result<bool> {
    let earlier = trails.get(1..).unwrap_or_default();
    for trail in earlier {
        let Some(AuditHead { seq, anchored_at, .. }) = trail.heads.first() else { continue };
        writeln!(
            out,
            "NOT WHOLE: an earlier trail of this node, which went on to record {seq} ({anchored_at}), was replaced"
        )?;
    }
    // Trails are counted from 1, and not of every one a head is kept.
    let count = trails.first().map_or(0, |newest| newest.trail.saturating_sub(1));
    let untold = count.saturating_sub(earlier.len() as u64);
    if untold > 0 {
        writeln!(out, "NOT WHOLE: {untold} more earlier trails of this node were replaced")?;
    }
    Ok(count > 0)
}

/// The trails of a node that heads are kept of, the newest first.
async fn anchored(client: &Client, node_id: u64) -> anyhow::Result<Vec<AuditTrailHeads>> {
    let nodes = client.audit_heads().await.map_err(advise)?.nodes;
    Ok(nodes.into_iter().find(|node| node.node_id == node_id).map_or(Vec::new(), |node| node.trails))
}

fn heads_of(trail: &AuditTrailHeads) -> anyhow::Result<Vec<Head>> {
    let head = |head: &AuditHead| {
        let mut hash = [0; 32];
        hex::decode_to_slice(&head.hash, &mut hash).context("an anchored head can't be read")?;
        Ok(Head { seq: head.seq, hash: Hash::from_bytes(hash) })
    };
    trail.heads.iter().map(head).collect()
}

async fn tail(args: &TailArgs) -> anyhow::Result<()> {
    let client = if args.follow { args.remote.patient_client()? } else { args.remote.client()? };
    let (records, mut seen) = newest(&client, args).await?;
    let mut is_read = print(&records)?;
    let mut last_time = records.last().map(|record| record.time.clone());
    while args.follow && is_read {
        tokio::time::sleep(FOLLOW_INTERVAL).await;
        let (mut records, mut seen_now) = newer_than(&client, args, &seen, None).await?;
        if seen_now.newest <= seen.newest {
            // The last look left a record behind what it saw. Where there is none, the trail began anew, as on an empty disk.
            seen.own.append(&mut seen_now.own);
            seen.newest = 0;
            (records, seen_now) = newer_than(&client, args, &seen, last_time.as_deref()).await?;
        }
        is_read = print(&records)?;
        last_time = records.last().map(|record| record.time.clone()).or(last_time);
        seen = seen_now;
    }
    Ok(())
}

/// How far the trail was looked through, whatever matched, and by which requests: each left a record after what it saw, and
/// that isn't news.
#[derive(Default)]
struct Seen {
    newest: u64,
    own: Vec<String>,
}

impl Seen {
    fn note(&mut self, page: &mut Page) {
        self.newest = self.newest.max(page.newest);
        self.own.extend(page.request_id.take());
    }
}

/// As many of the newest as are asked for, the oldest first. A page may be short, even empty, and not the last.
async fn newest(client: &Client, args: &TailArgs) -> anyhow::Result<(Vec<Record>, Seen)> {
    let (mut found, mut before, mut seen) = (Vec::new(), None::<u64>, Seen::default());
    loop {
        let wanted = usize::from(args.lines).saturating_sub(found.len());
        let mut page = page(client, args, &wanted.to_string(), Part { before, after: 0, from: None }).await?;
        seen.note(&mut page);
        page.records.append(&mut found);
        found = page.records;
        match page.next_before {
            Some(next) if found.len() < usize::from(args.lines) => before = Some(next),
            _ => return Ok((found, seen)),
        }
    }
}

/// The records that came since, the oldest first; only those of `from` on.
async fn newer_than(
    client: &Client,
    args: &TailArgs,
    seen: &Seen,
    from: Option<&str>,
) -> anyhow::Result<(Vec<Record>, Seen)> {
    let (mut found, mut before, mut seen_now) = (Vec::new(), None::<u64>, Seen::default());
    loop {
        let part = Part { before, after: seen.newest, from };
        let mut page = page(client, args, PAGE_RECORDS, part).await?;
        seen_now.note(&mut page);
        page.records.retain(|record| !seen.own.contains(&record.request_id));
        page.records.append(&mut found);
        found = page.records;
        match page.next_before {
            Some(next) => before = Some(next),
            None => return Ok((found, seen_now)),
        }
    }
}

struct Record {
    request_id: String,
    time: String,
    text: Box<RawValue>,
}

struct Page {
    /// The oldest first.
    records: Vec<Record>,
    /// Where the next page begins; none after the last.
    next_before: Option<u64>,
    /// The newest record that was looked at.
    newest: u64,
    /// Of the request for it.
    request_id: Option<String>,
}

/// The part of the trail that is asked for: by the numbers of the records next to it, and by time.
struct Part<'a> {
    before: Option<u64>,
    after: u64,
    from: Option<&'a str>,
}

async fn page(client: &Client, args: &TailArgs, limit: &str, part: Part<'_>) -> anyhow::Result<Page> {
    let Part { before, after, from } = part;
    let (before, after_text) = (before.map(|before| before.to_string()), after.to_string());
    let own =
        [("limit", Some(limit)), ("before", before.as_deref()), ("after", Some(&after_text)), ("from", from)];
    let filters =
        [("actor", &args.actor), ("name", &args.name), ("action", &args.action), ("outcome", &args.outcome)];
    let filters = filters.iter().filter_map(|(name, value)| Some((*name, value.as_deref()?)));
    let own = own.into_iter().filter_map(|(name, value)| Some((name, value?)));
    let query: Vec<_> = own.chain(filters).collect();
    let (page, request_id) = client.audit(&query).await.map_err(advise)?;
    let records = page.records.into_iter().rev().map(read).collect::<anyhow::Result<_>>()?;
    Ok(Page { records, next_before: page.next_before, newest: page.newest.unwrap_or(after), request_id })
}

fn read(text: Box<RawValue>) -> anyhow::Result<Record> {
    #[derive(serde::Deserialize)]
    struct Identified {
        request_id: String,
        time: String,
    }
    let Identified { request_id, time } =
        serde_json::from_str(text.get()).context("a record can't be read")?;
    Ok(Record { request_id, time, text })
}

/// Whether anybody reads on.
fn print(records: &[Record]) -> anyhow::Result<bool> {
    let mut out = io::stdout().lock();
    let printed = records.iter().try_for_each(|record| writeln!(out, "{}", record.text.get()));
    still_read(printed.and_then(|()| out.flush()))
}
