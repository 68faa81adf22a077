//! Rules out most lines by their bytes, which costs a fraction of parsing them. A search of a whole block of lines
//! is cheaper still, so it comes first.
//!
//! It may pass a line that does not match, but must never rule out one that does. Whatever it does not recognize is
//! left to the parser.

use std::collections::BTreeSet;

use hyperion_vault_api::time::rfc3339;
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::mount::BUILT_IN_MOUNT;
use memchr::memmem::Finder;

use super::query::{CLOCK_STEP_MS_MAX, Query};

const TIME_BYTES: usize = "2026-01-02T03:04:05.678Z".len();
/// The two hashes at the end of a line, in which any short hexadecimal text would be found.
const CHAIN_BYTES: usize = r#","prev":"","hash":""}"#.len() + 2 * 64;
/// With more alternatives than this, parsing is cheaper.
const ALTERNATIVES_MAX: usize = 24;

pub(super) struct Prefilter {
    time_field: Finder<'static>,
    actor_field: Finder<'static>,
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
        let mut actions: Vec<_> =
            query.actions.iter().map(|action| action.as_str().as_bytes().to_vec()).collect();
        actions.sort();
        Prefilter {
            time_field: Finder::new(r#","time":""#),
            actor_field: Finder::new(r#","actor":"#),
            action_field: Finder::new(r#","action":""#),
            from: query.from.map(rfc3339),
            to: query.to.map(rfc3339),
            end: query.from.map(|from| rfc3339(from.minus_ms(CLOCK_STEP_MS_MAX))),
            actions,
            exact: exact_needles(query),
            lowercase: lowercase_needles(query),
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

    /// Returns the part of a line in which names occur, or `None` if the line is malformed.
    pub(super) fn fields<'a>(&self, line: &'a [u8]) -> Option<&'a [u8]> {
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
        let group: Vec<_> = texts.map(|text| Finder::new(&text).into_owned()).collect();
        if (1..=ALTERNATIVES_MAX).contains(&group.len()) {
            self.0.push(group);
        }
    }

    /// The first group is implied by the second, but rules out most lines with a single search.
    fn require_path(&mut self, path: &str) {
        self.require_one_of(names_in(path).last().map(|name| format!("{name}\"")));
        self.require_one_of(names_in(path).chain([path]).map(|name| format!("\"{name}\"")));
    }

    fn are_in(&self, text: &[u8]) -> bool {
        self.0.iter().all(|group| group.iter().any(|needle| needle.find(text).is_some()))
    }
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
    let names = query.person.iter().flat_map(|person| [person].into_iter().chain(&query.aliases));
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
/// form depends on its neighbours.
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
        out.make_ascii_lowercase();
        out.extend(json.iter().map(u8::to_ascii_lowercase));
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
                secrets: vec![BatchSecret { name: in_batch.clone(), version: None }],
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
