//! The token that `login` keeps, and the vault that it is for: it goes nowhere else.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use anyhow::Context;
use hyperion_vault_api::text::SecretText;
use zeroize::Zeroizing;

use crate::input;

/// What the vault is called that is spoken to where none is named.
pub(crate) const DEFAULT: &str = "default";
/// The folder of the others.
const NAMED: &str = "vaults";
const NAME_BYTES_MAX: usize = 64;
/// Ports that an address needn't name.
const PORTS: [(&str, &str); 2] = [("http://", ":80"), ("https://", ":443")];

pub(crate) struct KeptToken {
    pub(crate) token: SecretText,
    /// None in a file that `login` didn't write.
    pub(crate) addresses: Option<Vec<String>>,
    /// The authorities that vouched for the nodes, where they were named.
    pub(crate) ca_file: Option<PathBuf>,
}

impl KeptToken {
    /// # Errors
    /// There is a file, and it can't be read or holds no token.
    pub(crate) fn read(path: &Path) -> anyhow::Result<Option<KeptToken>> {
        if !path.exists() {
            return Ok(None);
        }
        let text = input::read_text(path, input::TOKEN_FILE_BYTES_MAX)?;
        let mut lines = text.trim().lines().map(str::trim);
        let token = lines.next().with_context(|| format!("{} holds no token", path.display()))?;
        let token = SecretText::new(Zeroizing::new(token.to_owned()));
        let addresses = lines.next().filter(|line| !line.is_empty());
        let ca_file = lines.next().filter(|line| !line.is_empty());
        Ok(Some(KeptToken { token, addresses: addresses.map(split), ca_file: ca_file.map(PathBuf::from) }))
    }
}

/// Writes it for its owner alone.
///
/// # Errors
/// Which file can't be written.
pub(crate) fn keep(
    path: &Path,
    token: &SecretText,
    addresses: &[String],
    ca_file: Option<&Path>,
) -> anyhow::Result<()> {
    let ca_file = ca_file.map(|file| file.as_os_str().as_bytes()).unwrap_or_default();
    let addresses = addresses.join(",");
    if let Some(directory) = path.parent() {
        let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(directory);
        made.with_context(|| directory.display().to_string())?;
    }
    let written = || -> io::Result<()> {
        let partial = path.with_extension("new");
        let mut file =
            OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&partial)?;
        // One file, so that no token can come to lie beside another one's addresses.
        let lines = [token.expose().trim().as_bytes(), addresses.as_bytes(), ca_file];
        for line in lines.into_iter().filter(|line| !line.is_empty()) {
            file.write_all(line)?;
            file.write_all(b"\n")?;
        }
        file.sync_all()?;
        fs::rename(partial, path)
    };
    written().with_context(|| path.display().to_string())
}

/// Where the token of a vault is kept; without a name that of the default one.
pub(crate) fn path_of(vault: Option<&str>) -> Option<PathBuf> {
    let folder = folder()?;
    Some(match vault.filter(|name| *name != DEFAULT) {
        Some(name) => folder.join(NAMED).join(name),
        None => folder.join("token"),
    })
}

fn folder() -> Option<PathBuf> {
    let config = input::variable("XDG_CONFIG_HOME").map(PathBuf::from);
    let config = config.or_else(|| Some(PathBuf::from(input::variable("HOME")?).join(".config")))?;
    Some(config.join("hyperion-vault"))
}

/// All vaults that a token is kept for.
pub(crate) fn names() -> Vec<String> {
    let default = path_of(None).filter(|path| path.exists()).map(|_| DEFAULT.to_owned());
    let files = folder().and_then(|folder| fs::read_dir(folder.join(NAMED)).ok());
    let named = files.into_iter().flatten().flatten();
    let named = named.filter_map(|file| parse_name(file.file_name().to_str()?).ok());
    let mut named: Vec<_> = named.collect();
    named.sort();
    default.into_iter().chain(named).collect()
}

/// The name of a vault, which is one of a file too.
///
/// # Errors
/// What a name is made of.
pub(crate) fn parse_name(text: &str) -> Result<String, String> {
    let is_name = (1..=NAME_BYTES_MAX).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    let rule = || format!("must be 1 to {NAME_BYTES_MAX} letters of A-Z, digits, - and _");
    if is_name { Ok(text.to_owned()) } else { Err(rule()) }
}

/// Addresses as a setting, an argument or the file has them.
pub(crate) fn split(addresses: &str) -> Vec<String> {
    addresses.split(',').map(str::to_owned).collect()
}

/// Whether all that are asked are among those that a token is for.
pub(crate) fn are_among(asked: &[String], known: &[String]) -> bool {
    let known: Vec<_> = known.iter().map(|address| normal(address)).collect();
    asked.iter().all(|address| known.contains(&normal(address)))
}

/// One spelling for each address.
fn normal(address: &str) -> String {
    let address = address.trim().trim_end_matches('/').to_lowercase();
    let port = PORTS.iter().find(|(scheme, _)| address.starts_with(scheme)).map(|(_, port)| *port);
    port.and_then(|port| address.strip_suffix(port)).map_or(address.clone(), str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_vault_leads_to_no_other_folder() {
        for name in ["staging", "eu-1", "DEFAULT"] {
            assert_eq!(parse_name(name), Ok(name.to_owned()));
        }
        for text in ["", "..", "a/b", "a.new", "größe"] {
            assert!(parse_name(text).is_err(), "{text}");
        }
    }

    #[test]
    fn an_address_is_the_same_however_it_is_spelled_and_no_other_is() {
        let known = split("https://Vault-1.example:443/, http://10.0.0.1:8200");
        for same in ["https://vault-1.example", "HTTPS://VAULT-1.EXAMPLE:443", "http://10.0.0.1:8200/"] {
            assert!(are_among(&split(same), &known), "{same}");
        }
        for other in [
            "http://vault-1.example:443",
            "http://vault-1.example",
            "https://vault-1.example:8200",
            "https://vault-1.example.evil",
            "http://10.0.0.1",
            "https://vault-1.example,https://vault-2.example",
        ] {
            assert!(!are_among(&split(other), &known), "{other}");
        }
    }
}
