//! Archives the manual's site, which works under any path of a web server.

use std::path::PathBuf;

use super::release::Release;
use super::staging::Staging;
use crate::task;

pub(super) fn make(release: &Release) -> anyhow::Result<PathBuf> {
    anyhow::ensure!(task::docs(release.root)?, "can't build the manual's site");
    let staging = Staging::new(release, "site")?;
    staging.copy_folder(&release.root.join("target/book/html"), &folder_name())?;
    staging.make_world_readable()?;
    let file = release.file(&file_name());
    staging.compressed_archive(&file, 0)?;
    Ok(file)
}

pub(super) fn file_name() -> String {
    folder_name() + ".tar.gz"
}

fn folder_name() -> String {
    format!("hyperion-vault-manual-{}", Release::VERSION)
}
