//! Validates the software bill of materials.

use std::collections::BTreeSet;
use std::fs;

use serde_json::Value;

use crate::fixture::{Packages, python, root, run};

#[test]
fn sbom_is_valid_and_lists_only_linked_crates() {
    let mut python = python();
    let packages = Packages::make_release(&["sbom"]);
    let file = packages.file(".cdx.json");
    run(python.arg(root().join("xtask/tests/sbom.py")).arg(&file));
    let list: Value = serde_json::from_slice(&fs::read(file).unwrap()).unwrap();
    assert_eq!(list["metadata"]["component"]["name"], "hyperion-vault");
    let parts = list["components"].as_array().unwrap();
    let names: BTreeSet<_> = parts.iter().map(|part| part["name"].as_str().unwrap()).collect();
    assert!(names.contains("aws-lc-sys") && names.contains("hyperion-vault-core"), "{names:?}");
    // Test, build and proc-macro dependencies are excluded.
    for other in ["proptest", "cc", "syn", "hyperion-vault-fixtures"] {
        assert!(!names.contains(other), "{other}");
    }
    for part in parts {
        let name = part["name"].as_str().unwrap();
        let is_own = name.starts_with("hyperion-vault");
        assert!(part["licenses"].is_array() && part["hashes"].is_array() != is_own, "{part}");
    }
}
