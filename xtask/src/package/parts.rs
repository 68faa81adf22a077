//! Lists the crates linked into the binary, excluding build, proc-macro and test dependencies.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;
use serde::Deserialize;

use super::tool;

pub(super) const PROGRAM: &str = "hyperion-vault";

/// A crate, or the program itself.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Part {
    pub(super) name: String,
    pub(super) version: String,
    /// An SPDX expression.
    pub(super) license: Option<String>,
    pub(super) repository: Option<String>,
    /// SHA-256 of the crate archive. `None` for workspace crates.
    pub(super) checksum: Option<String>,
    /// Source directory.
    pub(super) folder: PathBuf,
    /// Names and versions of the direct dependencies.
    pub(super) uses: Vec<(String, String)>,
}

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
    resolve: Resolve,
}

#[derive(Deserialize)]
struct Package {
    id: String,
    name: String,
    version: String,
    license: Option<String>,
    repository: Option<String>,
    manifest_path: PathBuf,
}

#[derive(Deserialize)]
struct Resolve {
    nodes: Vec<Node>,
}

#[derive(Deserialize)]
struct Node {
    id: String,
    dependencies: Vec<String>,
}

/// Returns the linked crates, sorted by name.
pub(super) fn parts(root: &Path, target: &str, features: &[&str]) -> anyhow::Result<Vec<Part>> {
    let mut tree = Command::new("cargo");
    tree.args(["tree", "--locked", "--package", PROGRAM, "--target", target]).args(features);
    tree.args(["--edges", "normal,no-proc-macro", "--prefix", "none", "--format", "{p}"]);
    let mut metadata = Command::new("cargo");
    metadata.args(["metadata", "--locked", "--format-version", "1", "--filter-platform", target]);
    let metadata = tool::output(metadata.current_dir(root))?;
    let lock = std::fs::read_to_string(root.join("Cargo.lock")).context("Cargo.lock")?;
    join(&tool::output(tree.current_dir(root))?, serde_json::from_str(&metadata)?, &lock)
}

/// Selects crates from the `cargo tree` output, which reflects the enabled features, and adds their metadata.
fn join(tree: &str, metadata: Metadata, lock: &str) -> anyhow::Result<Vec<Part>> {
    let mut uses: HashMap<String, Vec<String>> =
        metadata.resolve.nodes.into_iter().map(|node| (node.id, node.dependencies)).collect();
    let known: HashMap<&str, (String, String)> =
        metadata.packages.iter().map(|package| (package.id.as_str(), key(package))).collect();
    let mut checksums = checksums(lock);
    let mut parts = BTreeMap::new();
    for line in tree.lines() {
        let mut words = line.split_whitespace();
        let name = words.next().context("missing crate name in cargo tree output")?.to_owned();
        let version = words
            .next()
            .and_then(|word| word.strip_prefix('v'))
            .context("missing crate version in cargo tree output")?;
        parts.entry((name, version.to_owned())).or_insert(None);
    }
    let names: Vec<_> = parts.keys().cloned().collect();
    for package in &metadata.packages {
        let key = key(package);
        let Some(part) = parts.get_mut(&key) else { continue };
        let uses = uses.remove(&package.id).unwrap_or_default();
        let mut uses: Vec<_> = uses.iter().filter_map(|id| known.get(id.as_str()).cloned()).collect();
        uses.retain(|used| names.binary_search(used).is_ok());
        uses.sort();
        *part = Some(Part {
            checksum: checksums.remove(&key),
            license: package.license.as_ref().map(|license| license.replace('/', " OR ")),
            repository: package.repository.clone(),
            folder: package
                .manifest_path
                .parent()
                .context("manifest path has no parent directory")?
                .to_owned(),
            uses,
            name: key.0,
            version: key.1,
        });
    }
    let found = parts
        .into_iter()
        .map(|((name, _), part)| part.with_context(|| format!("{name} is missing from cargo metadata")));
    found.collect()
}

fn key(package: &Package) -> (String, String) {
    (package.name.clone(), package.version.clone())
}

/// Returns the checksums in a `Cargo.lock`, keyed by crate name and version.
fn checksums(lock: &str) -> HashMap<(String, String), String> {
    let entries = lock.split("[[package]]").skip(1);
    let field = |entry: &str, name: &str| {
        let value = entry.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(" = "))?;
        Some(value.trim_matches('"').to_owned())
    };
    entries
        .filter_map(|entry| {
            Some(((field(entry, "name")?, field(entry, "version")?), field(entry, "checksum")?))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn includes_only_linked_crates() {
        let package = |name: &str| {
            serde_json::json!({"id": name, "name": name, "version": "1.0.0", "license": "MIT/Apache-2.0",
                "repository": null, "manifest_path": format!("/x/{name}/Cargo.toml")})
        };
        let metadata = serde_json::json!({
            "packages": [package("b"), package("a"), package("test-only")],
            "resolve": {"nodes": [{"id": "a", "dependencies": ["test-only", "b"]}, {"id": "b", "dependencies": []}]},
        });
        let lock = "[[package]]\nname = \"b\"\nversion = \"1.0.0\"\nchecksum = \"12ab\"\n";
        let tree = "a v1.0.0 (/x/a)\nb v1.0.0\nb v1.0.0 (*)\n";
        let parts = join(tree, serde_json::from_value(metadata).unwrap(), lock).unwrap();
        let [a, b] = parts.as_slice() else { panic!("{parts:?}") };
        assert_eq!((a.name.as_str(), a.uses.as_slice()), ("a", &[("b".to_owned(), "1.0.0".to_owned())][..]));
        assert_eq!((b.checksum.as_deref(), b.license.as_deref()), (Some("12ab"), Some("MIT OR Apache-2.0")));
        assert_eq!(b.folder, Path::new("/x/b"));
    }
}
