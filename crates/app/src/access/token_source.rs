//! Decides whom the requests of a token are recorded under, so that the record has no row for a single login.

use hyperion_vault_core::auth::{AuthMethod, AuthName, ClusterSetting, SettingKind};
use hyperion_vault_core::identity::{AccountId, Identity};
use hyperion_vault_core::service_token::{TokenGrant, TokenSource};
use hyperion_vault_core::state::table::cluster_settings;
use hyperion_vault_core::state::{Authenticated, Bearer, Rows, StateFault, login_mount, login_role};
use sha2::{Digest, Sha256};

use crate::access::identity::SsoUser;
use crate::state::grants::GrantVerifier;

/// Returns `None` if an audit record's actor and entity say it all.
pub(crate) fn of_token(
    rows: &dyn Rows,
    grants: &GrantVerifier,
    found: &Authenticated,
    entity: Option<&Identity>,
) -> Result<Option<TokenSource>, StateFault> {
    Ok(match found.ancestors.last().unwrap_or(&found.bearer) {
        Bearer::Service(root) if root.grant.is_login => of_login(rows, grants, &root.grant, entity)?
            .filter(|source| !matches!(source, TokenSource::PersonalRole(_))),
        _ if found.ancestors.is_empty() && entity.is_none() => None,
        Bearer::Named(root) => Some(TokenSource::Token(root.name.to_string())),
        Bearer::Service(root) => Some(TokenSource::Token(root.grant.accessor.to_string())),
    })
}

/// These tie an entity to its person even after it was deleted and they were renamed.
pub(crate) fn accounts_of(entity: &Identity) -> Vec<String> {
    entity.aliases.iter().filter_map(|alias| Some(account_hash(&alias.account.as_ref()?.id))).collect()
}

pub fn account_hash(id: &AccountId) -> String {
    hex::encode(Sha256::digest(id.as_str()))
}

/// In doubt, a login is that of a person.
pub(crate) fn of_login(
    rows: &dyn Rows,
    grants: &GrantVerifier,
    grant: &TokenGrant,
    entity: Option<&Identity>,
) -> Result<Option<TokenSource>, StateFault> {
    if let Some(accessor) = grant.secret_id {
        return Ok(Some(TokenSource::SecretId(accessor.to_string())));
    }
    let Some(path) = login_mount(grant) else { return Ok(None) };
    let stored = cluster_settings::get(rows, &path, SettingKind::Mount, &AuthName::default())?;
    let Some(ClusterSetting::Mount(mount)) = stored.map(|stored| stored.setting) else { return Ok(None) };
    let Some((_, role)) = login_role(grant, mount.method) else { return Ok(None) };
    of_role(rows, grants, (&path, mount.method), &role, grant.identity.as_str(), entity)
}

pub fn of_role(
    rows: &dyn Rows,
    grants: &GrantVerifier,
    (path, method): (&AuthName, AuthMethod),
    role: &AuthName,
    login: &str,
    entity: Option<&Identity>,
) -> Result<Option<TokenSource>, StateFault> {
    let Some((kind, _)) = method.role_kind() else { return Ok(None) };
    let is_machine = match method {
        AuthMethod::Token | AuthMethod::UserPass => return Ok(None),
        AuthMethod::AppRole => true,
        AuthMethod::Certificate => false,
        AuthMethod::Jwt | AuthMethod::Kubernetes | AuthMethod::Named(_) => {
            entity.is_some_and(|entity| entity.expires && entity.aliases.len() <= 1)
                && grants.methods.iter().all(|method| SsoUser::of_login(method, login).is_none())
                && cluster_settings::get(rows, path, kind, role)?
                    .is_some_and(|role| !role.setting.is_for_people())
        }
    };
    let name = format!("{path}/{role}");
    Ok(Some(if is_machine { TokenSource::Role(name) } else { TokenSource::PersonalRole(name) }))
}
