//! Builds the packaged binary and determines its runtime requirements.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;

use super::release::Release;
use super::{tool, training};
use crate::task::needs;
use crate::terminal::print_line;

/// Minimum supported glibc version, as in Debian 11 and Ubuntu 20.04.
pub(super) const GLIBC: &str = "2.31";

/// `$0` is the virtual environment with the linker, `$1` further compiler flags and `$2` the target.
/// Host paths are remapped because they would appear in panic messages and make the build unreproducible.
/// A wrapper's path is part of every symbol name, so a profile recorded with one would not match another build.
const BUILD: &str = r#"export PATH="$0/bin:$PATH"
unset RUSTC_WORKSPACE_WRAPPER
export RUSTFLAGS="--remap-path-prefix=${CARGO_HOME:-$HOME/.cargo}=cargo --remap-path-prefix=$PWD=. $1"
shift
exec cargo zigbuild --locked --profile dist --package hyperion-vault --target-dir target --target "$@" >&2"#;

/// Shared libraries, other than glibc, that the binary may load, with their Debian packages.
const LIBRARIES: &[(&str, &str)] = &[("libgcc_s.so.1", "libgcc-s1")];
const C_LIBRARY: &str = "libc6";
const GLIBC_PREFIXES: &[&str] =
    &["ld-linux", "libc.", "libdl.", "libm.", "libpthread.", "librt.", "libutil."];

pub(super) struct Program {
    pub(super) path: PathBuf,
    /// Minimum glibc version that the binary requires.
    pub(super) glibc: String,
    /// Debian packages of the required shared libraries, with glibc first.
    pub(super) libraries: Vec<&'static str>,
}

impl Program {
    /// Inspects the binary at `path`, or builds one with the Cargo flags `features` if no path is given. The build is
    /// optimized for a recorded `profile`, if there is one.
    pub(super) fn find_or_build(
        release: &Release,
        path: Option<&str>,
        features: &[&str],
        profile: Option<&Path>,
    ) -> anyhow::Result<Program> {
        match path {
            Some(path) => {
                let path = std::path::absolute(path)?;
                // A client from another CI job may have lost its mode, and can still be packaged.
                if let Ok(found) = printed_version(&path) {
                    refuse_other_version(&path, &found)?;
                }
                Program::inspect(path)
            }
            None => {
                let flag =
                    profile.map(|profile| training::compiler_flag(release.root, profile)).transpose()?;
                let program = Program::inspect(build(release.root, features, &flag.unwrap_or_default())?)?;
                let needed = parse_version(&program.glibc);
                let supported = parse_version(GLIBC);
                anyhow::ensure!(
                    needed <= supported,
                    "the binary requires glibc {}, but must run on {GLIBC}",
                    program.glibc
                );
                Ok(program)
            }
        }
    }

    fn inspect(path: PathBuf) -> anyhow::Result<Program> {
        let mut readelf = Command::new("readelf");
        readelf.args(["--dynamic", "--version-info", "--wide"]).arg(&path).env("LC_ALL", "C");
        let elf_info = tool::output(&mut readelf)?;
        let glibc = required_glibc(&elf_info)
            .with_context(|| format!("{} is not dynamically linked to glibc", path.display()))?;
        let libraries = libraries(&elf_info)?;
        print_line(&format!("{} requires glibc {glibc} or later", path.display()));
        Ok(Program { path, glibc, libraries })
    }

    /// Returns the file names of the required shared libraries, other than those of glibc.
    pub(super) fn other_library_files(&self) -> impl Iterator<Item = &'static str> {
        LIBRARIES.iter().filter(|(_, package)| self.libraries.contains(package)).map(|(file, _)| *file)
    }

    /// Runs the binary and returns its standard output.
    pub(super) fn output(&self, arguments: &[&str]) -> anyhow::Result<String> {
        tool::output(Command::new(&self.path).args(arguments))
    }
}

