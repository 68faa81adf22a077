//! Holds back the token of a login that needs a second factor.
//!
//! The pending login is encrypted into the request ID. Any node can therefore finish it, and unanswered ones take no space.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyperion_vault_audit::{Action, AuditContext};
use hyperion_vault_auth::{Alias, Verified};
use hyperion_vault_core::auth::{AuthName, GuardedBytes};
use hyperion_vault_core::grant::GrantMac;
use hyperion_vault_core::identity::{CallerEntity, DirectoryAccount, Identity, IdentityId, IdentityKind};
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::service_token::{Accessor, LoginClaims, TokenGrant, TokenMetadata};
use hyperion_vault_core::state::table::cluster_settings;
use hyperion_vault_core::state::table::identities::UniqueKey;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_crypto::Plaintext;
use minicbor::{Decode, Encode};
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

use super::config::Constraints;
use super::key::Key;
use super::{Config, Enrollment, Factors, TotpMethod, invalid};
use crate::access::identity::{DirectoryAnswer, EntityLogin, IdentityReader, entity_disabled};
use crate::access::logins::issue::{login_alias, login_identity};
use crate::access::logins::{LoginError, Logins, MountedAuthMethod, Origin};
use crate::error::AppError;

/// Long enough to install an authenticator app.
const CHALLENGE_TTL: Seconds = Seconds::new(600);
/// Separates the key from all other uses of the integrity key. Change the version with the format of [`PendingLogin`].
const KEY_CONTEXT: &[u8] = b"pending login, v1";

/// What a client must prove to finish its login.
pub struct Challenge {
    pub request_id: Zeroizing<String>,
    /// By enforcement. Each needs a code for one of its choices.
    pub constraints: BTreeMap<String, Vec<Choice>>,
}

impl std::fmt::Debug for Challenge {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Challenge(..)")
    }
}

pub struct Choice {
    pub method: TotpMethod,
    pub is_enrolled: bool,
    pub can_enroll: bool,
}

#[derive(Encode, Decode)]
pub(super) struct PendingLogin {
    #[n(0)]
    pub id: IdentityId,
    #[n(1)]
    pub expires_at: Timestamp,
    #[n(2)]
    mount: (AuthName, Accessor),
    /// Any change to the user or role, such as a new password, ends the login.
    #[n(3)]
    role_mac: Option<GrantMac>,
    #[n(4)]
    pub entity: IdentityId,
    #[n(5)]
    pub path: String,
    #[n(6)]
    pub session_max: Option<Seconds>,
    #[n(7)]
    verified: GuardedBytes,
    /// The keys that the client may enroll are derived from it, so none is stored before a code confirms it.
    #[n(8)]
    secret: GuardedBytes,
    /// The fields of [`Verified`] that older nodes don't know.
    #[n(9)]
    account: Option<DirectoryAccount>,
    #[n(10)]
    user_mapping: Option<(AuthName, usize)>,
    #[n(11)]
    certificates: Option<Vec<GuardedBytes>>,
    /// The groups that the client's other directories have newly reported.
    #[n(12)]
    joined: Option<Vec<IdentityId>>,
    #[n(13)]
    claims: Option<LoginClaims>,
}

/// A pending login that is still valid.
pub(super) struct Resumed {
    pub pending: PendingLogin,
    pub mounted: MountedAuthMethod,
    pub verified: Verified,
    pub requirement: Requirement,
}

pub(super) struct Requirement {
    config: Config,
    /// As the login would leave it, so with the groups that the identity provider has just reported.
    pub entity: Identity,
    pub constraints: Constraints,
}

impl Requirement {
    /// An entity that has a factor can enroll another only in a login that also needs one that it has.
    pub(super) fn can_enroll(&self, method: &TotpMethod, factors: &Factors) -> bool {
        let is_needed = self.constraints.values().any(|any| any.contains(method) && !factors.has_any(any));
        let proves_factor = self.constraints.values().any(|any| factors.has_any(any));
        method.enable_self_enrollment && is_needed && (proves_factor || !factors.was_enrolled(&self.config))
    }

