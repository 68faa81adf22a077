//! The routing table of the Vault API. Routes below auth method mounts are resolved in `auth.rs`.

use std::borrow::Cow;

use hyperion_vault_audit::Action;
use hyperion_vault_core::mount::{BUILT_IN_MOUNT, CUBBYHOLE_MOUNT, KvVersion, Mount, MountId};
pub use hyperion_vault_engine::Verb;
use hyperion_vault_engine::{self as engine, Effect};
use hyperion_vault_pipeline::{Admission, Freshness, Route};

use self::Verb::{Delete, List, Patch, Read, Write};
use crate::intent::Intent;
use crate::kv::scan;
use crate::operation::Operation;
use crate::operation::Operation as O;
use crate::{auth, help};

pub(crate) const fn method_of(verb: Verb) -> &'static str {
    match verb {
        Read => "GET",
        List => "LIST",
        Write => "POST",
        Patch => "PATCH",
        Delete => "DELETE",
    }
}

/// The authorization that a route requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// A public status endpoint.
    Probe,
    /// Needs no client token, because the request has other credentials or the response is public.
    Open,
    /// Requires the verb's capability on the path.
    Policy,
    /// Requires `sudo` in addition to the verb's capability.
    Sudo,
    /// Requires `create` or `update`, depending on whether the resource exists.
    Upsert,
    /// The handler authorizes the request, for example with a permit for a secret.
    Handler,
}

/// The operation and access rule of a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Endpoint {
    pub operation: Operation,
    pub verb: Verb,
    pub access: Access,
    /// `{}` matches one segment, and `{*}` matches one or more.
    pub pattern: &'static str,
    /// The type of the secrets engine that declares the route. The parameter is then the path below its mount.
    pub engine: Option<&'static str>,
}

impl Endpoint {
    /// Returns the request path as policies refer to it, without `/v1/`.
    #[must_use]
    pub fn path(&self, mount: &Mount, parameter: &str) -> String {
        if self.engine.is_some() {
            return [mount.path(), "/", parameter].concat();
        }
        let pattern = self.pattern.strip_prefix(API_PREFIX).unwrap_or(self.pattern);
        let in_mount =
            pattern.strip_prefix(BUILT_IN_MOUNT).or_else(|| pattern.strip_prefix(UNVERSIONED_ROOT));
        let (root, pattern) = in_mount.map_or(("", pattern), |rest| (mount.path(), rest));
        match (pattern.split_once('{'), pattern.split_once('}')) {
            (Some((before, _)), Some((_, after))) => [root, before, parameter, after].concat(),
            _ => [root, pattern].concat(),
        }
    }
}

/// An entry in the routing table.
#[derive(Debug, Clone, Copy)]
pub struct Row {
    pub verb: Verb,
    pub route: Route<Endpoint>,
}

pub(crate) const API_PREFIX: &str = "/v1/";

const fn with_access(verb: Verb, pattern: &'static str, operation: Operation, access: Access) -> Row {
    let admission = match access {
        Access::Probe => Admission::Probe,
        _ => Admission::Token,
    };
    let freshness = match (verb, operation) {
        (_, O::SaveSnapshot) => Freshness::Latest,
        (_, O::HashInput | O::GenerateRandom) => Freshness::Local,
        (Read | List, _) => Freshness::Configurable,
        _ => Freshness::Applied,
    };
    let route = Route {
        endpoint: Endpoint { operation, verb, access, pattern, engine: None },
        name: operation.name(),
        method: method_of(verb),
        path: pattern,
        success: operation.success(),
        freshness,
        admission,
        action: operation.action(),
    };
    Row { verb, route }
}

const fn row(verb: Verb, pattern: &'static str, operation: Operation) -> Row {
    with_access(verb, pattern, operation, Access::Policy)
}

const fn upsert(verb: Verb, pattern: &'static str, operation: Operation) -> Row {
    with_access(verb, pattern, operation, Access::Upsert)
}

