//! Checks the size and shape of an LDAP message. `ldap3` buffers any length and recurses to any depth.

const SEQUENCE: u8 = 0x30;
const CONSTRUCTED: u8 = 0x20;
const LONG_FORM: u8 = 0x80;
const LENGTH_BYTES_MAX: usize = 8;
/// Both exceed an entry that lists the greatest number of groups.
const MESSAGE_BYTES_MAX: usize = 1 << 20;
const ELEMENTS_MAX: usize = 16_384;
/// A search result has five levels.
const DEPTH_MAX: usize = 16;

pub(crate) const NOT_LDAP: &str = "the server does not speak LDAP; check the URL's scheme and port";
pub(crate) const TOO_LARGE: &str = "the server's response is too large";

/// Returns the length of the first message, or `None` if it is incomplete.
pub(crate) fn message_length(received: &[u8]) -> Result<Option<usize>, &'static str> {
    if received.first().is_some_and(|tag| *tag != SEQUENCE) {
        return Err(NOT_LDAP);
    }
    let Some((_, length, rest)) = header(received)? else { return Ok(None) };
    let Some((content, after)) = rest.split_at_checked(length) else { return Ok(None) };
    match count_elements(content, 1)? {
        // A message has an ID and an operation.
        0..2 => Err(NOT_LDAP),
        2..=ELEMENTS_MAX => Ok(Some(received.len() - after.len())),
        _ => Err(TOO_LARGE),
    }
}

fn count_elements(mut bytes: &[u8], depth: usize) -> Result<usize, &'static str> {
    if depth > DEPTH_MAX {
        return Err(NOT_LDAP);
    }
    let mut count = 0;
    while !bytes.is_empty() {
        let (tag, length, rest) = header(bytes)?.ok_or(NOT_LDAP)?;
        let (content, after) = rest.split_at_checked(length).ok_or(NOT_LDAP)?;
        if tag & CONSTRUCTED != 0 {
            count += count_elements(content, depth + 1)?;
        }
        count += 1;
        bytes = after;
    }
    Ok(count)
}

/// An element's tag and length, and the bytes after them.
type Header<'a> = (u8, usize, &'a [u8]);

/// As in `ldap3`, a tag is always one byte. Active Directory pads lengths with zeros.
fn header(bytes: &[u8]) -> Result<Option<Header<'_>>, &'static str> {
    let [tag, first, rest @ ..] = bytes else { return Ok(None) };
    let Some(count) = first.checked_sub(LONG_FORM).map(usize::from) else {
        return Ok(Some((*tag, usize::from(*first), rest)));
    };
    if !(1..=LENGTH_BYTES_MAX).contains(&count) {
        return Err(NOT_LDAP);
    }
    let Some((digits, rest)) = rest.split_at_checked(count) else { return Ok(None) };
    let length = digits.iter().fold(0_usize, |sum, digit| sum.saturating_mul(256) | usize::from(*digit));
    if length > MESSAGE_BYTES_MAX { Err(TOO_LARGE) } else { Ok(Some((*tag, length, rest))) }
}
