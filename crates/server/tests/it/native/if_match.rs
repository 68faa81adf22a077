//! Parsing `If-Match`.

use axum::http::HeaderMap;
use axum::http::header::IF_MATCH;
use hyperion_vault_app::secrets::ExpectedVersion;
use hyperion_vault_core::secret::VersionNumber;
use hyperion_vault_native::if_match;

/// Returns `None` if the headers are rejected.
fn parse_headers(values: &[&str]) -> Option<ExpectedVersion> {
    let mut headers = HeaderMap::new();
    for value in values {
        headers.append(IF_MATCH, value.parse().unwrap());
    }
    if_match::parse(&headers).ok().map(|expected| expected.expect("the header is present"))
}

fn one_of(versions: &[u64]) -> Option<ExpectedVersion> {
    Some(ExpectedVersion::OneOf(versions.iter().map(|version| VersionNumber::new(*version).into()).collect()))
}

#[test]
fn parses_lists_wildcards_and_weak_tags() {
    assert_eq!(parse_headers(&[" * "]), Some(ExpectedVersion::Any));
    assert_eq!(parse_headers(&["\"1\""]), one_of(&[1]));
    assert_eq!(parse_headers(&[" \"1\" ,\"2\",, \"3\"", "\"4\""]), one_of(&[1, 2, 3, 4]));
    assert_eq!(parse_headers(&["W/\"1\", \"a,b\", \"\", \"2\""]), one_of(&[2]));
    assert_eq!(parse_headers(&["W/\"1\", W/\"2\""]), Some(ExpectedVersion::Nothing));
    for malformed in
        ["", ",", "1", "'1'", "\"1", "1\"", "\"1 \"", "\"1\"\"2\"", "*, \"1\"", "**", "w/\"1\"", "W/1"]
    {
        assert_eq!(parse_headers(&[malformed]), None, "{malformed}");
    }
    assert_eq!(parse_headers(&["*", "*"]), None);
}
