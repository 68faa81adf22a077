//! The operations of the Vault API, with their metric names, audit actions and handlers.

use futures::future::BoxFuture;
use hyperion_vault_audit::Action;
use hyperion_vault_core::boxed::pin_in_place;
use hyperion_vault_pipeline::Call;

use crate::reply::HandlerResult;
use crate::route_match::RouteMatch;
use crate::{
    VaultApi, audit_devices, auth, autopilot, ca_listener, capabilities, engines, fallback, identity, kv,
    leases, metrics, mfa, mounts, operator, password_policies, policies, quotas, secret_mounts, snapshot,
    status, token, token_roles, tools, wrapping,
};

macro_rules! operations {
    ($($name:ident $success:literal $action:ident $($function:ident)::+,)+) => {
        /// An operation of the Vault API. Variant names appear in metric labels and must not change.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
        pub enum Operation {
            $($name,)+
        }

        impl Operation {
            /// The stable name in metrics and traces. The prefix distinguishes it from native API operations.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Operation::$name => concat!("Vault", stringify!($name)),)+
                }
            }

            /// The HTTP status of a successful response.
            pub(crate) const fn success(self) -> u16 {
                match self {
                    $(Operation::$name => $success,)+
                }
            }

            pub(crate) const fn action(self) -> Action {
                match self {
                    $(Operation::$name => Action::$action,)+
                }
            }

            /// Calls the operation's handler.
            pub(crate) fn handle<'a>(
                self,
                api: &'a VaultApi,
                matched: &'a RouteMatch,
                call: &'a mut Call,
            ) -> BoxFuture<'a, HandlerResult> {
                match self {
                    $(Operation::$name => pin_in_place(move || $($function)::+(api, matched, call)),)+
                }
            }
        }
    };
}

