//! Validates the chart with Helm.

use std::process::Command;

use hyperion_vault_fixtures::tools;
use tempfile::TempDir;

use crate::fixture::{Packages, python, root, run};

#[test]
fn rendered_chart_matches_plain_manifests() {
    let (packages, folder) = (Packages::make_release(&["chart"]), TempDir::new().unwrap());
    let others = folder.path().join("others.yaml");
    let mut chart = python();
    chart.arg(root().join("xtask/tests/chart.py")).arg(packages.file(".tgz"));
    run(chart.arg(root().join("deploy/kubernetes/hyperion-vault.yaml")).arg(&others));
    let mut validate = Command::new(tools::installed("validators").join("bin/kubernetes-validate"));
    let text = run(validate.args(["-k", "1.33", "--strict"]).arg(&others));
    assert_eq!(text.matches("passed").count(), 9, "{text}");
}