pub(crate) const fn handler(verb: Verb, pattern: &'static str, operation: Operation) -> Row {
    with_access(verb, pattern, operation, Access::Handler)
}

const fn open(verb: Verb, pattern: &'static str, operation: Operation) -> Row {
    with_access(verb, pattern, operation, Access::Open)
}

/// Continues a login. Its request ID cannot be guessed, and codes have their own limit.
const fn login_step(verb: Verb, pattern: &'static str, operation: Operation) -> Row {
    let route = open(verb, pattern, operation).route;
    Row { verb, route: Route { admission: Admission::Credentials, freshness: Freshness::Latest, ..route } }
}

const fn probe(verb: Verb, pattern: &'static str, operation: Operation) -> Row {
    with_access(verb, pattern, operation, Access::Probe)
}

const fn sudo(verb: Verb, pattern: &'static str, operation: Operation) -> Row {
    with_access(verb, pattern, operation, Access::Sudo)
}

/// Returns the entry for a route that an engine of type `kind` declares.
pub(crate) fn engine_row(kind: &'static str, declared: &engine::Route) -> Row {
    let access = match declared.access {
        engine::Access::Verb => Access::Policy,
        engine::Access::Sudo => Access::Sudo,
        engine::Access::Upsert(_) => Access::Upsert,
        engine::Access::Public => Access::Open,
    };
    let Row { verb, route } = with_access(declared.verb, declared.pattern, O::CallEngine, access);
    let route = Route {
        endpoint: Endpoint { engine: Some(kind), ..route.endpoint },
        name: declared.action,
        action: Action::engine(declared.action),
        success: match (declared.creates, declared.returns_data) {
            (true, _) => 201,
            (false, true) => 200,
            (false, false) => 204,
        },
        admission: match access {
            Access::Open if declared.may_be_guess() => Admission::Guess,
            Access::Open => Admission::Credentials,
            _ => route.admission,
        },
        freshness: match declared.effect {
            // An answer on demand, such as OCSP's, would vouch for a certificate that may have been revoked.
            Effect::Inspect
                if access == Access::Open && declared.publication != engine::Publication::OnDemand =>
            {
                Freshness::Published
            }
            Effect::Inspect => Freshness::Configurable,
            Effect::Compute => Freshness::Local,
            Effect::Change => Freshness::Applied,
        },
        ..route
    };
    Row { verb, route }
}

