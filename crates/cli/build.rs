//! Records the commit in optimized builds. Development builds have none, so that a new commit rebuilds nothing.
//!
//! Also links development builds at a fixed address. Optimized builds stay position-independent.

use std::path::Path;
use std::process::Command;

/// The files from which the binary is built, as Git pathspecs.
const SOURCES: [&str; 5] = ["Cargo.lock", "Cargo.toml", "crates", "deploy", ":!crates/*/tests/*"];

#[expect(clippy::disallowed_methods, reason = "Cargo describes the build in the environment")]
#[cfg(not(test))]
fn main() {
    let root = Path::new("../..");
    let is_optimized = std::env::var("PROFILE").is_ok_and(|profile| profile == "release");
    let mut commit = None;
    if is_optimized {
        commit = unmodified_commit(root);
        for file in inputs(root).unwrap_or_default().lines() {
            println!("cargo::rerun-if-changed={}", root.join(file).display());
        }
    }
    let is_native = std::env::var("HOST").ok() == std::env::var("TARGET").ok();
    if !is_optimized && is_native && cfg!(all(target_os = "linux", target_env = "gnu")) {
        // Relocating 600,000 addresses would take half of each start, and the tests start thousands of processes.
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-env=HYPERION_VAULT_COMMIT={}", commit.unwrap_or_default());
}

/// Returns the commit that is checked out in `root`, unless the sources differ from it.
pub(crate) fn unmodified_commit(root: &Path) -> Option<String> {
    let changes = git(root, "status --porcelain --untracked-files=no --", &SOURCES)?;
    let commit = git(root, "rev-parse --verify HEAD", &[])?;
    changes.is_empty().then(|| commit.trim().to_owned())
}

/// Lists the files on which that result depends, one per line. If one is missing, Cargo runs the script every time.
pub(crate) fn inputs(root: &Path) -> Option<String> {
    let head = git(root, "rev-parse --git-path HEAD --git-path logs/HEAD", &[])?;
    Some(head + &git(root, "ls-files --", &SOURCES)?)
}

fn git(root: &Path, command: &str, paths: &[&str]) -> Option<String> {
    // A source archive may have been unpacked inside another repository.
    if !root.join(".git").exists() {
        return None;
    }
    let mut git = Command::new("git");
    git.arg("--no-optional-locks").args(command.split(' ')).args(paths).current_dir(root);
    let output = git.output().ok().filter(|output| output.status.success())?;
    String::from_utf8(output.stdout).ok()
}
