//! The use cases of tokens.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::allowlist::Allowlist;
use hyperion_vault_core::limits::{COMMAND_ITEMS_MAX, PERIOD_MAX, TOKEN_ALLOWED_IPS_MAX};
use hyperion_vault_core::name::{RoleName, TokenName};
use hyperion_vault_core::policy::AdminPermit;
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::state::command::{IssueMarkedToken, IssueToken, RemoveStaleTokens, RevokeToken};
use hyperion_vault_core::state::table::{meta, tokens};
use hyperion_vault_core::state::{Command, Effect, KNOWN_TOKENS_SINCE, Refusal, StateFault};
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_core::token::{Token, TokenFingerprint};
use hyperion_vault_crypto::{GENERATED_RANDOM_BYTES, Plaintext, generated_value};
use zeroize::Zeroizing;

use crate::error::AppError;
use crate::grants::{GrantVerifier, TOKEN_BYTES};
use crate::ports::View;
use crate::replica::{ChangeError, Replica};
use crate::sealing::Sealing;

/// What every token begins with, so that programs that scan for secrets recognise a leaked one.
const TOKEN_PREFIX: &str = "hvt_";

/// What can be done with tokens.
pub struct Tokens {
    replica: Arc<Replica>,
    sealing: Arc<Sealing>,
    grants: Arc<GrantVerifier>,
}

/// A token to be issued.
pub struct NewToken {
    pub name: TokenName,
    pub role: RoleName,
    lifetime: Option<Seconds>,
    allowed_ips: Option<Vec<String>>,
}

impl NewToken {
    /// # Errors
    /// [`AppError::Invalid`] names the field and the rule.
    pub fn parse(
        name: TokenName,
        role: RoleName,
        lifetime: Option<Seconds>,
        allowed_ips: Option<Vec<String>>,
    ) -> Result<NewToken, AppError> {
        if lifetime.is_some_and(|lifetime| lifetime == Seconds::ZERO || lifetime > PERIOD_MAX) {
            let max = PERIOD_MAX.get();
            return Err(AppError::Invalid(format!("expires_in_secs must be from 1 to {max}")));
        }
        if let Some(entries) = &allowed_ips {
            check_allowed_ips(entries)?;
        }
        Ok(NewToken { name, role, lifetime, allowed_ips })
    }
}

