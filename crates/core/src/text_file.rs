//! Decodes user-edited text files: UTF-8 with an optional byte-order mark (BOM), or UTF-16 with a BOM. Not for binary
//! data such as raw keys.

use std::string::FromUtf8Error;

use zeroize::{Zeroize, Zeroizing};

const UTF_8_BOM: &[u8] = b"\xef\xbb\xbf";
const UTF_16_LE_BOM: &[u8] = b"\xff\xfe";
const UTF_16_BE_BOM: &[u8] = b"\xfe\xff";
const UTF_32_LE_BOM: &[u8] = b"\xff\xfe\0\0";
const UTF_32_BE_BOM: &[u8] = b"\0\0\xfe\xff";
/// Maximum number of UTF-8 bytes per UTF-16 code unit.
const UTF_8_BYTES_PER_UNIT_MAX: usize = 3;

/// A text decoding error. Messages are worded to follow a file name and never include the contents.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TextFileError {
    #[error("is not UTF-8 text (invalid byte at offset {offset}): save it as UTF-8")]
    NotUtf8 { offset: usize },
    #[error("has a UTF-16 byte-order mark but is not valid UTF-16: save it as UTF-8")]
    NotUtf16,
    #[error("is UTF-16 without a byte-order mark: save it as UTF-8")]
    UnmarkedUtf16,
    #[error("has a UTF-32 byte-order mark: save it as UTF-8")]
    Utf32,
}

/// Decodes text and strips the BOM. The result is zeroized on drop because it may contain a secret.
pub fn decode(bytes: &[u8]) -> Result<Zeroizing<String>, TextFileError> {
    if bytes.starts_with(UTF_32_LE_BOM) || bytes.starts_with(UTF_32_BE_BOM) {
        return Err(TextFileError::Utf32);
    }
    if let Some(units) = bytes.strip_prefix(UTF_16_LE_BOM) {
        return decode_utf_16(units, u16::from_le_bytes);
    }
    if let Some(units) = bytes.strip_prefix(UTF_16_BE_BOM) {
        return decode_utf_16(units, u16::from_be_bytes);
    }
    if is_utf_16_without_bom(bytes) {
        return Err(TextFileError::UnmarkedUtf16);
    }
    let text = bytes.strip_prefix(UTF_8_BOM).unwrap_or(bytes);
    let skipped = bytes.len() - text.len();
    String::from_utf8(text.to_vec()).map(Zeroizing::new).map_err(|error| not_utf_8(error, skipped))
}

/// Decodes a PEM file and strips all BOMs, including those left mid-file by concatenation. Tolerates invalid UTF-8,
/// since comments around a certificate may use any encoding.
pub fn decode_pem(bytes: &[u8]) -> Result<Zeroizing<Vec<u8>>, TextFileError> {
    let mut pem = match decode(bytes) {
        Ok(text) => Zeroizing::new(text.as_bytes().to_vec()),
        Err(TextFileError::NotUtf8 { .. }) => Zeroizing::new(bytes.to_vec()),
        Err(error) => return Err(error),
    };
    // Edit in place to avoid leaving an unzeroized copy.
    while let Some(at) = pem.windows(UTF_8_BOM.len()).position(|bytes| bytes == UTF_8_BOM) {
        pem.drain(at..at + UTF_8_BOM.len());
    }
    Ok(pem)
}

fn not_utf_8(error: FromUtf8Error, skipped: usize) -> TextFileError {
    let offset = skipped + error.utf8_error().valid_up_to();
    error.into_bytes().zeroize();
    TextFileError::NotUtf8 { offset }
}

fn decode_utf_16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<Zeroizing<String>, TextFileError> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    if !rest.is_empty() {
        return Err(TextFileError::NotUtf16);
    }
    // Reserve the full capacity so that reallocation can't leave an unzeroized copy.
    let mut text = Zeroizing::new(String::with_capacity(pairs.len() * UTF_8_BYTES_PER_UNIT_MAX));
    for character in char::decode_utf16(pairs.iter().copied().map(unit)) {
        text.push(character.map_err(|_| TextFileError::NotUtf16)?);
    }
    Ok(text)
}

/// Detects UTF-16 without a BOM by its alternating zero bytes. ASCII text in that encoding would otherwise pass as
/// valid UTF-8.
fn is_utf_16_without_bom(bytes: &[u8]) -> bool {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let is_all = |is_letter: fn(&[u8; 2]) -> bool| pairs.iter().all(is_letter);
    !pairs.is_empty()
        && rest.is_empty()
        && (is_all(|pair| matches!(pair, [1..=u8::MAX, 0]))
            || is_all(|pair| matches!(pair, [0, 1..=u8::MAX])))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    const BOM: char = '\u{feff}';
    const TEXT: &str = "Grüße, 世界 🔑\r\n";

    fn utf_16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn decodes_supported_encodings() {
        let marked = format!("{BOM}{TEXT}");
        let saved = [
            TEXT.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            utf_16(&marked, u16::to_le_bytes),
            utf_16(&marked, u16::to_be_bytes),
        ];
        for bytes in saved {
            assert_eq!(*decode(&bytes).unwrap(), TEXT, "{bytes:x?}");
        }
        assert_eq!(*decode(b"").unwrap(), "");
        assert_eq!(*decode(UTF_8_BOM).unwrap(), "");
    }

    #[test]
    fn reports_encoding_errors() {
        assert_eq!(decode(b"Gr\xfc\xdfe"), Err(TextFileError::NotUtf8 { offset: 2 }));
        assert_eq!(decode(b"\xef\xbb\xbfGr\xfc\xdfe"), Err(TextFileError::NotUtf8 { offset: 5 }));
        assert_eq!(decode(b"\xff\xfea\0b"), Err(TextFileError::NotUtf16));
        assert_eq!(decode(b"\xff\xfe\x3d\xd8"), Err(TextFileError::NotUtf16));
        assert_eq!(decode(b"\xff\xfe\0\0a\0\0\0"), Err(TextFileError::Utf32));
        assert_eq!(decode(b"\0\0\xfe\xff\0\0\0a"), Err(TextFileError::Utf32));
        assert_eq!(decode(&utf_16("hvt_ab", u16::to_le_bytes)), Err(TextFileError::UnmarkedUtf16));
        assert_eq!(decode(&utf_16("hvt_ab", u16::to_be_bytes)), Err(TextFileError::UnmarkedUtf16));
    }

    #[test]
    fn strips_interior_bom_only_from_pem() {
        let joined = "\u{feff}first\n\u{feff}second\n";
        assert_eq!(*decode(joined.as_bytes()).unwrap(), "first\n\u{feff}second\n");
        assert_eq!(*decode_pem(joined.as_bytes()).unwrap(), b"first\nsecond\n");
        let utf_16 = utf_16(&format!("{BOM}first\n"), u16::to_le_bytes);
        assert_eq!(*decode_pem(&utf_16).unwrap(), b"first\n");
        assert_eq!(*decode_pem(b"\xef\xbb\xbfO=M\xfcller\n").unwrap(), b"O=M\xfcller\n");
    }
}
