//! Lets a setting take the values of the option of `server init` that writes it.

use std::ffi::OsString;
use std::path::Path;

use hyperion_vault_core::host_port::HostPort;

use super::settings_table::{
    ALLOWED_IPS, API_LISTEN, API_PORT, BACKUP_DIR, DATA_DIR, KMS_MODE, READ_AUTH, Setting,
};
use crate::adapters::bucket::Provider;

pub const ANY_NETWORK: &str = "0.0.0.0/0,::/0";
const LOCAL: &str = "local";

/// Replaces each such value with what the option would write. A directory that exists stays in use, even if it is
/// named `local` or like a bucket at Google or Azure.
pub fn expand_spellings(variables: &mut Vec<(OsString, OsString)>, is_directory: impl FnOnce(&Path) -> bool) {
    if text(variables, &ALLOWED_IPS) == "any" {
        replace(variables, &ALLOWED_IPS, ANY_NETWORK.into());
        // As with the option, a read then needs a token.
        if value(variables, &READ_AUTH).is_none() {
            replace(variables, &READ_AUTH, "token".into());
        }
    }
    if text(variables, &KMS_MODE) == "file" {
        replace(variables, &KMS_MODE, LOCAL.into());
    }
    let place = text(variables, &BACKUP_DIR);
    if place.starts_with("s3://") {
        rename(variables, &BACKUP_DIR, Provider::S3.setting());
    } else if let Some(provider) = Provider::of(place).filter(|provider| *provider != Provider::S3) {
        if !is_directory(Path::new(place)) {
            rename(variables, &BACKUP_DIR, provider.setting());
        }
    } else if place == LOCAL && !is_directory(Path::new(LOCAL)) {
        let data = value(variables, &DATA_DIR).cloned().unwrap_or_default();
        replace(variables, &BACKUP_DIR, Path::new(&data).join("backups").into());
    }
    if text(variables, &API_LISTEN).parse::<u16>().is_ok() {
        rename(variables, &API_LISTEN, &API_PORT);
    }
    let port = text(variables, &API_PORT);
    if !port.contains('/') && port.parse::<HostPort>().is_ok() {
        rename(variables, &API_PORT, &API_LISTEN);
    }
}

fn value<'a>(variables: &'a [(OsString, OsString)], setting: &Setting) -> Option<&'a OsString> {
    variables.iter().find(|(name, _)| name == setting.name).map(|(_, value)| value)
}

fn text<'a>(variables: &'a [(OsString, OsString)], setting: &Setting) -> &'a str {
    value(variables, setting).and_then(|value| value.to_str()).unwrap_or_default()
}

fn replace(variables: &mut Vec<(OsString, OsString)>, setting: &Setting, value: OsString) {
    variables.retain(|(name, _)| name != setting.name);
    variables.push((setting.name.into(), value));
}

/// If `to` is set too, both stay as they are.
fn rename(variables: &mut [(OsString, OsString)], from: &Setting, to: &Setting) {
    if value(variables, to).is_none() {
        variables
            .iter_mut()
            .filter(|(name, _)| name == from.name)
            .for_each(|(name, _)| *name = to.name.into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expanded(line: &str, has_directory: bool) -> String {
        let pairs = line.split(' ').filter_map(|pair| pair.split_once('='));
        let mut variables =
            Vec::from_iter(pairs.map(|(name, value)| (format!("VAULT_{name}").into(), value.into())));
        expand_spellings(&mut variables, |_| has_directory);
        let pairs = variables.iter().map(|(name, value)| format!("{}={}", name.display(), value.display()));
        Vec::from_iter(pairs).join(" ").replace("VAULT_", "")
    }

    #[test]
    fn values_mean_what_they_do_in_the_options() {
        for (given, meant) in [
            ("ALLOWED_IPS=any", "ALLOWED_IPS=0.0.0.0/0,::/0 READ_AUTH=token"),
            ("READ_AUTH=none ALLOWED_IPS=any", "READ_AUTH=none ALLOWED_IPS=0.0.0.0/0,::/0"),
            ("KMS_MODE=file", "KMS_MODE=local"),
            ("DATA_DIR=/data BACKUP_DIR=local", "DATA_DIR=/data BACKUP_DIR=/data/backups"),
            ("BACKUP_DIR=s3://a/b", "BACKUP_S3_URL=s3://a/b"),
            ("BACKUP_DIR=gs://abc/d", "BACKUP_GCS_URL=gs://abc/d"),
            (
                "BACKUP_DIR=https://a.blob.core.windows.net/b",
                "BACKUP_AZURE_URL=https://a.blob.core.windows.net/b",
            ),
            ("API_LISTEN=443", "API_PORT=443"),
            ("API_PORT=[::1]:443", "API_LISTEN=[::1]:443"),
        ] {
            assert_eq!(expanded(given, false), meant);
        }
    }

    #[test]
    fn settings_that_worked_keep_their_meaning() {
        for line in [
            "BACKUP_DIR=local",
            "BACKUP_DIR=gs://abc/d",
            "ALLOWED_IPS=0.0.0.0/0,::/0",
            "API_PORT=tcp://10.0.0.1:8200",
        ] {
            assert_eq!(expanded(line, true), line);
        }
    }
}
