//! Paginated audit queries, newest record first, with bounded memory use.

use std::fs::File;
use std::io::{self, BufReader};
use std::ops::ControlFlow;
use std::path::Path;

use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::mount::BUILT_IN_MOUNT;
use hyperion_vault_core::redact::{has_credential, mask_in_place};
use hyperion_vault_core::state::rights::Kind;
use hyperion_vault_core::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::action::{Action, Outcome};
use super::chain::{check, parse_seq};
use super::lines::{BackwardLines, Block, ForwardLines, Line};
use super::prefilter::Prefilter;
use super::record::{Record, is_same_actor};
use super::rights::RightsRecord;
use super::seek::end_of_records_before;
use super::segment::{Segment, open, segments};
use super::unix_ms;

/// Default page size.
pub const PAGE_RECORDS_DEFAULT: usize = 100;
/// Maximum page size.
pub const PAGE_RECORDS_MAX: usize = 1_000;
/// Maximum bytes scanned per call. Finding a rare match may take several calls.
const SCAN_BYTES_MAX: u64 = 64 << 20;
/// A line that has to be parsed counts this many times towards that limit.
const PARSED_WEIGHT: u64 = 4;
/// Largest backward clock step that time filters tolerate. Records are in write order, so their timestamps are only
/// approximately sorted.
pub(super) const CLOCK_STEP_MS_MAX: u64 = 60 * 60 * 1_000;

/// A record filter. All conditions that are set must match.
///
/// Sent between nodes as JSON, without the sequence numbers, which are specific to one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Query {
    /// Start time, inclusive.
    #[serde(rename = "from_unix_ms", with = "unix_ms")]
    pub from: Option<Timestamp>,
    /// End time, exclusive.
    #[serde(rename = "to_unix_ms", with = "unix_ms")]
    pub to: Option<Timestamp>,
    /// Exact actor name, as formatted by [`Actor::into_text`](super::Actor::into_text), or its entity's ID or login.
    pub actor: Option<String>,
    /// Case-insensitive substring of the actor, or of its entity's ID, name or login. Empty matches all records.
    pub actor_part: String,
    /// An entity's ID or name, or a login with or without its mount, in any case. It matches what they did, changes of
    /// their rights, and their failed logins. A node of an older release ignores it.
    pub person: Option<String>,
    /// Further entity IDs and logins that count as `person`.
    pub aliases: Vec<String>,
    /// The kinds and [keys](crate::RightsItem::key) of the groups, roles and other holders through which `person` has rights.
    pub holders: Vec<(String, String)>,
    /// Only changes of rights, except the beginning and end of sessions. With this, `name` and `about` also match the
    /// holders and the rights.
    pub rights_only: bool,
    /// Exact resource name or full path. Also matches secrets within a batch, and the serial number and names of a certificate.
    pub name: Option<String>,
    /// Exact mount path. `secret` matches the records that name no mount.
    pub mount: Option<String>,
    /// Case-insensitive substring of a resource name or mount, or a prefix of the client address. Empty matches all records.
    pub about: String,
    /// Full paths, of which one must match as `about` would. A node of an older release ignores them.
    pub about_any: Vec<String>,
    /// Actions to include. Empty matches all actions.
    pub actions: Vec<Action>,
    /// Outcomes to include. Empty matches all outcomes.
    pub outcomes: Vec<Outcome>,
    /// Exclusive upper bound on the sequence number. Use the previous page's [`Page::next_before`].
    #[serde(skip)]
    pub before: Option<u64>,
    /// Exclusive lower bound on the sequence number. The scan stops here.
    #[serde(skip)]
    pub after: Option<u64>,
    /// Page size, clamped to between 1 and [`PAGE_RECORDS_MAX`].
    pub limit: usize,
}

impl Default for Query {
    fn default() -> Query {
        Query {
            from: None,
            to: None,
            actor: None,
            actor_part: String::new(),
            person: None,
            aliases: Vec::new(),
            holders: Vec::new(),
            rights_only: false,
            name: None,
            mount: None,
            about: String::new(),
            about_any: Vec::new(),
            actions: Vec::new(),
            outcomes: Vec::new(),
            before: None,
            after: None,
            limit: PAGE_RECORDS_DEFAULT,
        }
    }
}

impl Query {
    /// Checks all conditions but the sequence numbers.
    #[must_use]
    pub fn matches(&self, record: &Record) -> bool {
        self.matches_as_given(record) || self.masked().is_some_and(|masked| masked.matches_as_given(record))
    }

