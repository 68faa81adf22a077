//! File modes, owners and default directories.

use std::fs::{DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use rustix::process::geteuid;

use crate::dirs::home;

pub(crate) const HOME: &str = "HOME";

pub(crate) fn config_home() -> Option<PathBuf> {
    Some(home()?.join(".config"))
}

pub(crate) fn cache_home() -> Option<PathBuf> {
    Some(home()?.join(".cache"))
}

pub(crate) fn create_new(path: &Path) -> io::Result<File> {
    File::options().write(true).create_new(true).mode(0o600).open(path)
}

pub(crate) fn create_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(path)
}

pub(crate) fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

pub(crate) fn has_trusted_owner(file: &Path, directory: &Path) -> io::Result<bool> {
    let trusted = [0, geteuid().as_raw(), directory.metadata()?.uid()];
    Ok(trusted.contains(&file.symlink_metadata()?.uid()))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::Read;

    use super::*;
    use crate::{WipedFolder, private};

    fn mode(path: &Path) -> u32 {
        path.metadata().unwrap().mode() & 0o777
    }

    #[test]
    fn replacement_is_private_and_does_not_follow_a_link() {
        let root = tempfile::tempdir().unwrap();
        let [outer, inner, file, target] =
            ["a", "a/b", "a/b/file", "target"].map(|name| root.path().join(name));
        private::create_dir_all(&inner).unwrap();
        fs::write(&target, "public").unwrap();
        std::os::unix::fs::symlink(&target, &file).unwrap();
        private::replace(&file, b"secret").unwrap();
        assert_eq!([mode(&outer), mode(&inner), mode(&file)], [0o700, 0o700, 0o600]);
        assert_eq!([fs::read(&file).unwrap(), fs::read(&target).unwrap()], [b"secret", b"public"]);
        assert_eq!(fs::read_dir(&inner).unwrap().count(), 1);
    }

    #[test]
    fn dropped_folder_is_overwritten_and_removed() {
        let root = tempfile::tempdir().unwrap();
        let folder = WipedFolder::create_in(root.path()).unwrap();
        assert_eq!(mode(folder.path()), 0o700);
        fs::write(folder.path().join("file"), "secret").unwrap();
        let (mut file, mut content) = (File::open(folder.path().join("file")).unwrap(), Vec::new());
        drop(folder);
        file.read_to_end(&mut content).unwrap();
        assert_eq!((content, fs::read_dir(root.path()).unwrap().count()), (vec![0; 6], 0));
    }
}
