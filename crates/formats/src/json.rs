//! JSON reader and writer. Numbers keep their original formatting, and a nested value becomes one entry of compact
//! JSON.

use std::fmt::{self, Write};

use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;
use zeroize::Zeroizing;

use crate::entries::Entries;
use crate::limits::{NESTING_LEVELS_MAX, VALUES_MAX};
use crate::read_error::{ReadError, ReadErrorCause};
use crate::text::GrowingText;
use crate::tree::{Members, Tree};

pub(crate) fn read(text: &str) -> Result<Tree, ReadError> {
    let whole: &RawValue = parse(text, 1)?;
    Reader { text, offset: 0, line: 1, values: 0 }.tree(whole, 0)
}

/// Parses a fragment that starts on `line` of the document.
fn parse<'a, T: Deserialize<'a>>(part: &'a str, line: usize) -> Result<T, ReadError> {
    serde_json::from_str(part).map_err(|error| {
        // Pass through only syntax errors. Data errors quote the input, which may be secret.
        let what = if error.is_data() { "unexpected value".to_owned() } else { error.to_string() };
        let what = what.rsplit_once(" at line ").map_or(what.as_str(), |(what, _)| what);
        ReadError::at(line + error.line().saturating_sub(1), ReadErrorCause::Json(what.to_owned()))
    })
}

struct Reader<'a> {
    text: &'a str,
    /// Byte offset up to which newlines have been counted.
    offset: usize,
    line: usize,
    values: usize,
}

impl<'a> Reader<'a> {
    fn tree(&mut self, raw: &'a RawValue, level: usize) -> Result<Tree, ReadError> {
        let notation = raw.get();
        let line = self.line_of(notation);
        self.values += 1;
        if self.values > VALUES_MAX {
            return Err(ReadError::at(line, ReadErrorCause::TooManyValues));
        }
        if level > NESTING_LEVELS_MAX {
            return Err(ReadError::at(line, ReadErrorCause::TooDeep));
        }
        match notation.as_bytes().first() {
            Some(b'"') => parse(notation, line).map(|text| Tree::Text(Zeroizing::new(text))),
            Some(b'[') => {
                let items: Vec<&RawValue> = parse(notation, line)?;
                let items = items.into_iter().map(|item| self.tree(item, level + 1));
                items.collect::<Result<_, _>>().map(Tree::List)
            }
            Some(b'{') => {
                let RawMembers(raw) = parse(notation, line)?;
                let mut members = Members::default();
                for (key, value) in raw {
                    let line = self.line_of(value.get());
                    members.insert(key, line, self.tree(value, level + 1)?)?;
                }
                Ok(Tree::Map(members))
            }
            _ => Ok(Tree::Literal(Zeroizing::new(notation.to_owned()))),
        }
    }

    /// Returns the line on which `part` starts. Must be called with subslices of the input in document order.
    fn line_of(&mut self, part: &str) -> usize {
        let offset = part.as_ptr().addr().saturating_sub(self.text.as_ptr().addr());
        if let Some(passed) = self.text.as_bytes().get(self.offset..offset) {
            self.line += passed.iter().filter(|byte| **byte == b'\n').count();
            self.offset = offset;
        }
        self.line
    }
}

/// An object's key-value pairs, including duplicate keys.
struct RawMembers<'a>(Vec<(String, &'a RawValue)>);

impl<'de> Deserialize<'de> for RawMembers<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<RawMembers<'de>, D::Error> {
        deserializer.deserialize_map(RawMembersVisitor)
    }
}

struct RawMembersVisitor;

impl<'de> Visitor<'de> for RawMembersVisitor {
    type Value = RawMembers<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<RawMembers<'de>, A::Error> {
        let mut members = Vec::new();
        while let Some(member) = map.next_entry()? {
            members.push(member);
        }
        Ok(RawMembers(members))
    }
}

pub(crate) fn write(entries: &Entries) -> GrowingText {
    let mut out = GrowingText::default();
    out.push('{');
    for (at, (key, entry)) in entries.iter().enumerate() {
        out.push_str(if at == 0 { "\n  " } else { ",\n  " });
        push_quoted(&mut out, key);
        out.push_str(": ");
        match entry.json() {
            Some(notation) => out.push_str(notation),
            None => push_quoted(&mut out, entry.text()),
        }
    }
    out.push_str(if entries.is_empty() { "}\n" } else { "\n}\n" });
    out
}

/// Appends a quoted string that is valid in both JSON and YAML, escaping characters that YAML treats as line breaks or
/// non-printable.
pub(crate) fn push_quoted(out: &mut GrowingText, text: &str) {
    out.push('"');
    for character in text.chars() {
        match character {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}' => push_escaped(out, character),
            _ if character.is_control() => push_escaped(out, character),
            _ => out.push(character),
        }
    }
    out.push('"');
}

fn push_escaped(out: &mut GrowingText, character: char) {
    // Writing to memory doesn't fail.
    let _ = write!(out, "\\u{:04x}", u32::from(character));
}
