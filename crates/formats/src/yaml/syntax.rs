//! Names the cause of a YAML syntax error in the words of the person who wrote the file, without quoting it.

use granit_parser::{ErrorKind, ScanError};
use hyperion_vault_core::syntax::stray_character;

use crate::read_error::{ReadError, ReadErrorCause};

/// Starts of lines that YAML reads as text, so that the parser fails only later.
const FOREIGN_LINES: [(&str, &str); 4] = [
    ("<%", "the file is an ERB template; import its output, as in `erb FILE`"),
    ("//", "a comment must start with #"),
    ("/*", "a comment must start with #"),
    ("<<<<<<<", "the file has a merge conflict; resolve it"),
];

pub(super) fn syntax_error(error: &ScanError, text: &str) -> ReadError {
    let (line, column) = (error.marker().line(), error.marker().col());
    let foreign = (1..=line).zip(text.lines()).find_map(|(number, source)| {
        if source.contains(":\u{a0}") {
            return Some((number, stray_character('\u{a0}')?));
        }
        let (_, cause) = FOREIGN_LINES.iter().find(|(start, _)| source.trim_start().starts_with(start))?;
        // Further up, such a line may be part of a block of text.
        (number + 1 >= line || source.contains("<%") || !source.starts_with(' ')).then_some((number, *cause))
    });
    if let Some((line, cause)) = foreign {
        return ReadError::at(line, ReadErrorCause::Yaml(cause.to_owned()));
    }
    // The parser reports the start of the value that a tab seems to continue.
    let mut from_error = (1..).zip(text.lines()).skip(line.saturating_sub(1));
    let tab = from_error
        .find_map(|(number, source)| Some((number, source.chars().position(|found| found == '\t')?)));
    let (line, column) =
        tab.filter(|_| matches!(error.kind(), ErrorKind::TabInPlainScalar)).unwrap_or((line, column));
    let source = text.lines().nth(line.saturating_sub(1)).unwrap_or_default();
    let cause = cause(error.kind(), source, source.chars().nth(column));
    let cause = cause.map_or_else(|| error.kind().to_string(), str::to_owned);
    ReadError::at_column(line, column + 1, ReadErrorCause::Yaml(cause))
}

/// Returns `None` where the parser's own message will do. `source` is the line, and `found` the character at the error.
fn cause(kind: &ErrorKind, source: &str, found: Option<char>) -> Option<&'static str> {
    let has_tab_indent = source.trim_start_matches(' ').starts_with('\t');
    let stray = source.chars().find_map(stray_character);
    Some(match kind {
        _ if has_tab_indent => "a tab is used for indentation; use spaces",
        ErrorKind::TabNotAllowed
        | ErrorKind::TabInBlockIndentation
        | ErrorKind::TabInIndentation
        | ErrorKind::TabAtBlockScalarStart
        | ErrorKind::TabInPlainScalar => "a tab is not allowed here; use spaces",
        ErrorKind::UnknownQuotedScalarEscape | ErrorKind::InvalidQuotedScalarHexEscape => {
            "invalid escape; put text with backslashes, such as a Windows path, in single quotes"
        }
        _ if stray.is_some() => return stray,
        // The parser's message quotes the character, which may be part of a secret.
        ErrorKind::UnexpectedCharacter { .. } => "unexpected character; quote the value",
        ErrorKind::InvalidTrailingSingleQuotedScalar | ErrorKind::InvalidTrailingDoubleQuotedScalar => {
            match found {
                Some(',') => "a comma follows the value; remove it",
                Some('/') => "a comment must start with #",
                _ => "text follows the closing quote; quote the whole value, and escape the quotes in it",
            }
        }
        ErrorKind::UnclosedQuotedScalar
        | ErrorKind::InvalidQuotedScalarIndent
        | ErrorKind::DocumentIndicatorInQuotedScalar => {
            "a closing quote is missing here or on an earlier line"
        }
        ErrorKind::MappingValueNotAllowed | ErrorKind::InvalidColonPlacement => {
            "unexpected colon; quote a value that contains \": \", or check the indentation and the line above"
        }
        ErrorKind::SimpleKeyExpected | ErrorKind::InvalidSimpleKey => {
            "expected KEY: value, with a space after the colon"
        }
        ErrorKind::ExpectedBlockMappingKey | ErrorKind::ExpectedBlockSequenceEntry => {
            "this does not line up with the entries above; check the indentation, or quote the value"
        }
        ErrorKind::UnknownAnchor | ErrorKind::MissingAnchorOrAliasName => {
            "unknown alias or anchor; quote a value that starts with * or &"
        }
        ErrorKind::InvalidBlockScalarHeader => "quote a value that starts with | or >",
        ErrorKind::UnclosedFlowCollection { .. }
        | ErrorKind::MismatchedFlowCollectionEnd { .. }
        | ErrorKind::ExpectedFlowMappingSeparator
        | ErrorKind::ExpectedFlowSequenceSeparator => {
            "a comma or closing bracket is missing; quote a value that starts with [ or {"
        }
        _ => return None,
    })
}
