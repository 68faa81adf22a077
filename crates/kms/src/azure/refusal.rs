//! Explains why Key Vault or Managed HSM has refused a call.

use hyperion_vault_cloud::excerpt;
use hyperion_vault_outbound::Reply;
use serde::Deserialize;

use super::client::Call;

#[derive(Default, Deserialize)]
struct Response {
    error: Failure,
}

/// `KeyVaultError` in the API description.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Failure {
    code: Option<String>,
    message: Option<String>,
    innererror: Option<Box<Failure>>,
}

/// Returns the cause and the next step, followed by the service's own words. `url` is the key or one of its versions.
pub(super) fn explain(reply: &Reply, call: Call, url: &str, identity: &str) -> String {
    let failure = serde_json::from_slice::<Response>(&reply.body).unwrap_or_default().error;
    let code = failure.innererror.and_then(|inner| inner.code).or(failure.code).unwrap_or_default();
    let operation = call.permission();
    let cause = match (reply.status, code.as_str()) {
        (401, _) => format!(
            "{url} does not accept the token of {identity}; check that the identity and the vault are in the same tenant"
        ),
        (_, "ForbiddenByFirewall" | "ForbiddenByConnection") => format!(
            "the network rules of the vault refuse this machine's calls to {url}; allow its address or subnet, or use \
             the private endpoint"
        ),
        (_, "KeyDisabled") => match call {
            Call::GetNewest => {
                format!("the newest version of {url} is disabled; enable it, or rotate the key")
            }
            Call::Get | Call::List | Call::Sign | Call::Unwrap => {
                format!("the key version {url} is disabled; enable it")
            }
        },
        (_, "KeyExpired") => format!("the key version {url} has expired; rotate the key"),
        (_, "KeyNotYetValid") => {
            format!(
                "the key version {url} is not active yet, and no other active version is known; change its activation \
                 date, or grant the permission list"
            )
        }
        (_, "KeyOperationForbidden") => format!(
            "the key version {url} does not permit the operation {operation}; check its permitted operations and its dates"
        ),
        (403, "ForbiddenByRbac" | "ForbiddenByPolicy" | "AccessDenied") => {
            format!("{identity} lacks the permission {operation} on {url}; grant {}", grant(call, &code))
        }
        // Azure publishes no complete list of codes, and refuses with this status for the state of a key too.
        (403, _) => format!(
            "{identity} was refused the operation {operation} on {url}; check that the version is enabled and within \
             its dates, and if the permission is missing, grant {}",
            grant(call, &code)
        ),
        (404, _) | (_, "ObjectIsDeletedButRecoverable") => format!(
            "{url} does not exist; check the name, or recover a deleted key with `az keyvault key recover`. A new key \
             of the same name cannot replace it"
        ),
        _ => format!("the operation {operation} on {url} failed"),
    };
    let message = failure.message.unwrap_or_default();
    format!("{cause} ({})", excerpt(&format!("{} {code}: {message}", reply.status)))
}

fn grant(call: Call, code: &str) -> String {
    let action = match call {
        Call::GetNewest | Call::Get | Call::List => "read",
        Call::Sign => "sign/action",
        Call::Unwrap => "unwrap/action",
    };
    let role = format!("Microsoft.KeyVault/vaults/keys/{action}, which the role Key Vault Crypto User has");
    match code {
        "ForbiddenByRbac" => role,
        "ForbiddenByPolicy" => "it in the vault's access policy".to_owned(),
        _ => format!("it in an access policy, as {role}, or with the role Managed HSM Crypto User"),
    }
}
