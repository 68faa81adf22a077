//! Finds the tokens that stem from a person's credentials. The access record has no row for a single login.

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::state::scan::scan_table;
use hyperion_vault_core::service_token::{ServiceToken, TokenGrant};
use hyperion_vault_core::state::{Bearer, Rows, ancestors};

use super::holdings::{Holding, Holdings};
use crate::record::{Credential, Stamp};

/// Adds the tokens of logins with a held credential, and the descendants of held tokens.
pub(super) fn hold(rows: &dyn Rows, holdings: &mut Holdings) -> Result<(), AppError> {
    if holdings.is_empty() {
        return Ok(());
    }
    for token in scan_table::<ServiceToken>(rows) {
        let token = token?;
        let Some(chain) = ancestors(rows, token.grant.parent)? else { continue };
        let inherited = chain.iter().filter_map(|bearer| of_ancestor(bearer, holdings));
        let found =
            inherited.chain(of_login(&token.grant, holdings)).max_by_key(|holding| holding.is_certain);
        if let Some(holding) = found {
            let at = Stamp { time: token.grant.created_at, ..Stamp::default() };
            holdings.hold(Credential::Token(token.grant.accessor.to_string()), Holding { at, ..holding });
        }
    }
    Ok(())
}

fn of_ancestor(bearer: &Bearer, holdings: &Holdings) -> Option<Holding> {
    match bearer {
        Bearer::Named(token) => holdings.of_named(token),
        Bearer::Service(token) => of_login(&token.grant, holdings)
            .or_else(|| holdings.now(&Credential::Token(token.grant.accessor.to_string()))),
    }
}

fn of_login(grant: &TokenGrant, holdings: &Holdings) -> Option<Holding> {
    let (method, name) = grant.identity.as_str().rsplit_once('/').filter(|_| grant.is_login)?;
    if let Some(accessor) = &grant.secret_id {
        let source = Credential::SecretId(accessor.to_string());
        return holdings.now(&source).map(|holding| Holding { source: Some(source), ..holding });
    }
    let candidates = [
        Credential::Setting(format!("/auth/{method}/users/{name}")),
        Credential::Setting(format!("/auth/{method}/role/{name}/role-id")),
        Credential::Login(grant.identity.to_string()),
    ];
    let source = candidates
        .into_iter()
        .find(|source| holdings.could_log_in(source, grant.created_at, grant.created_at))?;
    Some(Holding { at: Stamp::default(), is_certain: false, fingerprint: None, source: Some(source) })
}
