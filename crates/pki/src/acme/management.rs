//! Lets admins inspect and revoke accounts.

use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::{EngineError, Host, Response, Transaction};
use serde_json::json;

use super::account::{Account, AccountStatus};
use super::store::rfc3339;
use super::usage::Owner;

pub(super) fn read(host: &dyn Host, id: &str) -> Result<Response, EngineError> {
    let (account, _) = Account::load(host, id)?.ok_or(EngineError::NotFound)?;
    let (created_by, binding) = match &account.owner {
        Owner::Address(address) => (address, None),
        Owner::Binding(id) => (&account.requester.name, Some(id)),
    };
    Response::json(&json!({
        "key_id": id,
        "status": account.status,
        "contacts": account.contacts,
        "directory": format!("{}/directory", account.directory),
        "created_by": created_by,
        "created_time": rfc3339(account.created_at),
        "expiration_time": account.expires_at.map(rfc3339),
        "eab_id": binding,
    }))
}

pub(super) async fn set_status(
    host: &dyn Host,
    id: &str,
    fields: &Fields<'_>,
) -> Result<Response, EngineError> {
    let (mut account, revision) = Account::load(host, id)?.ok_or(EngineError::NotFound)?;
    if account.status == AccountStatus::Deactivated {
        return Err(EngineError::invalid("the client has deactivated this account, which is final"));
    }
    account.status = match fields.text("status")?.as_deref() {
        Some("valid") => AccountStatus::Valid,
        Some("revoked") => AccountStatus::Revoked,
        _ => return Err(EngineError::invalid("status must be valid or revoked")),
    };
    host.commit(account.put(Transaction::default(), Some(revision))?).await.map(|_| Response::empty())
}