    /// If the query asks for a name that some records have only as a mask, returns the query for those.
    pub(super) fn masked(&self) -> Option<Query> {
        if !self.name.iter().chain(&self.mount).chain([&self.about]).any(|text| has_credential(text)) {
            return None;
        }
        let mut masked = self.clone();
        masked.name.iter_mut().chain(&mut masked.mount).chain([&mut masked.about]).for_each(mask_in_place);
        Some(masked)
    }

    fn matches_as_given(&self, record: &Record) -> bool {
        self.from.is_none_or(|from| record.time >= from)
            && self.to.is_none_or(|to| record.time < to)
            && self.actor.as_ref().is_none_or(|actor| {
                record.actor_names().chain(record.refused_token()).any(|name| is_same_actor(name, actor))
            })
            && self.person.as_ref().is_none_or(|person| {
                names_person(record, person) || self.names_alias(record) || self.changes_holder(record)
            })
            && (!self.rights_only || record.rights.iter().any(|change| !change.holder.is(Kind::Session)))
            && self.matches_name_and_mount(record)
            && (self.actions.is_empty() || self.actions.contains(&record.action))
            && (self.outcomes.is_empty() || self.outcomes.contains(&record.outcome))
            && (self.actor_part.is_empty() || matches_actor_or_entity(record, &self.actor_part))
            && (self.about_any.is_empty()
                || self.about_any.iter().any(|path| matches_name_or_client(record, path)))
            && (self.about.is_empty()
                || matches_name_or_client(record, &self.about)
                || self
                    .names_in_rights(record)
                    .any(|name| contains_ignore_case(name, &self.about) && !FullPath::is_full(&self.about)))
    }

    fn names_alias(&self, record: &Record) -> bool {
        let mut names = record.actors().chain(record.people_concerned());
        names.any(|name| self.aliases.iter().any(|alias| alias == name))
    }

    fn changes_holder(&self, record: &Record) -> bool {
        let mut changed = record.rights.iter().map(|change| &change.holder);
        changed
            .any(|holder| self.holders.iter().any(|(kind, key)| holder.kind == *kind && holder.key() == key))
    }

    fn names_in_rights<'a>(&self, record: &'a Record) -> impl Iterator<Item = &'a str> {
        record.rights.iter().filter(|_| self.rights_only).flat_map(RightsRecord::names)
    }

    fn matches_name_and_mount(&self, record: &Record) -> bool {
        match (self.name.as_deref(), self.mount.as_deref()) {
            (None, None) => true,
            (Some(name), _) if FullPath::is_full(name) => {
                full_paths(record).any(|path| path.as_str() == name) || is_engine_item(record, name)
            }
            (Some(name), None) => {
                refers_to(record, name) || self.names_in_rights(record).any(|own| own == name)
            }
            (Some(name), Some(mount)) => {
                full_paths(record).any(|path| path.within(mount) == Some(name))
                    || (mount == mount_of(record) && certificate_names(record).any(|own| own == name))
            }
            (None, Some(mount)) => {
                mount == mount_of(record) || foreign_paths(record).any(|path| path.within(mount).is_some())
            }
        }
    }

    /// Returns whether `record` is so old that no earlier record can match.
    fn ends_at(&self, record: &Record) -> bool {
        self.from.is_some_and(|from| from.ms_since(record.time) > CLOCK_STEP_MS_MAX)
    }

    /// Returns whether `seq` is at or below the `after` bound.
    fn is_seen(&self, seq: u64) -> bool {
        self.after.is_some_and(|after| seq <= after)
    }

    fn is_below_cursor(&self, seq: u64) -> bool {
        self.before.is_none_or(|before| seq < before)
    }
}

fn contains_ignore_case(text: &str, part: &str) -> bool {
    text.to_lowercase().contains(&part.to_lowercase())
}

fn matches_actor_or_entity(record: &Record, part: &str) -> bool {
    let entity_name = record.entity.iter().map(|entity| entity.name.as_str());
    let mut names = record.actor_names().chain(entity_name).chain(record.refused_token());
    names.any(|name| contains_ignore_case(name, part))
}

fn names_person(record: &Record, person: &str) -> bool {
    let person = person.to_lowercase();
    let entity_name = record.entity.iter().map(|entity| entity.name.as_str());
    record.actors().chain(entity_name).chain(record.people_concerned()).any(|name| {
        name.to_lowercase()
            .strip_suffix(&person)
            .is_some_and(|mount| mount.is_empty() || mount.ends_with('/'))
    })
}