operations! {
    // operation          status audit action            handler
    ReadData              200 SecretRead                 kv::data::read,
    WriteData             200 SecretUpdate               kv::data::write,
    PatchData             200 SecretPatch                kv::data::patch,
    DeleteLatest          204 SecretDeleteVersions       kv::versions::delete_latest,
    DeleteVersions        204 SecretDeleteVersions       kv::versions::delete,
    UndeleteVersions      204 SecretUndeleteVersions     kv::versions::undelete,
    DestroyVersions       204 SecretDestroyVersions      kv::versions::destroy,
    ListSecrets           200 SecretList                 kv::metadata::list,
    ScanSecrets           200 SecretList                 kv::scan::scan,
    ReadMetadata          200 SecretVersions             kv::metadata::read,
    WriteMetadata         204 SecretSetMetadata          kv::metadata::write,
    PatchMetadata         204 SecretSetMetadata          kv::metadata::patch,
    DeleteSecret          204 SecretDelete               kv::metadata::delete,
    ReadSubkeys           200 SecretVersions             kv::subkeys::read,
    ReadValue             200 SecretRead                 kv::unversioned::read,
    WriteValue            204 SecretUpdate               kv::unversioned::write,
    ReadKvConfig          200 MountRead                  kv::config::read,
    WriteKvConfig         204 MountUpdate                kv::config::write,
    ReadMount             200 MountRead                  mounts::read_for_path,
    ListMounts            200 MountList                  mounts::list_secrets,
    ListVisibleMounts     200 MountList                  mounts::list_visible,
    ReadMountEntry        200 MountRead                  mounts::read,
    ListAuthMethods       200 MountList                  mounts::list_auth_methods,
    ReadTuning            200 MountRead                  mounts::read_tuning,
    WriteTuning           204 MountUpdate                mounts::tune,
    EnableAuthMethod      204 MountEnable                mounts::enable_auth_method,
    DisableAuthMethod     204 MountDisable               mounts::disable_auth_method,
    EnableMount           204 MountEnable                secret_mounts::enable,
    DisableMount          204 MountDisable               secret_mounts::disable,
    MoveMount             200 MountMove                  secret_mounts::remount,
    ReadMoveStatus        200 MountRead                  secret_mounts::remount_status,
    ListDeletedMounts     200 MountList                  secret_mounts::list_deleted,
    RecoverMount          204 MountRecover               secret_mounts::recover,
    DestroyMount          204 MountDestroy               secret_mounts::destroy,
    CallEngine            200 Unknown                    engines::call,
    LookUpLease           200 LeaseRead                  leases::look_up,
    ListLeases            200 LeaseList                  leases::list,
    RenewLease            200 LeaseRenew                 leases::renew,
    RevokeLease           204 LeaseRevoke                leases::revoke,
    RevokeLeasePrefix     204 LeaseRevoke                leases::revoke_prefix,
    ForceRevokeLeases     204 LeaseRevoke                leases::revoke_force,
    CountLeases           200 LeaseStatus                leases::count,
    TidyLeases            202 LeaseStatus                leases::tidy,
    ReadLeaseStatus       200 LeaseStatus                leases::status,
    ResumeLeases          204 LeaseResume                leases::resume,
    ReadPeers             200 ClusterRead                operator::read_peers,
    ReadMembers           200 ClusterRead                operator::read_members,
    ReadAutopilot         200 ClusterRead                autopilot::read_state,
    ReadKeyStatus         200 KmsKeys                    operator::read_key_status,
    StepDown              204 ClusterStepDown            operator::step_down,
    SaveSnapshot          200 BackupTake                 snapshot::save,
    RestoreSnapshot       204 BackupRestore              snapshot::restore,
    ForceRestoreSnapshot  204 BackupRestore              snapshot::restore,
    HashInput             200 ToolHash                   tools::hash,
    GenerateRandom        200 ToolRandom                 tools::random,
    ReadMetrics           200 MetricsRead                metrics::read,
    ReadCaListener        200 MountList                  ca_listener::describe,
    ListAuditDevices      200 MountList                  audit_devices::list,
    EnableAuditDevice     200 AuditEnable                audit_devices::enable,
    DisableAuditDevice    204 AuditDisable               audit_devices::disable,
    ListPasswordPolicies  200 PasswordPolicyList         password_policies::list,
    ReadPasswordPolicy    200 PasswordPolicyRead         password_policies::read,
    WritePasswordPolicy   204 PasswordPolicyWrite        password_policies::write,
    DeletePasswordPolicy  204 PasswordPolicyDelete       password_policies::delete,
    GeneratePassword      200 PasswordPolicyGenerate     password_policies::generate,
    ListQuotas            200 QuotaList                  quotas::list,
    ReadQuota             200 QuotaRead                  quotas::read,
    WriteQuota            204 QuotaWrite                 quotas::write,
    DeleteQuota           204 QuotaDelete                quotas::delete,
    ReadQuotaConfig       200 QuotaRead                  quotas::read_config,
    WriteQuotaConfig      204 QuotaWrite                 quotas::write_config,
    Unseal                200 Unknown                    status::unseal,
    ReadHealth            200 Unknown                    status::health,
    ReadSealStatus        200 Unknown                    status::seal,
    ReadLeader            200 Unknown                    status::leader,
    ReadInit              200 Unknown                    status::init,
    RefuseInit            400 Unknown                    status::refuse_init,
    OwnCapabilities       200 TokenCapabilities          capabilities::for_self,
    TokenCapabilities     200 TokenCapabilities          capabilities::for_token,
    AccessorCapabilities  200 TokenCapabilities          capabilities::for_accessor,
    LookUpSelf            200 TokenRead                  token::look_up_self,
    LookUpToken           200 TokenRead                  token::look_up,
    LookUpAccessor        200 TokenRead                  token::look_up_accessor,
    CreateToken           200 TokenIssue                 token::create,
    RenewSelf             200 TokenRenew                 token::renew_self,
    RenewToken            200 TokenRenew                 token::renew,
    RenewAccessor         200 TokenRenew                 token::renew_accessor,
    RevokeSelf            204 TokenRevoke                token::revoke_self,
    RevokeToken           204 TokenRevoke                token::revoke,
    RevokeAccessor        204 TokenRevoke                token::revoke_accessor,
    RevokeOrphan          204 TokenRevoke                token::revoke_orphan,
    ListAccessors         200 TokenList                  token::list_accessors,
    TidyTokens            202 TokenList                  token::tidy,
    ListTokenRoles        200 TokenRoleList              token_roles::list,
    ReadTokenRole         200 TokenRoleRead              token_roles::read,
    WriteTokenRole        204 TokenRoleWrite             token_roles::write,
    DeleteTokenRole       204 TokenRoleDelete            token_roles::delete,
    LogIn                 200 LogIn                      auth::log_in,
    LogInByPassword       200 LogIn                      auth::log_in,
    BeginSignOn           200 LogIn                      auth::log_in,
    FinishSignOn          200 LogIn                      auth::log_in,
    ListLoginSettings     200 LoginSettingList           auth::manage,
    ReadLoginSetting      200 LoginSettingRead           auth::manage,
    WriteLoginSetting     204 LoginSettingWrite          auth::manage,
    DeleteLoginSetting    204 LoginSettingDelete         auth::manage,
    UseSecretId           200 SecretIdWrite              auth::manage,
    ListIdentities        200 IdentityList               identity::list::identities,
    ListAllGroups         200 IdentityList               identity::list::all_groups,
    ReadIdentity          200 IdentityRead               identity::read,
    LookUpIdentity        200 IdentityRead               identity::look_up,
    WriteIdentity         200 IdentityWrite              identity::write,
    DeleteIdentity        204 IdentityDelete             identity::delete,
    DeleteEntities        204 IdentityDelete             identity::delete_batch,
    MergeEntities         204 IdentityMerge              identity::merge,
    ListAliases           200 IdentityList               identity::list::aliases,
    ReadAlias             200 IdentityRead               identity::alias::read,
    WriteAlias            200 IdentityWrite              identity::alias::write,
    DeleteAlias           204 IdentityDelete             identity::alias::delete,
    ListMfaMethods        200 MfaRead                    mfa::list_methods,
    ReadMfaMethod         200 MfaRead                    mfa::read_method,
    CreateMfaMethod       200 MfaWrite                   mfa::write_method,
    WriteMfaMethod        204 MfaWrite                   mfa::write_method,
    DeleteMfaMethod       204 MfaDelete                  mfa::delete_method,
    ListMfaEnforcements   200 MfaRead                    mfa::list_enforcements,
    ReadMfaEnforcement    200 MfaRead                    mfa::read_enforcement,
    WriteMfaEnforcement   204 MfaWrite                   mfa::write_enforcement,
    DeleteMfaEnforcement  204 MfaDelete                  mfa::delete_enforcement,
    GenerateFactor        200 MfaEnroll                  mfa::generate,
    GenerateOwnFactor     200 MfaEnroll                  mfa::generate_own,
    DestroyFactor         204 MfaReset                   mfa::destroy,
    ReadOwnFactors        200 MfaRead                    mfa::read_own,
    ReplaceOwnFactor      200 MfaEnroll                  mfa::replace_own,
    SelfEnroll            200 MfaEnroll                  mfa::login::self_enroll,
    ValidateMfa           200 LogIn                      mfa::login::validate,
    ListPolicies          200 PolicyList                 policies::list,
    ReadPolicy            200 PolicyRead                 policies::read,
    WritePolicy           204 PolicyWrite                policies::write,
    DeletePolicy          204 PolicyDelete               policies::delete,
    ListLegacyPolicies    200 PolicyList                 policies::list_legacy,
    ReadLegacyPolicy      200 PolicyRead                 policies::read_legacy,
    Wrap                  200 ResponseWrap                 wrapping::wrap,
    Unwrap                200 ResponseUnwrap               wrapping::unwrap,
    ReadWrappedResponse   200 ResponseUnwrap               wrapping::read_cubbyhole_response,
    LookUpWrapping        200 ResponseLookUp               wrapping::look_up,
    Rewrap                200 ResponseRewrap               wrapping::rewrap,
    RefusePath            404 Unknown                    fallback::no_such_path,
    RefuseVerb            405 Unknown                    fallback::unsupported_method,
}
