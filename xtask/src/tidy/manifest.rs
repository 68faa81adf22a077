//! Reads the dependencies of a `Cargo.toml`.

/// The crate that has no code, and whose dependencies only enable features.
pub(super) const DEV_FEATURES: &str = "dev-features";

/// The package in `crates/NAME-unit-tests` has no code, and builds the unit tests in `crates/NAME/src`.
pub(super) const UNIT_TESTS_SUFFIX: &str = "-unit-tests";

/// The manifest section that declares a dependency.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Section {
    /// Normal and build dependencies.
    Product,
    /// Tests, benches and examples.
    Tests,
    /// Shared declarations in `[workspace.dependencies]`.
    Workspace,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Dependency<'a> {
    pub(super) section: Section,
    /// One-based line number.
    pub(super) line: usize,
    /// The name as written in the manifest, including hyphens.
    pub(super) name: &'a str,
}

/// Returns the dependencies in manifest order.
pub(super) fn dependencies(manifest: &str) -> impl Iterator<Item = Dependency<'_>> {
    let mut section = None;
    manifest.lines().zip(1..).filter_map(move |(text, line)| {
        if let Some(header) = text.trim().strip_prefix('[') {
            section = parse_section(header);
            return None;
        }
        let name = text.split(['=', '.']).next()?.trim();
        let is_entry = !name.is_empty() && !name.starts_with('#');
        is_entry.then_some(Dependency { section: section?, line, name })
    })
}

/// Parses a section header whose opening bracket has been removed.
fn parse_section(header: &str) -> Option<Section> {
    if !header.ends_with("dependencies]") {
        return None;
    }
    if header.ends_with("dev-dependencies]") {
        return Some(Section::Tests);
    }
    Some(if header == "workspace.dependencies]" { Section::Workspace } else { Section::Product })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_dependency_sections_only() {
        let manifest = "[package]\nname = \"x\"\n[dependencies]\n# why\na-b = \"1\"\nc.workspace = true\n
[target.'cfg(unix)'.dependencies]\nd = \"1\"\n[build-dependencies]\ne = \"1\"\n[dev-dependencies]\nf = \"1\"
[workspace.dependencies]\ng = \"1\"\n[features]\nh = []\n";
        let findings: Vec<_> =
            dependencies(manifest).map(|findings| (findings.section, findings.line, findings.name)).collect();
        assert_eq!(
            findings,
            [
                (Section::Product, 5, "a-b"),
                (Section::Product, 6, "c"),
                (Section::Product, 9, "d"),
                (Section::Product, 11, "e"),
                (Section::Tests, 13, "f"),
                (Section::Workspace, 15, "g"),
            ]
        );
    }
}
