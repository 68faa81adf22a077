//! Template filters. Those that return `Safe` escape their own output.
#![expect(unreachable_pub, reason = "of what `askama::filter_fn` makes")]

use std::fmt;

use askama::Values;
use askama::filters::{Escaper, Safe};

use crate::{escape, words};

/// Inserts line break opportunities after `_ / - .` so that long names can wrap.
#[askama::filter_fn]
pub(crate) fn wrapped<T: AsRef<str>>(text: T, _: &dyn Values) -> askama::Result<Safe<Wrapped<T>>> {
    Ok(Safe(Wrapped(text)))
}

/// Like `wrapped`, but highlights the first match of `query`, ignoring ASCII case.
#[askama::filter_fn]
pub(crate) fn found<T: AsRef<str>, Q: AsRef<str>>(
    text: T,
    _: &dyn Values,
    query: Q,
) -> askama::Result<Safe<Found<T, Q>>> {
    Ok(Safe(Found(text, query)))
}

/// Escapes form values and copyable text losslessly. See [`escape::Exact`].
#[askama::filter_fn]
pub(crate) fn exact<T: AsRef<str>>(text: T, _: &dyn Values) -> askama::Result<Safe<Same<T>>> {
    Ok(Safe(Same(text)))
}

/// Formats `5012` as `5,012`.
#[askama::filter_fn]
pub(crate) fn grouped<T: fmt::Display>(number: T, _: &dyn Values) -> askama::Result<String> {
    Ok(words::grouped(&number.to_string()))
}

pub(crate) struct Wrapped<T>(T);

impl<T: AsRef<str>> fmt::Display for Wrapped<T> {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        wrap(to, self.0.as_ref())
    }
}

pub(crate) struct Found<T, Q>(T, Q);

impl<T: AsRef<str>, Q: AsRef<str>> fmt::Display for Found<T, Q> {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some((before, found, after)) = words::found(self.0.as_ref(), self.1.as_ref()) else {
            return wrap(to, self.0.as_ref());
        };
        wrap(to, before)?;
        to.write_str("<mark>")?;
        wrap(to, found)?;
        to.write_str("</mark>")?;
        wrap(to, after)
    }
}

pub(crate) struct Same<T>(T);

impl<T: AsRef<str>> fmt::Display for Same<T> {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        escape::Exact.write_escaped_str(to, self.0.as_ref())
    }
}

/// Text up to this length gets no line break opportunities.
const WHOLE_CHARS_MAX: usize = 24;

fn wrap(to: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    if text.chars().count() <= WHOLE_CHARS_MAX {
        return escape::Html.write_escaped_str(to, text);
    }
    let mut pieces = text.split_inclusive(['_', '/', '-', '.']).peekable();
    while let Some(piece) = pieces.next() {
        escape::Html.write_escaped_str(&mut *to, piece)?;
        // Avoid leaving three or fewer characters alone on a line.
        if pieces.peek().is_some_and(|next| next.chars().count() > 3 || next.ends_with('/')) {
            to.write_str("<wbr/>")?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_names_may_break_and_short_ones_do_not() {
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
    fn what_was_looked_for_is_marked() {
        assert_eq!(Found("<DB", "db").to_string(), "&#60;<mark>DB</mark>");
        assert_eq!(Found("cache", "db").to_string(), "cache");
        assert_eq!(Found("cache", "").to_string(), "cache");
    }
}
