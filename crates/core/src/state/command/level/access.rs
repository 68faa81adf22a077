//! The feature levels of the commands that change roles, policies, tokens and identities.

use super::{FIRST_FEATURE_LEVEL, Level, levels, since};
use crate::access_request::REQUESTS_SINCE;
use crate::auth::SecretIdGrant;
use crate::identity::{
    Alias, CONFIRMED_GROUPS_SINCE, Identity, MANY_ROLES_SINCE, PEOPLE_SINCE, StoredIdentity, TEMPORARY_SINCE,
};
use crate::limits::TOKEN_ROLES_MAX;
use crate::policy::Rule;
use crate::service_token::{ADMISSIONS_SINCE, CHOSEN_IDS_SINCE, TokenGrant};
use crate::state::WHOLE_ENVIRONMENTS_SINCE;
use crate::state::command::{
    AddSecretId, Bootstrap, ChangeIdentities, CreateRole, DeletePolicy, DeleteRole, EndFallback,
    IssueMarkedToken, IssueServiceToken, IssueToken, LoginWithSecretId, OrphanTokens, PutOneTime, PutPolicy,
    RecoverAdmin, RemoveSecretId, RemoveStaleTokens, RenewServiceToken, RevokeServiceToken, RevokeToken,
    SetRules, SweepAccess, TakeOneTime, TouchTokens, UseServiceToken,
};
use crate::state::feature_level::{
    ACCOUNTS_SINCE, IDENTITY_SINCE, KNOWN_TOKENS_SINCE, PERMISSIONS_SINCE, SAFE_DEFAULTS_SINCE,
    SERVICE_TOKENS_SINCE,
};
use crate::state::table::facts::FACTS_SINCE;

levels! {
    CreateRole { name, description, is_admin, mac, rules => rules.level() }
    SetRules { name, mac, created_at, rules => rules.level() }
    Rule { path, action }
    DeleteRole { name }
    PutPolicy { name, text, mac, sealed, allows_slashes }
    DeletePolicy { name }

    IssueToken { name, fingerprint, allowed_ips, expires_at, mac, permissions }
    Bootstrap { fingerprint, mac }
    RevokeToken { name }
    TouchTokens { uses }
    IssueMarkedToken { issue => issue.level() }
    RecoverAdmin(KNOWN_TOKENS_SINCE) { fingerprint, mac }
    RemoveStaleTokens { names }

    IssueServiceToken(SERVICE_TOKENS_SINCE) {
        mac, charge,
        grant => grant.level(),
        entity_change => entity_change.level(),
    }
    TokenGrant(SERVICE_TOKENS_SINCE) {
        accessor, fingerprint, policies, roles, created_at, path, identity, display_name, metadata, is_login,
        is_renewable, expires_at, ttl, explicit_max_ttl, period, uses_max, parent, allowed_ips, token_role,
        max_ttl, groups, unmapped_groups, batch, sealed,
        certificates => since(TokenGrant::CERTIFICATES_SINCE, certificates.is_some()),
        secret_id => since(FACTS_SINCE, secret_id.is_some()),
        has_second_factor => since(ADMISSIONS_SINCE, has_second_factor.is_some()),
        claims => since(ADMISSIONS_SINCE, claims.is_some()),
        chosen_id => since(CHOSEN_IDS_SINCE, chosen_id.is_some()),
        entity => since(IDENTITY_SINCE, entity.is_some()),
    }
    RenewServiceToken { accessor, expires_at, mac }
    RevokeServiceToken(SERVICE_TOKENS_SINCE) {
        accessor,
        keeps_shares => since(SAFE_DEFAULTS_SINCE, keeps_shares.is_some()),
    }
    UseServiceToken(SERVICE_TOKENS_SINCE) { accessor }
    SweepAccess {}
    PutOneTime(SERVICE_TOKENS_SINCE) {
        replaces,
        response => since(SAFE_DEFAULTS_SINCE, response.makers.is_some() || response.secret.is_some()),
    }
    TakeOneTime(SERVICE_TOKENS_SINCE) { fingerprint }
    OrphanTokens { tokens }

    AddSecretId { mount, role, mac, owner, grant => grant.level() }
    SecretIdGrant {
        role, accessor, fingerprint, created_at, metadata, expires_at, uses_max, allowed_ips,
        token_allowed_ips, sealed, requested_ttl,
    }
    RemoveSecretId { role, accessor }
    LoginWithSecretId(SERVICE_TOKENS_SINCE) { mount, role, role_id, accessor, issue => issue.level() }
    EndFallback { entry }

    ChangeIdentities(IDENTITY_SINCE) { old, new => new.level() }
    StoredIdentity(IDENTITY_SINCE) { mac, identity => identity.level() }
    Identity(IDENTITY_SINCE) {
        kind, id, name, metadata, policies, groups, created_at, updated_at, revision, is_disabled, expires,
        merged, is_external, sealed,
        aliases => aliases.level(),
        roles => since(PERMISSIONS_SINCE, roles.is_some())
            .max(since(MANY_ROLES_SINCE, roles.as_ref().is_some_and(|roles| roles.len() > TOKEN_ROLES_MAX))),
        factors => since(PERMISSIONS_SINCE, factors.is_some()),
        is_paused => since(PEOPLE_SINCE, is_paused.is_some()),
        distinct_from => since(PEOPLE_SINCE, distinct_from.is_some()),
        is_offboarded => since(PEOPLE_SINCE, is_offboarded.is_some()),
        temporary => since(TEMPORARY_SINCE, temporary.is_some()),
        requests => since(REQUESTS_SINCE, requests.is_some()),
        policy_roles => since(WHOLE_ENVIRONMENTS_SINCE, policy_roles.is_some()),
    }
    Alias(IDENTITY_SINCE) {
        id, mount_accessor, name, metadata, custom_metadata, created_at, updated_at, merged_from,
        mapped_groups, certificate_role,
        account => since(ACCOUNTS_SINCE, account.is_some())
            .max(since(PEOPLE_SINCE, account.as_ref().is_some_and(|account| account.names.is_some()))),
        reported_groups => since(ACCOUNTS_SINCE, reported_groups.is_some()),
        user_mapping => since(ACCOUNTS_SINCE, user_mapping.is_some()),
        confirmed_at => since(CONFIRMED_GROUPS_SINCE, confirmed_at.is_some()),
        lapsed_groups => since(CONFIRMED_GROUPS_SINCE, lapsed_groups.is_some()),
    }
}
