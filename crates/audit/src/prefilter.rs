//! Rules out most lines by their bytes, which costs a fraction of parsing them. A search of a whole block of lines
//! is cheaper still, so it comes first.
//!
//! It may pass a line that does not match, but must never rule out one that does. Whatever it does not recognize is
//! left to the parser.

use std::collections::BTreeSet;

use hyperion_vault_api::time::rfc3339;
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::mount::BUILT_IN_MOUNT;
use memchr::arch::all::packedpair::HeuristicFrequencyRank;
use memchr::memmem::{Finder, FinderBuilder};

use super::query::{CLOCK_STEP_MS_MAX, Query};

const TIME_BYTES: usize = "2026-01-02T03:04:05.678Z".len();
/// The two hashes at the end of a line, in which any short hexadecimal text would be found.
const CHAIN_BYTES: usize = r#","prev":"","hash":""}"#.len() + 2 * 64;
/// With more alternatives than this, parsing is cheaper.
const ALTERNATIVES_MAX: usize = 24;

pub(super) struct Prefilter {
    time_field: Finder<'static>,
    actor_field: Finder<'static>,
    /// Where the last line had that field. Most lines have it at the same offset.
    actor_offset: usize,
    action_field: Finder<'static>,
    /// Times as they are written, which sort as text.
    from: Option<String>,
    to: Option<String>,
    /// An older line ends the search, so it must be parsed.
    end: Option<String>,
    /// Sorted.
    actions: Vec<Vec<u8>>,
    exact: Needles,
    lowercase: Needles,
    buffer: Vec<u8>,
}

impl Prefilter {
    pub(super) fn new(query: &Query) -> Prefilter {
        // A name that may be masked has two spellings, so it is left to the parser.
        let unnamed =
            query.masked().map(|masked| Query { name: None, mount: None, about: String::new(), ..masked });
        let query = unnamed.as_ref().unwrap_or(query);
        let mut actions: Vec<_> =
            query.actions.iter().map(|action| action.as_str().as_bytes().to_vec()).collect();
        actions.sort();
        Prefilter {
            time_field: Finder::new(r#","time":""#),
            actor_field: Finder::new(r#","actor":"#),
            actor_offset: 0,
            action_field: Finder::new(r#","action":""#),
            from: query.from.map(rfc3339),
            to: query.to.map(rfc3339),
            end: query.from.map(|from| rfc3339(from.minus_ms(CLOCK_STEP_MS_MAX))),
            actions,
            exact: exact_needles(query),
            lowercase: lowercase_needles(query).folded(),
            buffer: Vec::new(),
        }
    }

    pub(super) fn rules_out(&mut self, line: &[u8]) -> bool {
        self.may_match(line) == Some(false)
    }

    /// A block that is old enough to end the search is never ruled out.
    pub(super) fn rules_out_block(&mut self, lines: &[u8]) -> bool {
        let is_recent = |end: &String| self.time(lines).is_some_and(|oldest| oldest >= end.as_bytes());
        self.end.as_ref().is_none_or(is_recent) && self.has_needles(lines) == Some(false)
    }

    /// Whether [`Prefilter::fields`] would find any.
    pub(super) fn has_fields(&mut self, line: &[u8]) -> bool {
        let field = self.actor_field.needle();
        let Some(end) = line.len().checked_sub(CHAIN_BYTES) else { return false };
        if line.get(self.actor_offset..end).is_some_and(|rest| rest.starts_with(field)) {
            return true;
        }
        let Some(fields) = self.fields(line) else { return false };
        self.actor_offset = end - fields.len();
        true
    }

    /// Returns the part of a line in which names occur, or `None` if the line is malformed.
    fn fields<'a>(&self, line: &'a [u8]) -> Option<&'a [u8]> {
        line.get(self.actor_field.find(line)?..line.len().checked_sub(CHAIN_BYTES)?)
    }

    fn time<'a>(&self, line: &'a [u8]) -> Option<&'a [u8]> {
        text_after(&self.time_field, line).filter(|time| time.len() == TIME_BYTES)
    }

    fn may_match(&mut self, line: &[u8]) -> Option<bool> {
        if self.from.is_some() || self.to.is_some() {
            let time = self.time(line)?;
            let is_before = |bound: &String| time < bound.as_bytes();
            if self.end.as_ref().is_some_and(is_before) {
                return None;
            }
            if self.from.as_ref().is_some_and(is_before) || !self.to.as_ref().is_none_or(is_before) {
                return Some(false);
            }
        }
        let fields = self.fields(line)?;
        if !self.actions.is_empty() {
            let action = text_after(&self.action_field, fields)?;
            if self.actions.binary_search_by(|wanted| wanted.as_slice().cmp(action)).is_err() {
                return Some(false);
            }
        }
        self.has_needles(fields)
    }

    fn has_needles(&mut self, json: &[u8]) -> Option<bool> {
        for (needles, to_lowercase) in [(&self.exact, false), (&self.lowercase, true)] {
            if !needles.0.is_empty() && !needles.are_in(unescape(json, to_lowercase, &mut self.buffer)?) {
                return Some(false);
            }
        }
        Some(true)
    }
}

