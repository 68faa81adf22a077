//! A client that the install script put in the home directory of an unprivileged user.

use std::fs;
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use rustix::process::geteuid;

use super::expect_code;
use crate::vault::Vault;

const NOBODY: u32 = 65_534;

/// Afterwards, [`super::command`] runs this client, as that user.
pub(super) fn install(vault: &Vault, release: &Path) {
    let home = vault.home().join("laptop");
    // The user may have no access to the repository.
    expect_code(&Command::new("cp").arg("-r").arg(release).arg(&home).output().unwrap(), 0, "");
    fs::set_permissions(vault.home(), fs::Permissions::from_mode(0o755)).unwrap();
    give_to_user(&home);
    let mut script = unprivileged(Path::new("/bin/sh"));
    script.args(["install.sh", "--from", "."]).env_clear().env("PATH", "/usr/bin:/bin").env("HOME", &home);
    expect_code(&script.current_dir(&home).output().unwrap(), 0, "installed hyperion-vault");
}

pub(super) fn client(vault: &Vault) -> Option<Command> {
    let program = vault.home().join("laptop/.local/bin/hyperion-vault");
    program.exists().then(|| unprivileged(&program))
}

pub(super) fn give_to_user(path: &Path) {
    if geteuid().is_root() {
        chown(path, Some(NOBODY), Some(NOBODY)).unwrap();
    }
}

fn unprivileged(program: &Path) -> Command {
    let mut command = Command::new(program);
    if geteuid().is_root() {
        command.uid(NOBODY).gid(NOBODY);
    }
    command
}
