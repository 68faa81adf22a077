//! The packages of the workspace.

use std::path::{Path, PathBuf};

use serde::Deserialize;

use crate::step::Step;

const METADATA: Step = Step::cargo(&["metadata", "--no-deps", "--format-version", "1"]);

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Member>,
}

#[derive(Deserialize)]
pub(super) struct Member {
    pub(super) name: String,
    manifest_path: PathBuf,
    targets: Vec<Target>,
}

#[derive(Deserialize)]
struct Target {
    test: bool,
}

impl Member {
    pub(super) fn directory(&self) -> &Path {
        self.manifest_path.parent().unwrap_or(&self.manifest_path)
    }

    pub(super) fn has_tests(&self) -> bool {
        self.targets.iter().any(|target| target.test)
    }
}

pub(super) fn members(root: &Path) -> anyhow::Result<Vec<Member>> {
    Ok(serde_json::from_slice::<Metadata>(&METADATA.output(root)?)?.packages)
}
