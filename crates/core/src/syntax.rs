//! Names the cause of a syntax error in text that a person wrote, without quoting the text, which may be secret.

use std::fmt::Display;

use zeroize::Zeroizing;

const CURLY_QUOTES: [char; 6] = ['“', '”', '„', '‘', '’', '‚'];
const CURLY_QUOTES_CAUSE: &str = "curly quotes are not allowed; use straight quotes";

/// The start of a `serde_json` message, and its cause in plain words.
const JSON_CAUSES: [(&str, &str); 15] = [
    ("EOF while parsing a string", "a closing quote is missing"),
    ("EOF", "the text ends too early; it is cut off, or a closing bracket is missing"),
    ("control character", "a string has a line break or tab; close its quotes, or write \\n or \\t"),
    ("invalid escape", "invalid escape; write \\\\ for each backslash, such as those of a Windows path"),
    ("lone leading surrogate", "a \\u escape is half of a surrogate pair"),
    ("unexpected end of hex escape", "a \\u escape is half of a surrogate pair"),
    ("invalid unicode", "the text is not UTF-8; save it as UTF-8"),
    ("invalid number", "invalid number; put text in double quotes"),
    ("number out of range", "the number is too large; put it in double quotes"),
    ("recursion limit", "it is nested too deeply"),
    ("expected `,`", "a comma or closing bracket is missing, or a quote in a string lacks its backslash"),
    ("expected `:`", "a colon is missing after the key"),
    ("key must be", "a key must be in double quotes"),
    ("trailing", "more text follows the end of the value"),
    ("expected ", "expected a value; put text in double quotes, and write true, false and null in lowercase"),
];

/// Explains a character that word processors, web pages and joined files bring into text, and that is hard to see.
#[must_use]
pub fn stray_character(character: char) -> Option<&'static str> {
    match character {
        _ if CURLY_QUOTES.contains(&character) => Some(CURLY_QUOTES_CAUSE),
        '\u{feff}' => Some("a byte-order mark is inside the text, as after joining files; remove it"),
        '\u{a0}' | '\u{202f}' => Some("a no-break space is not allowed; use an ordinary space"),
        '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' => Some("an invisible character is here; remove it"),
        '\0' => Some("a NUL character is here, as in UTF-16 without a byte-order mark; save it as UTF-8"),
        _ => None,
    }
}

/// Where and why a text is not JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("line {line}, column {column}: {cause}")]
pub struct JsonFault {
    /// Starts at 1.
    pub line: usize,
    /// In characters, starting at 1.
    pub column: usize,
    pub cause: &'static str,
}

impl JsonFault {
    /// Explains the error that `serde_json` returned for `json`. Returns `None` unless it is a syntax error.
    #[must_use]
    pub fn find(json: &[u8], error: &impl Display) -> Option<JsonFault> {
        // The message of another kind of error quotes the input.
        let message = Zeroizing::new(error.to_string());
        let (message, position) = message.rsplit_once(" at line ")?;
        let (_, general) = JSON_CAUSES.iter().find(|(start, _)| message.starts_with(start))?;
        let (line, column) = position.split_once(" column ")?;
        let (line, column): (usize, usize) = (line.parse().ok()?, column.parse().ok()?);
        let lines = json.split_inclusive(|byte| *byte == b'\n');
        let line_start: usize = lines.take(line.saturating_sub(1)).map(<[u8]>::len).sum();
        let text = json.utf8_chunks().next().map_or("", |chunk| chunk.valid());
        let at = text.floor_char_boundary((line_start + column).saturating_sub(1));
        let (before, rest) = text.split_at_checked(at)?;
        let this_line = before.rsplit('\n').next().unwrap_or_default();
        let is_between_tokens =
            ["expected ", "key ", "trailing"].iter().any(|start| message.starts_with(start));
        let cause = match rest.chars().next() {
            _ if json.trim_ascii().is_empty() => "the text is empty",
            _ if text.len() < json.len() && rest.is_empty() => "the text is not UTF-8; save it as UTF-8",
            Some(found) if is_between_tokens => unexpected(before, found).unwrap_or(general),
            _ if message.starts_with("control") => unclosed(this_line, rest).unwrap_or(general),
            _ => general,
        };
        Some(JsonFault { line: before.split('\n').count(), column: this_line.chars().count() + 1, cause })
    }
}

fn unexpected(before: &str, found: char) -> Option<&'static str> {
    match found {
        '}' | ']' if before.trim_end().ends_with(',') => {
            Some("a trailing comma is not allowed; remove the comma before this bracket")
        }
        '/' | '#' => Some("comments are not allowed"),
        '\'' => Some("single quotes are not allowed; use double quotes"),
        _ => stray_character(found),
    }
}

/// The parser reports either the control character in a string, or the character before it.
fn unclosed(line: &str, rest: &str) -> Option<&'static str> {
    let last = line.chars().next_back().into_iter().chain(rest.chars().take(2));
    last.filter(|found| *found == '\0' || CURLY_QUOTES.contains(found)).find_map(stray_character)
}