/// Groups of alternatives. A matching line contains one text of each group.
#[derive(Default)]
struct Needles(Vec<Vec<Finder<'static>>>);

impl Needles {
    fn require_one_of(&mut self, texts: impl IntoIterator<Item = String>) {
        let texts = texts.into_iter().take(ALTERNATIVES_MAX + 1);
        let group: Vec<_> = texts.map(|text| finder(text.as_bytes())).collect();
        if (1..=ALTERNATIVES_MAX).contains(&group.len()) {
            self.0.push(group);
        }
    }

    /// The first group is implied by the second, but rules out most lines with a single search.
    fn require_path(&mut self, path: &str) {
        self.require_one_of(names_in(path).last().map(|name| format!("{name}\"")));
        self.require_one_of(names_in(path).chain([path]).map(|name| format!("\"{name}\"")));
    }

    fn folded(mut self) -> Needles {
        for each in self.0.iter_mut().flatten() {
            *each = finder(&Vec::from_iter(each.needle().iter().copied().map(fold)));
        }
        self
    }

    fn are_in(&self, text: &[u8]) -> bool {
        self.0.iter().all(|group| group.iter().any(|needle| needle.find(text).is_some()))
    }
}

/// A search looks for the rarest bytes of its text first. By default, quotes and hexadecimal digits count as rare.
struct FrequencyInRecords;

impl HeuristicFrequencyRank for FrequencyInRecords {
    fn rank(&self, byte: u8) -> u8 {
        match byte {
            b'"' => 5,
            b'0'..=b'9' | b'a'..=b'f' | b',' | b':' => 4,
            b'i' | b'n' | b'o' | b'r' | b's' | b't' => 3,
            b'-' | b'.' | b'l' | b'm' | b'p' | b'u' | b'v' => 2,
            b'/' | b'_' | b'{' | b'}' | b'h' | b'y' => 1,
            _ => 0,
        }
    }
}

fn finder(text: &[u8]) -> Finder<'static> {
    FinderBuilder::new().build_forward_with_ranker(FrequencyInRecords, text).into_owned()
}

/// Twice as fast as a conversion to lower case. It also equates some other bytes, which can only pass more lines.
fn fold(byte: u8) -> u8 {
    byte | 0x20
}

