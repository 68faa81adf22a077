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
    targets: Vec<Target>,
}

#[derive(Deserialize)]
struct Target {
    src_path: PathBuf,
    test: bool,
}

impl Member {
    /// Returns the source directory of each target that has tests.
    pub(super) fn test_directories(&self) -> impl Iterator<Item = &Path> {
        self.targets.iter().filter(|target| target.test).filter_map(|target| target.src_path.parent())
    }

    pub(super) fn has_tests(&self) -> bool {
        self.targets.iter().any(|target| target.test)
    }
}

pub(super) fn members(root: &Path) -> anyhow::Result<Vec<Member>> {
    Ok(serde_json::from_slice::<Metadata>(&METADATA.output(root)?)?.packages)
}
