//! The management calls, each with its target, the capabilities that it needs and the path that it needs them on.
//!
//! Each call is a type, so a [`Permit`](super::Permit) for one doesn't compile where another is expected. Operations on
//! secrets are in [`Operation`](super::Operation).

use super::Capability::{Delete, List, Read, Update};
use super::Requirement::{CreateOrUpdate, Explicit, ExplicitSudo, Only, WithSudo};
pub use super::identity_call::{IdentityPath, Selector};
use super::{ApiCall, Requirement};
use crate::auth::{AppRole, AuthName, MethodSetting, SettingName};
use crate::identity::IdentityKind;
use crate::mount::{Mount, MountPath};
use crate::policy_name::PolicyName;

macro_rules! calls {
    ($($name:ident $(<$generic:tt $(: $bound:ident)?>)? ($binding:pat_param = $target:ty) => $requirement:expr, $path:expr;)+) => {$(
        pub struct $name $(<$generic>)? (pub $target);

        impl $(<$generic $(: $bound)?>)? ApiCall for $name $(<$generic>)? {
            type Target = $target;

            fn target(&self) -> &$target {
                &self.0
            }

            fn path(&self) -> String {
                let $binding = &self.0;
                $path.into()
            }

            fn requirement(&self) -> Requirement {
                #[allow(unused_variables, reason = "most requirements don't depend on the target")]
                let $binding = &self.0;
                $requirement
            }
        }
    )+};
}

