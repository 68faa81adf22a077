//! Issues named tokens, and lists, looks up and revokes tokens of both kinds for admins.

mod by_value;
mod listing;

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyperion_vault_audit::AuditContext;
use hyperion_vault_cluster::InternalCall;
use hyperion_vault_core::allowlist::Allowlist;
use hyperion_vault_core::limits::{COMMAND_ITEMS_MAX, PERIOD_MAX, TOKEN_ALLOWED_IPS_MAX};
use hyperion_vault_core::name::TokenName;
use hyperion_vault_core::permissions::Permissions;
use hyperion_vault_core::policy::AdminPermit;
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::redact::TOKEN_PREFIX;
use hyperion_vault_core::service_token::Accessor;
use hyperion_vault_core::state::command::{IssueToken, RemoveStaleTokens, RevokeServiceToken, RevokeToken};
use hyperion_vault_core::state::table::ended_tokens;
use hyperion_vault_core::state::table::{policies, service_tokens, tokens};
use hyperion_vault_core::state::{Command, Refusal, StateFault};
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_core::token::{Token, TokenFingerprint};
use hyperion_vault_core::token_limits::LimitError;
use hyperion_vault_crypto::{GENERATED_RANDOM_BYTES, Plaintext, generated_value};
use zeroize::Zeroizing;

pub use listing::{TokenCursor, TokenKinds, TokenPage};

use crate::access::roles::assignment::RoleReader;
use crate::error::AppError;
use crate::keys::envelope::Envelopes;
use crate::ports::View;
use crate::state::grants::{GrantVerifier, TOKEN_BYTES};
use crate::state::replica::{ChangeError, Replica};

pub struct Tokens {
    replica: Arc<Replica>,
    envelopes: Arc<Envelopes>,
    grants: Arc<GrantVerifier>,
}

/// A token to be issued.
pub struct NewToken {
    pub name: TokenName,
    permissions: Permissions,
    lifetime: Option<Seconds>,
    allowed_ips: Option<Vec<String>>,
}

impl NewToken {
    pub fn parse(
        name: TokenName,
        permissions: impl Into<Permissions>,
        lifetime: Option<Seconds>,
        allowed_ips: Option<Vec<String>>,
    ) -> Result<NewToken, AppError> {
        let permissions = permissions.into();
        if permissions.is_empty() {
            return Err(AppError::Invalid("a token needs at least one role or policy".to_owned()));
        }
        if lifetime.is_some_and(|lifetime| lifetime == Seconds::ZERO || lifetime > PERIOD_MAX) {
            let max = PERIOD_MAX.get();
            return Err(AppError::Invalid(format!("expires_in_secs must be from 1 to {max}")));
        }
        if let Some(entries) = &allowed_ips {
            check_allowed_ips(entries)?;
        }
        Ok(NewToken { name, permissions, lifetime, allowed_ips })
    }
}

fn check_allowed_ips(entries: &[String]) -> Result<(), AppError> {
    if entries.is_empty() || entries.len() > TOKEN_ALLOWED_IPS_MAX {
        return Err(AppError::Invalid(format!(
            "allowed_ips must contain 1 to {TOKEN_ALLOWED_IPS_MAX} entries; omit it to allow every address"
        )));
    }
    for (index, entry) in entries.iter().enumerate() {
        let one = !entry.contains(',') && Allowlist::parse(entry).is_ok_and(|list| !list.is_empty());
        if !one {
            let message = format!("allowed_ips[{index}] must be an address or a CIDR");
            return Err(AppError::Invalid(message));
        }
    }
    Ok(())
}

impl Tokens {
    #[must_use]
    pub fn new(replica: Arc<Replica>, envelopes: Arc<Envelopes>, grants: Arc<GrantVerifier>) -> Tokens {
        Tokens { replica, envelopes, grants }
    }

