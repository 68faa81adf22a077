//! Gets the token of a managed identity from the instance metadata service.

use hyperion_vault_core::urlencoded::encode;
use hyperion_vault_outbound::{Reply, is_refusal};
use reqwest::Method;

use super::{ClientId, Endpoint, Failure, Source};
use crate::{CredentialError, ask, excerpt};

/// The service gives these while it is being updated.
const TRANSIENT_STATUSES: [u16; 2] = [404, 410];

pub(super) async fn fetch(
    source: &Source,
    endpoint: &Endpoint,
    client_id: Option<&ClientId>,
) -> Result<Reply, CredentialError> {
    let mut fields = vec![("api-version", "2018-02-01"), ("resource", source.audience.as_str())];
    fields.extend(client_id.map(|id| ("client_id", id.0.as_str())));
    let url = format!("{}/metadata/identity/oauth2/token?{}", endpoint.0, *encode(&fields));
    let request = source.client.request(Method::GET, &url).map(|request| request.header("Metadata", "true"));
    let name = format!(
        "Azure's metadata service at {}, which is used without AZURE_FEDERATED_TOKEN_FILE or \
         VAULT_AZURE_CLIENT_SECRET_FILE",
        endpoint.0
    );
    let reply = ask(&source.client, &name, request).await?;
    let status = reply.status;
    if status == 200 {
        return Ok(reply);
    }
    let detail = format!(
        "Azure's metadata service gave no token for {} ({status}: {})",
        source.identity,
        excerpt(&Failure::of(&reply).error_description)
    );
    if !is_refusal(status) || TRANSIENT_STATUSES.contains(&status) {
        return Err(CredentialError::Unavailable(detail));
    }
    // All causes share one error code.
    let advice = match client_id {
        Some(_) => {
            "AZURE_CLIENT_ID must be the client ID, not the object (principal) ID, of an identity that is assigned \
             to this machine; an application or a workload identity also needs VAULT_AZURE_CLIENT_SECRET_FILE or \
             AZURE_FEDERATED_TOKEN_FILE"
        }
        None => "assign an identity to this machine; if it has several, choose one with AZURE_CLIENT_ID",
    };
    Err(CredentialError::Refused(format!("{detail}; {advice}")))
}