/// Returns the version that the binary prints. Fails if it cannot be run, or is another program.
pub(super) fn printed_version(path: &Path) -> anyhow::Result<String> {
    let printed = tool::output(Command::new(path).arg("--version"))?;
    let line = printed.lines().next().unwrap_or_default();
    let version = line.trim_end_matches(" (client only)").strip_prefix("hyperion-vault ");
    Ok(version.with_context(|| format!("{} is `{line}`, and not hyperion-vault", path.display()))?.to_owned())
}

/// Packages are named after the workspace's version, so a stale build would be mislabeled.
pub(super) fn refuse_other_version(path: &Path, found: &str) -> anyhow::Result<()> {
    anyhow::ensure!(
        found == Release::VERSION,
        "{} has the version {found}, but Cargo.toml has the version {}",
        path.display(),
        Release::VERSION
    );
    Ok(())
}

pub(super) fn target() -> String {
    format!("{}-unknown-linux-gnu", std::env::consts::ARCH)
}

/// Returns the path of the binary.
pub(super) fn build(root: &Path, features: &[&str], compiler_flags: &str) -> anyhow::Result<PathBuf> {
    needs::require(needs::PACKAGE_NEEDS, root)?;
    let target = target();
    let mut build = Command::new("sh");
    build.args(["-c", BUILD]).arg(root.join(needs::ZIG_ENVIRONMENT)).arg(compiler_flags);
    print_line("\nbuilding the binary");
    tool::output(build.arg(format!("{target}.{GLIBC}")).args(features).current_dir(root))?;
    Ok(root.join("target").join(target).join("dist/hyperion-vault"))
}

/// Returns the highest glibc symbol version in `readelf` output.
fn required_glibc(elf_info: &str) -> Option<String> {
    let versions = elf_info.split("GLIBC_").skip(1).map(|rest| {
        let end = rest.find(|char: char| !char.is_ascii_digit() && char != '.').unwrap_or(rest.len());
        rest.split_at(end).0
    });
    // Skip non-numeric versions such as `GLIBC_PRIVATE`.
    versions
        .filter(|version| !version.is_empty())
        .max_by_key(|version| parse_version(version))
        .map(str::to_owned)
}

fn parse_version(version: &str) -> Vec<u32> {
    version.split('.').filter_map(|part| part.parse().ok()).collect()
}

fn libraries(elf_info: &str) -> anyhow::Result<Vec<&'static str>> {
    let mut packages = vec![C_LIBRARY];
    for line in elf_info.lines().filter(|line| line.contains("(NEEDED)")) {
        let name = line.split(['[', ']']).nth(1).unwrap_or(line);
        if GLIBC_PREFIXES.iter().any(|known| name.starts_with(known)) {
            continue;
        }
        let known = LIBRARIES.iter().find(|(library, _)| *library == name);
        packages.push(
            known.with_context(|| format!("no Debian package is known for {name}; add it to LIBRARIES"))?.1,
        );
    }
    Ok(packages)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ELF_INFO: &str = "\
 0x0000000000000001 (NEEDED)             Shared library: [libgcc_s.so.1]
 0x0000000000000001 (NEEDED)             Shared library: [libc.so.6]
  000:   0 (*local*)       2 (GLIBC_2.2.5)   2 (GLIBC_2.9)   2 (GLIBC_PRIVATE)
  0x0010:   Name: GLIBC_2.28  Flags: none  Version: 16";

    #[test]
    fn versions_are_compared_as_numbers() {
        assert_eq!(required_glibc(ELF_INFO).as_deref(), Some("2.28"));
        assert_eq!(required_glibc("nothing"), None);
        assert!(
            parse_version("2.31") < parse_version("2.34") && parse_version("2.4") < parse_version("2.31")
        );
    }

    #[test]
    fn reports_unknown_library() {
        assert_eq!(libraries(ELF_INFO).unwrap(), ["libc6", "libgcc-s1"]);
        let error = libraries("(NEEDED) Shared library: [libssl.so.3]").unwrap_err().to_string();
        assert!(error.contains("libssl.so.3"), "{error}");
    }
}