/// The routing table. The first match applies. The rows for `secret/` serve every KV version 2 mount.
pub static ROWS: &[Row] = &[
    handler(Read, "/v1/secret/data/{*}", O::ReadData),
    handler(Write, "/v1/secret/data/{*}", O::WriteData),
    handler(Patch, "/v1/secret/data/{*}", O::PatchData),
    handler(Delete, "/v1/secret/data/{*}", O::DeleteLatest),
    handler(Write, "/v1/secret/delete/{*}", O::DeleteVersions),
    handler(Write, "/v1/secret/undelete/{*}", O::UndeleteVersions),
    handler(Write, "/v1/secret/destroy/{*}", O::DestroyVersions),
    handler(List, "/v1/secret/metadata", O::ListSecrets),
    handler(List, "/v1/secret/metadata/{*}", O::ListSecrets),
    handler(Read, "/v1/secret/metadata/{*}", O::ReadMetadata),
    handler(Write, "/v1/secret/metadata/{*}", O::WriteMetadata),
    handler(Patch, "/v1/secret/metadata/{*}", O::PatchMetadata),
    handler(Delete, "/v1/secret/metadata/{*}", O::DeleteSecret),
    handler(Read, "/v1/secret/subkeys/{*}", O::ReadSubkeys),
    row(Read, "/v1/secret/config", O::ReadKvConfig),
    row(Write, "/v1/secret/config", O::WriteKvConfig),
    handler(Read, "/v1/cubbyhole/response", O::ReadWrappedResponse),
    handler(Read, "/v1/cubbyhole/{*}", O::ReadValue),
    handler(Write, "/v1/cubbyhole/{*}", O::WriteValue),
    handler(Delete, "/v1/cubbyhole/{*}", O::DeleteSecret),
    handler(List, "/v1/cubbyhole", O::ListSecrets),
    handler(List, "/v1/cubbyhole/{*}", O::ListSecrets),
    handler(Read, "/v1/sys/resolved/{*}", O::ReadResolved),
    handler(List, "/v1/sys/resolved/{*}", O::ListResolved),
    handler(Read, "/v1/sys/internal/ui/groups", O::ListAllGroups),
    handler(Read, "/v1/sys/internal/ui/mounts", O::ListVisibleMounts),
    handler(Read, "/v1/sys/internal/ui/mounts/{*}", O::ReadMount),
    probe(Read, "/v1/sys/health", O::ReadHealth),
    probe(Read, "/v1/sys/seal-status", O::ReadSealStatus),
    probe(Write, "/v1/sys/unseal", O::Unseal),
    probe(Read, "/v1/sys/leader", O::ReadLeader),
    probe(Read, "/v1/sys/init", O::ReadInit),
    probe(Write, "/v1/sys/init", O::RefuseInit),
    row(Read, "/v1/sys/mounts", O::ListMounts),
    row(Read, "/v1/sys/mounts/{*}/tune", O::ReadTuning),
    row(Write, "/v1/sys/mounts/{*}/tune", O::WriteTuning),
    row(Read, "/v1/sys/mounts/{*}", O::ReadMountEntry),
    row(Write, "/v1/sys/mounts/{*}", O::EnableMount),
    row(Delete, "/v1/sys/mounts/{*}", O::DisableMount),
    sudo(Write, "/v1/sys/remount", O::MoveMount),
    row(Read, "/v1/sys/remount/status/{}", O::ReadMoveStatus),
    row(List, "/v1/sys/deleted-mounts", O::ListDeletedMounts),
    sudo(Write, "/v1/sys/deleted-mounts/{}", O::RecoverMount),
    sudo(Delete, "/v1/sys/deleted-mounts/{}", O::DestroyMount),
    row(Write, "/v1/sys/leases/lookup", O::LookUpLease),
    sudo(List, "/v1/sys/leases/lookup", O::ListLeases),
    sudo(List, "/v1/sys/leases/lookup/{*}", O::ListLeases),
    row(Write, "/v1/sys/leases/renew", O::RenewLease),
    row(Write, "/v1/sys/leases/renew/{*}", O::RenewLease),
    row(Write, "/v1/sys/leases/revoke", O::RevokeLease),
    row(Write, "/v1/sys/leases/revoke/{*}", O::RevokeLease),
    sudo(Write, "/v1/sys/leases/revoke-prefix/{*}", O::RevokeLeasePrefix),
    sudo(Write, "/v1/sys/leases/revoke-force/{*}", O::ForceRevokeLeases),
    row(Read, "/v1/sys/leases/count", O::CountLeases),
    row(Write, "/v1/sys/leases/tidy", O::TidyLeases),
    row(Read, "/v1/sys/leases/status", O::ReadLeaseStatus),
    sudo(Write, "/v1/sys/leases/resume", O::ResumeLeases),
    row(Write, "/v1/sys/renew", O::RenewLease),
    row(Write, "/v1/sys/renew/{*}", O::RenewLease),
    row(Write, "/v1/sys/revoke", O::RevokeLease),
    row(Write, "/v1/sys/revoke/{*}", O::RevokeLease),
    sudo(Write, "/v1/sys/revoke-prefix/{*}", O::RevokeLeasePrefix),
    sudo(Write, "/v1/sys/revoke-force/{*}", O::ForceRevokeLeases),
    row(Read, "/v1/sys/auth", O::ListAuthMethods),
    sudo(Read, "/v1/sys/auth/{*}/tune", O::ReadTuning),
    sudo(Write, "/v1/sys/auth/{*}/tune", O::WriteTuning),
    sudo(Read, "/v1/sys/auth/{*}", O::ReadMountEntry),
    sudo(Write, "/v1/sys/auth/{*}", O::EnableAuthMethod),
    sudo(Delete, "/v1/sys/auth/{*}", O::DisableAuthMethod),
    row(Read, "/v1/sys/storage/raft/configuration", O::ReadPeers),
    row(Read, "/v1/sys/storage/raft/snapshot", O::SaveSnapshot),
    row(Write, "/v1/sys/storage/raft/snapshot", O::RestoreSnapshot),
    row(Write, "/v1/sys/storage/raft/snapshot-force", O::ForceRestoreSnapshot),
    row(Read, "/v1/sys/storage/raft/autopilot/state", O::ReadAutopilot),
    row(Read, "/v1/sys/ha-status", O::ReadMembers),
    row(Read, "/v1/sys/key-status", O::ReadKeyStatus),
    sudo(Write, "/v1/sys/step-down", O::StepDown),
    row(Write, "/v1/sys/tools/hash", O::HashInput),
    row(Write, "/v1/sys/tools/hash/{}", O::HashInput),
    row(Write, "/v1/sys/tools/random", O::GenerateRandom),
    row(Write, "/v1/sys/tools/random/{*}", O::GenerateRandom),
    row(Read, "/v1/sys/metrics", O::ReadMetrics),
    row(Read, "/v1/sys/config/ca-listener", O::ReadCaListener),
    sudo(Read, "/v1/sys/audit", O::ListAuditDevices),
    sudo(Write, "/v1/sys/audit/{*}", O::EnableAuditDevice),
    sudo(Delete, "/v1/sys/audit/{*}", O::DisableAuditDevice),
    row(List, "/v1/sys/policies/password", O::ListPasswordPolicies),
    row(Read, "/v1/sys/policies/password/{}", O::ReadPasswordPolicy),
    row(Write, "/v1/sys/policies/password/{}", O::WritePasswordPolicy),
    row(Delete, "/v1/sys/policies/password/{}", O::DeletePasswordPolicy),
    row(Read, "/v1/sys/policies/password/{}/generate", O::GeneratePassword),
    row(List, "/v1/sys/quotas/rate-limit", O::ListQuotas),
    row(Read, "/v1/sys/quotas/rate-limit/{}", O::ReadQuota),
    row(Write, "/v1/sys/quotas/rate-limit/{}", O::WriteQuota),
    row(Delete, "/v1/sys/quotas/rate-limit/{}", O::DeleteQuota),
    row(Read, "/v1/sys/quotas/config", O::ReadQuotaConfig),
    row(Write, "/v1/sys/quotas/config", O::WriteQuotaConfig),
    row(Write, "/v1/sys/capabilities-self", O::OwnCapabilities),
    row(Write, "/v1/sys/capabilities", O::TokenCapabilities),
    row(Write, "/v1/sys/capabilities-accessor", O::AccessorCapabilities),
    row(Read, "/v1/auth/token/lookup-self", O::LookUpSelf),
    handler(Write, "/v1/auth/token/lookup-self", O::LookUpSelf),
    row(Write, "/v1/auth/token/lookup", O::LookUpToken),
    row(Write, "/v1/auth/token/lookup-accessor", O::LookUpAccessor),
    row(Write, "/v1/auth/token/create", O::CreateToken),
    row(Write, "/v1/auth/token/create-orphan", O::CreateToken),
    row(Write, "/v1/auth/token/create/{}", O::CreateToken),
    row(Write, "/v1/auth/token/renew-self", O::RenewSelf),
    row(Write, "/v1/auth/token/renew", O::RenewToken),
    row(Write, "/v1/auth/token/renew-accessor", O::RenewAccessor),
    handler(Write, "/v1/auth/token/revoke-self", O::RevokeSelf),
    row(Write, "/v1/auth/token/revoke", O::RevokeToken),
    row(Write, "/v1/auth/token/revoke-accessor", O::RevokeAccessor),
    sudo(Write, "/v1/auth/token/revoke-orphan", O::RevokeOrphan),
    row(Write, "/v1/auth/token/tidy", O::TidyTokens),
    sudo(List, "/v1/auth/token/accessors", O::ListAccessors),
    row(List, "/v1/auth/token/roles", O::ListTokenRoles),
    row(Read, "/v1/auth/token/roles/{}", O::ReadTokenRole),
    upsert(Write, "/v1/auth/token/roles/{}", O::WriteTokenRole),
    row(Delete, "/v1/auth/token/roles/{}", O::DeleteTokenRole),
    row(List, "/v1/sys/policies/acl", O::ListPolicies),
    row(Read, "/v1/sys/policies/acl/{*}", O::ReadPolicy),
    row(Write, "/v1/sys/policies/acl/{*}", O::WritePolicy),
    row(Delete, "/v1/sys/policies/acl/{*}", O::DeletePolicy),
    row(Read, "/v1/sys/policy", O::ListLegacyPolicies),
    row(List, "/v1/sys/policy", O::ListLegacyPolicies),
    row(Read, "/v1/sys/policy/{*}", O::ReadLegacyPolicy),
    row(Write, "/v1/sys/policy/{*}", O::WritePolicy),
    row(Delete, "/v1/sys/policy/{*}", O::DeletePolicy),
    row(Write, "/v1/identity/entity", O::WriteIdentity),
    row(List, "/v1/identity/entity/id", O::ListIdentities),
    row(Read, "/v1/identity/entity/id/{}", O::ReadIdentity),
    row(Write, "/v1/identity/entity/id/{}", O::WriteIdentity),
    row(Delete, "/v1/identity/entity/id/{}", O::DeleteIdentity),
    row(List, "/v1/identity/entity/name", O::ListIdentities),
    row(Read, "/v1/identity/entity/name/{*}", O::ReadIdentity),
    row(Write, "/v1/identity/entity/name/{*}", O::WriteIdentity),
    row(Delete, "/v1/identity/entity/name/{*}", O::DeleteIdentity),
    row(Write, "/v1/identity/entity-alias", O::WriteAlias),
    row(List, "/v1/identity/entity-alias/id", O::ListAliases),
    row(Read, "/v1/identity/entity-alias/id/{}", O::ReadAlias),
    row(Write, "/v1/identity/entity-alias/id/{}", O::WriteAlias),
    row(Delete, "/v1/identity/entity-alias/id/{}", O::DeleteAlias),
    row(Write, "/v1/identity/lookup/entity", O::LookUpIdentity),
    row(Write, "/v1/identity/group", O::WriteIdentity),
    row(List, "/v1/identity/group/id", O::ListIdentities),
    row(Read, "/v1/identity/group/id/{}", O::ReadIdentity),
    row(Write, "/v1/identity/group/id/{}", O::WriteIdentity),
    row(Delete, "/v1/identity/group/id/{}", O::DeleteIdentity),
    row(List, "/v1/identity/group/name", O::ListIdentities),
    row(Read, "/v1/identity/group/name/{*}", O::ReadIdentity),
    row(Write, "/v1/identity/group/name/{*}", O::WriteIdentity),
    row(Delete, "/v1/identity/group/name/{*}", O::DeleteIdentity),
    row(Write, "/v1/identity/group-alias", O::WriteAlias),
    row(List, "/v1/identity/group-alias/id", O::ListAliases),
    row(Read, "/v1/identity/group-alias/id/{}", O::ReadAlias),
    row(Write, "/v1/identity/group-alias/id/{}", O::WriteAlias),
    row(Delete, "/v1/identity/group-alias/id/{}", O::DeleteAlias),
    row(Write, "/v1/identity/lookup/group", O::LookUpIdentity),
    row(Write, "/v1/identity/entity/batch-delete", O::DeleteEntities),
    row(Write, "/v1/identity/entity/merge", O::MergeEntities),
    row(List, "/v1/identity/mfa/method", O::ListMfaMethods),
    row(List, "/v1/identity/mfa/method/totp", O::ListMfaMethods),
    row(Write, "/v1/identity/mfa/method/totp", O::CreateMfaMethod),
    row(Read, "/v1/identity/mfa/method/{}", O::ReadMfaMethod),
    row(Write, "/v1/identity/mfa/method/totp/generate", O::GenerateOwnFactor),
    row(Write, "/v1/identity/mfa/method/totp/admin-generate", O::GenerateFactor),
    row(Write, "/v1/identity/mfa/method/totp/admin-destroy", O::DestroyFactor),
    login_step(Write, "/v1/identity/mfa/method/totp/self-enroll", O::SelfEnroll),
    row(Read, "/v1/identity/mfa/method/totp/{}", O::ReadMfaMethod),
    row(Write, "/v1/identity/mfa/method/totp/{}", O::WriteMfaMethod),
    row(Delete, "/v1/identity/mfa/method/totp/{}", O::DeleteMfaMethod),
    row(List, "/v1/identity/mfa/login-enforcement", O::ListMfaEnforcements),
    row(Read, "/v1/identity/mfa/login-enforcement/{}", O::ReadMfaEnforcement),
    row(Write, "/v1/identity/mfa/login-enforcement/{}", O::WriteMfaEnforcement),
    row(Delete, "/v1/identity/mfa/login-enforcement/{}", O::DeleteMfaEnforcement),
    handler(Read, "/v1/identity/mfa/self", O::ReadOwnFactors),
    handler(Write, "/v1/identity/mfa/self/replace", O::ReplaceOwnFactor),
    login_step(Write, "/v1/sys/mfa/validate", O::ValidateMfa),
    row(Write, "/v1/sys/wrapping/wrap", O::Wrap),
    open(Write, "/v1/sys/wrapping/unwrap", O::Unwrap),
    open(Write, "/v1/sys/wrapping/lookup", O::LookUpWrapping),
    open(Read, "/v1/sys/wrapping/lookup", O::LookUpWrapping),
    row(Write, "/v1/sys/wrapping/rewrap", O::Rewrap),
];