    fn challenge(&self, request_id: Zeroizing<String>) -> Result<Challenge, AppError> {
        let factors = Factors::of(&self.entity)?;
        let choice = |method: &TotpMethod| Choice {
            method: method.clone(),
            is_enrolled: factors.get(method).is_some(),
            can_enroll: self.can_enroll(method, &factors),
        };
        let choices = |any: &[TotpMethod]| {
            let mut choices = Vec::from_iter(any.iter().map(choice));
            // Clients that offer no choice take the first.
            choices.sort_by_key(|choice| (!choice.is_enrolled, !choice.can_enroll));
            choices
        };
        let constraints = self.constraints.iter().map(|(name, any)| (name.clone(), choices(any))).collect();
        Ok(Challenge { request_id, constraints })
    }
}

impl Resumed {
    /// Returns the same key each time.
    pub(super) fn new_key(&self, method: &TotpMethod, now: Timestamp) -> Result<(Key, Enrollment), AppError> {
        let secret =
            GuardedBytes::new([self.pending.secret.as_bytes(), method.id.as_bytes().as_slice()].concat());
        Key::generate(method, &self.verified.subject, &Derived { secret, counter: AtomicU64::new(0) }, now)
    }
}

/// Expands a random secret of fixed length with SHA-256 in counter mode.
struct Derived {
    secret: GuardedBytes,
    counter: AtomicU64,
}

impl Entropy for Derived {
    fn fill(&self, bytes: &mut [u8]) {
        for chunk in bytes.chunks_mut(32) {
            let counter = self.counter.fetch_add(1, Ordering::Relaxed).to_be_bytes();
            let block = Sha256::new().chain_update(counter).chain_update(self.secret.as_bytes()).finalize();
            chunk.iter_mut().zip(block).for_each(|(byte, derived)| *byte = derived);
        }
    }
}

impl Logins {
    /// # Errors
    /// [`LoginError::NeedsSecondFactor`] if an enforcement applies.
    pub(in crate::access::logins) async fn enforce_mfa(
        &self,
        mounted: &MountedAuthMethod,
        origin: Origin<'_>,
        (verified, joined): (&Verified, &[IdentityId]),
        audit: &mut AuditContext,
    ) -> Result<(), LoginError> {
        let config = self.mfa_config()?;
        if !config.may_cover(mounted.mount())
            || self.mfa_requirement(config, mounted, verified, joined)?.constraints.is_empty()
        {
            return Ok(());
        }
        // Boxed, so that it doesn't enlarge the future of every login.
        let challenge = Box::pin(self.begin_challenge(mounted, origin, (verified, joined), audit)).await?;
        Err(LoginError::NeedsSecondFactor(challenge))
    }

    /// Whether an enforcement applies to a running login that passed no second factor.
    pub(in crate::access::logins) fn lacks_second_factor(
        &self,
        mounted: &MountedAuthMethod,
        login: &TokenGrant,
    ) -> Result<bool, AppError> {
        let config = self.mfa_config()?;
        if login.has_second_factor == Some(true) || !config.may_cover(mounted.mount()) {
            return Ok(false);
        }
        let view = self.replica.view();
        let reader = IdentityReader::caching(&view, &self.grants);
        let found =
            login.entity.map(|id| reader.find(IdentityKind::Entity, UniqueKey::Id(id))).transpose()?;
        let Some(stored) = found.flatten() else {
            return Ok(!config.applying(mounted.mount(), None).is_empty());
        };
        let constraints = config.constraints(mounted.mount(), &stored.identity, &reader)?;
        // A login from an earlier release may have passed a factor, but only one that is enrolled.
        let factors = Factors::of(&stored.identity)?;
        let may_have_passed =
            login.has_second_factor.is_none() && constraints.values().any(|any| factors.has_any(any));
        Ok(!constraints.is_empty() && !may_have_passed)
    }

