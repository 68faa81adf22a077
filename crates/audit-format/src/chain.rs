//! Hash-chained log lines (format version 1).
//!
//! ```text
//! {"v":1,"seq":7,…,"detail":null,"prev":"<64 hex>","hash":"<64 hex>"}\n
//! └──────────────── hashed bytes ───────────────┘
//! ```
//!
//! `hash` = SHA-256(label ‖ previous hash, 32 bytes ‖ hashed bytes); the first record's `prev` is all zeros.
//! The hash covers the raw bytes of the line, so verification needs no JSON canonicalization. Lines contain only
//! printable ASCII. Client input is escaped and cannot inject newlines, terminal escapes or bidirectional overrides.

use std::fmt;
use std::io;

use hyperion_vault_crypto::sha256;
use serde::{Deserialize, Serialize, Serializer};
use thiserror::Error;

/// Version of the line format that this program writes.
pub const FORMAT_VERSION: u32 = 1;

/// Domain separator for record hashes.
const LABEL: &[u8] = b"hyperion-vault audit record v1\0";
const PREV_OPEN: &[u8] = br#","prev":""#;
const HASH_OPEN: &[u8] = br#","hash":""#;
const HASH_CLOSE: &[u8] = br#""}"#;
const HEX_BYTES: usize = 64;

/// Maximum line length in bytes, excluding the newline. The writer never exceeds it.
pub const LINE_BYTES_MAX: usize = 448 << 10;

/// An error validating a single line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum LineError {
    #[error("malformed record")]
    Malformed,
    #[error("the line is longer than {} KiB, so it is not a record", LINE_BYTES_MAX >> 10)]
    TooLong,
    #[error("unsupported record format version {0}")]
    UnknownFormat(u32),
    #[error("hash mismatch: the record was modified")]
    WrongHash,
}

/// A record's hash, which also commits to all earlier records.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Hash([u8; 32]);

impl Hash {
    /// The `prev` hash of the first record.
    pub const ZERO: Hash = Hash([0; 32]);

    #[must_use]
    pub const fn from_bytes(bytes: [u8; 32]) -> Hash {
        Hash(bytes)
    }

    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }

    fn from_hex(hex: &[u8]) -> Option<Hash> {
        let mut bytes = [0; 32];
        hex::decode_to_slice(hex, &mut bytes).ok()?;
        Some(Hash(bytes))
    }

    fn to_hex(self) -> Result<[u8; HEX_BYTES], hex::FromHexError> {
        let mut text = [0; HEX_BYTES];
        hex::encode_to_slice(self.0, &mut text)?;
        Ok(text)
    }
}

impl fmt::Display for Hash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for Hash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for Hash {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Hash {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Hash, D::Error> {
        let text = String::deserialize(from)?;
        Hash::from_hex(text.as_bytes())
            .ok_or_else(|| serde::de::Error::custom("expected 64 hexadecimal digits"))
    }
}

/// The sequence number and hash of the last record in a chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    pub seq: u64,
    pub hash: Hash,
}

impl Head {
    /// The head of an empty log.
    pub const GENESIS: Head = Head { seq: 0, hash: Hash::ZERO };
}

/// Appends the chain fields and a newline to the JSON object that fills `out` from `start` on, and returns its hash.
pub fn append_chain_fields(out: &mut Vec<u8>, start: usize, prev: &Hash) -> io::Result<Hash> {
    out.pop(); // Remove the closing brace to append the chain fields.
    out.extend_from_slice(PREV_OPEN);
    out.extend_from_slice(&prev.to_hex().map_err(io::Error::other)?);
    out.push(b'"');
    let hash = link_hash(prev, out.get(start..).unwrap_or_default());
    out.extend_from_slice(HASH_OPEN);
    out.extend_from_slice(&hash.to_hex().map_err(io::Error::other)?);
    out.extend_from_slice(HASH_CLOSE);
    out.push(b'\n');
    Ok(hash)
}

/// The chain fields of a line whose hash has been verified.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Link {
    pub seq: u64,
    pub prev: Hash,
    pub hash: Hash,
}

impl Link {
    /// Returns the head of a log that ends with this record.
    #[must_use]
    pub const fn head(&self) -> Head {
        Head { seq: self.seq, hash: self.hash }
    }
}

/// Verifies the format and hash of a single line. `line` must not include the newline.
pub fn check(line: &[u8]) -> Result<Link, LineError> {
    let (version, seq) = parse_header(line).ok_or(LineError::Malformed)?;
    if version != u64::from(FORMAT_VERSION) {
        return Err(LineError::UnknownFormat(u32::try_from(version).unwrap_or(u32::MAX)));
    }
    let (hashed, prev, hash) = split(line).ok_or(LineError::Malformed)?;
    if link_hash(&prev, hashed) != hash {
        return Err(LineError::WrongHash);
    }
    Ok(Link { seq, prev, hash })
}

/// Parses a line's sequence number without verifying its hash.
#[must_use]
pub fn parse_seq(line: &[u8]) -> Option<u64> {
    parse_header(line).map(|(_, seq)| seq)
}

fn link_hash(prev: &Hash, hashed: &[u8]) -> Hash {
    Hash(sha256(&[LABEL, &prev.0, hashed]))
}

/// Splits a line into its hashed bytes, `prev` and `hash`.
fn split(line: &[u8]) -> Option<(&[u8], Hash, Hash)> {
    let (rest, hash) = line.strip_suffix(HASH_CLOSE)?.split_last_chunk::<HEX_BYTES>()?;
    let hashed = rest.strip_suffix(HASH_OPEN)?;
    let (record, prev) = hashed.strip_suffix(b"\"")?.split_last_chunk::<HEX_BYTES>()?;
    record.strip_suffix(PREV_OPEN)?;
    Some((hashed, Hash::from_hex(prev)?, Hash::from_hex(hash)?))
}

/// Parses the format version and sequence number, which come first in every format version.
fn parse_header(line: &[u8]) -> Option<(u64, u64)> {
    let (version, rest) = number(line.strip_prefix(br#"{"v":"#)?)?;
    let (seq, _) = number(rest.strip_prefix(br#","seq":"#)?)?;
    Some((version, seq))
}

/// Parses the number before the first comma and returns it with the remaining input.
fn number(text: &[u8]) -> Option<(u64, &[u8])> {
    let mut value = 0_u64;
    let mut rest = text;
    while let [digit @ b'0'..=b'9', later @ ..] = rest {
        value = value.checked_mul(10)?.checked_add(u64::from(digit - b'0'))?;
        rest = later;
    }
    (rest.len() < text.len() && rest.starts_with(b",")).then_some((value, rest))
}
