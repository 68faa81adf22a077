//! Usernames, filter templates, distinguished names and server URLs.

use hyperion_vault_core::server_url;

const USERNAME_BYTES_MAX: usize = 128;
/// Also bounds the depth of a filter, which is parsed recursively.
const FILTER_PARTS_MAX: usize = 64;

/// Directories ignore outer and repeated spaces, and each such spelling would have its own lockout. A slash would make the
/// login path ambiguous.
pub(super) fn is_username(name: &str) -> bool {
    name.len() <= USERNAME_BYTES_MAX
        && name.split(' ').all(|word| !word.is_empty())
        && !name.contains(|character: char| character.is_control() || character == '/')
}

pub(super) fn is_attribute(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphabetic())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

pub(super) fn is_server_url(url: &str) -> bool {
    server_url::parse_origin(url.strip_suffix('/').unwrap_or(url), &["ldap", "ldaps"]).is_some()
}

/// Escapes a value for a filter (RFC 4515) or a DN (RFC 4514). Both accept any byte in hexadecimal.
#[must_use]
pub fn escape(value: &[u8]) -> String {
    let mut escaped = String::with_capacity(value.len());
    for byte in value {
        if byte.is_ascii_alphanumeric() || b"-._@".contains(byte) {
            escaped.push(char::from(*byte));
        } else {
            escaped.push('\\');
            escaped.push_str(&hex::encode([*byte]));
        }
    }
    escaped
}

/// Replaces each `{{.Name}}` with its escaped value.
///
/// # Errors
/// The rule that the template breaks.
pub fn render_filter(template: &str, values: &[(&str, &str)]) -> Result<String, String> {
    if template.matches('(').count() > FILTER_PARTS_MAX {
        return Err(format!("must have at most {FILTER_PARTS_MAX} parts"));
    }
    let mut filter = String::new();
    let mut rest = template.trim();
    while let Some((before, after)) = rest.split_once("{{") {
        let (variable, after) = after.split_once("}}").unwrap_or_default();
        let Some((_, value)) =
            values.iter().find(|(name, _)| variable.trim().strip_prefix('.') == Some(*name))
        else {
            let names = Vec::from_iter(values.iter().map(|(name, _)| ["{{.", name, "}}"].concat()));
            return Err(format!("can use only {}", names.join(" and ")));
        };
        filter.extend([before, escape(value.as_bytes()).as_str()]);
        rest = after;
    }
    filter.push_str(rest);
    Ok(if filter.starts_with('(') { filter } else { format!("({filter})") })
}

/// Returns the attributes of a DN and their unescaped values, or `None` if `text` is not a DN.
#[must_use]
pub fn parse_dn(text: &str) -> Option<Vec<(&str, String)>> {
    let mut is_escaped = false;
    let parts = text.split(|character| {
        let is_separator = !is_escaped && matches!(character, ',' | '+');
        is_escaped = !is_escaped && character == '\\';
        is_separator
    });
    let pairs = parts.map(|part| {
        let (attribute, value) = part.split_once('=')?;
        Some(attribute.trim()).filter(|attribute| is_attribute(attribute)).zip(unescape(value))
    });
    pairs.collect()
}

/// Returns the `dc` parts of a DN, or else its last part, such as `o=example`.
pub(super) fn domain_of(dn: &str) -> String {
    let mut parts = parse_dn(dn).unwrap_or_default();
    let last = parts.last().cloned();
    parts.retain(|(name, _)| name.eq_ignore_ascii_case("dc"));
    if parts.is_empty() {
        parts.extend(last);
    }
    Vec::from_iter(parts.iter().map(|(name, part)| format!("{name}={}", escape(part.as_bytes())))).join(",")
}

fn unescape(value: &str) -> Option<String> {
    let mut bytes = Vec::new();
    let mut rest = value.as_bytes();
    loop {
        rest = match rest {
            [] => return String::from_utf8(bytes).ok(),
            [b'\\'] => return None,
            [b'\\', high, low, after @ ..] if high.is_ascii_hexdigit() => {
                bytes.extend(hex::decode([*high, *low]).ok()?);
                after
            }
            [b'\\', byte, after @ ..] | [byte, after @ ..] => {
                bytes.push(*byte);
                after
            }
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_cannot_change_a_filter() {
        let render = |template| render_filter(template, &[("Username", "*)({{.A}}"), ("A", "uid")]);
        assert_eq!(render("{{.A}}={{ .Username }}").unwrap(), r"(uid=\2a\29\28\7b\7b.A\7d\7d)");
        for template in ["(a={{.Other}})", "(a={{.A)", "(a={{.A | lower}})"] {
            assert_eq!(render(template).unwrap_err(), "can use only {{.Username}} and {{.A}}");
        }
    }

    #[test]
    fn parses_distinguished_names() {
        let parsed = parse_dn(r"CN=R\, D\\+l=\c3\a9, ou=a=b").unwrap();
        assert_eq!(parsed, [("CN", r"R, D\".to_owned()), ("l", "é".to_owned()), ("ou", "a=b".to_owned())]);
        assert_eq!(["ou=a,dc=b,dc=c", "ou=a,o=b"].map(domain_of), ["dc=b,dc=c", "o=b"]);
        for text in ["", "admins", "cn=a,b", r"cn=a\", r"cn=\ff"] {
            assert_eq!(parse_dn(text), None, "{text}");
        }
    }

    #[test]
    fn a_url_names_only_a_server() {
        for url in ["ldap://a", "ldaps://a.example:636/", "ldap://[::1]", "ldap://[::1]:1"] {
            assert!(is_server_url(url), "{url}");
        }
        for url in ["", "a", "ldap://", "ldapi://a", "ldap://u:p@a", "ldap://a:70000", "ldap://a/dc=b"] {
            assert!(!is_server_url(url), "{url}");
        }
    }
}
