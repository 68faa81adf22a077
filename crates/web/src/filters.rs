//! Template filters. Those that return `Safe` escape their own output.
#![expect(unreachable_pub, reason = "`askama::filter_fn` generates public items")]

use std::fmt;

use askama::Values;
use askama::filters::{Escaper, Safe};

use crate::{display, escape};

/// Inserts line break opportunities after `_ / - .` so that long names can wrap.
#[askama::filter_fn]
pub(crate) fn wrapped<T: AsRef<str>>(text: T, _: &dyn Values) -> askama::Result<Safe<Wrapped<T>>> {
    Ok(Safe(Wrapped(text)))
}

/// Like `wrapped`, but highlights the first match of `query`, ignoring ASCII case.
#[askama::filter_fn]
pub(crate) fn highlight<T: AsRef<str>, Q: AsRef<str>>(
    text: T,
    _: &dyn Values,
    query: Q,
) -> askama::Result<Safe<Highlighted<T, Q>>> {
    Ok(Safe(Highlighted(text, query)))
}

/// Shows a message of the server, with what it quotes in backticks as code. Not for text that a user wrote.
#[askama::filter_fn]
pub(crate) fn message<T: AsRef<str>>(text: T, _: &dyn Values) -> askama::Result<Safe<Message<T>>> {
    Ok(Safe(Message(text)))
}

/// Escapes form values and copyable text losslessly. See [`escape::Exact`].
#[askama::filter_fn]
pub(crate) fn exact<T: AsRef<str>>(text: T, _: &dyn Values) -> askama::Result<Safe<Lossless<T>>> {
    Ok(Safe(Lossless(text)))
}

/// Formats `5012` as `5,012`.
#[askama::filter_fn]
pub(crate) fn grouped<T: fmt::Display>(number: T, _: &dyn Values) -> askama::Result<String> {
    Ok(display::grouped(&number.to_string()))
}

/// Like `grouped`, followed by the singular or plural form of a phrase.
#[askama::filter_fn]
pub(crate) fn counted<T: fmt::Display>(
    number: T,
    _: &dyn Values,
    singular: &str,
    plural: &str,
) -> askama::Result<String> {
    let number = display::grouped(&number.to_string());
    let phrase = if number == "1" { singular } else { plural };
    Ok(format!("{number} {phrase}"))
}

pub(crate) struct Wrapped<T>(T);

impl<T: AsRef<str>> fmt::Display for Wrapped<T> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        wrap(out, self.0.as_ref())
    }
}

pub(crate) struct Highlighted<T, Q>(T, Q);

impl<T: AsRef<str>, Q: AsRef<str>> fmt::Display for Highlighted<T, Q> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some((before, found, after)) = display::split_at_match(self.0.as_ref(), self.1.as_ref()) else {
            return wrap(out, self.0.as_ref());
        };
        wrap(out, before)?;
        out.write_str("<mark>")?;
        wrap(out, found)?;
        out.write_str("</mark>")?;
        wrap(out, after)
    }
}

pub(crate) struct Message<T>(T);

impl<T: AsRef<str>> fmt::Display for Message<T> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rest = self.0.as_ref();
        while let Some((before, code, after)) = split_at_code(rest) {
            escape::Html.write_escaped_str(&mut *out, before)?;
            out.write_str(r#"<code translate="no">"#)?;
            escape::Html.write_escaped_str(&mut *out, code)?;
            out.write_str("</code>")?;
            rest = after;
        }
        escape::Html.write_escaped_str(out, rest)
    }
}

/// Splits a message around its first span of code. Backticks inside a word or in double quotes are not markup, because
/// that is where a message repeats a user's text.
fn split_at_code(text: &str) -> Option<(&str, &str, &str)> {
    let mut is_quoted = false;
    let mut previous = ' ';
    let (start, _) = text.char_indices().find(|&(_, letter)| {
        let starts_code = letter == '`' && !is_quoted && matches!(previous, ' ' | '(');
        is_quoted ^= letter == '"' && previous != '\\';
        previous = letter;
        starts_code
    })?;
    let (before, rest) = text.split_at_checked(start)?;
    let rest = rest.strip_prefix('`')?;
    rest.match_indices('`').find_map(|(end, _)| {
        let after = rest.get(end + 1..)?;
        (!after.starts_with(char::is_alphanumeric)).then_some((before, rest.get(..end)?, after))
    })
}

pub(crate) struct Lossless<T>(T);

impl<T: AsRef<str>> fmt::Display for Lossless<T> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        escape::Exact.write_escaped_str(out, self.0.as_ref())
    }
}

/// Text up to this length gets no line break opportunities.
const UNWRAPPED_CHARS_MAX: usize = 24;

fn wrap(out: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    if text.chars().count() <= UNWRAPPED_CHARS_MAX {
        return escape::Html.write_escaped_str(out, text);
    }
    let mut pieces = text.split_inclusive(['_', '/', '-', '.']).peekable();
    while let Some(piece) = pieces.next() {
        escape::Html.write_escaped_str(&mut *out, piece)?;
        // Avoid leaving three or fewer characters alone on a line.
        if pieces.peek().is_some_and(|next| next.chars().count() > 3 || next.ends_with('/')) {
            out.write_str("<wbr/>")?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wraps_only_long_names() {
        assert_eq!(Wrapped("storefront").to_string(), "storefront");
        assert_eq!(
            Wrapped("orders-db-reporting-of-the-year").to_string(),
            "orders-db-<wbr/>reporting-of-<wbr/>the-<wbr/>year"
        );
        assert_eq!(
            Wrapped("a_<b>_a_very_very_long_one").to_string(),
            "a_<wbr/>&#60;b&#62;_a_<wbr/>very_<wbr/>very_<wbr/>long_one"
        );
    }

    #[test]
    fn message_marks_up_only_its_own_code() {
        let shown = |text: &str| Message(text).to_string().replace(r#" translate="no""#, "");
        assert_eq!(shown("run `a <b>`, or `c`."), "run <code>a &#60;b&#62;</code>, or <code>c</code>.");
        assert_eq!(
            shown(r#"no "a `b`"; use `c 'd`e'`"#),
            "no &#34;a `b`&#34;; use <code>c &#39;d`e&#39;</code>"
        );
        for text in ["a`b and c`d", "one ` only", "`", "ü `é"] {
            assert_eq!(shown(text), text);
        }
    }

    #[test]
    fn highlights_search_match() {
        assert_eq!(Highlighted("<DB", "db").to_string(), "&#60;<mark>DB</mark>");
        assert_eq!(Highlighted("cache", "db").to_string(), "cache");
        assert_eq!(Highlighted("cache", "").to_string(), "cache");
    }
}