    /// Issues a token and returns it. It cannot be retrieved again.
    ///
    /// # Errors
    /// [`AppError::Invalid`] if a role or policy does not exist or the caller has a use limit, or [`AppError::Conflict`] if an
    /// unrevoked token has the same name.
    pub async fn issue(
        &self,
        permit: AdminPermit,
        mut new: NewToken,
        audit: &mut AuditContext,
    ) -> Result<Zeroizing<String>, AppError> {
        new.permissions = RoleReader { rows: &*self.replica.view(), grants: &self.grants }
            .with_policy_roles(None, new.permissions, |_| true)?;
        // The state machine checks roles too, but its refusal doesn't say which one is missing.
        if new.permissions.single_role().is_none() {
            self.replica.check_state(|view| self.check_exist(view, &new.permissions)).await?;
        }
        let view = self.replica.view();
        check_no_use_limit(&view, &permit)?;
        let (command, token) = self.prepare(InternalCall, &view, new)?;
        drop(view);
        let _lock = self.replica.lock_grants().await;
        let mut issued = self.replica.change(command.clone(), audit).await;
        if matches!(issued, Err(ChangeError::Refused(Refusal::TooManyTokens))) {
            self.make_room(InternalCall).await?;
            issued = self.replica.change(command, audit).await;
        }
        match issued {
            Ok(_) => Ok(token),
            Err(ChangeError::Refused(Refusal::RoleNotFound)) => {
                Err(AppError::Invalid("the role does not exist".to_owned()))
            }
            Err(other) => Err(other.into()),
        }
    }

    /// Returns the command that issues a token, and the token.
    pub fn prepare(
        &self,
        _: InternalCall,
        view: &View,
        new: NewToken,
    ) -> Result<(Command, Zeroizing<String>), AppError> {
        let now = self.replica.now(view)?;
        let token = prefixed(&self.envelopes.generate());
        let mut issue = IssueToken {
            name: new.name,
            permissions: new.permissions,
            fingerprint: TokenFingerprint::of(token.as_bytes()),
            allowed_ips: new.allowed_ips,
            expires_at: new.lifetime.map(|lifetime| now.plus(lifetime)),
            mac: None,
        };
        issue.mac = Some(self.grants.mac(&issue.mac_input())?);
        Ok((Command::IssueToken(issue), token))
    }

    /// A misspelled policy would silently lose its `deny` rules.
    fn check_exist(&self, view: &View, permissions: &Permissions) -> Result<(), ChangeError> {
        RoleReader { rows: &**view, grants: &self.grants }.check_exist(&[], &permissions.roles)?;
        for name in permissions.policies.iter().filter(|name| !name.is_built_in()) {
            if policies::get(&**view, name)?.is_none() {
                return Err(AppError::Invalid(format!("the policy {name} does not exist")).into());
            }
        }
        Ok(())
    }

    /// Removes a batch of expired or revoked tokens, oldest first.
    pub async fn make_room(&self, _: InternalCall) -> Result<(), AppError> {
        let view = self.replica.view();
        let now = self.replica.now(&view)?;
        let mut names = stale_for(&view, now, Seconds::ZERO)?;
        drop(view);
        names.truncate(COMMAND_ITEMS_MAX);
        self.replica
            .propose_recorded(InternalCall, Command::RemoveStaleTokens(RemoveStaleTokens { names }))
            .await?;
        Ok(())
    }

    /// Returns all named tokens sorted by name, including revoked ones but omitting those that fail MAC verification.
    pub fn list(&self, _: AdminPermit) -> Result<Vec<Token>, AppError> {
        let tokens = tokens::all(&*self.replica.view())?.into_iter();
        tokens.filter_map(|token| self.grants.authentic(token).transpose()).collect()
    }

    /// Revokes the token with this name or accessor and its descendants, even if its row was altered.
    ///
    /// # Errors
    /// [`AppError::NotFound`] if the token does not exist or is already revoked.
    pub async fn revoke(
        &self,
        _: AdminPermit,
        name: TokenName,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let _lock = self.replica.lock_grants().await;
        let accessor = Accessor::parse(name.as_str());
        let mut revoked = self.replica.change(Command::RevokeToken(RevokeToken { name }), audit).await;
        if let (Err(ChangeError::Refused(Refusal::TokenNotFound)), Some(accessor)) = (&revoked, accessor) {
            revoked = self
                .replica
                .change(Command::RevokeServiceToken(RevokeServiceToken::new(accessor)), audit)
                .await;
        }
        Ok(revoked.map(drop)?)
    }
}

