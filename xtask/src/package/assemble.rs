//! `cargo xtask release`: collects the builds of all platforms in one directory, with one list of checksums.

use std::fs;
use std::path::Path;

use anyhow::{Context, ensure};

use super::client::{self, Platform};
use super::parts::PROGRAM;
use super::release::Release;

/// These arrive as `TARGET/bin/EXECUTABLE`, as written by `cargo install --root TARGET`.
const CLIENTS: [Platform; 3] = [
    Platform { name: "aarch64-macos", target: "aarch64-apple-darwin", executable: PROGRAM },
    Platform { name: "x86_64-macos", target: "x86_64-apple-darwin", executable: PROGRAM },
    Platform { name: "x86_64-windows", target: "x86_64-pc-windows-msvc", executable: "hyperion-vault.exe" },
];

/// Writes nothing unless the tag names this version and `built` has every file.
pub(crate) fn assemble(root: &Path, tag: &str, built: &Path, out: &Path) -> anyhow::Result<bool> {
    let version = Release::VERSION;
    ensure!(tag == format!("v{version}"), "the tag is {tag}, but Cargo.toml has the version {version}");
    let binaries = CLIENTS.map(|client| format!("{}/bin/{}", client.target, client.executable));
    let packages = package_names(version);
    let missing: Vec<_> =
        packages.iter().chain(&binaries).filter(|name| !built.join(name).is_file()).cloned().collect();
    ensure!(missing.is_empty(), "{} lacks {}", built.display(), missing.join(", "));
    // An existing directory could hold files that would be published without a checksum.
    fs::create_dir(out).with_context(|| out.display().to_string())?;
    let release = Release::new(root, std::path::absolute(out)?, false)?;
    let mut files = vec![client::installer(&release)?];
    for name in &packages {
        fs::copy(built.join(name), release.file(name)).with_context(|| name.clone())?;
        files.push(release.file(name));
    }
    for (platform, binary) in CLIENTS.iter().zip(&binaries) {
        files.push(client::archive(&release, platform, &built.join(binary))?);
    }
    super::finish(&release, &files).map(|()| true)
}

fn package_names(version: &str) -> Vec<String> {
    let linux = [("x86_64", "amd64"), ("aarch64", "arm64")].into_iter().flat_map(|(machine, debian)| {
        [
            format!("{PROGRAM}_{version}_{debian}.deb"),
            format!("{PROGRAM}-{version}-{debian}.oci.tar"),
            format!("{PROGRAM}-{version}-{machine}-linux.tar.gz"),
            format!("{PROGRAM}-client-{version}-{machine}-linux.tar.gz"),
        ]
    });
    linux.chain(["tgz", "cdx.json"].map(|ending| format!("{PROGRAM}-{version}.{ending}"))).collect()
}
