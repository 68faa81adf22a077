//! Builds the editor's command line so that it keeps no copy of the file in history, undo, swap or backup files.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use hyperion_vault_platform::process::{DEFAULT_EDITOR, shell_with_arguments};

use crate::input::variable;
use crate::remote::CREDENTIAL_VARIABLES;

/// Neovim accepts `viminfo` as an alias of `shada`.
const VIM_SETTINGS: &str = "set viminfo= noswapfile noundofile nobackup nowritebackup patchmode=";
/// `-c` runs after the vimrc, which could override a `--cmd`.
const VIM_ARGS: &[&str] = &["-n", "-i", "NONE", "-c", VIM_SETTINGS];
/// No flag turns off a nanorc's `backup` or `historylog`.
const NANO_ARGS: &[&str] = &["--ignorercfiles"];
const EMACS_ARGS: &[&str] = &[
    "--eval",
    "(progn (setq make-backup-files nil auto-save-default nil undo-tree-auto-save-history nil) (savehist-mode -1))",
];

/// Uses a shell, because the editor setting may include arguments, as in `code --wait`.
pub(super) fn command(path: &Path) -> Command {
    let set = ["VISUAL", "EDITOR"].into_iter().find_map(|name| variable(name).filter(|set| !set.is_empty()));
    let script = set.unwrap_or_else(|| DEFAULT_EDITOR.into());
    let arguments = privacy_arguments(&script.to_string_lossy());
    let appended = arguments.unwrap_or_default().iter().map(OsStr::new).chain([path.as_os_str()]);
    let mut command = shell_with_arguments(&script, &Vec::from_iter(appended));
    if arguments.is_none() {
        // The program may be a script that starts Vim, which then runs this instead of its vimrc.
        command.env("VIMINIT", format!("set nocompatible | {VIM_SETTINGS}"));
    }
    // micro keeps backups and undo files beside its settings, and would save command-line options there.
    command.env("MICRO_CONFIG_HOME", path.parent().unwrap_or(path));
    for name in CREDENTIAL_VARIABLES {
        command.env_remove(name);
    }
    command
}

/// Recognizes the editor by its name, or by the target of a link such as `vi` or `editor`.
fn privacy_arguments(setting: &str) -> Option<&'static [&'static str]> {
    let setting = setting.trim_start();
    let program = match setting.chars().next()? {
        quote @ ('"' | '\'') => setting.split(quote).nth(1),
        _ => setting.split_whitespace().next(),
    };
    let program = Path::new(program?);
    arguments_for(program).or_else(|| arguments_for(&resolve(program)?))
}

fn arguments_for(program: &Path) -> Option<&'static [&'static str]> {
    // Distributions add suffixes, as in `vim.basic` and `emacs-nox`.
    match program.file_name()?.to_str()?.split(['.', '-']).next()? {
        "vim" | "nvim" | "gvim" | "vimx" => Some(VIM_ARGS),
        "nano" => Some(NANO_ARGS),
        "emacs" => Some(EMACS_ARGS),
        _ => None,
    }
}

fn resolve(program: &Path) -> Option<PathBuf> {
    if program.components().count() > 1 {
        return fs::canonicalize(program).ok();
    }
    let folders = variable("PATH")?;
    let found =
        std::env::split_paths(&folders).map(|folder| folder.join(program)).find(|path| path.is_file());
    fs::canonicalize(found?).ok()
}
