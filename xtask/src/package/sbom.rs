//! Writes the software bill of materials in CycloneDX 1.6 format, for vulnerability tracking.

use std::path::PathBuf;

use anyhow::Context;
use serde_json::{Map, Value, json};

use super::parts::{PROGRAM, Part};
use super::release::Release;

pub(super) fn make(release: &Release) -> anyhow::Result<PathBuf> {
    let text = serde_json::to_string_pretty(&document(release.parts()?, &release.time)?)?;
    let file = release.file(&format!("hyperion-vault-{}.cdx.json", Release::VERSION));
    std::fs::write(&file, text + "\n").with_context(|| file.display().to_string())?;
    Ok(file)
}

fn document(parts: &[Part], time: &str) -> anyhow::Result<Value> {
    let program = parts
        .iter()
        .find(|part| part.name == PROGRAM)
        .context("the binary's crate is missing from the dependency tree")?;
    let libraries = parts.iter().filter(|part| part.name != PROGRAM);
    let uses = parts.iter().map(|part| {
        let uses: Vec<_> = part.uses.iter().map(|(name, version)| purl(name, version)).collect();
        json!({"ref": purl(&part.name, &part.version), "dependsOn": uses})
    });
    Ok(json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "version": 1,
        "metadata": {"timestamp": time, "component": component(program, "application")},
        "components": libraries.map(|part| component(part, "library")).collect::<Vec<_>>(),
        "dependencies": uses.collect::<Vec<_>>(),
    }))
}

fn component(part: &Part, kind: &str) -> Value {
    let purl = purl(&part.name, &part.version);
    let mut component = Map::from_iter([
        ("type".to_owned(), json!(kind)),
        ("bom-ref".to_owned(), json!(purl)),
        ("name".to_owned(), json!(part.name)),
        ("version".to_owned(), json!(part.version)),
        ("purl".to_owned(), json!(purl)),
    ]);
    if let Some(license) = &part.license {
        component.insert("licenses".to_owned(), json!([{"expression": license}]));
    }
    if let Some(checksum) = &part.checksum {
        component.insert("hashes".to_owned(), json!([{"alg": "SHA-256", "content": checksum}]));
    }
    if let Some(repository) = &part.repository {
        component.insert("externalReferences".to_owned(), json!([{"type": "vcs", "url": repository}]));
    }
    Value::Object(component)
}

/// Returns the package URL (purl) of a crate.
fn purl(name: &str, version: &str) -> String {
    format!("pkg:cargo/{name}@{version}")
}
