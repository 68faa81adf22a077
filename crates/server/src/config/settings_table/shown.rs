//! Which values may be printed. A variable that is not known to be harmless may be a credential.

use hyperion_vault_core::server_url::{self, HIDDEN};

use super::{Setting, TABLE};

/// The variables of libraries that hold no credential, except inside a URL.
const HARMLESS: [&str; 24] = [
    "AWS_ALLOW_HTTP",
    "AWS_CA_BUNDLE",
    "AWS_CONFIG_FILE",
    "AWS_DEFAULT_REGION",
    "AWS_ENDPOINT",
    "AWS_ENDPOINT_URL",
    "AWS_ENDPOINT_URL_KMS",
    "AWS_ENDPOINT_URL_S3",
    "AWS_ENDPOINT_URL_STS",
    "AWS_PROFILE",
    "AWS_REGION",
    "AWS_SHARED_CREDENTIALS_FILE",
    "AWS_USE_DUALSTACK_ENDPOINT",
    "AWS_USE_FIPS_ENDPOINT",
    "ALL_PROXY",
    "HTTPS_PROXY",
    "HTTP_PROXY",
    "NO_PROXY",
    "all_proxy",
    "https_proxy",
    "http_proxy",
    "no_proxy",
    "SSL_CERT_DIR",
    "SSL_CERT_FILE",
];
const CREDENTIALS: [&str; 4] =
    ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "OTEL_EXPORTER_OTLP_HEADERS"];

/// Whether the server is known to read this variable through a library.
#[must_use]
pub fn is_library_variable(variable: &str) -> bool {
    HARMLESS.contains(&variable) || CREDENTIALS.contains(&variable)
}

/// Returns the setting that has this name, or whose `_FILE` form has.
#[must_use]
pub fn setting_of(variable: &str) -> Option<&'static Setting> {
    let secret = variable.strip_suffix("_FILE");
    TABLE.iter().copied().find(|it| it.name == variable || (it.is_secret() && Some(it.name) == secret))
}

/// Returns as much of the value as is known to be harmless.
#[must_use]
pub fn shown(variable: &str, value: &str) -> String {
    match setting_of(variable) {
        Some(setting) if setting.is_secret() && setting.name == variable => HIDDEN.to_owned(),
        Some(_) => without_credentials(value),
        // The address of a proxy needs no scheme.
        None if HARMLESS.contains(&variable) && !value.starts_with('/') => {
            server_url::without_credentials(value)
        }
        None if HARMLESS.contains(&variable) => value.to_owned(),
        None => HIDDEN.to_owned(),
    }
}

/// Hides the credentials in a URL, and a private key that was given in place of its file or its public key.
pub(in crate::config) fn without_credentials(value: &str) -> String {
    let upper = value.to_ascii_uppercase();
    let has_password = value.rsplit_once('@').is_some_and(|(user, _)| user.contains(':'));
    if upper.contains("PRIVATE KEY-----") || upper.contains(hyperion_vault_kms::PRIVATE_KEY_PREFIX) {
        HIDDEN.to_owned()
    } else if upper.contains("ACCOUNTKEY=")
        || upper.split('?').next().is_some_and(|place| place.contains("SIG="))
    {
        // A connection string of Azure, or a SAS token that is not a URL's query.
        HIDDEN.to_owned()
    } else if has_password || value.contains("://") || upper.contains("SIG=") {
        server_url::without_credentials(value)
    } else {
        value.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hides_what_is_not_known_to_be_harmless() {
        let secrets = TABLE.iter().filter(|setting| setting.is_secret()).map(|setting| setting.name);
        for variable in secrets.chain(CREDENTIALS).chain(["VAULT_TOKEN", "VAULT_PKCS11_PINN", "CLOUDHSM_PIN"])
        {
            assert_eq!(shown(variable, "1234"), HIDDEN, "{variable}");
        }
        assert_eq!(shown("VAULT_RECOVERY_RECIPIENTS", "age1a,AGE-SECRET-KEY-1A"), HIDDEN);
        for (variable, value) in [
            ("VAULT_ALLOWED_IPS", "10.0.0.0/8,::1"),
            ("VAULT_ACME_CONTACT", "ada@example.com"),
            ("VAULT_PKCS11_PIN_FILE", "/etc/hsm.pin"),
            ("AWS_ENDPOINT_URL_S3", "https://s3.example:9000/a"),
        ] {
            assert_eq!(shown(variable, value), value);
        }
    }

    #[test]
    fn hides_credentials_in_urls() {
        for (url, expected) in [
            ("http://ada:pw@host:3128", "http://(hidden)@host:3128"),
            ("ada:p://w@host:3128", "(hidden)@host:3128"),
            ("s3://id:p/w@x@bucket/a", "s3://(hidden)@bucket/a"),
            ("https://host/a?key=pw", "https://host/a?(hidden)"),
            ("https://ada:p#w@host", "https://(hidden)"),
            ("acme.blob.core.windows.net/a?sv=1&sig=pw", "acme.blob.core.windows.net/a?(hidden)"),
        ] {
            assert_eq!(shown("https_proxy", url), expected);
            assert_eq!(shown("VAULT_TRANSIT_ADDR", url), expected);
        }
        for value in
            ["AccountName=acme;AccountKey=pw", "BlobEndpoint=https://a/;SharedAccessSignature=sig=pw"]
        {
            assert_eq!(shown("VAULT_BACKUP_AZURE_URL", value), HIDDEN);
        }
        assert_eq!(shown("HTTPS_PROXY", "token@host"), "(hidden)@host");
    }
}
