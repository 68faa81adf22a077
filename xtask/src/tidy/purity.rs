//! `core`, `crypto` and `formats` read no clock, file, socket, environment or random source: time and random bytes are
//! arguments.

use super::finding::Finding;
use super::tree::{NamedPath, Tree};

const PURE: [&str; 3] = ["crates/core/src/", "crates/crypto/src/", "crates/formats/src/"];

/// Path prefixes of APIs with side effects.
const IMPURE_PREFIXES: &[&[&str]] = &[
    &["std", "env"],
    &["std", "fs"],
    &["std", "io"],
    &["std", "os"],
    &["std", "process"],
    &["std", "thread"],
    &["std", "net", "TcpListener"],
    &["std", "net", "TcpStream"],
    &["std", "net", "ToSocketAddrs"],
    &["std", "net", "UdpSocket"],
    &["getrandom"],
    &["rand"],
    &["rustix"],
    &["tokio"],
];

/// Identifiers that are forbidden anywhere in a path.
const IMPURE_NAMES: [&str; 5] = ["SystemTime", "Instant", "OsRng", "async", "await"];

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let pure = tree.product().filter(|file| PURE.iter().any(|prefix| file.path.starts_with(prefix)));
    let impure = pure.flat_map(|file| {
        let forbidden = file.named.iter().filter(|path| is_impure(path));
        forbidden.map(|path| Finding::new(&file.path, path.line, advice(path)))
    });
    impure.collect()
}

fn is_impure(path: &NamedPath) -> bool {
    IMPURE_PREFIXES.iter().any(|forbidden| path.starts_with(forbidden))
        || IMPURE_NAMES.iter().any(|forbidden| path.contains(forbidden))
}

fn advice(path: &NamedPath) -> String {
    format!("`{}` is not allowed in a pure crate: pass the value in as an argument", path.segments.join("::"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(path: &str, text: &str) -> usize {
        check(&Tree::from_files(&[(path, text)])).len()
    }

    #[test]
    fn rejects_side_effects_in_pure_crates() {
        for text in [
            "use std::fs;",
            "use std::{fmt, net::TcpStream};",
            "fn f() { std::env::var(x) }",
            "use std::time::{Duration, Instant};",
            "fn f() { time::SystemTime::now() }",
            "fn f() { getrandom::fill(x) }",
            "async fn f() {}",
            "fn f() { m!(tokio::spawn(x)) }",
        ] {
            assert!(findings("crates/core/src/a.rs", text) > 0, "{text}");
            assert!(findings("crates/crypto/src/a.rs", text) > 0, "{text}");
            assert_eq!(findings("crates/server/src/a.rs", text), 0, "{text}");
            assert_eq!(findings("crates/core/tests/it/a.rs", text), 0, "{text}");
        }
    }

    #[test]
    fn values_and_ports_are_pure() {
        let text = "use std::net::IpAddr; use std::time::Duration; use crate::ports::{Clock, Entropy};";
        assert_eq!(findings("crates/core/src/a.rs", text), 0);
    }
}
