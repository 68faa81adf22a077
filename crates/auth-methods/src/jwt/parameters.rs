//! Percent-encodes query strings and form bodies.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use zeroize::Zeroizing;

/// Everything except the unreserved characters (RFC 3986, section 2.3).
const RESERVED: AsciiSet = NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
/// Maximum encoded length of one byte.
const ENCODED_BYTES_MAX: usize = 3;

/// The result is zeroized on drop because it may contain secrets.
pub(super) fn encoded(pairs: &[(&str, &str)]) -> Zeroizing<String> {
    // Preallocate, because a reallocation would leave an unzeroized copy.
    let longest = pairs.iter().map(|(name, value)| name.len() + ENCODED_BYTES_MAX * value.len() + 2).sum();
    let mut text = Zeroizing::new(String::with_capacity(longest));
    for (name, value) in pairs {
        if !text.is_empty() {
            text.push('&');
        }
        text.push_str(name);
        text.push('=');
        text.extend(utf8_percent_encode(value, &RESERVED));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percent_encodes_values() {
        let text = encoded(&[("scope", "openid email"), ("uri", "https://a/?b&c=ü"), ("x", "a-_.~")]);
        assert_eq!(*text, "scope=openid%20email&uri=https%3A%2F%2Fa%2F%3Fb%26c%3D%C3%BC&x=a-_.~");
    }
}
