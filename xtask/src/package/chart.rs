//! Archives `deploy/helm/hyperion-vault` in the format of `helm package`.

use std::path::PathBuf;
use std::process::Command;

use super::release::Release;
use super::staging::Staging;
use super::tool;

pub(super) fn make(release: &Release) -> anyhow::Result<PathBuf> {
    let staging = Staging::new(release, "chart")?;
    let mut copy = Command::new("cp");
    copy.arg("-R").arg(release.root.join("deploy/helm/hyperion-vault")).arg(staging.path("hyperion-vault")?);
    tool::output(&mut copy)?;
    staging.make_world_readable()?;
    // Helm names the archive after the chart and its version.
    let file = release.file(&format!("hyperion-vault-{}.tgz", Release::VERSION));
    staging.compressed_archive(&file, 0)?;
    Ok(file)
}