fn exact_needles(query: &Query) -> Needles {
    let mut needles = Needles::default();
    match (query.name.as_deref(), query.mount.as_deref()) {
        (Some(""), _) => {}
        (Some(path), _) if FullPath::is_full(path) => needles.require_path(path),
        (Some(name), None) => needles.require_one_of([format!("\"{name}\"")]),
        (Some(name), Some(mount)) => needles.require_path(FullPath::of(mount, name).as_str()),
        (None, Some(mount)) if mount != BUILT_IN_MOUNT => {
            needles.require_one_of([mount.trim_matches('/').to_owned()])
        }
        (None, _) => {}
    }
    needles.require_one_of(query.rights_only.then(|| r#""rights":["#.to_owned()));
    // Records name some actors with this prefix, and some without.
    needles
        .require_one_of(query.actor.iter().map(|actor| format!("{}\"", actor.trim_start_matches("token:"))));
    needles
        .require_one_of(query.outcomes.iter().map(|outcome| format!("\"outcome\":\"{}\"", outcome.as_str())));
    needles
}

fn lowercase_needles(query: &Query) -> Needles {
    let mut needles = Needles::default();
    let about = query.about.to_lowercase();
    if let Some(forms) = written_forms(&about) {
        needles
            .require_one_of(names_in(&about).last().filter(|_| FullPath::is_full(&about)).map(str::to_owned));
        needles.require_one_of(forms);
    }
    let forms = query.about_any.iter().map(|path| written_forms(&path.to_lowercase()));
    needles.require_one_of(forms.collect::<Option<Vec<_>>>().unwrap_or_default().concat());
    let names = query.person.iter().flat_map(|person| {
        // The search for `ada` also finds `userpass/ada`.
        let login = format!("/{person}");
        [person].into_iter().chain(query.aliases.iter().filter(move |alias| !alias.ends_with(&login)))
    });
    let kinds = BTreeSet::from_iter(query.person.iter().flat_map(|_| &query.holders).map(|(kind, _)| kind));
    let names = names.map(|person| format!("{}\"", person.to_lowercase()));
    // This group is implied by the next one, but takes fewer searches.
    if kinds.len() > 1 {
        needles.require_one_of(names.clone().chain([r#""rights":["#.to_owned()]));
    }
    let holders = kinds.into_iter().map(|kind| format!(r#""holder":{{"kind":"{kind}""#));
    needles.require_one_of(names.chain(holders));
    needles.require_one_of(Some(query.actor_part.to_lowercase()).filter(|part| !part.is_empty()));
    needles
}

/// Returns the texts of which a record about this has one. `None` if it may have none, because records don't name the
/// built-in mount.
fn written_forms(about: &str) -> Option<Vec<String>> {
    let names = names_in(about).filter(|_| FullPath::is_full(about)).map(|name| format!("\"{name}"));
    (!format!("/{BUILT_IN_MOUNT}").starts_with(about)).then(|| names.chain([about.to_owned()]).collect())
}

/// A record has the mount and the name in separate fields, and the name can begin after any slash of a full path.
fn names_in(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').filter_map(|(at, _)| path.get(at + 1..))
}

/// Returns the text between `field` and the next quote.
fn text_after<'a>(field: &Finder<'_>, line: &'a [u8]) -> Option<&'a [u8]> {
    let rest = line.get(field.find(line)? + field.needle().len()..)?;
    rest.get(..memchr::memchr(b'"', rest)?)
}

/// Returns `json` with its `\uXXXX` escapes as UTF-8. Gives up at rarer escapes, and at the one letter whose lowercase
/// form depends on its neighbours. Lower case is also [folded](fold).
fn unescape<'a>(mut json: &'a [u8], to_lowercase: bool, out: &'a mut Vec<u8>) -> Option<&'a [u8]> {
    out.clear();
    while let Some(at) = memchr::memchr(b'\\', json) {
        let (plain, escape) = json.split_at_checked(at)?;
        let (digits, rest) = escape.strip_prefix(b"\\u")?.split_at_checked(4)?;
        let code = u32::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()?;
        let character = char::from_u32(code).filter(|character| *character != 'Σ')?;
        out.extend_from_slice(plain);
        let mut push = |character: char| out.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
        if to_lowercase {
            character.to_lowercase().for_each(push);
        } else {
            push(character);
        }
        json = rest;
    }
    if to_lowercase {
        for byte in out.iter_mut() {
            *byte = fold(*byte);
        }
        out.extend(json.iter().copied().map(fold));
    } else if out.is_empty() {
        return Some(json);
    } else {
        out.extend_from_slice(json);
    }
    Some(out)
}

#[cfg(test)]
mod tests {
    use hyperion_vault_core::time::Timestamp;
    use proptest::prelude::*;

    use super::*;
    use crate::{Action, BatchSecret, EntityRecord, Hash, Outcome, Record, seal};

    const TEXT: &str = "(token:)?[abAB/]{0,3}[üÜΣςİ\u{212a}\"\\\\😀]?[ab/]{0,2}";

    fn record(name: &str) -> Record {
        Record {
            name: Some(name.to_owned()),
            ..Record::recovered("".into(), 1, Timestamp::from_unix_ms(5), 1)
        }
    }

    fn rules_out(query: &Query, record: &Record) -> bool {
        let mut line = Vec::new();
        seal(record, &Hash::ZERO, &mut line).unwrap();
        let mut prefilter = Prefilter::new(query);
        let is_ruled_out = prefilter.rules_out(line.trim_ascii_end());
        assert!(is_ruled_out || !prefilter.rules_out_block(&line), "{query:?}");
        is_ruled_out
    }

    fn queries(text: &str) -> [Query; 8] {
        let some = || Some(text.to_owned());
        [
            Query { name: some(), ..Query::default() },
            Query { name: some(), mount: Some("a".to_owned()), ..Query::default() },
            Query { mount: some(), ..Query::default() },
            Query { actor: some(), ..Query::default() },
            Query { person: some(), ..Query::default() },
            Query { actor_part: text.to_owned(), ..Query::default() },
            Query { about: text.to_owned(), ..Query::default() },
            Query { about_any: vec![text.to_owned(), "/kv/other".to_owned()], ..Query::default() },
        ]
    }

    #[test]
    fn every_filter_spares_the_parser() {
        let others = [
            Query { actions: vec![Action::SecretRead], ..Query::default() },
            Query { rights_only: true, ..Query::default() },
            Query { outcomes: vec![Outcome::Denied], ..Query::default() },
            Query { from: Some(Timestamp::from_unix_ms(6)), ..Query::default() },
            Query { to: Some(Timestamp::from_unix_ms(5)), ..Query::default() },
        ];
        for query in queries("shop/db").into_iter().chain(queries("/secret/shop/db")).chain(others) {
            assert!(rules_out(&query, &record("büro/db")), "{query:?}");
        }
    }

    #[test]
    fn rules_out_a_block_unless_it_ends_the_search() {
        let mut lines = Vec::new();
        for name in ["büro/db", "shop/web"] {
            seal(&record(name), &Hash::ZERO, &mut lines).unwrap();
        }
        for query in queries("shop/db") {
            assert!(Prefilter::new(&query).rules_out_block(&lines), "{query:?}");
            let later = Query { from: Some(Timestamp::from_unix_ms(CLOCK_STEP_MS_MAX + 6)), ..query };
            assert!(!Prefilter::new(&later).rules_out_block(&lines), "{later:?}");
        }
    }

    #[test]
    fn remembered_offset_hides_no_malformed_line() {
        let mut line = Vec::new();
        seal(&record("db"), &Hash::ZERO, &mut line).unwrap();
        let mut prefilter = Prefilter::new(&Query::default());
        for at in 0..line.len() {
            for part in <[&[u8]; 2]>::from(line.split_at(at)) {
                assert!(prefilter.has_fields(&line));
                assert_eq!(prefilter.has_fields(part), prefilter.fields(part).is_some(), "{at}");
            }
        }
    }

    #[test]
    fn passes_every_alias() {
        let aliases = ["userpass/Ada", "oidc/A_L@example.com"].map(str::to_owned);
        let query = Query { person: Some("Ada".to_owned()), aliases: aliases.to_vec(), ..Query::default() };
        for actor in aliases {
            assert!(!rules_out(&query, &Record { actor, ..record("db") }));
        }
    }

    #[test]
    fn name_may_begin_within_the_records_mount() {
        let query = Query { name: Some("b/db".to_owned()), mount: Some("a".to_owned()), ..Query::default() };
        let record = Record { mount: Some("a/b".to_owned()), ..record("db") };
        assert!(query.matches(&record) && !rules_out(&query, &record));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn never_rules_out_a_match(
            name in TEXT,
            actor in TEXT,
            login in TEXT,
            in_batch in "(/a/)?[ab]{1,2}",
            mount in prop::option::of("a|a/B"),
        ) {
            let path = FullPath::of(mount.as_deref().unwrap_or(BUILT_IN_MOUNT), &name).to_string();
            let record = Record {
                actor: actor.clone(),
                entity: Some(EntityRecord { id: "id".to_owned(), name: "Ada".to_owned(), login: login.clone() }),
                secrets: vec![BatchSecret::new(in_batch.clone(), None)],
                mount,
                ..record(&name)
            };
            for text in [path.to_uppercase(), path, format!("token:{actor}"), login, in_batch, "ada".to_owned()] {
                let parts = text.char_indices().flat_map(|(at, _)| <[&str; 2]>::from(text.split_at(at)));
                for query in parts.flat_map(queries).filter(|query| query.matches(&record)) {
                    prop_assert!(!rules_out(&query, &record), "{:?}", query);
                }
            }
        }
    }
}
