//! `If-Match` (RFC 9110, section 13.1.1): `*`, or a list of entity tags, in one header or several.

use axum::http::header::IF_MATCH;
use axum::http::{HeaderMap, HeaderValue};
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::{ExpectedVersion, VersionTag};

/// Returns `None` if the header is absent.
///
/// # Errors
/// [`AppError::Invalid`] if the header is malformed.
pub fn parse(headers: &HeaderMap) -> Result<Option<ExpectedVersion>, AppError> {
    if !headers.contains_key(IF_MATCH) {
        return Ok(None);
    }
    let expected = parse_values(headers.get_all(IF_MATCH).iter().map(HeaderValue::as_bytes));
    let malformed = "If-Match must be * or a list of ETag values, each in double quotes";
    expected.map(Some).ok_or_else(|| AppError::Invalid(malformed.to_owned()))
}

/// Returns `None` for invalid syntax. Weak and unrecognized tags are valid but never match.
fn parse_values<'a>(values: impl Iterator<Item = &'a [u8]>) -> Option<ExpectedVersion> {
    let mut tags = Vec::new();
    let mut members = 0;
    let mut weak = 0;
    let mut is_any = false;
    for value in values {
        let mut rest = value.trim_ascii();
        while !rest.is_empty() {
            // Members may be empty (RFC 9110, section 5.6.1.2).
            if let Some(next) = rest.strip_prefix(b",") {
                rest = next.trim_ascii_start();
                continue;
            }
            members += 1;
            weak += usize::from(rest.starts_with(b"W/"));
            rest = match rest.strip_prefix(b"*") {
                Some(remainder) => {
                    is_any = true;
                    remainder
                }
                None => {
                    let (tag, remainder) = entity_tag(rest)?;
                    tags.extend(tag);
                    remainder
                }
            };
            rest = rest.trim_ascii_start();
            if !rest.is_empty() && !rest.starts_with(b",") {
                return None;
            }
        }
    }
    match (is_any, members) {
        (true, 1) => Some(ExpectedVersion::Any),
        (true, _) | (false, 0) => None,
        (false, _) if weak == members => Some(ExpectedVersion::Nothing),
        (false, _) => Some(ExpectedVersion::OneOf(tags)),
    }
}

/// Parses the leading entity tag and returns the remaining input. The tag is `None` if it can never match.
fn entity_tag(text: &[u8]) -> Option<(Option<VersionTag>, &[u8])> {
    let weak_tag = text.strip_prefix(b"W/");
    let quoted = weak_tag.unwrap_or(text).strip_prefix(b"\"")?;
    let end = quoted.iter().position(|byte| *byte == b'"')?;
    let (tag, remainder) = quoted.split_at_checked(end)?;
    if !tag.iter().all(|byte| *byte > b' ' && *byte != 0x7f) {
        return None;
    }
    let tag = std::str::from_utf8(tag).ok().filter(|_| weak_tag.is_none()).and_then(VersionTag::parse);
    Some((tag, remainder.strip_prefix(b"\"")?))
}
