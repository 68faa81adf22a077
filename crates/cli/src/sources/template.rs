//! The syntax of references within a value.

use anyhow::{Context, bail};
use hyperion_vault_api::history::{Material, SecretMaterial};
use hyperion_vault_api::secrets::Kind;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use serde::de::IgnoredAny;
use zeroize::Zeroizing;

/// Everything except the unreserved characters of RFC 3986.
const URL_RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
const SYNTAX_HINT: &str = "use ${NAME} or ${SECRET#FIELD}, optionally with |url, and $${ for a literal ${";

#[cfg_attr(test, derive(Debug, PartialEq))]
pub(super) enum Part<'a> {
    Text(&'a str),
    Reference { target: Reference<'a>, is_url_encoded: bool },
}

#[cfg_attr(test, derive(Debug, PartialEq))]
pub(super) enum Reference<'a> {
    Variable(&'a str),
    Secret { name: &'a str, field: Option<&'a str> },
}

/// Credentials and generated values can contain `${` by chance, so they are never expanded.
pub(super) fn is_allowed_in(secret: &SecretMaterial) -> bool {
    secret.kind == Kind::Manual && matches!(secret.material, Material::Text(_) | Material::Map(_))
}

/// Splits a value at its references. Errors do not quote the value.
pub(super) fn parse(mut text: &str) -> anyhow::Result<Vec<Part<'_>>> {
    let mut parts = Vec::new();
    while let Some((before, after)) = text.split_once("${") {
        // Directly before `{`, each `$$` is one literal `$`.
        let dollars = 1 + before.len() - before.trim_end_matches('$').len();
        parts.extend(text.get(..before.len() + 1 - dollars.div_ceil(2)).map(Part::Text));
        if dollars.is_multiple_of(2) {
            parts.push(Part::Text("{"));
            text = after;
            continue;
        }
        let (inner, rest) =
            after.split_once('}').with_context(|| format!("unclosed reference; {SYNTAX_HINT}"))?;
        let (inner, is_url_encoded) =
            inner.strip_suffix("|url").map_or((inner, false), |inner| (inner, true));
        parts.push(Part::Reference { target: parse_reference(inner)?, is_url_encoded });
        text = rest;
    }
    parts.push(Part::Text(text));
    Ok(parts)
}

fn parse_reference(text: &str) -> anyhow::Result<Reference<'_>> {
    let (name, field) = text.split_once('#').map_or((text, None), |(name, field)| (name, Some(field)));
    let is_secret = name.contains('/') || field.is_some();
    if is_secret && super::check_name(name).is_ok() && field != Some("") && !text.contains('|') {
        return Ok(Reference::Secret { name, field });
    }
    if !is_secret
        && is_plain(name)
        && name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_')
    {
        return Ok(Reference::Variable(name));
    }
    bail!("invalid reference; {SYNTAX_HINT}")
}

/// Whether the text looks like a name rather than part of a password, and may therefore appear in an error.
pub(super) fn is_plain(text: &str) -> bool {
    text.chars().all(|character| character.is_alphanumeric() || "_-./#".contains(character))
}

/// Whether the text is a JSON object or array. References can only occur inside its strings.
pub(super) fn is_json(text: &str) -> bool {
    text.trim_start().starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(text).is_ok()
}

/// Returns for each part whether it starts in a URL. Whitespace and quotes end a URL, and so does `;`, because the
/// properties that follow it in a connection string are not percent-encoded.
pub(super) fn url_positions(parts: &[Part<'_>]) -> Vec<bool> {
    let is_end = |character: char| character.is_whitespace() || "\"';<>".contains(character);
    let mut is_in_url = false;
    let positions = parts.iter().map(|part| {
        let before = is_in_url;
        if let Part::Text(text) = part {
            let last_word = text.rsplit(is_end).next().unwrap_or_default();
            is_in_url = last_word.contains("://") || (before && last_word.len() == text.len());
        }
        before
    });
    positions.collect()
}

pub(super) fn url_encoded(bytes: &[u8]) -> Zeroizing<String> {
    // Preallocate, because a reallocation would leave an unwiped copy.
    let mut encoded =
        Zeroizing::new(String::with_capacity(percent_encode(bytes, URL_RESERVED).map(str::len).sum()));
    encoded.extend(percent_encode(bytes, URL_RESERVED));
    encoded
}

/// Escapes the text for use inside a JSON string.
pub(super) fn json_escaped(text: &str) -> anyhow::Result<Zeroizing<String>> {
    // The longest escape sequence has six bytes.
    let mut quoted = Zeroizing::new(Vec::with_capacity(6 * text.len() + 2));
    serde_json::to_writer(&mut *quoted, text)?;
    let escaped = quoted.get(1..quoted.len() - 1).unwrap_or_default();
    Ok(Zeroizing::new(std::str::from_utf8(escaped)?.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn render(text: &str) -> String {
        let parts = parse(text).unwrap().into_iter().map(|part| match part {
            Part::Text(text) => text.to_owned(),
            Part::Reference { .. } => "<>".to_owned(),
        });
        parts.collect()
    }

    #[test]
    fn dollars_are_special_only_before_a_brace() {
        for (text, expected) in [
            ("pa$$word $HOME $ {A} }", "pa$$word $HOME $ {A} }"),
            ("ä${A}${B}$", "ä<><>$"),
            ("$${A} $${", "${A} ${"),
            ("$$${A}", "$<>"),
            ("$$$${A}", "$${A}"),
        ] {
            assert_eq!(render(text), expected, "{text}");
        }
    }

    #[test]
    fn distinguishes_variables_from_secrets() {
        for (text, target, is_url_encoded) in [
            ("${db.host}", Reference::Variable("db.host"), false),
            ("${A|url}", Reference::Variable("A"), true),
            ("${a/b}", Reference::Secret { name: "a/b", field: None }, false),
            ("${a#b/c|url}", Reference::Secret { name: "a", field: Some("b/c") }, true),
        ] {
            assert_eq!(parse(text).unwrap()[1], Part::Reference { target, is_url_encoded });
        }
    }

    #[test]
    fn finds_references_inside_urls() {
        for (text, expected) in [
            ("postgres://${U}:${P}@db/shop", [true, true]),
            ("jdbc:postgresql://db/shop?user=${U}&password=${P}", [true, true]),
            ("${U}:${P}@tcp(db)/shop", [false, false]),
            ("jdbc:sqlserver://db;user=${U};password=${P}", [false, false]),
            (r#"{"url":"mysql://${U}@db","password":"${P}"}"#, [true, false]),
        ] {
            let positions = url_positions(&parse(text).unwrap());
            assert_eq!([positions[1], positions[3]], expected, "{text}");
        }
    }

    #[test]
    fn errors_do_not_quote_the_value() {
        for text in
            ["${zq", "${}", "${1zq}", "${A:-zq}", "${A|zq}", "${a/b|zq}", "${a/../zq}", "${zq#}", "${zq${A}}"]
        {
            let error = parse(text).unwrap_err().to_string();
            assert!(error.ends_with(SYNTAX_HINT) && !error.contains("zq"), "{text}: {error}");
        }
    }
}
