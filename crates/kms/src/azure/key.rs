//! The URL of a key in Key Vault or Managed HSM, and the stored IDs of its versions.

use hyperion_vault_outbound::is_loopback;
use reqwest::Url;

const KEY_ID_PREFIX: &str = "azure:";
const FORM: &str = "https://VAULT.vault.azure.net/keys/NAME";
const URL_BYTES_MAX: usize = 512;
const NAME_BYTES_MAX: usize = 127;
const VERSION_BYTES: usize = 32;
const LOOPBACK_AUDIENCE_DOMAIN: &str = "vault.azure.net";

/// A key with all its versions. Azure ignores case, so every part is in lower case.
#[derive(Debug, Clone, Eq)]
pub struct AzureKey {
    url: String,
    audience: String,
    named_version: Option<String>,
}

/// Ignores the version in the parsed text.
impl PartialEq for AzureKey {
    fn eq(&self, other: &AzureKey) -> bool {
        self.url == other.url
    }
}

impl AzureKey {
    /// Accepts the portal's "Key Identifier", which ends with a version, and a stored ID. Errors do not quote `text`.
    pub fn parse(text: &str) -> Result<AzureKey, String> {
        let text = text.trim().to_ascii_lowercase();
        let text = text.strip_prefix(KEY_ID_PREFIX).unwrap_or(&text);
        let invalid = |reason: &str| format!("{reason}; use the key's URL, such as {FORM}");
        if text.starts_with("/subscriptions/") {
            return Err(invalid("is a resource ID"));
        }
        let url = Url::parse(text).ok().filter(|url| url.as_str().len() <= URL_BYTES_MAX);
        let url = url.ok_or_else(|| invalid("is not a URL"))?;
        let domain = service_domain(&url).ok_or_else(|| invalid("is not an https:// URL of a vault"))?;
        let origin = url.origin().ascii_serialization();
        // A user name, a query or a fragment fails this or the test of the segments.
        let path = url.as_str().strip_prefix(&origin).unwrap_or_default().trim_matches('/');
        let (name, version) = match *path.split('/').collect::<Vec<_>>() {
            ["keys", name] if is_name(name) => (name, None),
            ["keys", name, version] if is_name(name) && is_version(version) => (name, Some(version)),
            ["secrets" | "certificates", ..] => return Err(invalid("names a secret or a certificate")),
            _ => return Err(invalid("does not name a key")),
        };
        Ok(AzureKey {
            url: format!("{origin}/keys/{name}"),
            audience: format!("https://{domain}"),
            named_version: version.map(str::to_owned),
        })
    }

    /// Returns the URL without a version.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns the version in the parsed text. It has no effect, because wraps use the newest version.
    #[must_use]
    pub fn named_version(&self) -> Option<&str> {
        self.named_version.as_deref()
    }

    /// Returns the resource for which tokens are requested, which differs by cloud and for Managed HSM.
    #[must_use]
    pub fn audience(&self) -> &str {
        &self.audience
    }

    /// Returns the stored ID of one version.
    pub(super) fn id_of(&self, version: &str) -> String {
        format!("{KEY_ID_PREFIX}{}/{version}", self.url)
    }

    /// Parses a stored ID of a key with this name, at this or any other address. Returns that key and the version.
    pub(super) fn namesake_in<'a>(&self, key_id: &'a str) -> Option<(AzureKey, &'a str)> {
        let (key, version) = parse_id(key_id)?;
        (key.name() == self.name()).then_some((key, version))
    }

    fn name(&self) -> Option<&str> {
        self.url.rsplit('/').next()
    }

    /// Returns the version in a stored ID, if it is one of this key.
    pub(super) fn version_in<'a>(&self, key_id: &'a str) -> Option<&'a str> {
        let version = key_id.strip_prefix(KEY_ID_PREFIX)?.strip_prefix(&self.url)?.strip_prefix('/')?;
        is_version(version).then_some(version)
    }
}

/// Returns whether two stored IDs name one version of an Azure key, possibly at two addresses. Azure's restore keeps the
/// key's name and the IDs of its versions, which are random.
#[must_use]
pub fn are_copies(one: &str, other: &str) -> bool {
    let copy_of =
        |(key, version): (AzureKey, &str)| key.namesake_in(other).map(|(_, found)| found == version);
    parse_id(one).and_then(copy_of).unwrap_or(false)
}

fn parse_id(key_id: &str) -> Option<(AzureKey, &str)> {
    let key = AzureKey::parse(key_id).ok()?;
    let version = key.version_in(key_id)?;
    Some((key, version))
}

/// Returns the host without the vault's name. Another host therefore never gets a token that Azure would accept.
fn service_domain(url: &Url) -> Option<&str> {
    match url.scheme() {
        "http" | "https" if is_loopback(url) => Some(LOOPBACK_AUDIENCE_DOMAIN),
        // Azure serves only port 443.
        "https" if url.port().is_some() => None,
        "https" => Some(url.domain().filter(|host| host.split('.').all(is_name))?.split_once('.')?.1),
        _ => None,
    }
}

fn is_name(text: &str) -> bool {
    (1..=NAME_BYTES_MAX).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

fn is_version(text: &str) -> bool {
    text.len() == VERSION_BYTES && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}