fn check_no_use_limit(view: &View, permit: &AdminPermit) -> Result<(), AppError> {
    let Some(fingerprint) = permit.service_token() else { return Ok(()) };
    // The row is already gone if this request was the token's last use.
    match service_tokens::by_fingerprint(&**view, fingerprint)? {
        Some(token) if token.grant.uses_max.is_none() => Ok(()),
        _ => Err(LimitError::ParentHasUseLimit.into()),
    }
}

/// Returns tokens that expired or were revoked at least `period` ago, oldest first. Blocks while it scans all tokens.
pub(crate) fn stale_for(view: &View, now: Timestamp, period: Seconds) -> Result<Vec<TokenName>, StateFault> {
    let all = tokens::all(&**view)?.into_iter();
    let since = all.filter_map(|token| Some((token.stale_since(now)?, token.name)));
    let mut stale: Vec<_> = since.filter(|(since, _)| since.plus(period) <= now).collect();
    stale.sort_unstable_by_key(|(since, _)| *since);
    Ok(stale.into_iter().map(|(_, name)| name).collect())
}

/// Returns whether this vault issued a token without a row: it has the vault's mark, or is remembered as ended.
pub(crate) fn was_issued(view: &View, grants: &GrantVerifier, token: &[u8]) -> Result<bool, StateFault> {
    let Some(bytes) = generated_bytes(token) else { return Ok(false) };
    Ok(grants.is_marked(&bytes) || ended_tokens::contains(&**view, &TokenFingerprint::of(token))?)
}

/// Decodes a token that has the form of those which the vault generates.
pub(crate) fn generated_bytes(token: &[u8]) -> Option<Zeroizing<[u8; TOKEN_BYTES]>> {
    let mut bytes = Zeroizing::new([0; TOKEN_BYTES]);
    let text = token.strip_prefix(TOKEN_PREFIX.as_bytes())?;
    let decoded = URL_SAFE_NO_PAD.decode_slice(text, bytes.as_mut_slice()).ok()?;
    (decoded == TOKEN_BYTES).then_some(bytes)
}

/// Builds a token from `random`, replacing the last bytes with this vault's mark.
pub(crate) fn marked_token(
    grants: &GrantVerifier,
    random: &Plaintext,
) -> Result<Zeroizing<String>, AppError> {
    let mut bytes = Zeroizing::new([0; TOKEN_BYTES]);
    let decoded = URL_SAFE_NO_PAD.decode_slice(random.expose(), bytes.as_mut_slice());
    decoded.map_err(|_| AppError::internal("generated value is not valid base64url"))?;
    mark_and_encode(grants, &mut bytes)
}

fn mark_and_encode(
    grants: &GrantVerifier,
    bytes: &mut Zeroizing<[u8; TOKEN_BYTES]>,
) -> Result<Zeroizing<String>, AppError> {
    grants.mark(bytes)?;
    Ok(prefixed(&generated_value(bytes)))
}

/// Generates a marked token and its accessor, with one call to the OS.
pub(crate) fn new_service_token(
    grants: &GrantVerifier,
    entropy: &dyn Entropy,
    now: Timestamp,
) -> Result<(Zeroizing<String>, Accessor), AppError> {
    let mut token = Zeroizing::new([0; TOKEN_BYTES]);
    let mut accessor = [0; 16];
    let mut random = Zeroizing::new([0; TOKEN_BYTES + 16]);
    entropy.fill(random.as_mut_slice());
    let (for_token, for_accessor) = random.split_at(TOKEN_BYTES);
    token.copy_from_slice(for_token);
    accessor.copy_from_slice(for_accessor);
    Ok((mark_and_encode(grants, &mut token)?, Accessor::issued_at(now, accessor)))
}

/// Generates a token: the prefix followed by 32 random bytes in base64url.
pub fn new_token(entropy: &dyn Entropy) -> Zeroizing<String> {
    let mut random = Zeroizing::new([0; GENERATED_RANDOM_BYTES]);
    entropy.fill(random.as_mut_slice());
    prefixed(&generated_value(&random))
}

fn prefixed(random: &Plaintext) -> Zeroizing<String> {
    let mut token = Zeroizing::new(String::with_capacity(TOKEN_PREFIX.len() + random.len()));
    token.push_str(TOKEN_PREFIX);
    // The text is base64url, so the conversion is lossless.
    token.push_str(&String::from_utf8_lossy(random.expose()));
    token
}
