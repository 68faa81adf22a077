//! Searches for leaked secrets in common encodings.
//!
//! Secrets are matched in fragments, so partial leaks are found too. The encodings are raw, hex in both cases, base64
//! in both alphabets at all three alignments, and decimal lists (the `Debug` format of bytes).

use std::path::{Path, PathBuf};

use aho_corasick::AhoCorasick;
use base64::engine::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use sha2::{Digest, Sha256};

/// Fragment length: long enough to avoid chance matches, short enough to detect partial leaks.
const FRAGMENT_BYTES: usize = 12;

/// Derives a unique, deterministic 43-character base64url string from `label`.
pub(crate) fn canary(label: &str) -> String {
    URL_SAFE_NO_PAD.encode(Sha256::digest(label))
}

/// The set of secrets to search for.
#[derive(Default)]
pub(crate) struct Canaries {
    /// Each secret's label, for failure messages, and its bytes.
    known: Vec<(String, Vec<u8>)>,
}

/// A match, with its encoding and byte offset.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Leak {
    pub(crate) label: String,
    pub(crate) encoding: &'static str,
    pub(crate) at: usize,
}

impl Canaries {
    /// Registers a secret, and also its decoded bytes if it is valid base64.
    pub(crate) fn add(&mut self, label: &str, secret: &str) {
        self.known.push((label.to_owned(), secret.as_bytes().to_vec()));
        let decoded = STANDARD.decode(secret).or_else(|_| URL_SAFE_NO_PAD.decode(secret));
        if let Ok(decoded) = decoded
            && decoded.len() >= FRAGMENT_BYTES
        {
            self.known.push((format!("{label}, decoded"), decoded));
        }
    }

    pub(crate) fn searcher(&self) -> Searcher {
        let (mut needles, mut labels) = (Vec::new(), Vec::new());
        for (label, secret) in &self.known {
            assert!(secret.len() >= FRAGMENT_BYTES, "{label} is too short to rule out chance matches");
            // Add an overlapping final fragment to cover the trailing bytes.
            let starts = (0..=secret.len() - FRAGMENT_BYTES).step_by(FRAGMENT_BYTES);
            for start in starts.chain([secret.len() - FRAGMENT_BYTES]) {
                for (encoding, needle) in encodings(&secret[start..start + FRAGMENT_BYTES]) {
                    needles.push(needle);
                    labels.push((label.clone(), encoding));
                }
            }
        }
        Searcher { automaton: AhoCorasick::new(needles).unwrap(), labels }
    }
}

/// Returns every encoding of `fragment`, omitting characters that depend on adjacent bytes.
fn encodings(fragment: &[u8]) -> Vec<(&'static str, Vec<u8>)> {
    let decimal = fragment.iter().map(u8::to_string).collect::<Vec<_>>();
    let mut encodings = vec![
        ("raw", fragment.to_vec()),
        ("hex", hex::encode(fragment).into_bytes()),
        ("HEX", hex::encode_upper(fragment).into_bytes()),
        ("decimal", decimal.join(", ").into_bytes()),
        ("decimal", decimal.join(",").into_bytes()),
    ];
    for alignment in 0..3 {
        encodings.push(("base64", base64_inside(&STANDARD, fragment, alignment)));
        encodings.push(("base64url", base64_inside(&URL_SAFE_NO_PAD, fragment, alignment)));
    }
    encodings
}

/// Encodes `fragment` at offset `alignment` in a three-byte group, keeping only the characters that do not depend on
/// adjacent bytes.
fn base64_inside(engine: &impl Engine, fragment: &[u8], alignment: usize) -> Vec<u8> {
    let padded: Vec<u8> = [vec![0; alignment], fragment.to_vec()].concat();
    let encoded = engine.encode(&padded).into_bytes();
    let first = (alignment * 8).div_ceil(6);
    let end = padded.len() * 8 / 6;
    encoded[first..end].to_vec()
}

/// Finds any of the canaries.
pub(crate) struct Searcher {
    automaton: AhoCorasick,
    labels: Vec<(String, &'static str)>,
}

impl Searcher {
    /// Returns the first leak in `haystack`.
    pub(crate) fn find(&self, haystack: &[u8]) -> Option<Leak> {
        let found = self.automaton.find(haystack)?;
        let (label, encoding) = self.labels[found.pattern().as_usize()].clone();
        Some(Leak { label, encoding, at: found.start() })
    }

    #[track_caller]
    pub(crate) fn expect_none(&self, location: &str, haystack: &[u8]) {
        if let Some(leak) = self.find(haystack) {
            let around = leak.at.saturating_sub(120)..(leak.at + 120).min(haystack.len());
            let around = String::from_utf8_lossy(&haystack[around]);
            panic!("{location} holds {leak:?}: …{around}…");
        }
    }

    /// Asserts that no file under `directory` contains a canary, and returns the files searched.
    #[track_caller]
    pub(crate) fn expect_none_under(&self, directory: &Path) -> Vec<PathBuf> {
        let files = files_under(directory);
        for file in &files {
            self.expect_none(&file.display().to_string(), &std::fs::read(file).unwrap());
        }
        files
    }
}

pub(crate) fn files_under(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() { files.extend(files_under(&path)) } else { files.push(path) }
    }
    files
}

#[test]
fn finds_canary_in_every_encoding_and_alignment() {
    let mut canaries = Canaries::default();
    let secret = canary("planted");
    canaries.add("planted", &secret);
    let searcher = canaries.searcher();
    assert_eq!(searcher.find(canary("another").as_bytes()), None);
    for before in 0..6 {
        let inside = [&vec![b'x'; before], secret.as_bytes(), b"yyyy"].concat();
        let planted = [
            ("raw", inside.clone()),
            ("hex", hex::encode(&inside).into_bytes()),
            ("HEX", hex::encode_upper(&inside).into_bytes()),
            ("decimal", format!("{inside:?}").into_bytes()),
            ("decimal", serde_json::to_vec(&inside).unwrap()),
            ("base64", STANDARD.encode(&inside).into_bytes()),
            ("base64", URL_SAFE_NO_PAD.encode(&inside).into_bytes()),
            ("raw", URL_SAFE_NO_PAD.decode(&secret).unwrap()),
        ];
        for (encoding, haystack) in planted {
            let leak = searcher.find(&haystack).unwrap_or_else(|| panic!("{encoding} after {before} bytes"));
            // The two base64 alphabets often produce identical text.
            assert!(leak.encoding.starts_with(encoding), "{encoding} was found as {}", leak.encoding);
        }
    }
    for part in [&secret[..30], &secret[13..]] {
        assert!(searcher.find(part.as_bytes()).is_some(), "partial leak was not detected");
    }
}
