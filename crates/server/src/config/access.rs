//! Access settings: allowlists, trusted proxies, the bootstrap token and lockout.

use hyperion_vault_api::text::SecretText;
use hyperion_vault_app::access::authentication::{
    BOOTSTRAP_TOKEN_BYTES_MAX, BOOTSTRAP_TOKEN_BYTES_RECOMMENDED, ReadAuth,
};
use hyperion_vault_core::allowlist::{Allowlist, AllowlistError};
use hyperion_vault_core::client_address::ProxyTrust;
use hyperion_vault_core::lockout::LockoutConfig;
use hyperion_vault_core::time::Seconds;

use super::environment::Environment;
use super::error::{Warning, quote};
use super::settings_table::{
    ALLOWED_IPS, API_COMPAT, AUTH_LOCKOUT_SECS, AUTH_MAX_FAILURES, AUTH_WINDOW_SECS, BOOTSTRAP_TOKEN,
    METRICS_ALLOWED_IPS, PROXY_PROTOCOL_FROM, READ_AUTH, SERVE_CLIENT, TRUST_PROXY, TRUSTED_PROXIES,
};

/// Maximum number of entries in each of a node's lockout tables. Together they use up to about 100 MB at the default
/// failure limit, with the longest usernames.
pub const LOCKOUT_CLIENTS_MAX: usize = 65_536;

pub struct Access {
    /// Addresses that may read secrets; empty denies all.
    pub readers: Allowlist,
    /// Addresses that may read metrics; empty denies all.
    pub scrapers: Allowlist,
    /// Peers whose `X-Forwarded-For` header is trusted.
    pub proxies: ProxyTrust,
    /// Peers whose PROXY protocol header is trusted.
    pub proxy_protocol_from: Allowlist,
    pub read_auth: ReadAuth,
    /// Whether to serve the Vault-compatible API.
    pub serves_vault_api: bool,
    /// Whether to offer this executable for download.
    pub serves_client: bool,
    /// The initial admin token: non-empty printable ASCII without spaces.
    pub bootstrap_token: Option<SecretText>,
    pub lockout: LockoutConfig,
}

impl Access {
    pub(super) fn read(env: &mut Environment) -> Access {
        let readers = env.parse(&ALLOWED_IPS, parse_addresses).unwrap_or_default();
        if readers.is_empty() {
            env.warn(Warning::EmptyAllowlist);
        }
        Access {
            readers,
            scrapers: env.parse(&METRICS_ALLOWED_IPS, parse_addresses).unwrap_or_default(),
            proxies: read_proxies(env),
            proxy_protocol_from: env.parse(&PROXY_PROTOCOL_FROM, parse_addresses).unwrap_or_default(),
            read_auth: env.choice(&READ_AUTH, |text| match text {
                "none" => Some(ReadAuth::None),
                "protected" => Some(ReadAuth::Protected),
                "token" => Some(ReadAuth::Token),
                _ => None,
            }),
            serves_vault_api: env.flag(&API_COMPAT),
            serves_client: env.flag(&SERVE_CLIENT),
            bootstrap_token: read_bootstrap_token(env),
            lockout: LockoutConfig {
                failures_max: u32::try_from(env.number(&AUTH_MAX_FAILURES)).unwrap_or(u32::MAX),
                window: Seconds::new(env.number(&AUTH_WINDOW_SECS)),
                lockout: Seconds::new(env.number(&AUTH_LOCKOUT_SECS)),
                entries_max: LOCKOUT_CLIENTS_MAX,
            },
        }
    }

    pub(super) fn behind_proxy(&self) -> bool {
        self.proxies != ProxyTrust::Nobody
    }
}

/// The error quotes the invalid entry, truncated if necessary.
fn parse_addresses(text: &str) -> Result<Allowlist, String> {
    Allowlist::parse(text).map_err(|error| match error {
        AllowlistError::Malformed { entry } => {
            format!("{} is neither an IP address nor a network in CIDR notation", quote(&entry))
        }
        error => error.to_string(),
    })
}

fn read_proxies(env: &mut Environment) -> ProxyTrust {
    let trust = env.flag(&TRUST_PROXY);
    let proxies = env.parse(&TRUSTED_PROXIES, parse_addresses);
    match (trust, proxies) {
        (true, Some(proxies)) => ProxyTrust::Proxies(proxies),
        (true, None) => {
            env.warn(Warning::EveryPeerIsProxy);
            ProxyTrust::Peer
        }
        (false, Some(_)) => {
            env.warn(Warning::ProxiesWithoutTrust);
            ProxyTrust::Nobody
        }
        (false, None) => ProxyTrust::Nobody,
    }
}

/// Rejects at startup any token that a client could not send in a header.
fn read_bootstrap_token(env: &mut Environment) -> Option<SecretText> {
    let token = env.secret(&BOOTSTRAP_TOKEN)?;
    let bytes = token.expose().len();
    if !token.expose().bytes().all(|byte| byte.is_ascii_graphic()) {
        env.reject(&BOOTSTRAP_TOKEN, "must contain only printable ASCII characters without spaces");
    } else if bytes > BOOTSTRAP_TOKEN_BYTES_MAX {
        env.reject(&BOOTSTRAP_TOKEN, format!("is longer than {BOOTSTRAP_TOKEN_BYTES_MAX} bytes"));
    } else if bytes < BOOTSTRAP_TOKEN_BYTES_RECOMMENDED {
        env.warn(Warning::ShortBootstrapToken { bytes });
    }
    Some(token)
}
