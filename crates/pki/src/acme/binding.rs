//! Keys for external account binding (RFC 8555, section 7.3.4). Each admits one account to one directory.

use std::collections::BTreeMap;

use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::{
    EngineError, Exposure, Host, PAGE_ROWS_MAX, Requester, Response, Revision, Transaction,
};
use serde::{Deserialize, Serialize};
use serde_json::json;
use zeroize::Zeroizing;

use super::account::{Account, AccountStatus};
use super::directory::path_of;
use super::jws::{Jwk, Jws, encode};
use super::problem::{Failure, Kind};
use super::store::{self, BINDINGS, MacKey, rfc3339};
use super::usage::Owner;
use crate::role::Role;

const LISTED_MAX: usize = 100_000;

#[derive(Serialize, Deserialize)]
struct Binding {
    /// `None` once used or deleted. The row stays, because a restore would otherwise bring the key back.
    key: Option<MacKey>,
    account: Option<String>,
    directory: String,
    creator: Requester,
    created_at: u64,
}

#[derive(Serialize)]
struct Description<'a> {
    id: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<&'a str>,
    key_type: &'static str,
    acme_directory: String,
    created_on: String,
    created_by: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    account: Option<&'a str>,
}

impl Binding {
    /// Returns `None` for a deleted key.
    fn load(host: &dyn Host, id: &str) -> Result<Option<(Binding, Revision)>, EngineError> {
        let found = store::load_by_id::<Binding>(host, &BINDINGS, id)?;
        Ok(found.filter(|(binding, _)| binding.key.is_some() || binding.account.is_some()))
    }

    fn describe<'a>(&'a self, id: &'a str) -> Description<'a> {
        Description {
            id,
            key: None,
            key_type: "hs",
            acme_directory: format!("{}/directory", self.directory),
            created_on: rfc3339(self.created_at),
            created_by: &self.creator.name,
            account: self.account.as_deref(),
        }
    }
}

pub(super) async fn create(host: &dyn Host, role: &str) -> Result<Response, EngineError> {
    if !role.is_empty() && Role::load(host, role)?.is_none() {
        return Err(EngineError::missing(format!("unknown role: {role}")));
    }
    let id = store::random_id(host);
    let key = MacKey::generate(host);
    let encoded = Zeroizing::new(encode(key.expose()));
    let binding = Binding {
        key: Some(key),
        account: None,
        directory: path_of(role),
        creator: Requester::of(host),
        created_at: store::now(host),
    };
    host.audit_name(&id).await;
    host.commit(Transaction::default().put(&BINDINGS, &id, None, &binding, None)?).await?;
    Response::json(&Description { key: Some(encoded.as_str()), ..binding.describe(&id) })
}

pub(super) fn read(host: &dyn Host, id: &str) -> Result<Response, EngineError> {
    Response::json(&Binding::load(host, id)?.ok_or(EngineError::NotFound)?.0.describe(id))
}

/// Lists the unused keys.
pub(super) fn list(host: &dyn Host, fields: &Fields<'_>) -> Result<Response, EngineError> {
    let requested = fields.number("limit")?.and_then(|limit| usize::try_from(limit).ok());
    let limit = requested.filter(|limit| *limit > 0).unwrap_or(LISTED_MAX).min(LISTED_MAX);
    let mut after = fields.text("after")?.filter(|after| !after.is_empty());
    let mut unused = BTreeMap::new();
    while unused.len() < limit {
        let page = host.list(&BINDINGS, "", after.as_deref(), PAGE_ROWS_MAX.min(limit - unused.len()))?;
        let Some(last) = page.last() else { break };
        after = Some(last.clone());
        for id in page {
            if let Some((binding, _)) = Binding::load(host, &id)?.filter(|(binding, _)| binding.key.is_some())
            {
                unused.insert(id.clone(), json!(binding.describe(&id)));
            }
        }
    }
    if unused.is_empty() {
        return Err(EngineError::NotFound);
    }
    Response::json(&json!({"keys": unused.keys().collect::<Vec<_>>(), "key_info": unused}))
}

pub(super) async fn delete(host: &dyn Host, id: &str) -> Result<Response, EngineError> {
    let Some((mut binding, revision)) = Binding::load(host, id)? else { return Ok(Response::empty()) };
    if let Some(account) = &binding.account {
        return Ok(Response::empty().with_warning(format!(
            "the key was already used: revoke its account at acme/mgmt/account/keyid/{account}"
        )));
    }
    binding.key = None;
    host.commit(Transaction::default().put(&BINDINGS, id, Some(revision), &binding, None)?).await?;
    Ok(Response::empty())
}

/// Verifies the binding of a new account, and begins the transaction that uses up its key.
pub(super) fn bind(host: &dyn Host, proof: &Jws, account: &mut Account) -> Result<Transaction, Failure> {
    let id = proof.header.kid.as_deref().unwrap_or_default();
    let found = Binding::load(host, id)?
        .filter(|(binding, _)| binding.key.as_ref().is_some_and(|key| proof.has_mac_of(key)));
    let (mut binding, revision) = found
        .ok_or_else(|| Kind::Unauthorized.because("the binding key is unknown, wrong or already used"))?;
    if binding.directory != account.directory {
        return Err(
            Kind::Unauthorized.because(format!("the binding key is for {}/directory", binding.directory))
        );
    }
    if proof.payload::<Jwk>()? != account.key {
        return Err(Kind::Unauthorized.because("the binding is for another account key"));
    }
    (binding.key, binding.account) = (None, Some(account.id.clone()));
    let transaction = Transaction::default().put(&BINDINGS, id, Some(revision), &binding, None)?;
    (account.owner, account.requester, account.expires_at) =
        (Owner::Binding(id.to_owned()), binding.creator, None);
    Ok(transaction)
}

/// A key matters to offboarding while it is unused or its account is valid.
pub(crate) fn exposure(host: &dyn Host, id: &str) -> Result<Exposure, EngineError> {
    let is_current = match Binding::load(host, id)?.map(|(binding, _)| binding.account) {
        Some(Some(account)) => {
            Account::load(host, &account)?.is_some_and(|(account, _)| account.status == AccountStatus::Valid)
        }
        unused => unused.is_some(),
    };
    Ok(if is_current { Exposure::Current } else { Exposure::Ended })
}
