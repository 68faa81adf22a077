//! The OpenSSH client, and the settings that it would connect with.

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, ensure};
use hyperion_vault_platform::process;

use crate::remote::CREDENTIAL_VARIABLES;

pub(super) const NO_SSH: &str = "failed to run ssh; install the OpenSSH client";

pub(super) fn ssh() -> Command {
    let mut command = process::command(OsStr::new("ssh"));
    for name in CREDENTIAL_VARIABLES {
        command.env_remove(name);
    }
    command
}

pub(super) struct Settings(String);

impl Settings {
    /// Asks `ssh`, which knows its options and the user's configuration. `-G` does not connect.
    pub(super) fn of(arguments: &[OsString]) -> anyhow::Result<Settings> {
        let output = ssh().arg("-G").args(arguments).stdin(Stdio::null()).output().context(NO_SSH)?;
        ensure!(
            output.status.success(),
            "ssh refused its arguments: {}",
            String::from_utf8_lossy(&output.stderr).trim()
        );
        Ok(Settings(String::from_utf8_lossy(&output.stdout).into_owned()))
    }

    /// `name` is in lowercase.
    pub(super) fn values(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.0.lines().filter_map(move |line| line.strip_prefix(name)?.strip_prefix(' '))
    }

    pub(super) fn user(&self) -> anyhow::Result<&str> {
        self.values("user").next().context("ssh did not name the remote user; pass --principal")
    }

    pub(super) fn proxy_jump(&self) -> Option<String> {
        self.values("proxyjump").find(|route| *route != "none").map(|route| self.expand(route))
    }

    /// Fills in the tokens that `ProxyJump` accepts, which `ssh -G` leaves as they are.
    fn expand(&self, text: &str) -> String {
        const TOKENS: [(char, &str); 4] = [('h', "hostname"), ('n', "host"), ('p', "port"), ('r', "user")];
        let mut expanded = String::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once('%') {
            let known = TOKENS
                .iter()
                .find_map(|(token, name)| self.values(name).next().zip(after.strip_prefix(*token)));
            let (value, remainder) = known.unwrap_or(("%", after.strip_prefix('%').unwrap_or(after)));
            expanded.extend([before, value]);
            rest = remainder;
        }
        expanded + rest
    }
}

/// Formats a path for `ssh_config`, which expands `%`.
pub(super) fn quoted(path: &Path) -> String {
    format!("\"{}\"", path.to_string_lossy().replace('%', "%%"))
}

#[cfg(test)]
mod tests {
    use super::Settings;

    #[test]
    fn tokens_in_a_jump_are_expanded_once() {
        let lines = "host web\nhostname web.test\nuser ada\nport 22\nproxyjump %h:%p,%r%%h@gate-%n";
        assert_eq!(Settings(lines.to_owned()).proxy_jump().as_deref(), Some("web.test:22,ada%h@gate-web"));
    }
}