calls! {
    ListPolicies(route = PolicyListRoute) => route.requirement(), route.api().path();
    ReadPolicy(policy = PolicyPath) => Only(Read), policy.path();
    WritePolicy(policy = PolicyPath) => Only(Update), policy.path();
    DeletePolicy(policy = PolicyPath) => Only(Delete), policy.path();

    EnableAuthMethod(mount = AuthName) => WithSudo(Update), format!("sys/auth/{mount}");
    DisableAuthMethod(mount = AuthName) => WithSudo(Delete), format!("sys/auth/{mount}");
    MoveAuthMethod(_from_and_to = (AuthName, AuthName)) => WithSudo(Update), "sys/remount";
    TuneAuthMethod((route, mount) = (TuneRoute, AuthName)) => route.requirement(), format!("{}/{mount}/tune", route.path());
    EnableMount<'a>(path = &'a str) => Only(Update), format!("sys/mounts/{path}");
    DisableMount<'a>(path = &'a str) => Only(Delete), format!("sys/mounts/{path}");
    TuneMount(mount = Mount) => Only(Update), format!("sys/mounts/{}/tune", mount.path());
    MoveMount(_from_and_to = (Mount, MountPath)) => WithSudo(Update), "sys/remount";
    ListDeletedMounts(() = ()) => Only(List), "sys/deleted-mounts";
    RecoverMount(id = [u8; 16]) => WithSudo(Update), format!("sys/deleted-mounts/{}", hex::encode(id));
    DestroyMount(id = [u8; 16]) => WithSudo(Delete), format!("sys/deleted-mounts/{}", hex::encode(id));
    WriteKvConfig(mount = Mount) => Only(Update), format!("{}/config", mount.path());
    ReadPeers(() = ()) => Only(Read), "sys/storage/raft/configuration";
    ReadMembers(() = ()) => Only(Read), "sys/ha-status";
    ReadAutopilot(() = ()) => Only(Read), "sys/storage/raft/autopilot/state";
    ReadKeyStatus(() = ()) => Only(Read), "sys/key-status";
    StepDown(() = ()) => ExplicitSudo(Update), "sys/step-down";
    SaveSnapshot(() = ()) => Explicit(Read), "sys/storage/raft/snapshot";
    CallEngine(path_and_requirement = (String, Requirement)) => path_and_requirement.1, &path_and_requirement.0;

    ListPasswordPolicies(() = ()) => Only(List), "sys/policies/password";
    ReadPasswordPolicy(name = AuthName) => Only(Read), format!("sys/policies/password/{name}");
    WritePasswordPolicy(name = AuthName) => Only(Update), format!("sys/policies/password/{name}");
    DeletePasswordPolicy(name = AuthName) => Only(Delete), format!("sys/policies/password/{name}");
    GeneratePassword(name = AuthName) => Only(Read), format!("sys/policies/password/{name}/generate");
    ListQuotas(() = ()) => Only(List), "sys/quotas/rate-limit";
    ReadQuota(name = AuthName) => Only(Read), format!("sys/quotas/rate-limit/{name}");
    WriteQuota(name = AuthName) => Only(Update), format!("sys/quotas/rate-limit/{name}");
    DeleteQuota(name = AuthName) => Only(Delete), format!("sys/quotas/rate-limit/{name}");
    ReadQuotaConfig(() = ()) => Only(Read), "sys/quotas/config";
    WriteQuotaConfig(() = ()) => Only(Update), "sys/quotas/config";
    ListAuditDevices(() = ()) => WithSudo(Read), "sys/audit";
    EnableAuditDevice(name = AuthName) => WithSudo(Update), format!("sys/audit/{name}");
    DisableAuditDevice(name = AuthName) => WithSudo(Delete), format!("sys/audit/{name}");

    CreateToken(kind = TokenKind) => Only(Update), kind.path();
    RenewToken<'a>(token = TokenSelector<'a>) => Only(Update), token.path("renew");
    RevokeToken<'a>(token = TokenSelector<'a>) => Only(Update), token.path("revoke");
    RevokeOrphan<'a>(_token = &'a str) => WithSudo(Update), "auth/token/revoke-orphan";
    ListAccessors(() = ()) => WithSudo(List), "auth/token/accessors";
    Rewrap(() = ()) => Only(Update), "sys/wrapping/rewrap";

    CallAuthMethod(path_and_requirement = (String, Requirement)) => path_and_requirement.1, &path_and_requirement.0;
    ListSettings<S: MethodSetting>(all = SettingName<S>) => Only(List), all.path();
    ReadSetting<S: MethodSetting>(name = SettingName<S>) => Only(Read), name.path();
    WriteSetting<S: MethodSetting>(name = SettingName<S>) => CreateOrUpdate, name.path();
    DeleteSetting<S: MethodSetting>(name = SettingName<S>) => Only(Delete), name.path();
    ReadRoleId(role = SettingName<AppRole>) => Only(Read), role.path() + "/role-id";
    ListSecretIds(role = SettingName<AppRole>) => Only(List), role.path() + "/secret-id";
    CreateSecretId<'a>(new = NewSecretId<'a>) => Only(Update), new.path();
    LookUpSecretId<'a>(id = SecretIdPath<'a>) => Only(Update), id.path("lookup");
    DestroySecretId<'a>(id = SecretIdPath<'a>) => Only(Update), id.path("destroy");

    ListIdentities(all = IdentityPath) => Only(List), all.path("");
    ReadIdentity(identity = IdentityPath) => Only(Read), identity.path("");
    WriteIdentity(identity = IdentityPath) => Only(Update), identity.path("");
    DeleteIdentity(identity = IdentityPath) => Only(Delete), identity.path("");
    LookUpIdentity(kind = IdentityKind) => Only(Update), format!("identity/lookup/{}", kind.as_str());
    DeleteEntities(() = ()) => Only(Update), "identity/entity/batch-delete";
    MergeEntities(() = ()) => Only(Update), "identity/entity/merge";
    ListAliases(all = IdentityPath) => Only(List), all.path("-alias");
    ReadAlias(alias = IdentityPath) => Only(Read), alias.path("-alias");
    WriteAlias(alias = IdentityPath) => Only(Update), alias.path("-alias");
    DeleteAlias(alias = IdentityPath) => Only(Delete), alias.path("-alias");

    ListMfaMethods(is_typed = bool) => Only(List), mfa_methods(*is_typed);
    ReadMfaMethod((is_typed, id) = (bool, String)) => Only(Read), format!("{}/{id}", mfa_methods(*is_typed));
    WriteMfaMethod(id = Option<String>) => Only(Update), id.iter().fold(TOTP_METHODS.to_owned(), |path, id| path + "/" + id);
    DeleteMfaMethod(id = String) => Only(Delete), format!("{TOTP_METHODS}/{id}");
    ListMfaEnforcements(() = ()) => Only(List), MFA_ENFORCEMENTS;
    ReadMfaEnforcement(name = String) => Only(Read), format!("{MFA_ENFORCEMENTS}/{name}");
    WriteMfaEnforcement(name = String) => Only(Update), format!("{MFA_ENFORCEMENTS}/{name}");
    DeleteMfaEnforcement(name = String) => Only(Delete), format!("{MFA_ENFORCEMENTS}/{name}");
    GenerateOwnFactor(() = ()) => Only(Update), format!("{TOTP_METHODS}/generate");
    GenerateFactor(() = ()) => Only(Update), format!("{TOTP_METHODS}/admin-generate");
    DestroyFactor(() = ()) => Only(Update), format!("{TOTP_METHODS}/admin-destroy");
}

