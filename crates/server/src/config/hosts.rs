//! Allowed host names of the API.

use std::net::IpAddr;

use hyperion_vault_http::listen::Listen;
use hyperion_vault_pipeline::AllowedHosts;

use super::environment::Environment;
use super::error::quote;
use super::listen::is_loopback;
use super::settings_table::ALLOWED_HOSTS;

/// Longest DNS name, in bytes (RFC 1035, section 2.3.4).
const NAME_BYTES_MAX: usize = 253;

/// Without an explicit list, names are enforced for every client only on a loopback listener with no proxy. This node
/// cannot know the names that remote clients or proxies use.
pub(super) fn read_hosts(env: &mut Environment, listen: &Listen, behind_proxy: bool) -> AllowedHosts {
    let configured = env.parse(&ALLOWED_HOSTS, parse_names);
    let are_enforced = configured.is_some() || (is_loopback(listen) && !behind_proxy);
    let mut names = configured.unwrap_or_default();
    if let Listen::Address { host, .. } = listen
        && host.parse::<IpAddr>().is_err()
    {
        names.push(host.to_ascii_lowercase());
    }
    AllowedHosts { names, are_enforced }
}

fn parse_names(text: &str) -> Result<Vec<String>, String> {
    let entries = text.split(',').map(str::trim).filter(|entry| !entry.is_empty());
    entries
        .map(|entry| parse_name(entry).ok_or_else(|| format!("{} is not a valid DNS name", quote(entry))))
        .collect()
}

fn parse_name(entry: &str) -> Option<String> {
    let name = entry.strip_suffix('.').unwrap_or(entry);
    let is_label = |label: &str| {
        !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    let is_name =
        name.len() <= NAME_BYTES_MAX && name.strip_prefix("*.").unwrap_or(name).split('.').all(is_label);
    is_name.then(|| name.to_ascii_lowercase())
}
