//! Access lists, owners and default directories.

use std::fs::{self, File};
use std::io;
use std::os::windows::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use windows_permissions::constants::SeObjectType::SE_FILE_OBJECT;
use windows_permissions::constants::SecurityInformation;
use windows_permissions::utilities::current_process_sid;
use windows_permissions::wrappers::{GetNamedSecurityInfo, SetNamedSecurityInfo};
use windows_permissions::{LocalBox, SecurityDescriptor};

use crate::dirs::named_by;

pub(crate) const HOME: &str = "USERPROFILE";
/// The SIDs of Local System and of the Administrators group.
const ADMINISTRATORS: [&str; 2] = ["S-1-5-18", "S-1-5-32-544"];

/// Tokens must not roam with the profile, as they would in `APPDATA`.
pub(crate) fn config_home() -> Option<PathBuf> {
    named_by("LOCALAPPDATA")
}

pub(crate) fn cache_home() -> Option<PathBuf> {
    Some(config_home()?.join("cache"))
}

pub(crate) fn create_new(path: &Path) -> io::Result<File> {
    // Without sharing, nobody can open the file for reading while it has its inherited access list.
    let exclusive = File::options().write(true).create_new(true).share_mode(0).open(path)?;
    let restricted = restrict(path, "");
    drop(exclusive);
    restricted
        .and_then(|()| File::options().write(true).open(path))
        .inspect_err(|_| drop(fs::remove_file(path)))
}

pub(crate) fn create_dir(path: &Path) -> io::Result<()> {
    fs::create_dir(path)?;
    restrict(path, "OICI").inspect_err(|_| drop(fs::remove_dir(path)))
}

/// Grants full access to the user alone. `inheritance` holds the entry's flags in SDDL.
fn restrict(path: &Path, inheritance: &str) -> io::Result<()> {
    let descriptor: LocalBox<SecurityDescriptor> =
        format!("D:P(A;{inheritance};FA;;;{})", current_process_sid()?).parse()?;
    let parts = SecurityInformation::Dacl | SecurityInformation::ProtectedDacl;
    SetNamedSecurityInfo(path, SE_FILE_OBJECT, parts, None, None, descriptor.dacl(), None)
}

/// NTFS journals renames, and a directory cannot be opened as a file.
pub(crate) fn sync_directory(_: &Path) -> io::Result<()> {
    Ok(())
}

pub(crate) fn has_trusted_owner(file: &Path, directory: &Path) -> io::Result<bool> {
    let trusted = [current_process_sid()?.to_string(), owner(directory)?];
    let owner = owner(file)?;
    Ok(trusted.contains(&owner) || ADMINISTRATORS.contains(&owner.as_str()))
}

fn owner(path: &Path) -> io::Result<String> {
    let descriptor = GetNamedSecurityInfo(path, SE_FILE_OBJECT, SecurityInformation::Owner)?;
    descriptor
        .owner()
        .map(ToString::to_string)
        .ok_or_else(|| io::Error::other("the file system records no owner"))
}
