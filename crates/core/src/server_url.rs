//! Checks the URLs of servers with the parser that connections use.
//!
//! Callers store a URL as it was typed, because the parser normalizes it, and others compare it as text. So what the
//! parser would silently repair is refused: spaces, backslashes, a scheme in upper case, and missing or extra slashes.

pub use url::Url;

pub const HTTP_SCHEMES: &[&str] = &["http", "https"];
/// Stands for a credential that is not shown.
pub const HIDDEN: &str = "(hidden)";

/// Parses a URL that has one of `schemes` and a host, and neither credentials nor a fragment.
#[must_use]
pub fn parse(text: &str, schemes: &[&str]) -> Option<Url> {
    let url = Url::parse(text).ok().filter(|url| schemes.contains(&url.scheme()) && url.has_host())?;
    let rest = text.strip_prefix(url.scheme())?.strip_prefix("://")?;
    let is_unclear = |character: char| {
        character.is_whitespace() || character.is_control() || matches!(character, '\\' | '@' | '#')
    };
    (!rest.starts_with('/') && !rest.contains(is_unclear)).then_some(url)
}

/// Parses `scheme://host[:port]`. The text has no character that needs escaping in a header or in markup.
#[must_use]
pub fn parse_origin(text: &str, schemes: &[&str]) -> Option<Url> {
    let url = parse(text, schemes)?;
    let authority = text.get(url.scheme().len() + "://".len()..)?;
    let is_plain = authority.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:[]".contains(&byte));
    (is_plain && !authority.ends_with(':')).then_some(url)
}

/// Returns the host, without the brackets of an IPv6 address.
#[must_use]
pub fn host(url: &Url) -> &str {
    url.host_str().unwrap_or_default().trim_matches(['[', ']'])
}

/// Hides the user, the password and the query, for a message.
///
/// This does not use the parser, because the URL may be invalid, as it is with an unescaped `/`, `?` or `@` in the
/// password.
#[must_use]
pub fn without_credentials(url: &str) -> String {
    let parts = url.split_once("://").filter(|(scheme, _)| scheme.chars().all(char::is_alphanumeric));
    let scheme = parts.map(|(scheme, _)| format!("{scheme}://")).unwrap_or_default();
    let rest = parts.map_or(url, |(_, rest)| rest);
    let (place, query) = match rest.split_once(['?', '#']) {
        Some((_, query)) if query.contains('@') => return format!("{scheme}{HIDDEN}"),
        Some((place, _)) => (place, format!("?{HIDDEN}")),
        None => (rest, String::new()),
    };
    match place.rsplit_once('@') {
        Some((_, host)) => format!("{scheme}{HIDDEN}@{host}{query}"),
        None => format!("{scheme}{place}{query}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_what_readers_could_understand_differently() {
        for rest in ["a.example", "A.example:443/b?c=d", "[::1]:8200/", "127.1"] {
            assert!(parse(&format!("https://{rest}"), HTTP_SCHEMES).is_some(), "{rest}");
        }
        for rest in ["", "/a", "a\\b", "a:1@b", "a#b", "a\tb", "a/ b", "a:65536", "::1", "[a]", "1.2.3.256"] {
            assert_eq!(parse(&format!("https://{rest}"), HTTP_SCHEMES), None, "{rest}");
        }
        for text in ["a.example", "HTTPS://a", "https:a", "https:/a", " https://a", "ftp://a"] {
            assert_eq!(parse(text, HTTP_SCHEMES), None, "{text}");
        }
    }

    #[test]
    fn an_origin_is_a_scheme_a_host_and_a_port() {
        for scheme in ["https", "ldap"] {
            let is_origin = |rest| parse_origin(&format!("{scheme}://{rest}"), &[scheme]).is_some();
            for rest in ["a.example", "my_host.", "127.0.0.1:8200", "[::1]", "[::1]:443"] {
                assert!(is_origin(rest), "{rest}");
            }
            for rest in ["", ":1", "a/", "a/v1", "a?b", "user@a", "a:", "a:+1", "a%2Eb", "a)", "[a]", "a b"] {
                assert!(!is_origin(rest), "{rest}");
            }
        }
    }
}