    /// Whether a login with this alias has to present a factor that is already enrolled.
    pub(in crate::access::logins) fn has_enforced_factor(
        &self,
        mount: &AuthName,
        alias: &str,
    ) -> Result<bool, AppError> {
        let Some(mounted) = self.mounted(mount.as_str())? else { return Ok(false) };
        let verified =
            Verified { alias: Alias { name: alias.to_owned(), ..Alias::default() }, ..Verified::default() };
        let requirement = self.mfa_requirement(self.mfa_config()?, &mounted, &verified, &[])?;
        let factors = Factors::of(&requirement.entity)?;
        Ok(requirement.constraints.values().any(|any| factors.has_any(any)))
    }

    /// Describes a pending login again, for a form that is shown after a wrong code.
    pub fn challenge(&self, request_id: &str, audit: &mut AuditContext) -> Result<Challenge, AppError> {
        self.resume(request_id, audit)?.requirement.challenge(Zeroizing::new(request_id.to_owned()))
    }

    async fn begin_challenge(
        &self,
        mounted: &MountedAuthMethod,
        origin: Origin<'_>,
        (verified, joined): (&Verified, &[IdentityId]),
        audit: &mut AuditContext,
    ) -> Result<Challenge, AppError> {
        let role_mac = self.role_mac(mounted, verified)?;
        audit.refine_action(Action::MfaChallenge);
        audit.set_success_status(200);
        audit.actor(login_identity(mounted, verified).as_str());
        // An admin can enroll only an entity that exists.
        self.identities().create_for_login(&login_alias(mounted, verified), mounted.mount(), audit).await?;
        let requirement = self.mfa_requirement(self.mfa_config()?, mounted, verified, joined)?;
        admit(&requirement.entity, mounted, verified, audit)?;
        let pending = PendingLogin {
            id: IdentityId::from_bytes(self.random()),
            expires_at: self.replica.now(&self.replica.view())?.plus(CHALLENGE_TTL),
            mount: (mounted.name().clone(), mounted.mount().accessor),
            role_mac,
            entity: requirement.entity.id,
            path: origin.path.to_owned(),
            session_max: origin.session_max,
            verified: encode_verified(verified)?,
            secret: GuardedBytes::new(self.random::<32>().to_vec()),
            account: verified.account.clone(),
            user_mapping: verified.user_mapping.clone(),
            certificates: verified.certificates.clone(),
            joined: (!joined.is_empty()).then(|| joined.to_vec()),
            claims: (!verified.claims.is_empty()).then(|| verified.claims.clone()),
        };
        let plaintext = Plaintext::from(minicbor::to_vec(&pending).map_err(AppError::internal)?);
        let sealed = self.grants.derive_code(KEY_CONTEXT)?.seal(self.random(), &plaintext);
        requirement.challenge(Zeroizing::new(URL_SAFE_NO_PAD.encode(sealed.map_err(AppError::internal)?)))
    }

    pub(super) fn resume(&self, request_id: &str, audit: &mut AuditContext) -> Result<Resumed, AppError> {
        let sealed = URL_SAFE_NO_PAD.decode(request_id).map_err(|_| ended())?;
        let keys = self.grants.keys()?;
        let opened = keys.in_use().find_map(|key| key.derive_code(KEY_CONTEXT).open(&sealed).ok());
        let pending: PendingLogin =
            minicbor::decode(opened.ok_or_else(ended)?.expose()).map_err(|_| ended())?;
        let verified = decode_verified(&pending).ok_or_else(ended)?;
        let mounted = self.mounted(pending.mount.0.as_str())?;
        let mounted =
            mounted.filter(|mounted| mounted.mount().accessor == pending.mount.1).ok_or_else(ended)?;
        let joined = pending.joined.as_deref().unwrap_or_default();
        let requirement = self.mfa_requirement(self.mfa_config()?, &mounted, &verified, joined)?;
        let left = pending.expires_at.since(self.replica.now(&self.replica.view())?);
        // A challenge with much more time left is from before a rewind.
        if !(1..=2 * CHALLENGE_TTL.get()).contains(&left.get())
            || pending.role_mac != self.role_mac(&mounted, &verified)?
            || pending.entity != requirement.entity.id
            || requirement.constraints.is_empty()
            || Factors::of(&requirement.entity)?.answered.contains_key(&pending.id)
        {
            return Err(ended());
        }
        admit(&requirement.entity, &mounted, &verified, audit)?;
        Ok(Resumed { pending, mounted, verified, requirement })
    }

