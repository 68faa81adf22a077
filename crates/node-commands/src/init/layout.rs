//! Where a node's files are.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use anyhow::Context;
use hyperion_vault_core::shell::ShellCommand;
use hyperion_vault_server::config::{expand_spellings, settings_table, state_file};
use zeroize::Zeroizing;

use super::disk::{Disk, SystemDisk};
use super::files::read_if_present;
use super::settings_file::{self, Reader};
use super::systemd;

pub(super) const SETTINGS_FILE: &str = "vault.env";
const DIRECTORY_DEFAULT: &str = "hyperion-vault-server";

/// Settings by name.
pub(crate) type Variables = BTreeMap<String, String>;

/// Both paths are absolute and UTF-8.
pub(crate) struct Layout {
    /// Holds the settings and keys. A systemd service can only read it.
    pub(crate) config: PathBuf,
    /// The data directory, unless the settings name another.
    pub(crate) data: PathBuf,
    pub(crate) is_systemd: bool,
    pub(super) disk: Box<dyn Disk>,
}

impl Layout {
    /// Without `directory`, root gets the system's paths if systemd is running.
    pub(crate) fn find(directory: Option<&Path>) -> anyhow::Result<Layout> {
        let is_root = rustix::process::geteuid().is_root();
        if directory.is_none() && is_root && Path::new("/run/systemd/system").is_dir() {
            return Ok(Layout::system());
        }
        let config = PathBuf::from(absolute(directory.unwrap_or(Path::new(DIRECTORY_DEFAULT)))?);
        Ok(Layout { data: config.join("data"), config, is_systemd: false, disk: Box::new(SystemDisk) })
    }

    pub(super) fn system() -> Layout {
        Layout {
            config: "/etc/hyperion-vault".into(),
            data: "/var/lib/hyperion-vault".into(),
            is_systemd: true,
            disk: Box::new(SystemDisk),
        }
    }

    pub(crate) fn settings_file(&self) -> PathBuf {
        self.config.join(SETTINGS_FILE)
    }

    /// The path of a file beside the settings, as the value of a setting.
    pub(crate) fn file(&self, name: &str) -> String {
        self.config.join(name).display().to_string()
    }

    /// Reads the settings that the server is started with. A missing file has no settings.
    pub(crate) fn read_settings(&self) -> anyhow::Result<Variables> {
        self.settings_with(&self.read_text()?)
    }

    /// The settings that the server would get if `vault.env` had this text.
    pub(super) fn settings_with(&self, own: &str) -> anyhow::Result<Variables> {
        let (mut settings, paths) = match self.is_systemd {
            true if systemd::has_unit()? => systemd::environment()?,
            true => (Variables::new(), vec![self.config.join("defaults.env"), self.settings_file()]),
            false => (Variables::new(), vec![self.settings_file()]),
        };
        for path in paths {
            let text = read_if_present(&path)?.unwrap_or_default();
            settings
                .extend(self.parse(&path, if path == self.settings_file() { own } else { text.as_str() })?);
        }
        Ok(self.expand(settings))
    }

    pub(super) fn read_text(&self) -> anyhow::Result<Zeroizing<String>> {
        Ok(read_if_present(&self.settings_file())?.unwrap_or_default())
    }

    /// The lines of `vault.env` alone, as they are written.
    pub(super) fn own_settings(&self) -> anyhow::Result<Variables> {
        self.parse(&self.settings_file(), &self.read_text()?)
    }

    fn parse(&self, path: &Path, text: &str) -> anyhow::Result<Variables> {
        let reader = if self.is_systemd { Reader::Systemd } else { Reader::Shell };
        settings_file::parse(text, reader).with_context(|| path.display().to_string())
    }

    /// Replaces values such as `any`, as the server does.
    pub(super) fn expand(&self, settings: Variables) -> Variables {
        let data_dir = settings_table::DATA_DIR.name;
        let has_data_dir = settings.contains_key(data_dir);
        let mut variables: Vec<(OsString, OsString)> =
            Vec::from_iter(settings.into_iter().map(|(name, value)| (name.into(), value.into())));
        variables.extend((!has_data_dir).then(|| (data_dir.into(), self.data.clone().into_os_string())));
        expand_spellings(&mut variables, |path| self.config.join(path).is_dir());
        variables.retain(|(name, _)| has_data_dir || name != data_dir);
        variables
            .iter()
            .map(|(name, value)| (name.display().to_string(), value.display().to_string()))
            .collect()
    }

    /// `server init` for this node.
    pub(super) fn command(&self) -> ShellCommand {
        ShellCommand::new("server init").options("--dir", (!self.is_systemd).then(|| self.config.display()))
    }

    pub(super) fn how_to_start_over(&self) -> String {
        format!(
            "To set this machine up anew, stop the server and move {} and {} aside; keep them, because they hold the \
             keys and any local backups",
            self.config.display(),
            self.data.display()
        )
    }

    pub(super) fn state_file(&self, settings: &Variables) -> PathBuf {
        let path = |name| settings.get(name).map(Path::new);
        state_file(
            path(settings_table::DATA_DIR.name).unwrap_or(&self.data),
            path(settings_table::DB_PATH.name),
        )
    }
}

/// Turns a path from the command line into the value of a setting.
pub(crate) fn absolute(path: &Path) -> anyhow::Result<String> {
    let full = std::path::absolute(path).with_context(|| format!("invalid path {path:?}"))?;
    let full: PathBuf = full.components().collect();
    let text = full.to_str().filter(|text| !text.contains(char::is_control));
    Ok(text
        .with_context(|| format!("the path {full:?} must be UTF-8 without control characters"))?
        .to_owned())
}
