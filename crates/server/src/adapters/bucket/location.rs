//! The URL of a prefix in a bucket, which Azure calls a container.

use std::fmt;

use hyperion_vault_outbound::is_loopback;
use object_store::path::Path;
use reqwest::Url;

use crate::config::settings_table::{BACKUP_AZURE_URL, BACKUP_GCS_URL, BACKUP_S3_URL, Setting};

/// The node's token is sent to no other domain.
const AZURE_DOMAINS: [&str; 4] = [
    ".blob.core.windows.net",
    ".blob.core.usgovcloudapi.net",
    ".blob.core.chinacloudapi.cn",
    ".blob.storage.azure.net",
];
/// Leaves room for a file's name within the 1,024 bytes that both clouds allow.
const URL_BYTES_MAX: usize = 700;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Provider {
    S3,
    Gcs,
    Azure,
}

impl Provider {
    pub const ALL: [Provider; 3] = [Provider::S3, Provider::Gcs, Provider::Azure];

    /// Returns the provider that a destination is meant for, even if it is in the form of a console or another tool.
    /// It need not be a valid URL, so the `url` crate can't read it.
    #[must_use]
    pub fn of(text: &str) -> Option<Provider> {
        let text = text.trim().to_ascii_lowercase();
        if text.contains("accountkey=") || text.contains("sharedaccesssignature=") {
            return Some(Provider::Azure);
        }
        let (scheme, rest) = text.split_once("://").unwrap_or_default();
        let host = rest.split(['/', '?']).next().unwrap_or_default();
        let is_in = |domains: &[&str]| domains.iter().any(|domain| host.contains(domain));
        match scheme {
            "s3" => Some(Provider::S3),
            "gs" | "gcs" => Some(Provider::Gcs),
            "az" | "azure" | "abfs" | "abfss" | "wasb" | "wasbs" => Some(Provider::Azure),
            "http" | "https" if is_in(&[".google.com", ".googleapis.com"]) => Some(Provider::Gcs),
            "http" | "https" if is_in(&[".blob.", ".dfs.", ".azure.com"]) || is_emulator(&text) => {
                Some(Provider::Azure)
            }
            // A SAS token must not become part of a directory's name, which is logged.
            _ => (text.contains("?sig=") || text.contains("&sig=")).then_some(Provider::Azure),
        }
    }

    #[must_use]
    pub fn setting(self) -> &'static Setting {
        match self {
            Provider::S3 => &BACKUP_S3_URL,
            Provider::Gcs => &BACKUP_GCS_URL,
            Provider::Azure => &BACKUP_AZURE_URL,
        }
    }

    #[must_use]
    pub fn form(self) -> &'static str {
        match self {
            Provider::S3 => "s3://bucket/prefix",
            Provider::Gcs => "gs://bucket/prefix",
            Provider::Azure => "https://account.blob.core.windows.net/container/prefix",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Location {
    provider: Provider,
    /// What precedes the bucket's name: the scheme, and for Azure the account. It ends with `/`.
    pub(super) root: String,
    pub(super) bucket: String,
    prefix: String,
}

impl Location {
    /// The error never quotes `text`, which may hold a key or a SAS token.
    pub fn parse(provider: Provider, text: &str) -> Result<Location, String> {
        let parsed = match provider {
            Provider::S3 => Location::below(provider, "s3://", text.strip_prefix("s3://")),
            Provider::Gcs => Location::below(provider, "gs://", text.trim().strip_prefix("gs://")),
            Provider::Azure => split_account(text.trim())
                .and_then(|(root, rest)| Location::below(provider, &root, Some(rest))),
        };
        parsed.filter(|location| provider == Provider::S3 || location.has_valid_names()).ok_or_else(|| {
            let advice = match Provider::of(text) {
                Some(other) if other != provider => format!("; it belongs in {}", other.setting().name),
                Some(Provider::Azure) if text.contains('=') => {
                    "; leave out any SAS token or key, because the nodes use their own identity".to_owned()
                }
                Some(_) | None => String::new(),
            };
            format!("is not of the form {}{advice}", provider.form())
        })
    }

    fn below(provider: Provider, root: &str, path: Option<&str>) -> Option<Location> {
        let path = path?;
        let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
        let is_valid = path.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_/".contains(&byte));
        (is_valid && !bucket.is_empty()).then(|| Location {
            provider,
            root: root.to_owned(),
            bucket: bucket.to_owned(),
            prefix: prefix.trim_end_matches('/').to_owned(),
        })
    }

    /// The rules that Google and Azure share. S3-compatible stores have rules of their own.
    fn has_valid_names(&self) -> bool {
        self.bucket.len() >= 3
            && self.bucket.starts_with(|first: char| first.is_ascii_alphanumeric())
            && !self.bucket.contains(char::is_uppercase)
            && Path::parse(&self.prefix).is_ok_and(|path| path.as_ref() == self.prefix)
            && self.to_string().len() <= URL_BYTES_MAX
    }

    #[must_use]
    pub fn provider(&self) -> Provider {
        self.provider
    }

    pub(in crate::adapters) fn join(&self, folder: &str) -> Location {
        let prefix = format!("{}/{folder}", self.prefix).trim_start_matches('/').to_owned();
        Location { prefix, ..self.clone() }
    }

    pub(super) fn folder(&self) -> Option<Path> {
        (!self.prefix.is_empty()).then(|| Path::from(self.prefix.as_str()))
    }

    pub(super) fn path(&self, name: &str) -> Path {
        Path::from(format!("{}/{name}", self.prefix))
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}/{}", self.root, self.bucket, self.prefix)
    }
}

