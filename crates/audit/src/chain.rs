//! Encodes a record as a line of the log. [`hyperion_vault_audit_format::chain`] describes the format and verifies it.

use std::io::{self, Write};

use hyperion_vault_audit_format::chain::append_chain_fields;
pub use hyperion_vault_audit_format::chain::{Hash, Head, Link, check};
pub(super) use hyperion_vault_audit_format::chain::{LINE_BYTES_MAX, parse_seq};
use hyperion_vault_core::limits::{BATCH_NAMES_MAX, SECRET_NAME_BYTES_MAX};
use serde::Serialize;
use serde_json::ser::Formatter;

use super::record::{CERTIFICATE_NAMES_BYTES_MAX, Record, TEXT_CHARS_MAX};
use super::rights::{RIGHTS_BYTES_MAX, SECRETS_BESIDE_RIGHTS_MAX};

/// Number of client-influenced text fields: request ID, actor, name, and the entity's name and login.
const CLIENT_TEXT_FIELDS: usize = 5;
/// A character outside the Basic Multilingual Plane is escaped as a `\uXXXX` surrogate pair.
const ESCAPED_CHAR_BYTES_MAX: usize = 12;
/// Worst-case expansion per byte of a name: a two-byte character becomes `\uXXXX`.
const ESCAPED_NAME_BYTE_BYTES_MAX: usize = 3;
/// JSON overhead of each secret in a batch.
pub(super) const BATCH_SECRET_FRAME_BYTES: usize = br#"{"name":"","version":},"#.len();
/// The ID of a secret that a batch returned, and the origin of its value.
const UID_BYTES: usize = br#","uid":"","generated":true"#.len() + 32;
/// Decimal digits in the largest version number.
const VERSION_DIGITS_MAX: usize = u64::MAX.ilog10() as usize + 1;
const _: () = assert!(
    CLIENT_TEXT_FIELDS * (TEXT_CHARS_MAX + 1) * ESCAPED_CHAR_BYTES_MAX
        + BATCH_NAMES_MAX
            * (SECRET_NAME_BYTES_MAX * ESCAPED_NAME_BYTE_BYTES_MAX
                + BATCH_SECRET_FRAME_BYTES
                + VERSION_DIGITS_MAX
                + UID_BYTES)
        + 2_048
        < LINE_BYTES_MAX,
    "the largest possible record must fit in one line"
);
/// Worst-case expansion per byte of any text: a control character becomes `\uXXXX`.
const ESCAPED_BYTE_BYTES_MAX: usize = 6;
const _: () = assert!(
    CLIENT_TEXT_FIELDS * (TEXT_CHARS_MAX + 1) * ESCAPED_CHAR_BYTES_MAX
        + CERTIFICATE_NAMES_BYTES_MAX * ESCAPED_BYTE_BYTES_MAX
        + 2_048
        < LINE_BYTES_MAX,
    "the record of the largest certificate must fit in one line"
);
const _: () = assert!(
    CLIENT_TEXT_FIELDS * (TEXT_CHARS_MAX + 1) * ESCAPED_CHAR_BYTES_MAX
        + SECRETS_BESIDE_RIGHTS_MAX * SECRET_NAME_BYTES_MAX * ESCAPED_BYTE_BYTES_MAX
        + RIGHTS_BYTES_MAX * ESCAPED_BYTE_BYTES_MAX
        + 2_048
        < LINE_BYTES_MAX,
    "the largest record of changes of rights must fit in one line"
);

/// Chains `record` to `prev`, appends it to `out` as a newline-terminated line and returns the new head.
///
/// If encoding fails, `out` may contain a partial line.
pub fn seal(record: &Record, prev: &Hash, out: &mut Vec<u8>) -> io::Result<Head> {
    let start = out.len();
    serde_json::to_writer(&mut *out, record)?;
    // Plain JSON escapes everything below the space. Few records need more, and one check of the whole line is cheap.
    if out.get(start..).unwrap_or_default().iter().copied().fold(0, u8::max) > b'~' {
        out.truncate(start);
        record.serialize(&mut serde_json::Serializer::with_formatter(&mut *out, AsciiFormatter))?;
    }
    Ok(Head { seq: record.seq, hash: append_chain_fields(out, start, prev)? })
}

/// Compact JSON in which everything but printable ASCII is escaped.
struct AsciiFormatter;

impl Formatter for AsciiFormatter {
    fn write_string_fragment<W: ?Sized + Write>(&mut self, to: &mut W, text: &str) -> io::Result<()> {
        let mut rest = text;
        while let Some(at) = rest.bytes().position(|byte| !matches!(byte, b' '..=b'~')) {
            let (plain, special) = rest.split_at(at);
            to.write_all(plain.as_bytes())?;
            let mut chars = special.chars();
            if let Some(special) = chars.next() {
                special.encode_utf16(&mut [0; 2]).iter().try_for_each(|unit| write!(to, "\\u{unit:04x}"))?;
            }
            rest = chars.as_str();
        }
        to.write_all(rest.as_bytes())
    }
}
