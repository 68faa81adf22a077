//! A command that runs beside the other steps of a task, with its output in a log file.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use anyhow::Context;

pub(super) struct Background {
    process: Child,
    log: PathBuf,
}

impl Background {
    /// Starts `command`, and writes its output to `target/NAME.log`.
    pub(super) fn start(mut command: Command, name: &str, root: &Path) -> anyhow::Result<Background> {
        let log = root.join(format!("target/{name}.log"));
        // The directory may not exist if `CARGO_TARGET_DIR` is set.
        fs::create_dir_all(root.join("target"))?;
        let output = File::create(&log).with_context(|| log.display().to_string())?;
        command.stdout(output.try_clone()?).stderr(output);
        Ok(Background { process: command.spawn().with_context(|| format!("can't run {name}"))?, log })
    }

    /// Waits for the command, and returns whether it succeeded and its output. Its CPU time counts for the step that
    /// calls this.
    pub(super) fn finish(mut self) -> anyhow::Result<(bool, String)> {
        let status = self.process.wait()?;
        let output = fs::read(&self.log).with_context(|| self.log.display().to_string())?;
        Ok((status.success(), String::from_utf8_lossy(&output).into_owned()))
    }
}
