//! Jump hosts. `ssh` reaches them through another `ssh`, which inherits its configuration file but not its options.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use hyperion_vault_core::host_port;
use hyperion_vault_platform::dirs;

use super::openssh::{Settings, quoted};

const JUMPS_MAX: usize = 8;
/// The options of `ssh` that take a value.
const WITH_VALUE: &str = "BbcDEeFIiJLlmOoPpQRSWw";
/// What `ssh` reads unless it is given a file.
const DEFAULT_CONFIG: &str = "Include ~/.ssh/config\nInclude /etc/ssh/ssh_config\n";

pub(super) struct Jump {
    /// As the user spelled it, which is what `Host` matches.
    pub(super) host: String,
    pub(super) settings: Settings,
}

/// The options among the arguments of `ssh`, which may also follow the destination.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Options {
    /// The value of `-F`.
    config: Option<OsString>,
    /// The position after the last option.
    end: usize,
}

impl Options {
    pub(super) fn find(arguments: &[OsString]) -> Options {
        let mut options = Options::default();
        let mut has_destination = false;
        let mut rest = arguments.iter();
        while let Some(argument) = rest.next() {
            let argument = argument.to_string_lossy();
            match argument.strip_prefix('-') {
                Some("-") => break,
                Some(letters) => {
                    let mut letters = letters.chars();
                    if let Some(letter) = letters.find(|letter| WITH_VALUE.contains(*letter)) {
                        let attached = letters.as_str();
                        let value =
                            if attached.is_empty() { rest.next().cloned() } else { Some(attached.into()) };
                        if letter == 'F' {
                            options.config = value;
                        }
                    }
                    options.end = arguments.len() - rest.len();
                }
                None if has_destination => break,
                None => has_destination = true,
            }
        }
        options
    }

    /// Returns the hosts on the way to a destination, from the last to the first.
    pub(super) fn jumps(&self, destination: &Settings) -> anyhow::Result<Vec<Jump>> {
        let mut jumps = Vec::new();
        let mut next = destination.proxy_jump();
        while let Some(route) = next {
            ensure!(
                jumps.len() < JUMPS_MAX,
                "there are more than {JUMPS_MAX} jump hosts; check ProxyJump for a loop"
            );
            let (host, mut arguments) = last_hop(&route);
            arguments.extend(self.config.iter().flat_map(|file| ["-F".into(), file.clone()]));
            arguments.extend(["--".into(), host.into()]);
            let settings = Settings::of(&arguments)?;
            next = settings.proxy_jump();
            jumps.push(Jump { host: host.to_owned(), settings });
        }
        Ok(jumps)
    }

    /// Returns the configuration that `ssh` would have read.
    pub(super) fn own_config(&self) -> anyhow::Result<Vec<u8>> {
        match &self.config {
            None => Ok(DEFAULT_CONFIG.into()),
            Some(name) if name.eq_ignore_ascii_case("none") => Ok(Vec::new()),
            // `Include` would apply stricter rules to the file's name and permissions.
            Some(name) => std::fs::read(name).with_context(|| format!("failed to read {}", name.display())),
        }
    }

    /// Returns the arguments with a last `-F`, which is the one that counts.
    pub(super) fn with_config(&self, arguments: &[OsString], config: PathBuf) -> Vec<OsString> {
        let mut all = arguments.to_vec();
        all.splice(self.end..self.end, ["-F".into(), config.into()]);
        all
    }
}

impl Jump {
    /// Returns a section that offers `key` first, and then the user's own keys, which the host may need instead.
    pub(super) fn section(&self, key: &Path, certificate: &Path) -> String {
        let mut text = format!("Host \"{}\"\nAddKeysToAgent no\nIdentityFile {}\n", self.host, quoted(key));
        // `ssh` finds each certificate beside its key, but only while no `CertificateFile` is set.
        if self.settings.values("certificatefile").next().is_some() {
            text += &format!("CertificateFile {}\n", quoted(certificate));
        }
        // Any `IdentityFile` replaces the default ones.
        for name in self.settings.values("identityfile").filter_map(|file| file.strip_prefix("~/")) {
            if dirs::home().is_some_and(|home| home.join(name).exists()) {
                text += &format!("IdentityFile \"~/{name}\"\n");
            }
        }
        text
    }
}

/// Splits `[EARLIER,][USER@]HOST[:PORT]` into the host and the options with which `ssh` connects to it.
fn last_hop(route: &str) -> (&str, Vec<OsString>) {
    let (earlier, hop) = route.rsplit_once(',').unwrap_or(("", route));
    let (user, address) = hop.rsplit_once('@').unwrap_or(("", hop));
    let (host, port) = host_port::split(address);
    let given = [("-J", earlier), ("-l", user), ("-p", port.unwrap_or_default())]
        .into_iter()
        .filter(|(_, value)| !value.is_empty());
    (host, given.flat_map(|(option, value)| [option.into(), value.into()]).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<OsString> {
        line.split_whitespace().map(OsString::from).collect()
    }

    #[test]
    fn options_end_at_the_remote_command() {
        for (line, config, end) in [
            ("web grep -F text", None, 0),
            ("-J gate -vF file web ls -F", Some("file"), 4),
            ("-Ffirst web -l -F -F second uptime", Some("second"), 6),
            ("-oForwardAgent=no -- web -F text", None, 1),
        ] {
            assert_eq!(
                Options::find(&words(line)),
                Options { config: config.map(OsString::from), end },
                "{line}"
            );
        }
    }

    #[test]
    fn a_route_is_split_at_its_last_hop() {
        assert_eq!(last_hop("gate"), ("gate", Vec::new()));
        assert_eq!(last_hop("[::1]"), ("::1", Vec::new()));
        assert_eq!(last_hop("a:1,b,ada@corp@[::1]:22"), ("::1", words("-J a:1,b -l ada@corp -p 22")));
    }
}
