//! Forms and queries that may carry secrets, or whose text must arrive unchanged.
//!
//! The `form_urlencoded` crate can't serve these. It leaves copies in freed memory, and replaces bytes that are not
//! UTF-8, which would change a secret.

use std::mem;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use zeroize::Zeroizing;

/// Everything except the unreserved characters (RFC 3986, section 2.3). AWS signs requests in this form.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The escapes in a name or value stand for bytes that are not UTF-8.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NotUtf8;

/// Iterates over the names and values without decoding them, and so without allocating.
pub fn pairs(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.split('&').filter(|pair| !pair.is_empty()).map(|pair| pair.split_once('=').unwrap_or((pair, "")))
}

/// Decodes the first value of a parameter. A missing one is empty.
pub fn value(text: &str, name: &str) -> Result<Zeroizing<String>, NotUtf8> {
    decode(pairs(text).find(|(found, _)| *found == name).map_or("", |(_, value)| value))
}

/// Decodes a name or value. As in browsers, `+` is a space, and a `%` that starts no escape stands for itself.
pub fn decode(text: &str) -> Result<Zeroizing<String>, NotUtf8> {
    let mut bytes = Zeroizing::new(Vec::with_capacity(text.len()));
    for (index, word) in text.split('+').enumerate() {
        if index > 0 {
            bytes.push(b' ');
        }
        bytes.extend(percent_decode_str(word));
    }
    String::from_utf8(mem::take(&mut *bytes)).map(Zeroizing::new).map_err(|error| {
        *bytes = error.into_bytes();
        NotUtf8
    })
}

/// Encodes a form or query. A space becomes `%20`, which readers of both understand.
#[must_use]
pub fn encode(pairs: &[(&str, &str)]) -> Zeroizing<String> {
    // A reallocation would leave a copy.
    let bytes_max = pairs.iter().map(|(name, value)| 3 * (name.len() + value.len()) + 2).sum();
    let mut text = Zeroizing::new(String::with_capacity(bytes_max));
    for (name, value) in pairs {
        text.extend(utf8_percent_encode(name, ESCAPED));
        text.push('=');
        text.extend(utf8_percent_encode(value, ESCAPED));
        text.push('&');
    }
    text.pop();
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decodes_without_loss() {
        let query = "a=1+2%2B%C3%BC&&b&a=3&c=50%&d=%ff&e==";
        for (name, expected) in [("a", "1 2+ü"), ("b", ""), ("c", "50%"), ("e", "="), ("absent", "")] {
            assert_eq!(*value(query, name).unwrap(), expected);
        }
        assert_eq!(value(query, "d"), Err(NotUtf8));
        assert_eq!(pairs(query).count(), 6);
    }

    #[test]
    fn encodes_all_but_unreserved_characters() {
        let text = encode(&[("scope", "openid email"), ("uri", "https://a/?b&c=ü"), ("x", "a-_.~")]);
        assert_eq!(*text, "scope=openid%20email&uri=https%3A%2F%2Fa%2F%3Fb%26c%3D%C3%BC&x=a-_.~");
        assert_eq!(*encode(&[]), "");
    }
}
