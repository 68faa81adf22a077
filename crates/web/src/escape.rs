//! HTML escaping of untrusted text.

use std::fmt::{self, Write};

use askama::filters::{self, Escaper};

use crate::line_joiner::ESCAPED_NEWLINE;

/// The default template escaper (see `askama.toml`). It escapes HTML and prints invisible characters as code points, so
/// that a right-to-left override cannot disguise a name.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Html;

impl Escaper for Html {
    fn write_escaped_str<W: Write>(&self, mut dest: W, text: &str) -> fmt::Result {
        for piece in text.split_inclusive(is_invisible) {
            let last = piece.chars().next_back().filter(|char| is_invisible(*char));
            let visible = last.and_then(|invisible| piece.strip_suffix(invisible)).unwrap_or(piece);
            escape_markup(&mut dest, visible)?;
            if let Some(invisible) = last {
                write!(dest, "[U+{:04X}]", u32::from(invisible))?;
            }
        }
        Ok(())
    }
}

/// A lossless escaper for form values and copyable text. Invisible characters are preserved, so the output must be
/// isolated in its own element or attribute.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Exact;

impl Escaper for Exact {
    fn write_escaped_str<W: Write>(&self, mut dest: W, text: &str) -> fmt::Result {
        for piece in text.split_inclusive(needs_reference) {
            let last = piece.chars().next_back().filter(|char| needs_reference(*char));
            let plain = last.and_then(|char| piece.strip_suffix(char)).unwrap_or(piece);
            escape_markup(&mut dest, plain)?;
            if let Some(char) = last {
                write!(dest, "&#{};", u32::from(char))?;
            }
        }
        Ok(())
    }
}

/// Escapes the special characters of HTML, and newlines.
fn escape_markup(mut dest: impl Write, text: &str) -> fmt::Result {
    for (index, line) in text.split('\n').enumerate() {
        if index > 0 {
            dest.write_str(ESCAPED_NEWLINE)?;
        }
        filters::Html.write_escaped_str(&mut dest, line)?;
    }
    Ok(())
}

/// Browsers normalize a literal CR to LF, so it needs a character reference. C1 controls must stay literal because
/// their references decode as Windows-1252.
fn needs_reference(char: char) -> bool {
    char == '\r' || (is_invisible(char) && !('\u{80}'..='\u{9f}').contains(&char))
}

/// Returns `None` if `bytes` is not UTF-8 or contains control characters other than tab, CR and LF.
pub(crate) fn printable_text(bytes: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(bytes).ok()?;
    text.chars().all(|char| !char.is_control() || matches!(char, '\t' | '\r' | '\n')).then_some(text)
}

/// Matches control characters other than tab and newline, bidirectional controls and zero-width characters. Joiners are
/// excluded because some writing systems need them.
fn is_invisible(char: char) -> bool {
    matches!(char,
        '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{2069}' | '\u{feff}')
        || (char.is_control() && !matches!(char, '\t' | '\n'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn escaped(escaper: impl Escaper, text: &str) -> String {
        let mut to = String::new();
        escaper.write_escaped_str(&mut to, text).unwrap();
        to
    }

    #[test]
    fn escapes_markup_and_invisible_characters() {
        assert_eq!(
            escaped(Html, "<b class='x' id=\"y\">&"),
            "&#60;b class=&#39;x&#39; id=&#34;y&#34;&#62;&#38;"
        );
        assert_eq!(
            escaped(Html, "a\u{202e}b\u{7}\n\tc\u{200d}ü\r"),
            "a[U+202E]b[U+0007]&#10;\tc\u{200d}ü[U+000D]"
        );
    }

    #[test]
    fn exact_escaping_is_lossless() {
        assert_eq!(escaped(Exact, "\"a\r\n\u{202e}b\u{85}"), "&#34;a&#13;&#10;&#8238;b\u{85}");
    }
}
