//! Keeps a vault's former private CA off SSH servers, whose `curl` gets the certificate of the present issuer.

use std::time::Duration;

use hyperion_vault_outbound::{Client, Settings, Trusted};
use hyperion_vault_trust::parse_certificates;

use crate::admin::setup::is_vault_ca;
use crate::http_status::NOT_FOUND;
use crate::output::report_error;

const ASK_TIMEOUT: Duration = Duration::from_secs(5);
const FORMER_CA: &str = "warning: you still verify the vault with its former private CA, which is left out of these files. \
    Servers must trust the present issuer, at a name that it certifies (see --vault-url). Put its CA in \
    /etc/ssh/vault-ca.pem, or delete that file to use the system's CAs";

/// Returns the caller's `authorities`, or nothing if the vault has moved from them to another issuer.
pub(super) async fn for_servers(authorities: String, addresses: &[String]) -> anyhow::Result<String> {
    if !is_vault_ca(authorities.as_bytes()) {
        return Ok(authorities);
    }
    let trusted = Trusted::Only(parse_certificates(authorities.as_bytes())?);
    let client = Client::new(Settings { trusted, ..Settings::new(Some(ASK_TIMEOUT)) });
    for address in addresses.iter().filter(|address| address.starts_with("https://")) {
        // A vault offers its CA only while that is its issuer. This needs no token.
        let url = format!("{}/ui/ca.crt", address.trim_end_matches('/'));
        let Ok(Ok(response)) = client.lend(&url, |http| http.get(url.as_str()).send()).await else {
            continue;
        };
        if response.status().as_u16() == NOT_FOUND {
            report_error(FORMER_CA);
            return Ok(String::new());
        }
        break;
    }
    Ok(authorities)
}
