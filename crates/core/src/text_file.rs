//! Decodes text that users supply: UTF-8, or UTF-16 with a byte-order mark. Not for binary data such as raw keys.

use encoding_rs::{DecoderResult, Encoding, UTF_8};
use zeroize::Zeroizing;

/// The byte-order mark as a character.
pub const MARK: &str = "\u{feff}";

/// A text decoding error. Messages are worded to follow a file name and never include the contents.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TextFileError {
    #[error("is not UTF-8 text (invalid byte on line {line}): save it as UTF-8")]
    NotUtf8 { line: usize },
    #[error("has a UTF-16 byte-order mark but is not valid UTF-16 on line {line}: save it as UTF-8")]
    NotUtf16 { line: usize },
    #[error(
        "has a NUL character on line {line}, so it may be binary, or UTF-16 without a byte-order mark: save it as UTF-8"
    )]
    Nul { line: usize },
}

/// Decodes text and removes its byte-order mark. The result is zeroized on drop because it may contain a secret.
///
/// # Errors
/// Fails on malformed input, which is never replaced with U+FFFD, and on NUL.
pub fn decode(bytes: &[u8]) -> Result<Zeroizing<String>, TextFileError> {
    let mut decoder = UTF_8.new_decoder();
    // The decoder never grows the string, so it leaves no copy behind.
    let capacity = decoder.max_utf8_buffer_length_without_replacement(bytes.len()).unwrap_or_default();
    let mut text = Zeroizing::new(String::with_capacity(capacity));
    let (result, _) = decoder.decode_to_string_without_replacement(bytes, &mut text, true);
    let last_line = |text: &str| text.split('\n').count();
    match (result, text.split_once('\0')) {
        (DecoderResult::InputEmpty, None) => Ok(text),
        (_, Some((before, _))) => Err(TextFileError::Nul { line: last_line(before) }),
        _ if decoder.encoding() == UTF_8 => Err(TextFileError::NotUtf8 { line: last_line(&text) }),
        _ => Err(TextFileError::NotUtf16 { line: last_line(&text) }),
    }
}

/// Whether `bytes` starts with a byte-order mark. A parser that validates UTF-8 can read other input without a copy.
#[must_use]
pub fn is_marked(bytes: &[u8]) -> bool {
    Encoding::for_bom(bytes).is_some()
}

/// Removes the byte-order mark from text that another program has read from a file, as `$(cat FILE)` does.
#[must_use]
pub fn without_mark(text: &str) -> &str {
    text.strip_prefix(MARK).unwrap_or(text)
}

/// Prepares a PEM file for a parser of bytes, which ignores everything outside the blocks.
///
/// Bytes that are not UTF-8 are passed on, because OpenSSL and CA bundles put names in any encoding between the blocks.
/// So is a final NUL, which a program in C may write with its string.
/// The marks that joining files leaves are removed, because the parser would silently skip the block after each.
///
/// # Errors
/// Fails on malformed UTF-16 and on any other NUL.
pub fn decode_pem(bytes: &[u8]) -> Result<Zeroizing<Vec<u8>>, TextFileError> {
    let has_inner_nul =
        || bytes.trim_ascii_end().iter().rev().skip_while(|byte| **byte == 0).any(|byte| *byte == 0);
    let mut pem = match decode(bytes) {
        Ok(text) => Zeroizing::new(text.as_bytes().to_vec()),
        Err(TextFileError::NotUtf8 { .. }) => Zeroizing::new(bytes.to_vec()),
        Err(TextFileError::Nul { .. }) if !has_inner_nul() => Zeroizing::new(bytes.to_vec()),
        Err(error) => return Err(error),
    };
    // Edit in place to avoid leaving an unzeroized copy.
    while let Some(at) = pem.windows(MARK.len()).position(|bytes| bytes == MARK.as_bytes()) {
        pem.drain(at..at + MARK.len());
    }
    Ok(pem)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    const TEXT: &str = "Grüße, 世界 🔑\r\n";

    fn utf_16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn decodes_supported_encodings() {
        for text in [TEXT, "", "a", "世界世界世界世界", "\u{fffd}"] {
            let marked = format!("{MARK}{text}");
            let saved = [
                text.as_bytes().to_vec(),
                marked.as_bytes().to_vec(),
                utf_16(&marked, u16::to_le_bytes),
                utf_16(&marked, u16::to_be_bytes),
            ];
            for bytes in saved {
                assert_eq!(*decode(&bytes).unwrap(), text, "{bytes:x?}");
            }
        }
    }

    #[test]
    fn refuses_what_it_cannot_decode() {
        let appended = [b"A=1\n".as_slice(), &utf_16("B=2\r\n", u16::to_le_bytes)].concat();
        for (bytes, error) in [
            (b"Gr\xfc\xdfe".as_slice(), TextFileError::NotUtf8 { line: 1 }),
            (b"\xef\xbb\xbfa\r\nGr\xfc\xdfe", TextFileError::NotUtf8 { line: 2 }),
            (b"\xef\xbb", TextFileError::NotUtf8 { line: 1 }),
            (b"\xff\xfea\0b", TextFileError::NotUtf16 { line: 1 }),
            (b"\xff\xfe\x3d\xd8", TextFileError::NotUtf16 { line: 1 }),
            (b"\xff\xfe\0\0a\0\0\0", TextFileError::Nul { line: 1 }),
            (b"\0\0\xfe\xff\0\0\0a", TextFileError::Nul { line: 1 }),
            (&utf_16(TEXT, u16::to_le_bytes), TextFileError::Nul { line: 1 }),
            (&utf_16("hvt_ab", u16::to_be_bytes), TextFileError::Nul { line: 1 }),
            (&appended, TextFileError::Nul { line: 2 }),
        ] {
            assert_eq!(decode(bytes), Err(error), "{bytes:x?}");
        }
    }

    #[test]
    fn pem_may_only_end_in_nul() {
        assert_eq!(*decode_pem(b"first\n\0").unwrap(), b"first\n\0");
        assert_eq!(decode_pem(&utf_16("first\n", u16::to_le_bytes)), Err(TextFileError::Nul { line: 1 }));
    }

    #[test]
    fn strips_interior_bom_only_from_pem() {
        let joined = "\u{feff}first\n\u{feff}second\n";
        assert_eq!(*decode(joined.as_bytes()).unwrap(), "first\n\u{feff}second\n");
        assert_eq!(*decode_pem(joined.as_bytes()).unwrap(), b"first\nsecond\n");
        let utf_16 = utf_16(&format!("{MARK}first\n"), u16::to_le_bytes);
        assert_eq!(*decode_pem(&utf_16).unwrap(), b"first\n");
        assert_eq!(*decode_pem(b"\xef\xbb\xbfO=M\xfcller\n").unwrap(), b"O=M\xfcller\n");
    }
}
