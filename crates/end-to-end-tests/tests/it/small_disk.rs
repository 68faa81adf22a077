//! A small tmpfs for disk-full tests.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use hyperion_vault_fixtures::prerequisite::skip;
use tempfile::TempDir;

/// A mounted tmpfs, unmounted on drop.
pub(crate) struct SmallDisk(TempDir);

impl SmallDisk {
    /// Reports a skipped test and returns `None` if mounting is not permitted.
    pub(crate) fn mount(kib: u32) -> Option<SmallDisk> {
        let directory = TempDir::new().unwrap();
        let mounted = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &format!("size={kib}k,mode=700"), "vault-test"])
            .arg(directory.path())
            .output();
        if mounted.is_ok_and(|output| output.status.success()) {
            return Some(SmallDisk(directory));
        }
        skip("permission to mount a tmpfs");
        None
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }

    /// Uses up all free space.
    pub(crate) fn fill(&self) {
        let mut ballast = File::create(self.ballast()).unwrap();
        while ballast.write_all(&[1; 1_024]).is_ok() {}
    }

    /// Uses up all but `bytes` of the free space.
    pub(crate) fn leave(&self, bytes: u64) {
        let mut ballast = File::options().create(true).append(true).open(self.ballast()).unwrap();
        let excess = usize::try_from(self.free_bytes().saturating_sub(bytes)).unwrap();
        ballast.write_all(&vec![1; excess]).unwrap();
    }

    fn free_bytes(&self) -> u64 {
        let found = rustix::fs::statvfs(self.path()).unwrap();
        found.f_bavail * found.f_frsize
    }

    /// Frees the space used by [`SmallDisk::fill`].
    pub(crate) fn free(&self) {
        std::fs::remove_file(self.ballast()).unwrap();
    }

    fn ballast(&self) -> PathBuf {
        self.path().join("ballast")
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // Unmount lazily, because the server may still have files open.
        let _ = Command::new("umount").arg("--lazy").arg(self.path()).status();
    }
}