fn matches_name_or_client(record: &Record, part: &str) -> bool {
    record.name.as_deref().is_some_and(|name| contains_ignore_case(name, part))
        || record.mount.as_deref().is_some_and(|mount| contains_ignore_case(mount, part))
        || record.secrets.iter().any(|secret| contains_ignore_case(&secret.name, part))
        || certificate_names(record).any(|name| contains_ignore_case(name, part))
        || (FullPath::is_full(part)
            && full_paths(record).any(|path| contains_ignore_case(path.as_str(), part)))
        || is_engine_item(record, part)
        || record.client.is_some_and(|client| client.to_string().starts_with(part))
}

/// Returns whether the record refers to `name`, directly, within a batch or in a certificate.
fn refers_to(record: &Record, name: &str) -> bool {
    record.name.as_deref() == Some(name)
        || record.secrets.iter().any(|secret| secret.name == name)
        || certificate_names(record).any(|own| own == name)
}

/// Returns the serial number and the names of the record's certificate.
fn certificate_names(record: &Record) -> impl Iterator<Item = &String> {
    record
        .certificate
        .iter()
        .flat_map(|certificate| [&certificate.serial].into_iter().chain(&certificate.names))
}

fn mount_of(record: &Record) -> &str {
    record.mount.as_deref().unwrap_or(BUILT_IN_MOUNT)
}

/// Returns the full path of everything that the record names.
fn full_paths(record: &Record) -> impl Iterator<Item = FullPath> {
    let batch = record.secrets.iter().map(|secret| &secret.name).filter(|name| !FullPath::is_full(name));
    record
        .name
        .iter()
        .chain(batch)
        .map(|name| FullPath::of(mount_of(record), name))
        .chain(foreign_paths(record))
}

/// An engine's record has the mount and the item's name, but not the route between them.
fn is_engine_item(record: &Record, path: &str) -> bool {
    matches!(record.action, Action::Engine(_))
        && path.rsplit('/').next() == record.name.as_deref()
        && FullPath::parse(path).is_ok_and(|path| path.within(mount_of(record)).is_some())
}

/// Returns the secrets outside the record's own mount.
fn foreign_paths(record: &Record) -> impl Iterator<Item = FullPath> {
    record.secrets.iter().filter_map(|secret| FullPath::parse(&secret.name).ok())
}

/// A page of query results.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Page {
    /// Matching records, newest first.
    pub records: Vec<Record>,
    /// Cursor for the next page, or `None` on the last page. A short or empty page is not necessarily the last.
    pub next_before: Option<u64>,
    /// The time of the record at `next_before`.
    pub stopped_at: Option<Timestamp>,
    /// Highest sequence number scanned, whether or not it matched, or 0 if none were scanned.
    pub newest: u64,
    /// Number of malformed or modified lines encountered. If nonzero, the log should be verified.
    pub unreadable: u64,
}

/// Queries the log at `active`. Performs blocking I/O. Safe to call while the log is being written.
pub fn query(active: &Path, query: &Query) -> io::Result<Page> {
    // Open the active file before listing segments, so that a concurrent rotation cannot hide it. If it also appears as
    // a segment, its first sequence number identifies the duplicate.
    let newest = open(active)?;
    let newest_first_seq = newest.as_ref().map(first_record).transpose()?.flatten().map(|first| first.seq);
    let mut scan = Scan::new(query);
    if let Some(file) = newest
        && scan.file(&file, newest_first_seq)?.is_break()
    {
        return Ok(scan.page);
    }
    for segment in segments(active)?.iter().rev() {
        if newest_first_seq.is_some_and(|first| segment.first_seq >= first) {
            continue;
        }
        if scan.segment(segment)?.is_break() {
            break;
        }
    }
    Ok(scan.page)
}

struct Scan<'a> {
    query: &'a Query,
    prefilter: Prefilter,
    page: Page,
    scan_bytes_left: u64,
}

