//! The operations of the Vault API, with their help texts, metric names, audit actions and handlers.

use futures::future::BoxFuture;
use hyperion_vault_audit::Action;
use hyperion_vault_core::boxed::pin_in_place;
use hyperion_vault_pipeline::Call;

use crate::reply::HandlerResult;
use crate::route_match::RouteMatch;
use crate::{
    VaultApi, audit_devices, auth, autopilot, ca_listener, capabilities, engines, fallback, help, identity,
    kv, leases, metrics, mfa, mounts, operator, password_policies, policies, quotas, secret_mounts, snapshot,
    status, token, token_roles, tools, wrapping,
};

macro_rules! operations {
    ($(#[doc = $summary:literal] $name:ident $success:literal $action:ident $($function:ident)::+,)+) => {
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

            /// What the help of a path says about the operation.
            pub(crate) const fn summary(self) -> &'static str {
                match self {
                    $(Operation::$name => $summary.trim_ascii(),)+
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
    /// Reads the current version of a secret, or the one that `version` names.
    ReadData              200 SecretRead                 kv::data::read,
    /// Stores `data` as a new version of a secret. With `options.cas`, that must be the current version.
    WriteData             200 SecretUpdate               kv::data::write,
    /// Merges `data` into the current version of a secret, and stores the result as a new version.
    PatchData             200 SecretPatch                kv::data::patch,
    /// Deletes the current version of a secret. It can be undeleted.
    DeleteLatest          204 SecretDeleteVersions       kv::versions::delete_latest,
    /// Deletes the `versions` of a secret. They can be undeleted.
    DeleteVersions        204 SecretDeleteVersions       kv::versions::delete,
    /// Makes the deleted `versions` of a secret readable again.
    UndeleteVersions      204 SecretUndeleteVersions     kv::versions::undelete,
    /// Erases the `versions` of a secret for good.
    DestroyVersions       204 SecretDestroyVersions      kv::versions::destroy,
    /// Lists the secrets and subfolders of a folder.
    ListSecrets           200 SecretList                 kv::metadata::list,
    /// Lists the secrets of a folder and of all its subfolders.
    ScanSecrets           200 SecretList                 kv::scan::scan,
    /// Reads the settings of a secret and the list of its versions.
    ReadMetadata          200 SecretVersions             kv::metadata::read,
    /// Sets a secret's `max_versions`, `cas_required`, `delete_version_after` or `custom_metadata`.
    WriteMetadata         204 SecretSetMetadata          kv::metadata::write,
    /// Merges changes into the settings and the custom metadata of a secret.
    PatchMetadata         204 SecretSetMetadata          kv::metadata::patch,
    /// Deletes a secret with all its versions.
    DeleteSecret          204 SecretDelete               kv::metadata::delete,
    /// Reads the keys of a secret without their values. Takes `version` and `depth`.
    ReadSubkeys           200 SecretVersions             kv::subkeys::read,
    /// Reads an environment with its layers and references, at `MOUNT/data/NAME`, `MOUNT/metadata/NAME` or `MOUNT/subkeys/NAME`.
    ReadResolved          200 SecretRead                 kv::resolved::read,
    /// Lists the environments in a folder, at `MOUNT/metadata/FOLDER`.
    ListResolved          200 SecretList                 kv::resolved::list,
    /// Refuses a change, and names the path of the stored secrets.
    RefuseResolved        405 Unknown                    kv::resolved::refuse,
    /// Reads a secret.
    ReadValue             200 SecretRead                 kv::unversioned::read,
    /// Replaces a secret with the fields of the request.
    WriteValue            204 SecretUpdate               kv::unversioned::write,
    /// Reads the settings that apply to all secrets of the mount.
    ReadKvConfig          200 MountRead                  kv::config::read,
    /// Sets the mount's `max_versions`, `cas_required` or `delete_version_after`.
    WriteKvConfig         204 MountUpdate                kv::config::write,
    /// Describes the mount that contains a path.
    ReadMount             200 MountRead                  mounts::read_for_path,
    /// Lists the secrets engines.
    ListMounts            200 MountList                  mounts::list_secrets,
    /// Lists the secrets engines and auth methods in which the token has any right.
    ListVisibleMounts     200 MountList                  mounts::list_visible,
    /// Describes a mount.
    ReadMountEntry        200 MountRead                  mounts::read,
    /// Lists the auth methods.
    ListAuthMethods       200 MountList                  mounts::list_auth_methods,
    /// Reads the TTLs and other settings of a mount.
    ReadTuning            200 MountRead                  mounts::read_tuning,
    /// Changes the TTLs and other settings of a mount.
    WriteTuning           204 MountUpdate                mounts::tune,
    /// Enables an auth method of the given `type`.
    EnableAuthMethod      204 MountEnable                mounts::enable_auth_method,
    /// Disables an auth method and revokes its tokens.
    DisableAuthMethod     204 MountDisable               mounts::disable_auth_method,
    /// Enables a secrets engine of the given `type`.
    EnableMount           204 MountEnable                secret_mounts::enable,
    /// Disables a secrets engine and revokes its leases.
    DisableMount          204 MountDisable               secret_mounts::disable,
    /// Moves a secrets engine or auth method from the path `from` to the path `to`.
    MoveMount             200 MountMove                  secret_mounts::remount,
    /// Reports the result of a move.
    ReadMoveStatus        200 MountRead                  secret_mounts::remount_status,
    /// Lists the disabled mounts that can still be recovered.
    ListDeletedMounts     200 MountList                  secret_mounts::list_deleted,
    /// Enables a disabled mount again, with its data.
    RecoverMount          204 MountRecover               secret_mounts::recover,
    /// Erases a disabled mount for good.
    DestroyMount          204 MountDestroy               secret_mounts::destroy,
    /// Calls a secrets engine.
    CallEngine            200 Unknown                    engines::call,
    /// Describes the lease `lease_id`.
    LookUpLease           200 LeaseRead                  leases::look_up,
    /// Lists the leases below a prefix.
    ListLeases            200 LeaseList                  leases::list,
    /// Renews a lease, by `increment` if that is given.
    RenewLease            200 LeaseRenew                 leases::renew,
    /// Revokes a lease.
    RevokeLease           204 LeaseRevoke                leases::revoke,
    /// Revokes all leases below a prefix.
    RevokeLeasePrefix     204 LeaseRevoke                leases::revoke_prefix,
    /// Removes all leases below a prefix, even if their credentials can't be revoked.
    ForceRevokeLeases     204 LeaseRevoke                leases::revoke_force,
    /// Counts the leases whose revocation fails. Needs `type=irrevocable`.
    CountLeases           200 LeaseStatus                leases::count,
    /// Does nothing, because expired leases are removed in the background.
    TidyLeases            202 LeaseStatus                leases::tidy,
    /// Reports overdue revocations and paused mounts.
    ReadLeaseStatus       200 LeaseStatus                leases::status,
    /// Resumes the revocations and rotations that a restore has paused.
    ResumeLeases          204 LeaseResume                leases::resume,
    /// Lists the Raft peers.
    ReadPeers             200 ClusterRead                operator::read_peers,
    /// Lists the nodes, and says which one is the leader.
    ReadMembers           200 ClusterRead                operator::read_members,
    /// Reports the health of each node.
    ReadAutopilot         200 ClusterRead                autopilot::read_state,
    /// Describes the integrity key.
    ReadKeyStatus         200 KmsKeys                    operator::read_key_status,
    /// Moves leadership to another node.
    StepDown              204 ClusterStepDown            operator::step_down,
    /// Returns a backup.
    SaveSnapshot          200 BackupTake                 snapshot::save,
    /// Restores the backup in the body.
    RestoreSnapshot       204 BackupRestore              snapshot::restore,
    /// Restores the backup in the body.
    ForceRestoreSnapshot  204 BackupRestore              snapshot::restore,
    /// Hashes `input`, which is base64.
    HashInput             200 ToolHash                   tools::hash,
    /// Returns random bytes.
    GenerateRandom        200 ToolRandom                 tools::random,
    /// Returns this node's metrics, as text with `format=prometheus`.
    ReadMetrics           200 MetricsRead                metrics::read,
    /// Returns the port on which this node serves CA certificates and CRLs over plain HTTP.
    ReadCaListener        200 MountList                  ca_listener::describe,
    /// Lists the audit devices.
    ListAuditDevices      200 MountList                  audit_devices::list,
    /// Enables an audit device.
    EnableAuditDevice     200 AuditEnable                audit_devices::enable,
    /// Disables an audit device.
    DisableAuditDevice    204 AuditDisable               audit_devices::disable,
    /// Lists the password policies.
    ListPasswordPolicies  200 PasswordPolicyList         password_policies::list,
    /// Reads a password policy.
    ReadPasswordPolicy    200 PasswordPolicyRead         password_policies::read,
    /// Stores `policy` as a password policy.
    WritePasswordPolicy   204 PasswordPolicyWrite        password_policies::write,
    /// Deletes a password policy.
    DeletePasswordPolicy  204 PasswordPolicyDelete       password_policies::delete,
    /// Generates a password that satisfies a password policy.
    GeneratePassword      200 PasswordPolicyGenerate     password_policies::generate,
    /// Lists the rate limit quotas.
    ListQuotas            200 QuotaList                  quotas::list,
    /// Reads a rate limit quota.
    ReadQuota             200 QuotaRead                  quotas::read,
    /// Creates or changes a rate limit quota.
    WriteQuota            204 QuotaWrite                 quotas::write,
    /// Deletes a rate limit quota.
    DeleteQuota           204 QuotaDelete                quotas::delete,
    /// Reads the settings that apply to all quotas.
    ReadQuotaConfig       200 QuotaRead                  quotas::read_config,
    /// Changes the settings that apply to all quotas.
    WriteQuotaConfig      204 QuotaWrite                 quotas::write_config,
    /// Returns the seal status. The server unseals itself.
    Unseal                200 Unknown                    status::unseal,
    /// Reports whether this node can serve requests.
    ReadHealth            200 Unknown                    status::health,
    /// Reports the version, and whether this node is sealed.
    ReadSealStatus        200 Unknown                    status::seal,
    /// Reports the cluster's leader.
    ReadLeader            200 Unknown                    status::leader,
    /// Reports whether the server is initialized.
    ReadInit              200 Unknown                    status::init,
    /// Always fails, because the server initializes itself.
    RefuseInit            400 Unknown                    status::refuse_init,
    /// Returns the caller's capabilities on `paths`.
    OwnCapabilities       200 TokenCapabilities          capabilities::for_self,
    /// Returns the capabilities of `token` on `paths`.
    TokenCapabilities     200 TokenCapabilities          capabilities::for_token,
    /// Returns the capabilities that the token with `accessor` has on `paths`.
    AccessorCapabilities  200 TokenCapabilities          capabilities::for_accessor,
    /// Describes the caller's token.
    LookUpSelf            200 TokenRead                  token::look_up_self,
    /// Describes `token`.
    LookUpToken           200 TokenRead                  token::look_up,
    /// Describes the token with `accessor`.
    LookUpAccessor        200 TokenRead                  token::look_up_accessor,
    /// Creates a token, for example with `policies` and a `ttl`.
    CreateToken           200 TokenIssue                 token::create,
    /// Renews the caller's token, by `increment` if that is given.
    RenewSelf             200 TokenRenew                 token::renew_self,
    /// Renews `token`, by `increment` if that is given.
    RenewToken            200 TokenRenew                 token::renew,
    /// Renews the token with `accessor`, by `increment` if that is given.
    RenewAccessor         200 TokenRenew                 token::renew_accessor,
    /// Revokes the caller's token and its children.
    RevokeSelf            204 TokenRevoke                token::revoke_self,
    /// Revokes `token` and its children.
    RevokeToken           204 TokenRevoke                token::revoke,
    /// Revokes the token with `accessor`, and its children.
    RevokeAccessor        204 TokenRevoke                token::revoke_accessor,
    /// Revokes `token`, and keeps its children.
    RevokeOrphan          204 TokenRevoke                token::revoke_orphan,
    /// Lists the accessors of all tokens.
    ListAccessors         200 TokenList                  token::list_accessors,
    /// Does nothing, because expired tokens are removed in the background.
    TidyTokens            202 TokenList                  token::tidy,
    /// Lists the token roles.
    ListTokenRoles        200 TokenRoleList              token_roles::list,
    /// Reads a token role.
    ReadTokenRole         200 TokenRoleRead              token_roles::read,
    /// Creates or changes a token role.
    WriteTokenRole        204 TokenRoleWrite             token_roles::write,
    /// Deletes a token role.
    DeleteTokenRole       204 TokenRoleDelete            token_roles::delete,
    /// Checks a credential and returns a token.
    LogIn                 200 LogIn                      auth::log_in,
    /// Checks a user's `password` and returns a token.
    LogInByPassword       200 LogIn                      auth::log_in,
    /// Returns the URL at which a browser signs in for `role`, and then goes to `redirect_uri`.
    BeginSignOn           200 LogIn                      auth::log_in,
    /// Exchanges the `state` and `code` from the identity provider for a token.
    FinishSignOn          200 LogIn                      auth::log_in,
    /// Lists the entries at this path.
    ListLoginSettings     200 LoginSettingList           auth::manage,
    /// Reads what is stored at this path.
    ReadLoginSetting      200 LoginSettingRead           auth::manage,
    /// Creates or changes what is stored at this path.
    WriteLoginSetting     204 LoginSettingWrite          auth::manage,
    /// Deletes what is stored at this path.
    DeleteLoginSetting    204 LoginSettingDelete         auth::manage,
    /// Issues a secret ID of the role. The paths `lookup` and `destroy` describe and revoke one instead.
    UseSecretId           200 SecretIdWrite              auth::manage,
    /// Lists the entities or groups.
    ListIdentities        200 IdentityList               identity::list::identities,
    /// Describes all groups.
    ListAllGroups         200 IdentityList               identity::list::all_groups,
    /// Reads an entity or group.
    ReadIdentity          200 IdentityRead               identity::read,
    /// Finds an entity or group by its name, ID or alias.
    LookUpIdentity        200 IdentityRead               identity::look_up,
    /// Creates or changes an entity or group.
    WriteIdentity         200 IdentityWrite              identity::write,
    /// Deletes an entity or group.
    DeleteIdentity        204 IdentityDelete             identity::delete,
    /// Deletes the entities in `entity_ids`.
    DeleteEntities        204 IdentityDelete             identity::delete_batch,
    /// Merges the entities in `from_entity_ids` into `to_entity_id`.
    MergeEntities         204 IdentityMerge              identity::merge,
    /// Lists the aliases.
    ListAliases           200 IdentityList               identity::list::aliases,
    /// Reads an alias.
    ReadAlias             200 IdentityRead               identity::alias::read,
    /// Creates or changes an alias, which ties a name at an auth method to an entity or group.
    WriteAlias            200 IdentityWrite              identity::alias::write,
    /// Deletes an alias.
    DeleteAlias           204 IdentityDelete             identity::alias::delete,
    /// Lists the MFA methods.
    ListMfaMethods        200 MfaRead                    mfa::list_methods,
    /// Reads an MFA method.
    ReadMfaMethod         200 MfaRead                    mfa::read_method,
    /// Creates a TOTP method.
    CreateMfaMethod       200 MfaWrite                   mfa::write_method,
    /// Changes a TOTP method.
    WriteMfaMethod        204 MfaWrite                   mfa::write_method,
    /// Deletes a TOTP method.
    DeleteMfaMethod       204 MfaDelete                  mfa::delete_method,
    /// Lists the rules that require a second factor.
    ListMfaEnforcements   200 MfaRead                    mfa::list_enforcements,
    /// Reads a rule that requires a second factor.
    ReadMfaEnforcement    200 MfaRead                    mfa::read_enforcement,
    /// Creates or changes a rule that requires a second factor.
    WriteMfaEnforcement   204 MfaWrite                   mfa::write_enforcement,
    /// Deletes a rule that requires a second factor.
    DeleteMfaEnforcement  204 MfaDelete                  mfa::delete_enforcement,
    /// Generates a second factor of `method_id` for `entity_id`.
    GenerateFactor        200 MfaEnroll                  mfa::generate,
    /// Generates a second factor of `method_id` for the caller.
    GenerateOwnFactor     200 MfaEnroll                  mfa::generate_own,
    /// Removes the second factor of `method_id` from `entity_id`.
    DestroyFactor         204 MfaReset                   mfa::destroy,
    /// Describes the caller's second factors.
    ReadOwnFactors        200 MfaRead                    mfa::read_own,
    /// Replaces the caller's second factor.
    ReplaceOwnFactor      200 MfaEnroll                  mfa::replace_own,
    /// Generates a second factor during a login that needs one.
    SelfEnroll            200 MfaEnroll                  mfa::login::self_enroll,
    /// Finishes the login `mfa_request_id` with the codes in `mfa_payload`.
    ValidateMfa           200 LogIn                      mfa::login::validate,
    /// Lists the policies.
    ListPolicies          200 PolicyList                 policies::list,
    /// Reads a policy.
    ReadPolicy            200 PolicyRead                 policies::read,
    /// Stores `policy`, which is HCL or JSON.
    WritePolicy           204 PolicyWrite                policies::write,
    /// Deletes a policy.
    DeletePolicy          204 PolicyDelete               policies::delete,
    /// Lists the policies.
    ListLegacyPolicies    200 PolicyList                 policies::list_legacy,
    /// Reads a policy.
    ReadLegacyPolicy      200 PolicyRead                 policies::read_legacy,
    /// Wraps the fields of the request. Needs the header `X-Vault-Wrap-TTL`.
    Wrap                  200 ResponseWrap                 wrapping::wrap,
    /// Returns the response behind a wrapping token, once.
    Unwrap                200 ResponseUnwrap               wrapping::unwrap,
    /// Returns the response behind the caller's wrapping token, once.
    ReadWrappedResponse   200 ResponseUnwrap               wrapping::read_cubbyhole_response,
    /// Describes a wrapping token without using it.
    LookUpWrapping        200 ResponseLookUp               wrapping::look_up,
    /// Replaces a wrapping token with a new one.
    Rewrap                200 ResponseRewrap               wrapping::rewrap,
    /// Describes a path.
    ReadHelp              200 ApiRead                    help::describe,
    /// Refuses a path that doesn't exist.
    RefusePath            404 Unknown                    fallback::no_such_path,
    /// Refuses a method that the path doesn't support.
    RefuseVerb            405 Unknown                    fallback::unsupported_method,
}