fn check_allowed_ips(entries: &[String]) -> Result<(), AppError> {
    if entries.is_empty() || entries.len() > TOKEN_ALLOWED_IPS_MAX {
        return Err(AppError::Invalid(format!(
            "allowed_ips takes 1 to {TOKEN_ALLOWED_IPS_MAX} entries; leave it out to allow every address"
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
    pub fn new(replica: Arc<Replica>, sealing: Arc<Sealing>, grants: Arc<GrantVerifier>) -> Tokens {
        Tokens { replica, sealing, grants }
    }

    /// Issues a token and answers with it, this once.
    ///
    /// # Errors
    /// [`AppError::Invalid`] when there is no such role; [`AppError::Conflict`] when an unrevoked token has the
    /// name.
    pub async fn issue(
        &self,
        _: AdminPermit,
        new: NewToken,
        audit: &mut AuditContext,
    ) -> Result<Zeroizing<String>, AppError> {
        let view = self.replica.view();
        let (now, marks) = (self.replica.now(&view)?, meta::feature_level(&*view)? >= KNOWN_TOKENS_SINCE);
        drop(view);
        let random = self.sealing.generate();
        let token = if marks { marked_token(&self.grants, &random)? } else { prefixed(&random) };
        let mut issue = IssueToken {
            name: new.name,
            role: new.role,
            fingerprint: TokenFingerprint::of(token.as_bytes()),
            allowed_ips: new.allowed_ips,
            expires_at: new.lifetime.map(|lifetime| now.plus(lifetime)),
            mac: None,
        };
        issue.mac = Some(self.grants.mac(&issue.granted())?);
        let _lock = self.replica.lock_grants().await;
        let command = match marks {
            true => Command::IssueMarkedToken(IssueMarkedToken { issue }),
            false => Command::IssueToken(issue),
        };
        let mut issued = self.replica.change(command.clone(), audit).await;
        if matches!(issued, Err(ChangeError::Refused(Refusal::TooManyTokens))) && marks {
            self.make_room().await?;
            issued = self.replica.change(command, audit).await;
        }
        match issued {
            Ok(_) => Ok(token),
            Err(ChangeError::Refused(Refusal::RoleNotFound)) => {
                Err(AppError::Invalid("there is no role of this name".to_owned()))
            }
            Err(other) => Err(other.into()),
        }
    }

    /// Removes those that have counted no longer for the longest time.
    async fn make_room(&self) -> Result<(), AppError> {
        let view = self.replica.view();
        let now = self.replica.now(&view)?;
        let mut names = stale_for(&view, now, Seconds::ZERO)?;
        drop(view);
        names.truncate(COMMAND_ITEMS_MAX);
        self.replica.propose_recorded(Command::RemoveStaleTokens(RemoveStaleTokens { names })).await?;
        Ok(())
    }

    /// All tokens, revoked ones included, by name. One whose row was altered is left out: what it says isn't so.
    ///
    /// # Errors
    /// [`AppError`] when the state can't be read.
    pub fn list(&self, _: AdminPermit) -> Result<Vec<Token>, AppError> {
        let tokens = tokens::all(&*self.replica.view())?.into_iter();
        tokens.filter_map(|token| self.grants.authentic(token).transpose()).collect()
    }

    /// Revokes a token, for this node's requests at once; also one whose row was altered.
    ///
    /// # Errors
    /// [`AppError::NotFound`], also for one that is revoked already.
    pub async fn revoke(
        &self,
        _: AdminPermit,
        name: TokenName,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let _lock = self.replica.lock_grants().await;
        match self.replica.change(Command::RevokeToken(RevokeToken { name }), audit).await? {
            Effect::Token(_) => Ok(()),
            _ => Err(AppError::internal("a command on a token had another effect")),
        }
    }
}

/// Tokens that have counted no longer for so long, those for the longest time first. Blocking: it reads every token.
pub(crate) fn stale_for(view: &View, now: Timestamp, period: Seconds) -> Result<Vec<TokenName>, StateFault> {
    let all = tokens::all(&**view)?.into_iter();
    let since = all.filter_map(|token| Some((token.stale_since(now)?, token.name)));
    let mut stale: Vec<_> = since.filter(|(since, _)| since.plus(period) <= now).collect();
    stale.sort_unstable_by_key(|(since, _)| *since);
    Ok(stale.into_iter().map(|(_, name)| name).collect())
}

/// Whether this is a token that the vault issued, though no row says so any more.
pub(crate) fn was_issued(grants: &GrantVerifier, token: &[u8]) -> bool {
    let mut bytes = Zeroizing::new([0; TOKEN_BYTES]);
    let text = token.strip_prefix(TOKEN_PREFIX.as_bytes());
    let decoded = text.and_then(|text| URL_SAFE_NO_PAD.decode_slice(text, bytes.as_mut_slice()).ok());
    decoded == Some(TOKEN_BYTES) && grants.is_marked(&bytes)
}

/// The token of these random bytes, but for those that make it recognisable.
pub(crate) fn marked_token(
    grants: &GrantVerifier,
    random: &Plaintext,
) -> Result<Zeroizing<String>, AppError> {
    let mut bytes = Zeroizing::new([0; TOKEN_BYTES]);
    let decoded = URL_SAFE_NO_PAD.decode_slice(random.expose(), bytes.as_mut_slice());
    decoded.map_err(|_| AppError::internal("a generated value is no base64url"))?;
    grants.mark(&mut bytes)?;
    Ok(prefixed(&generated_value(&bytes)))
}

/// 32 random bytes, in base64url behind the prefix.
pub(crate) fn new_token(entropy: &dyn Entropy) -> Zeroizing<String> {
    let mut random = Zeroizing::new([0; GENERATED_RANDOM_BYTES]);
    entropy.fill(random.as_mut_slice());
    prefixed(&generated_value(&random))
}

fn prefixed(random: &Plaintext) -> Zeroizing<String> {
    let mut token = Zeroizing::new(String::with_capacity(TOKEN_PREFIX.len() + random.len()));
    token.push_str(TOKEN_PREFIX);
    // The generated text is base64url: nothing is lost here.
    token.push_str(&String::from_utf8_lossy(random.expose()));
    token
}
