//! Removes the line breaks and indentation of templates from their output.
//!
//! Askama trims whitespace only next to its own tags. Indentation between HTML tags would enlarge long tables, and
//! show as gaps between inline elements. As in JSX, a line break next to an HTML tag disappears, and one between words
//! or attributes becomes a space.

use std::fmt::{self, Write};

/// What the escapers write for a newline in a value, so that it is not mistaken for a line break of the template.
pub(crate) const ESCAPED_NEWLINE: &str = "&#10;";

/// Joins the lines that are written to it. It buffers no text, because pages can contain secrets.
pub(crate) struct LineJoiner<W> {
    out: W,
    is_at_line_start: bool,
    is_after_word: bool,
}

impl<W: Write> LineJoiner<W> {
    pub(crate) fn new(out: W) -> LineJoiner<W> {
        LineJoiner { out, is_at_line_start: false, is_after_word: false }
    }

    fn append(&mut self, text: &str) -> fmt::Result {
        if text.is_empty() {
            return Ok(());
        }
        let starts_word = !matches!(text.as_bytes(), [b'<' | b'>' | b' ', ..] | [b'/', b'>', ..]);
        if self.is_at_line_start && self.is_after_word && starts_word {
            self.out.write_char(' ')?;
        }
        self.is_at_line_start = false;
        self.is_after_word = !matches!(text.as_bytes(), [.., b'>' | b' ']);
        self.out.write_str(text)
    }
}

impl<W: Write> Write for LineJoiner<W> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        if text == ESCAPED_NEWLINE {
            return self.append("\n");
        }
        // A value arrives in writes of its own and has no line break, so it is never trimmed.
        let mut lines = text.split('\n');
        self.append(lines.next().unwrap_or_default())?;
        for line in lines {
            self.is_at_line_start = true;
            self.append(line.trim_ascii_start())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn joined(writes: &[&str]) -> String {
        let mut joiner = LineJoiner::new(String::new());
        for text in writes {
            joiner.write_str(text).unwrap();
        }
        joiner.out
    }

    #[test]
    fn line_break_next_to_tag_disappears() {
        assert_eq!(joined(&["\n<p>\n  <b>a</b>\n\n  b\n</p>\n"]), "<p><b>a</b>b</p>");
        assert_eq!(joined(&["<p id=\"a\"\n", "><br\n", "/>"]), "<p id=\"a\"><br/>");
    }

    #[test]
    fn line_break_between_words_becomes_one_space() {
        assert_eq!(joined(&["<p\n  id=\"a\">b\n  c\n", "", "\n", "/d"]), "<p id=\"a\">b c /d");
        assert_eq!(joined(&["a ", "\nb\n", " c"]), "a b c");
    }

    #[test]
    fn value_keeps_its_whitespace() {
        assert_eq!(joined(&["<pre>\n  ", " a ", ESCAPED_NEWLINE, "  ", "\n</pre>"]), "<pre> a \n  </pre>");
    }
}
