//! Finds and masks text that has the shape of a credential, which people paste where a name or a reason belongs.
//!
//! | Credential | Shape |
//! |---|---|
//! | Token | `hvt_` and at least 32 characters of base64url |
//! | Share code, invitation code or wrapping token | At least 64 hexadecimal digits |
//! | Secret ID | A word of exactly 43 characters that is valid base64url, in mixed case |
//! | Recovery key | `AGE-SECRET-KEY-1` and at least 32 more characters |
//! | Token of Vault or OpenBao | `hvs.`, `hvb.` or `hvr.` and at least 24 characters of base64url |
//!
//! A word is a run of base64url characters. A hash has the shape of a code or secret ID, so it is left alone after
//! `sha256:`.

use std::borrow::Cow;
use std::ops::Range;

use zeroize::Zeroizing;

use crate::token::TokenFingerprint;

/// Lets secret scanners recognize leaked tokens.
pub const TOKEN_PREFIX: &str = "hvt_";
const RECOVERY_KEY_PREFIX: &str = "AGE-SECRET-KEY-1";
const FOREIGN_PREFIXES: [&[u8; 4]; 3] = [b"hvs.", b"hvb.", b"hvr."];
const HASH_LABEL: &[u8; 7] = b"sha256:";

/// No shorter word is part of a credential.
const WORD_BYTES_MIN: usize = 24;
/// Less than a whole token, so that one which lost its last characters is masked too.
const AFTER_PREFIX_BYTES_MIN: usize = 32;
const CODE_DIGITS: usize = 64;
const SECRET_ID_BYTES: usize = 43;
/// The last character of 32 bytes in base64url encodes only four bits.
const SECRET_ID_ENDINGS: &[u8] = b"AEIMQUYcgkosw048";
/// About one secret ID in a million has fewer letters of one case.
const LETTERS_OF_EACH_CASE_MIN: usize = 4;
/// How much of a credential's SHA-256 hash its mask shows. A mask is shorter than any credential.
const MASK_HASH_BYTES: usize = 6;

/// Replaces everything that has the shape of a credential, also if it is percent-encoded, with `[masked:HASH]`.
///
/// Equal credentials get equal masks, and the result is never longer than `text`. Text without a credential or a
/// percent sign is scanned once, without allocating.
#[must_use]
pub fn mask_credentials(text: &str) -> Cow<'_, str> {
    let mut text = Cow::Borrowed(text);
    // Masking the end of a word can leave a secret ID at its start. Each pass shortens the text.
    while let Some(masked) = mask_encoded(&text).or_else(|| mask(&text, text.as_bytes(), |at| at)) {
        text = Cow::Owned(masked);
    }
    text
}

/// Like [`mask_credentials`], in place.
pub fn mask_in_place(text: &mut String) {
    if let Cow::Owned(masked) = mask_credentials(text) {
        *text = masked;
    }
}

/// Returns whether [`mask_credentials`] would change `text`.
#[must_use]
pub fn has_credential(text: &str) -> bool {
    matches!(mask_credentials(text), Cow::Owned(_))
}

/// Returns whether `text` has one of our tokens in it. Unlike the other shapes, a token cannot be mistaken for a hash.
#[must_use]
pub fn has_token(text: &str) -> bool {
    text.contains(TOKEN_PREFIX) && credentials_in(text).any(|found| found.contains(TOKEN_PREFIX))
}

/// Iterates over the parts of `text` that have the shape of a credential. Each extends to the end of its word.
pub fn credentials_in(text: &str) -> impl Iterator<Item = &str> {
    find_all(text.as_bytes()).filter_map(|found| text.get(found))
}

/// Returns `None` if `decoded` has no credential. `offset` maps a position in `decoded` to one in `text`.
fn mask(text: &str, decoded: &[u8], offset: impl Fn(usize) -> usize) -> Option<String> {
    let mut masked = String::new();
    let mut copied = 0;
    for found in find_all(decoded) {
        let fingerprint = TokenFingerprint::of(decoded.get(found.clone()).unwrap_or_default());
        masked.push_str(text.get(copied..offset(found.start)).unwrap_or_default());
        masked.push_str("[masked:");
        masked.push_str(&hex::encode(fingerprint.as_bytes().split_at(MASK_HASH_BYTES).0));
        masked.push(']');
        copied = offset(found.end);
    }
    (copied > 0).then(|| masked + text.get(copied..).unwrap_or_default())
}

fn mask_encoded(text: &str) -> Option<String> {
    if text.len() < WORD_BYTES_MIN || !text.contains('%') {
        return None;
    }
    let mut decoded = Zeroizing::new(Vec::with_capacity(text.len()));
    let mut offsets = Vec::with_capacity(text.len());
    for (at, byte) in text.bytes().enumerate() {
        decoded.push(byte);
        offsets.push(at);
        // A decoded byte can be part of another escape, if the text was encoded twice.
        while let Some(byte) = final_escape(&decoded) {
            let start = decoded.len().saturating_sub("%00".len());
            decoded.truncate(start);
            decoded.push(byte);
            offsets.truncate(decoded.len());
        }
    }
    mask(text, &decoded, |at| offsets.get(at).copied().unwrap_or(text.len()))
}