/// Stands for the mount in [`UNVERSIONED_ROWS`].
const UNVERSIONED_ROOT: &str = "KV_V1";

/// The routing table of a KV version 1 mount.
pub(crate) static UNVERSIONED_ROWS: &[Row] = &[
    handler(Read, "/v1/KV_V1/{*}", O::ReadValue),
    handler(Write, "/v1/KV_V1/{*}", O::WriteValue),
    handler(Delete, "/v1/KV_V1/{*}", O::DeleteSecret),
    handler(List, "/v1/KV_V1", O::ListSecrets),
    handler(List, "/v1/KV_V1/{*}", O::ListSecrets),
];

/// Fallback routes. Only an authenticated caller can distinguish an unknown path from an unsupported method.
pub(crate) static NO_SUCH_PATH: Row = handler(Read, "/v1/{*}", O::RefusePath);
static UNSUPPORTED_METHOD: Row = handler(Read, "/v1/{*}", O::RefuseVerb);
static NOT_A_RESOLVED_READ: Row = handler(Read, "/v1/sys/resolved/{*}", O::RefuseResolved);

/// Requests for help, on any path. Only the help of a path that needs no token is public.
pub(crate) static HELP: Row = handler(Read, "/v1/{*}", O::ReadHelp);
pub(crate) static PUBLIC_HELP: Row = {
    let route = open(Read, "/v1/{*}", O::ReadHelp).route;
    Row { verb: Read, route: Route { admission: Admission::Credentials, ..route } }
};