impl<'a> Scan<'a> {
    fn new(query: &'a Query) -> Scan<'a> {
        Scan {
            query,
            prefilter: Prefilter::new(query),
            page: Page::default(),
            scan_bytes_left: SCAN_BYTES_MAX,
        }
    }

    fn segment(&mut self, segment: &Segment) -> io::Result<ControlFlow<()>> {
        if !self.query.is_below_cursor(segment.first_seq) {
            return Ok(ControlFlow::Continue(()));
        }
        match open(&segment.path)? {
            Some(file) => self.file(&file, Some(segment.first_seq)),
            // Retention deleted this segment after it was listed, so all older ones are gone too.
            None => Ok(ControlFlow::Break(())),
        }
    }

    fn file(&mut self, file: &File, first_seq: Option<u64>) -> io::Result<ControlFlow<()>> {
        if self.is_too_new(file)? {
            return Ok(ControlFlow::Continue(()));
        }
        let len = file.metadata()?.len();
        let end = match self.query.before {
            Some(before) => end_of_records_before(file, len, before)?.unwrap_or(len),
            None => len,
        };
        let mut lines = BackwardLines::new(file, end);
        let mut cursor = first_seq;
        while let Some(line) = lines.next()? {
            if self.line(&line, &mut cursor).is_break()
                || self.block(lines.take_block(), &mut cursor).is_break()
            {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Returns whether the entire file is newer than the query's time range.
    fn is_too_new(&self, file: &File) -> io::Result<bool> {
        let Some(to) = self.query.to else { return Ok(false) };
        let first = first_record(file)?;
        Ok(first.is_some_and(|first| first.time.ms_since(to) > CLOCK_STEP_MS_MAX))
    }

    fn line(&mut self, line: &Line<'_>, cursor: &mut Option<u64>) -> ControlFlow<()> {
        match line {
            Line::Complete(line) => return self.record(line, false, cursor),
            Line::Torn(_) => {} // A write is in progress.
            Line::TooLong => self.page.unreadable += 1,
        }
        ControlFlow::Continue(())
    }

    fn block(&mut self, mut block: Block<'_>, cursor: &mut Option<u64>) -> ControlFlow<()> {
        let is_ruled_out = self.prefilter.rules_out_block(block.0);
        block.try_for_each(|line| self.record(line, is_ruled_out, cursor))
    }

    /// A malformed line is counted even if its block is ruled out.
    fn record(&mut self, line: &[u8], is_block_ruled_out: bool, cursor: &mut Option<u64>) -> ControlFlow<()> {
        let seq = parse_seq(line);
        if seq.is_some_and(|seq| !self.query.is_below_cursor(seq)) {
            return ControlFlow::Continue(());
        }
        if seq.is_some_and(|seq| self.query.is_seen(seq)) {
            return ControlFlow::Break(());
        }
        self.page.newest = self.page.newest.max(seq.unwrap_or(0));
        *cursor = seq.or(*cursor);
        let bytes = line.len() as u64 + 1;
        let is_ruled_out =
            if is_block_ruled_out { self.prefilter.has_fields(line) } else { self.prefilter.rules_out(line) };
        // The line at which the scan stops is parsed for its time.
        if seq.is_some() && self.scan_bytes_left > bytes && is_ruled_out {
            self.scan_bytes_left -= bytes;
            return ControlFlow::Continue(());
        }
        self.scan_bytes_left = self.scan_bytes_left.saturating_sub(bytes * PARSED_WEIGHT);
        self.parse(line, *cursor)
    }

    fn parse(&mut self, line: &[u8], cursor: Option<u64>) -> ControlFlow<()> {
        let parsed = serde_json::from_slice::<Record>(line);
        let time = parsed.as_ref().ok().map(|record| record.time);
        match parsed {
            Ok(record) if self.query.ends_at(&record) => return ControlFlow::Break(()),
            Ok(record) if !self.query.matches(&record) => {}
            Ok(record) if check(line).is_ok() => self.page.records.push(record),
            Ok(_) | Err(_) => self.page.unreadable += 1,
        }
        let is_full = self.page.records.len() >= self.query.limit.clamp(1, PAGE_RECORDS_MAX);
        if cursor.is_some() && (is_full || self.scan_bytes_left == 0) {
            self.page.next_before = cursor.filter(|seq| *seq > 1 && !self.query.is_seen(*seq - 1));
            self.page.stopped_at = self.page.next_before.and(time);
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    }
}

pub(super) fn first_record(mut file: &File) -> io::Result<Option<Record>> {
    io::Seek::rewind(&mut file)?;
    let mut lines = ForwardLines::new(BufReader::new(file));
    Ok(match lines.next()? {
        Some(Line::Complete(line)) => serde_json::from_slice(line).ok(),
        _ => None,
    })
}