fn final_escape(bytes: &[u8]) -> Option<u8> {
    let [.., b'%', high, low] = bytes else { return None };
    let mut byte = [0];
    hex::decode_to_slice([*high, *low], &mut byte).ok()?;
    Some(u8::from_be_bytes(byte))
}

fn find_all(text: &[u8]) -> impl Iterator<Item = Range<usize>> {
    let mut word_start = 0;
    let mut masked_until = 0;
    text.split(|byte| !is_base64url(*byte)).filter_map(move |word| {
        let start = word_start;
        word_start += word.len() + 1;
        if word.len() < WORD_BYTES_MIN {
            return None;
        }
        let before = text.get(..start)?;
        let from = match FOREIGN_PREFIXES.iter().find(|prefix| before.ends_with(prefix.as_slice())) {
            Some(prefix) => start.saturating_sub(prefix.len()),
            None => start + start_in_word(word, is_hash_label(before))?,
        };
        let found = from.max(masked_until)..start + word.len();
        masked_until = found.end;
        Some(found)
    })
}

fn start_in_word(word: &[u8], is_hash: bool) -> Option<usize> {
    if !is_hash && is_secret_id(word) {
        return Some(0);
    }
    let after = |prefix: &str| {
        let mut windows = word.windows(prefix.len() + AFTER_PREFIX_BYTES_MIN);
        windows.position(|window| window.starts_with(prefix.as_bytes()))
    };
    let code = start_of_code(word).filter(|_| !is_hash);
    [after(TOKEN_PREFIX), after(RECOVERY_KEY_PREFIX), code].into_iter().flatten().min()
}

fn start_of_code(word: &[u8]) -> Option<usize> {
    let mut start = 0;
    for digits in word.split(|byte| !byte.is_ascii_hexdigit()) {
        if digits.len() >= CODE_DIGITS {
            return Some(start);
        }
        start += digits.len() + 1;
    }
    None
}

fn is_secret_id(word: &[u8]) -> bool {
    let has_enough = |is_of_case: fn(&u8) -> bool| {
        word.iter().filter(|byte| is_of_case(byte)).count() >= LETTERS_OF_EACH_CASE_MIN
    };
    word.len() == SECRET_ID_BYTES
        && word.last().is_some_and(|last| SECRET_ID_ENDINGS.contains(last))
        && has_enough(u8::is_ascii_uppercase)
        && has_enough(u8::is_ascii_lowercase)
}

fn is_hash_label(before: &[u8]) -> bool {
    before.last_chunk::<{ HASH_LABEL.len() }>().is_some_and(|label| label.eq_ignore_ascii_case(HASH_LABEL))
}

fn is_base64url(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_')
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;

    use super::*;

    fn credentials() -> [String; 6] {
        let random = *TokenFingerprint::of(b"random").as_bytes();
        let base64 = URL_SAFE_NO_PAD.encode(random);
        let digits = hex::encode(random);
        [
            format!("hvt_{base64}"),
            format!("hvt_{digits}"),
            format!("hvs.{base64}"),
            format!("AGE-SECRET-KEY-1{}", "QZ".repeat(29)),
            digits,
            base64,
        ]
    }

    fn encode(text: &str) -> String {
        text.bytes().flat_map(|byte| [format!("%{byte:02X}")]).collect()
    }

    #[test]
    fn masks_each_kind_and_keeps_the_text_around_it() {
        for credential in credentials() {
            let hash = hex::encode(TokenFingerprint::of(credential.as_bytes()).as_bytes());
            let mask = format!("[masked:{hash:.12}]");
            for written in [credential.clone(), encode(&credential), encode(&encode(&credential))] {
                for (before, after) in [
                    ("", ""),
                    ("größe/", "/ü"),
                    ("leak of ", ", INC-9"),
                    ("a%2F", "%20b"),
                    ("/ui/invitation#", ""),
                ] {
                    let masked = mask_credentials(&format!("{before}{written}{after}")).into_owned();
                    assert_eq!(masked, format!("{before}{mask}{after}"));
                }
            }
            assert_eq!(mask_credentials(&format!("{credential} {credential}")), format!("{mask} {mask}"));
        }
    }

    #[test]
    fn masks_credentials_that_touch_other_text() {
        let [token, _, _, _, code, secret_id] = credentials();
        for text in [
            format!("old-{token}-2"),
            format!("x{code}y"),
            format!("100%{code}"),
            format!("{secret_id}{token}"),
            format!("sha256:{token}"),
            format!("{token:.40}"),
        ] {
            let masked = mask_credentials(&text);
            let has_part = |credential: &String| masked.contains(credential.split_at(20).0);
            assert!(![&token, &code, &secret_id].into_iter().any(has_part), "{masked}");
        }
    }

    #[test]
    fn leaves_ordinary_text_borrowed() {
        let [.., digits, base64] = credentials();
        for text in [
            "",
            "shop/hvt_notes",
            "hvs.example.com",
            "0123456789abcdef0123456789abcdef",
            "payments-production-database-replica-logins",
            "100% of a name that is longer than a credential, and has %20 in it",
            &format!("subject-sha256:{digits}"),
            &format!("SHA256:{base64}"),
        ] {
            assert!(matches!(mask_credentials(text), Cow::Borrowed(_)), "{text}");
        }
    }
}