    /// Asks the client's other directories again. The login ends if a group has brought a further enforcement while it waited.
    pub(super) async fn ask_after_challenge(
        &self,
        login: &Resumed,
    ) -> Result<Vec<DirectoryAnswer>, AppError> {
        let Resumed { mounted, verified, requirement, .. } = login;
        let linked = self.ask_at_login(mounted, verified).await?;
        let needed = self.mfa_requirement(self.mfa_config()?, mounted, verified, &linked.joined)?.constraints;
        let is_met = needed.keys().all(|name| requirement.constraints.contains_key(name));
        if is_met { Ok(linked.answers) } else { Err(ended()) }
    }

    fn mfa_requirement(
        &self,
        config: Config,
        mounted: &MountedAuthMethod,
        verified: &Verified,
        joined: &[IdentityId],
    ) -> Result<Requirement, AppError> {
        let alias = login_alias(mounted, verified);
        let login = EntityLogin::new(&alias, mounted.mount(), &TokenMetadata::default(), &[])?;
        let view = self.replica.view();
        let reader = IdentityReader::new(&view, &self.grants);
        let entity = login.preview(reader, &*self.entropy, self.replica.now(&view)?)?;
        let mut member = entity.clone();
        member.groups.extend(joined);
        Ok(Requirement {
            constraints: config.constraints(mounted.mount(), &member, &reader)?,
            config,
            entity,
        })
    }

    fn role_mac(
        &self,
        mounted: &MountedAuthMethod,
        verified: &Verified,
    ) -> Result<Option<GrantMac>, AppError> {
        let Some((kind, _)) = mounted.method().role_kind() else { return Ok(None) };
        Ok(cluster_settings::get(&*self.replica.view(), mounted.name(), kind, &verified.role)?
            .map(|row| row.mac))
    }
}

/// Names the client in the audit record, and refuses a disabled one.
fn admit(
    entity: &Identity,
    mounted: &MountedAuthMethod,
    verified: &Verified,
    audit: &mut AuditContext,
) -> Result<(), AppError> {
    let login = login_identity(mounted, verified);
    audit.actor(login.as_str());
    audit.entity(Some(
        CallerEntity { id: entity.id, name: entity.name.clone(), login, is_login_token: false }.into(),
    ));
    if entity.is_disabled { Err(entity_disabled(audit)) } else { Ok(()) }
}

pub(super) fn ended() -> AppError {
    invalid("invalid request ID: this login has expired or is already finished; log in again")
}

fn encode_verified(verified: &Verified) -> Result<GuardedBytes, AppError> {
    let Verified {
        role,
        alias,
        subject,
        display_name,
        metadata,
        groups,
        token,
        may_delegate,
        secret_id,
        account: _,
        user_mapping: _,
        certificates: _,
        claims: _,
        other_names: _,
        unverified_address: _,
        has_partial_groups: _,
    } = verified;
    let alias = (&alias.name, alias.has_metadata, alias.is_person);
    let fields = (role, alias, subject, display_name, metadata, groups, token, may_delegate, secret_id);
    minicbor::to_vec(fields).map(GuardedBytes::new).map_err(AppError::internal)
}

fn decode_verified(pending: &PendingLogin) -> Option<Verified> {
    let (role, alias, subject, display_name, metadata, groups, token, may_delegate, secret_id) =
        minicbor::decode(pending.verified.as_bytes()).ok()?;
    let (name, has_metadata, is_person) = alias;
    let alias = Alias { name, has_metadata, is_person };
    Some(Verified {
        role,
        alias,
        subject,
        display_name,
        metadata,
        groups,
        token,
        may_delegate,
        secret_id,
        account: pending.account.clone(),
        user_mapping: pending.user_mapping.clone(),
        certificates: pending.certificates.clone(),
        claims: pending.claims.clone().unwrap_or_default(),
        ..Verified::default()
    })
}
