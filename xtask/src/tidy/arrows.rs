//! Which crate may know which. Cargo refuses a circle; this refuses every other wrong arrow.

use super::finding::Finding;
use super::manifest::{Section, dependencies};
use super::tree::{TextFile, Tree};

/// The arrows. A crate may also know what lies further along them.
const ARROWS: &[(&str, &[&str])] = &[
    ("cli", &["server", "formats"]),
    ("server", &["native", "compat", "web"]),
    ("native", &["pipeline"]),
    ("compat", &["pipeline"]),
    ("web", &["pipeline", "formats"]),
    ("pipeline", &["app", "http"]),
    ("app", &["raft", "kms", "audit", "target"]),
    ("audit", &["api", "telemetry"]),
    ("target", &["crypto"]),
    ("http", &["core"]),
    ("telemetry", &["core"]),
    ("raft", &["core"]),
    ("kms", &["crypto", "backoff"]),
    ("api", &["core", "backoff"]),
    ("crypto", &["core"]),
    ("formats", &["core"]),
    ("core", &[]),
    ("backoff", &[]),
    ("sim", &[]),
    ("fixtures", &["core"]),
];

/// What only tests may know.
const FOR_TESTS: &[&str] = &["sim", "fixtures"];

/// Crates of others that only these of ours may know.
const OWNED: &[(&str, &[&str])] = &[
    ("openraft", &["raft"]),
    ("redb", &["raft"]),
    ("chacha20", &["crypto"]),
    ("aws-lc-rs", &["crypto"]),
    ("tokio-postgres", &["target"]),
    ("axum", &["http", "pipeline", "native", "compat", "web", "server"]),
];

const PREFIX: &str = "hyperion-vault-";

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    tree.texts.iter().filter_map(|file| Some((file, crate_of(&file.path)?))).flat_map(wrong_arrows).collect()
}

/// `crates/<name>/Cargo.toml`
fn crate_of(path: &str) -> Option<&str> {
    path.strip_prefix("crates/")?.strip_suffix("/Cargo.toml")
}

fn wrong_arrows((file, own): (&TextFile, &str)) -> Vec<Finding> {
    let mut findings = Vec::new();
    for dependency in dependencies(&file.text).filter(|dependency| dependency.section == Section::Product) {
        let (line, dependency) = (dependency.line, dependency.name);
        if let Some(ours) = dependency.strip_prefix(PREFIX) {
            if FOR_TESTS.contains(&ours) {
                let what = format!("`{ours}` is for tests alone: move it to `[dev-dependencies]`");
                findings.push(Finding::new(&file.path, line, what));
            } else if !reaches(own, ours) {
                let what = format!("`{own}` must not know `{ours}`: turn the arrow round with a port");
                findings.push(Finding::new(&file.path, line, what));
            }
        } else if let Some((_, owners)) =
            OWNED.iter().find(|(name, owners)| *name == dependency && !owners.contains(&own))
        {
            let owners = owners.join("` and `");
            let what = format!("`{dependency}` belongs to `{owners}` alone: go through that crate");
            findings.push(Finding::new(&file.path, line, what));
        }
    }
    findings
}

fn reaches(from: &str, to: &str) -> bool {
    let direct = ARROWS.iter().find(|(name, _)| *name == from).map_or(&[][..], |(_, direct)| direct);
    direct.iter().any(|next| *next == to || reaches(next, to))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(name: &str, manifest: &str) -> Vec<String> {
        let path = format!("crates/{name}/Cargo.toml");
        check(&Tree::sketch(&[(&path, manifest)])).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn arrows_along_the_design_are_right() {
        for (from, to) in [("cli", "server"), ("server", "core"), ("kms", "core"), ("cli", "api")] {
            assert!(
                found(from, &format!("[dependencies]\nhyperion-vault-{to} = {{ workspace = true }}\n"))
                    .is_empty()
            );
        }
    }

    #[test]
    fn arrows_against_it_are_found() {
        for (from, to) in
            [("core", "crypto"), ("raft", "kms"), ("app", "http"), ("http", "app"), ("pipeline", "native")]
        {
            let found = found(
                from,
                &format!("[package]\nname = \"x\"\n[dependencies]\nhyperion-vault-{to}.workspace = true\n"),
            );
            let what = format!(
                "crates/{from}/Cargo.toml:4: `{from}` must not know `{to}`: turn the arrow round with a port"
            );
            assert_eq!(found, [what]);
        }
    }

    #[test]
    fn no_product_knows_what_is_for_tests() {
        for own in ["cli", "server", "core"] {
            let asked = "hyperion-vault-fixtures.workspace = true";
            assert!(found(own, &format!("[dev-dependencies]\n{asked}\n")).is_empty());
            for section in ["dependencies", "build-dependencies", "target.'cfg(unix)'.dependencies"] {
                let what = format!(
                    "crates/{own}/Cargo.toml:2: `fixtures` is for tests alone: move it to `[dev-dependencies]`"
                );
                assert_eq!(found(own, &format!("[{section}]\n{asked}\n")), [what]);
            }
        }
    }

    #[test]
    fn owned_crates_stay_with_their_owner() {
        assert!(found("raft", "[dependencies]\nredb = \"4\"\n").is_empty());
        assert_eq!(found("server", "[target.'cfg(unix)'.dependencies]\nredb = \"4\"\n").len(), 1);
        assert_eq!(found("server", "[build-dependencies]\nopenraft = \"0\"\n").len(), 1);
        assert!(found("server", "[dev-dependencies]\nredb = \"4\"\n").is_empty());
    }
}