/// The part of the mount table that applies to a request.
#[derive(Debug, Clone)]
pub enum Mounted {
    /// The path is outside every additional mount and nested auth method.
    Nowhere,
    Kv(Mount),
    /// A secrets engine, with the routes that it declares and their entries.
    Engine(Mount, &'static [(engine::Route, Row)]),
    /// An auth method whose path has this many segments.
    Auth(usize),
}

impl Mounted {
    pub(crate) fn is_versioned_kv(&self) -> bool {
        matches!(self, Mounted::Kv(mount) if table_of(mount).1 == BUILT_IN_MOUNT)
    }
}

/// Returns the route of a request and its path parameter, which is empty if the route has none. `path` is already decoded.
pub(crate) fn resolve(intent: Intent, path: &str, mounted: &Mounted) -> (&'static Row, String) {
    let verb = match intent {
        Intent::Help => return help::resolve(path, mounted),
        Intent::Scan => return scan::resolve(path, mounted),
        Intent::Perform(verb) => Some(verb),
        Intent::Head => Some(Read),
        Intent::Unsupported => None,
    };
    let is_head = intent == Intent::Head;
    let trimmed = path.trim_end_matches('/');
    let depth = if let Mounted::Auth(depth) = mounted { *depth } else { 1 };
    if let Some(resolve_operation) = auth::resolve(verb.filter(|_| !is_head), trimmed, depth) {
        return resolve_operation;
    }
    let (rows, listed_path) = match mounted {
        Mounted::Kv(mount) => {
            let (rows, root) = table_of(mount);
            let rest = trimmed.get(API_PREFIX.len() + mount.path().len()..).unwrap_or_default();
            (rows, Cow::from([API_PREFIX, root, rest].concat()))
        }
        Mounted::Engine(mount, routes) => {
            return resolve_in_engine(verb, is_head, trimmed, mount, routes);
        }
        _ => (ROWS, trimmed.into()),
    };
    let mut is_known = false;
    for row in rows {
        let Some(parameter) = match_pattern(row.route.path, &listed_path) else { continue };
        let has_method = !is_head || row.route.is_probe();
        if verb == Some(row.verb) && has_method {
            return (row, parameter.to_owned());
        }
        is_known = true;
    }
    if let Some(parameter) = match_pattern(NOT_A_RESOLVED_READ.route.path, trimmed) {
        return (&NOT_A_RESOLVED_READ, parameter.to_owned());
    }
    let fallback = if is_known { &UNSUPPORTED_METHOD } else { &NO_SUCH_PATH };
    (fallback, path.strip_prefix(API_PREFIX).unwrap_or(path).to_owned())
}

fn resolve_in_engine(
    verb: Option<Verb>,
    is_head: bool,
    path: &str,
    mount: &Mount,
    routes: &'static [(engine::Route, Row)],
) -> (&'static Row, String) {
    let rest = path.get(API_PREFIX.len() + mount.path().len() + 1..).unwrap_or_default();
    let matches = |declared: &engine::Route| declared.parameters(rest).is_some();
    if let Some((declared, row)) =
        routes.iter().find(|(declared, _)| Some(declared.verb) == verb && matches(declared))
        && (!is_head || declared.access == engine::Access::Public)
    {
        return (row, rest.to_owned());
    }
    let is_known = routes.iter().any(|(declared, _)| matches(declared));
    let fallback = if is_known { &UNSUPPORTED_METHOD } else { &NO_SUCH_PATH };
    (fallback, path.strip_prefix(API_PREFIX).unwrap_or(path).to_owned())
}

/// Returns the table for a KV mount, and the path that stands for the mount in that table.
pub(crate) fn table_of(mount: &Mount) -> (&'static [Row], &'static str) {
    match (mount.id(), mount.version()) {
        (Some(MountId::Cubbyhole(_)), _) => (ROWS, CUBBYHOLE_MOUNT),
        (_, KvVersion::V1) => (UNVERSIONED_ROWS, UNVERSIONED_ROOT),
        (_, KvVersion::V2) => (ROWS, BUILT_IN_MOUNT),
    }
}

/// Returns the path parameter if `path` matches `pattern`.
pub(crate) fn match_pattern<'a>(pattern: &str, path: &'a str) -> Option<&'a str> {
    let Some((before, after)) = pattern.split_once('{') else {
        return (pattern == path).then_some("");
    };
    let (kind, after) = after.split_once('}')?;
    let parameter = path.strip_prefix(before)?.strip_suffix(after)?;
    (!parameter.is_empty() && (kind == "*" || !parameter.contains('/'))).then_some(parameter)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve_operation(method: &str, is_list: bool, path: &str) -> (Operation, String) {
        let intent = Intent::of(method, if is_list { "list=true" } else { "" });
        let (row, parameter) = resolve(intent, &format!("/v1/{path}"), &Mounted::Nowhere);
        (row.route.endpoint.operation, parameter)
    }

    #[test]
    fn resolves_operation_and_parameter() {
        for (method, is_list, path, operation, parameter) in [
            ("GET", false, "secret/data/app/db", O::ReadData, "app/db"),
            ("PUT", false, "secret/data/app/db/", O::WriteData, "app/db"),
            ("LIST", false, "secret/metadata", O::ListSecrets, ""),
            ("LIST", false, "secret/metadata/", O::ListSecrets, ""),
            ("GET", true, "secret/metadata/app/", O::ListSecrets, "app"),
            ("GET", false, "secret/metadata/app", O::ReadMetadata, "app"),
            ("POST", false, "auth/token/create", O::CreateToken, ""),
            ("POST", false, "auth/token/create/ci", O::CreateToken, "ci"),
            ("GET", false, "sys/mounts/secret/tune", O::ReadTuning, "secret"),
            ("HEAD", false, "sys/health", O::ReadHealth, ""),
            ("GET", false, "sys/internal/ui/mounts/secret/data/x", O::ReadMount, "secret/data/x"),
        ] {
            assert_eq!(
                resolve_operation(method, is_list, path),
                (operation, parameter.to_owned()),
                "{method} {path}"
            );
        }
    }

    #[test]
    fn distinguishes_unknown_path_from_unsupported_method() {
        for (method, path, operation) in [
            ("PATCH", "sys/health", O::RefuseVerb),
            ("HEAD", "secret/data/x", O::RefuseVerb),
            ("LIST", "secret/data/x", O::RefuseVerb),
            ("GET", "sys/nothing", O::RefusePath),
            ("GET", "secret/data", O::RefusePath),
            ("GET", "kv/data/x", O::RefusePath),
        ] {
            assert_eq!(
                resolve_operation(method, false, path),
                (operation, path.to_owned()),
                "{method} {path}"
            );
        }
    }

    #[test]
    fn policy_path_equals_request_path() {
        for path in ["secret/data/a/b", "sys/auth/token/tune", "sys/mounts", "auth/token/create/ci"] {
            let (row, parameter) = resolve(Intent::Perform(Read), &format!("/v1/{path}"), &Mounted::Nowhere);
            let (row, parameter) = match row.route.endpoint.operation {
                O::RefuseVerb => resolve(Intent::Perform(Write), &format!("/v1/{path}"), &Mounted::Nowhere),
                _ => (row, parameter),
            };
            assert_eq!(row.route.endpoint.path(&Mount::default(), &parameter), path);
        }
    }

    #[test]
    fn routes_are_unique() {
        for (at, one) in ROWS.iter().enumerate() {
            let same = |other: &Row| other.verb == one.verb && other.route.path == one.route.path;
            assert!(!ROWS.iter().skip(at + 1).any(same), "{:?} {}", one.verb, one.route.path);
        }
    }
}