const TOTP_METHODS: &str = "identity/mfa/method/totp";
const MFA_ENFORCEMENTS: &str = "identity/mfa/login-enforcement";

/// MFA methods can be read with or without their type in the path.
const fn mfa_methods(is_typed: bool) -> &'static str {
    if is_typed { TOTP_METHODS } else { "identity/mfa/method" }
}

/// Policies are served under two paths, which are authorized separately.
#[derive(Clone, Copy)]
pub enum PolicyApi {
    Current,
    Legacy,
}

impl PolicyApi {
    fn path(self) -> &'static str {
        match self {
            PolicyApi::Current => "sys/policies/acl",
            PolicyApi::Legacy => "sys/policy",
        }
    }
}

#[derive(Clone, Copy)]
pub enum PolicyListRoute {
    List(PolicyApi),
    /// `GET sys/policy`.
    LegacyRead,
}

impl PolicyListRoute {
    fn api(self) -> PolicyApi {
        match self {
            PolicyListRoute::List(api) => api,
            PolicyListRoute::LegacyRead => PolicyApi::Legacy,
        }
    }

    fn requirement(self) -> Requirement {
        match self {
            PolicyListRoute::List(_) => Only(List),
            PolicyListRoute::LegacyRead => Only(Read),
        }
    }
}

pub struct PolicyPath {
    pub api: PolicyApi,
    pub name: PolicyName,
}

impl PolicyPath {
    fn path(&self) -> String {
        format!("{}/{}", self.api.path(), self.name)
    }
}

impl From<PolicyName> for PolicyPath {
    fn from(name: PolicyName) -> PolicyPath {
        PolicyPath { api: PolicyApi::Current, name }
    }
}

/// The two paths under which an auth method is tuned.
#[derive(Clone, Copy)]
pub enum TuneRoute {
    Auth,
    Mounts,
}

impl TuneRoute {
    fn requirement(self) -> Requirement {
        match self {
            TuneRoute::Auth => WithSudo(Update),
            TuneRoute::Mounts => Only(Update),
        }
    }

    fn path(self) -> &'static str {
        match self {
            TuneRoute::Auth => "sys/auth",
            TuneRoute::Mounts => "sys/mounts/auth",
        }
    }
}

pub enum TokenKind {
    Child,
    Orphan,
    /// Issued under this token role.
    Role(AuthName),
}

impl TokenKind {
    fn path(&self) -> String {
        match self {
            TokenKind::Child => "auth/token/create".to_owned(),
            TokenKind::Orphan => "auth/token/create-orphan".to_owned(),
            TokenKind::Role(role) => format!("auth/token/create/{role}"),
        }
    }
}

#[derive(Clone, Copy)]
pub enum TokenSelector<'a> {
    /// The caller's token.
    Own,
    Token(&'a str),
    Accessor(&'a str),
}

impl TokenSelector<'_> {
    fn path(self, action: &str) -> String {
        match self {
            TokenSelector::Own => format!("auth/token/{action}-self"),
            TokenSelector::Token(_) => format!("auth/token/{action}"),
            TokenSelector::Accessor(_) => format!("auth/token/{action}-accessor"),
        }
    }
}

pub struct NewSecretId<'a> {
    pub role: SettingName<AppRole>,
    /// `None` generates a random secret ID.
    pub custom: Option<&'a str>,
}

impl NewSecretId<'_> {
    fn path(&self) -> String {
        self.role.path() + if self.custom.is_some() { "/custom-secret-id" } else { "/secret-id" }
    }
}

#[derive(Clone, Copy)]
pub enum SecretIdSelector<'a> {
    SecretId(&'a str),
    Accessor(&'a str),
}

pub struct SecretIdPath<'a> {
    pub role: SettingName<AppRole>,
    pub selector: SecretIdSelector<'a>,
}

impl SecretIdPath<'_> {
    fn path(&self, action: &str) -> String {
        match self.selector {
            SecretIdSelector::SecretId(_) => format!("{}/secret-id/{action}", self.role.path()),
            SecretIdSelector::Accessor(_) => format!("{}/secret-id-accessor/{action}", self.role.path()),
        }
    }
}