/// Returns the URL of the storage account, and the rest. An emulator has the account's name in the path.
/// The `url` crate would escape and normalize the rest, which is a prefix of blob names.
fn split_account(text: &str) -> Option<(String, &str)> {
    let (scheme, rest) = text.split_once("://")?;
    let (host, path) = rest.split_once('/')?;
    let host = host.to_ascii_lowercase();
    let is_name = |name: &str| !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric());
    if is_emulator(text) && !host.contains(['@', '?', '#', '\\']) {
        let (account, path) = path.split_once('/').filter(|(account, _)| is_name(account))?;
        return Some((format!("{scheme}://{host}/{account}/"), path));
    }
    let account = AZURE_DOMAINS.iter().find_map(|domain| host.strip_suffix(domain))?;
    (scheme == "https" && account.split(['.', '-']).all(is_name)).then(|| (format!("https://{host}/"), path))
}

fn is_emulator(text: &str) -> bool {
    Url::parse(text).is_ok_and(|url| matches!(url.scheme(), "http" | "https") && is_loopback(&url))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str) -> Result<String, String> {
        Location::parse(Provider::of(text).expect(text), text).map(|location| location.to_string())
    }

    #[test]
    fn parses_s3_location() {
        let location = Location::parse(Provider::S3, "s3://bucket/vault/prod/").unwrap();
        assert_eq!((location.bucket.as_str(), location.prefix.as_str()), ("bucket", "vault/prod"));
        assert!(
            Location::parse(Provider::S3, "s3://bucket").is_ok_and(|location| location.prefix.is_empty())
        );
        for text in ["", "bucket", "s3://", "https://bucket/a", "s3://b/with space", "s3:///a"] {
            assert_eq!(
                Location::parse(Provider::S3, text).unwrap_err(),
                "is not of the form s3://bucket/prefix"
            );
        }
    }

    #[test]
    fn spellings_of_a_location_are_equal() {
        for (text, expected) in [
            ("gs://acme-backups/vault/ ", "gs://acme-backups/vault"),
            ("gs://acme", "gs://acme/"),
            ("https://Acme.blob.core.windows.net/backups", "https://acme.blob.core.windows.net/backups/"),
            ("https://a.z7.blob.storage.azure.net/abc/V/", "https://a.z7.blob.storage.azure.net/abc/V"),
            ("http://127.0.0.1:10000/account/backups/a/b", "http://127.0.0.1:10000/account/backups/a/b"),
        ] {
            assert_eq!(parsed(text).as_deref(), Ok(expected));
            assert_eq!(parsed(expected).as_deref(), Ok(expected));
        }
    }

    #[test]
    fn other_forms_are_refused_with_the_right_one() {
        for text in [
            "https://console.cloud.google.com/storage/browser/acme-backups/vault",
            "gcs://acme/vault",
            "gs://Acme/vault",
            "gs://acme/a/../b",
            "gs://acme//a",
            "gs://.../a",
            "az://backups/vault",
            "https://acme.dfs.core.windows.net/backups",
            "https://acme.blob.core.windows.net",
            "http://acme.blob.core.windows.net/backups",
            "https://acme.blob.core.windows.net.example.com/backups",
            "https://example.com#.blob.core.windows.net/backups",
            "http://127.0.0.1:10000/backups",
        ] {
            assert_eq!(
                parsed(text),
                Err(format!("is not of the form {}", Provider::of(text).unwrap().form()))
            );
        }
        let misplaced = Location::parse(Provider::S3, "gs://acme/vault").unwrap_err();
        assert!(misplaced.ends_with("it belongs in VAULT_BACKUP_GCS_URL"), "{misplaced}");
    }

    #[test]
    fn credentials_are_refused_without_quoting_them() {
        for text in [
            "https://acme.blob.core.windows.net/backups?sv=2024-11-04&sig=CANARY",
            "https://acme.blob.core.windows.net/?sig=CANARY/backups",
            "acme.blob.core.windows.net/backups?sv=2024-11-04&sig=CANARY",
            "https://files.example.com/backups?sig=CANARY",
            "DefaultEndpointsProtocol=https;AccountName=acme;AccountKey=CANARY",
        ] {
            let reason = parsed(text).unwrap_err();
            assert!(reason.contains("SAS token or key") && !reason.contains("CANARY"), "{reason}");
        }
    }

    proptest::proptest! {
        #[test]
        fn an_accepted_url_names_azure_or_this_machine(
            text in r"https?://(a|127\.0\.0\.1|\.blob\.core\.windows\.net|:1|[.@#?/\\é]){1,4}/abc/abc(\PC){0,2}",
        ) {
            if let Ok(location) = Location::parse(Provider::Azure, &text) {
                let url = Url::parse(&location.to_string()).unwrap();
                assert!(is_loopback(&url) || url.domain().unwrap().ends_with(AZURE_DOMAINS[0]));
                assert_eq!(Location::parse(Provider::Azure, &location.to_string()), Ok(location));
            }
        }
    }

    #[test]
    fn directories_belong_to_no_provider() {
        for text in ["local", "/mnt/acme.blob.core.windows.net/backups", "./gs://a", "https://example.com/a"]
        {
            assert_eq!(Provider::of(text), None, "{text}");
        }
    }
}
