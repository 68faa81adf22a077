//! Values that can be retrieved once: shares and wrapped responses.
//!
//! A value is encrypted under a key derived from its code, which is not stored. Neither the disk nor the KMS can decrypt it.

use std::sync::Arc;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_cluster::InternalCall;
use hyperion_vault_core::auth::{AuthName, ClusterSetting, SettingKind};
use hyperion_vault_core::identity::IdentityId;
use hyperion_vault_core::limits::TOKEN_TEXT_BYTES_MAX;
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::service_token::{Accessor, ServiceToken, TokenParent, TokenText};
use hyperion_vault_core::state::command::{PutOneTime, TakeOneTime};
use hyperion_vault_core::state::table::one_time::{self, OneTimeResponse, SharedSecret};
use hyperion_vault_core::state::table::share_makers::Maker;
use hyperion_vault_core::state::table::{cluster_settings, service_tokens};
use hyperion_vault_core::state::{
    Bearer, Command, Outcome, Refusal, ancestors, find_bearer, login_mount, login_role, owners,
};
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_core::token::TokenFingerprint;
use hyperion_vault_core::usage::Owner;
use hyperion_vault_crypto::{KEY_BYTES, NONCE_BYTES, OneTimeCode, Plaintext};
use zeroize::Zeroizing;

pub use hyperion_vault_core::state::table::one_time::SHARE_PATH;

use crate::error::AppError;
use crate::state::replica::{ChangeError, Replica};

/// The code of one kind never retrieves a value of the other.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Share,
    WrappedResponse,
}

impl Kind {
    fn can_retrieve(self, row: &OneTimeResponse, now: Timestamp) -> bool {
        let kind = if row.path.as_str() == SHARE_PATH { Kind::Share } else { Kind::WrappedResponse };
        kind == self && row.expires_at > now
    }
}

pub struct NewOneTime<'a> {
    pub content: &'a Plaintext,
    pub ttl: Seconds,
    /// The path of the request that produced the value.
    pub path: &'a str,
    pub created_by: &'a str,
    pub creator: Creator<'a>,
    /// The accessor of the token or secret ID inside, if any.
    pub wrapped_accessor: Option<Accessor>,
}

/// Decides whose quota a value counts towards.
pub enum Creator<'a> {
    /// The request's token. A wrapped login may have none, and counts like the token inside.
    Token(Option<TokenFingerprint>),
    /// A use-limited token, whose row is gone after its last use.
    UsedToken(&'a ServiceToken),
    /// A rewrapped value keeps its owner.
    Unchanged(Option<&'a Owner>),
}

/// The metadata of a stored value.
pub struct OneTimeInfo {
    pub accessor: Accessor,
    pub created_at: Timestamp,
    pub ttl: Seconds,
    pub path: String,
    pub created_by: String,
    /// Known for the people of a directory or identity provider, where a name can pass to another entity.
    pub creator_entity: Option<IdentityId>,
    /// The full path of the secret that was shared.
    pub secret: Option<String>,
    pub wrapped_accessor: Option<Accessor>,
}

impl OneTimeInfo {
    pub(crate) fn of(row: &OneTimeResponse) -> OneTimeInfo {
        OneTimeInfo {
            accessor: row.accessor,
            created_at: row.created_at,
            ttl: row.expires_at.since(row.created_at),
            path: row.path.to_string(),
            created_by: row.created_by.to_string(),
            creator_entity: row.owner.as_ref().and_then(Owner::as_entity),
            secret: row.secret.as_ref().map(|secret| secret.path.clone()),
            wrapped_accessor: row.wrapped_accessor,
        }
    }
}

/// A newly stored value, with the only copy of its code.
pub struct IssuedOneTime {
    pub code: Zeroizing<String>,
    pub info: OneTimeInfo,
}

/// A decrypted value that is still stored. It must not be disclosed before it is removed.
pub struct FoundOneTime {
    pub(crate) row: OneTimeResponse,
    pub(crate) content: Plaintext,
}

pub(crate) struct OneTimeStore {
    pub replica: Arc<Replica>,
    pub entropy: Arc<dyn Entropy>,
    pub kind: Kind,
}

impl OneTimeStore {
    /// Stores a value, and atomically removes the one that it `replaces`. Pass no `audit` if the request is recorded as the
    /// operation that produced the value.
    pub(crate) async fn put(
        &self,
        new: NewOneTime<'_>,
        replaces: Option<TokenFingerprint>,
        audit: Option<&mut AuditContext>,
    ) -> Result<IssuedOneTime, ChangeError> {
        self.put_of(None, new, replaces, audit).await
    }

    /// Like [`OneTimeStore::put`], for a value that may come from a `secret`.
    pub(crate) async fn put_of(
        &self,
        secret: Option<SharedSecret>,
        new: NewOneTime<'_>,
        replaces: Option<TokenFingerprint>,
        audit: Option<&mut AuditContext>,
    ) -> Result<IssuedOneTime, ChangeError> {
        let code = OneTimeCode::init_with(|bytes| self.entropy.fill(bytes));
        let response = OneTimeResponse { secret, ..self.seal(&code, &new)? };
        let info = OneTimeInfo { path: new.path.to_owned(), ..OneTimeInfo::of(&response) };
        let put = PutOneTime { response, replaces };
        if replaces.is_none() {
            // Keeps the values of a client that is over its quota out of the log.
            self.replica
                .check_state(|view| put.limit_refusal(&**view)?.map_or(Ok(()), |refusal| Err(refusal.into())))
                .await?;
        }
        let command = Command::PutOneTime(put);
        if let Some(audit) = audit {
            audit.set_name(&info.accessor.to_string());
            self.replica.change(command, audit).await?;
        } else if let Outcome::Refused(refusal) = self.replica.propose_recorded(InternalCall, command).await?
        {
            return Err(refusal.into());
        }
        Ok(IssuedOneTime { code: format_code(&code), info })
    }

    /// Returns the command that stores a value, for use in a batch.
    pub(crate) fn prepare(&self, new: &NewOneTime<'_>) -> Result<(Command, IssuedOneTime), AppError> {
        let code = OneTimeCode::init_with(|bytes| self.entropy.fill(bytes));
        let response = self.seal(&code, new)?;
        let issued = IssuedOneTime { code: format_code(&code), info: OneTimeInfo::of(&response) };
        Ok((Command::PutOneTime(PutOneTime { response, replaces: None }), issued))
    }

    /// Decrypts the value without removing it, so that a row damaged on this node stays retrievable on the others.
    pub(crate) async fn find(&self, code: &OneTimeCode) -> Result<Option<FoundOneTime>, AppError> {
        let fingerprint = TokenFingerprint::of(code.expose());
        let found = self.replica.check_state(|view| {
            let now = self.replica.now(view)?;
            let row = one_time::get(&**view, &fingerprint)?;
            Ok(row.filter(|row| self.kind.can_retrieve(row, now)).ok_or(Refusal::OneTimeGone)?)
        });
        let Some(row) = none_if_missing(found.await)? else { return Ok(None) };
        Ok(Some(FoundOneTime { content: code.open(&row.sealed).map_err(AppError::internal)?, row }))
    }

    pub(crate) async fn find_by_accessor(
        &self,
        accessor: Accessor,
    ) -> Result<Option<OneTimeResponse>, AppError> {
        let view = self.replica.view();
        let now = self.replica.now(&view)?;
        let found = tokio::task::spawn_blocking(move || one_time::by_accessor(&*view, accessor)).await;
        Ok(found.map_err(AppError::internal)??.filter(|row| self.kind.can_retrieve(row, now)))
    }

    pub(crate) async fn list(&self) -> Result<Vec<OneTimeInfo>, AppError> {
        let view = self.replica.view();
        let kind = self.kind;
        let now = self.replica.now(&view)?;
        let scan = move || {
            one_time::filter_map(&*view, |row| kind.can_retrieve(row, now).then(|| OneTimeInfo::of(row)))
        };
        Ok(tokio::task::spawn_blocking(scan).await.map_err(AppError::internal)??)
    }

    /// Removes a value on all nodes. Returns `false` if another request removed it first.
    pub(crate) async fn remove(
        &self,
        row: &OneTimeResponse,
        audit: &mut AuditContext,
    ) -> Result<bool, AppError> {
        audit.set_name(&row.accessor.to_string());
        if let Some(secret) = &row.secret {
            audit.set_supplied([(secret.audited_name(), None)]);
        }
        let command = Command::TakeOneTime(TakeOneTime { fingerprint: row.fingerprint });
        Ok(none_if_missing(self.replica.change(command, audit).await)?.is_some())
    }

    pub(crate) fn owner(
        &self,
        creator: &Creator<'_>,
        wrapped: Option<Accessor>,
    ) -> Result<Option<Owner>, AppError> {
        let view = self.replica.view();
        let of_token = |token| owners::for_creator(&*view, &Bearer::Service(Box::new(token)));
        let mut owner = match *creator {
            Creator::Unchanged(owner) => return Ok(owner.cloned()),
            Creator::UsedToken(token) => Some(of_token(token.clone())?),
            Creator::Token(token) => {
                token.map_or(Ok(None), |token| owners::for_fingerprint(&*view, &token))?
            }
        };
        if let (None, Some(accessor)) = (&owner, wrapped) {
            owner = service_tokens::get(&*view, &accessor)?.map(of_token).transpose()?;
        }
        Ok(Some(owner.unwrap_or_else(Owner::anonymous)))
    }

    fn seal(&self, code: &OneTimeCode, new: &NewOneTime<'_>) -> Result<OneTimeResponse, AppError> {
        let created_at = self.replica.now(&self.replica.view())?;
        let mut nonce = [0; NONCE_BYTES];
        let mut accessor = [0; 16];
        self.entropy.fill(&mut nonce);
        self.entropy.fill(&mut accessor);
        Ok(OneTimeResponse {
            fingerprint: TokenFingerprint::of(code.expose()),
            accessor: Accessor::from_bytes(accessor),
            sealed: code.seal(nonce, new.content).map_err(AppError::internal)?,
            created_at,
            expires_at: created_at.plus(new.ttl),
            path: truncated(new.path)?,
            created_by: truncated(new.created_by)?,
            wrapped_accessor: new.wrapped_accessor,
            owner: self.owner(&new.creator, new.wrapped_accessor)?,
            makers: self.makers(&new.creator)?,
            secret: None,
        })
    }

    /// Only a share has makers. As in Vault, a wrapped response outlives its creator, and so does an invitation's link.
    fn makers(&self, creator: &Creator<'_>) -> Result<Option<Vec<Maker>>, AppError> {
        if self.kind != Kind::Share {
            return Ok(None);
        }
        let view = self.replica.view();
        let mut login = None;
        let first = match *creator {
            Creator::Unchanged(_) | Creator::Token(None) => return Ok(None),
            Creator::UsedToken(token) if token.uses_left() == Some(0) => {
                login = Some(token.grant.clone());
                token.grant.parent
            }
            Creator::UsedToken(token) => Some(TokenParent::Service(token.grant.accessor)),
            Creator::Token(Some(fingerprint)) => {
                Some(find_bearer(&*view, &fingerprint)?.ok_or(Refusal::TokenParentGone)?.as_parent())
            }
        };
        let mut chain = ancestors(&*view, first)?.ok_or(Refusal::TokenParentGone)?;
        let mut makers = Vec::from_iter(chain.iter().map(|token| Maker::Token(token.as_parent())));
        if let Some(Bearer::Service(oldest)) = chain.pop() {
            login = Some(oldest.grant);
        }
        if let Some(login) = login.filter(|login| login.is_login)
            && let Some(mount) = login_mount(&login)
            && let Some(row) =
                cluster_settings::get(&*view, &mount, SettingKind::Mount, &AuthName::default())?
            && let ClusterSetting::Mount(enabled) = row.setting
            && let Some((kind, name)) = login_role(&login, enabled.method)
        {
            makers.push(Maker::Source { mount, kind, name });
        }
        Ok(Some(makers))
    }
}

/// Turns the refusal for a missing value into `None`.
pub fn none_if_missing<T>(result: Result<T, ChangeError>) -> Result<Option<T>, AppError> {
    match result {
        Err(ChangeError::Refused(Refusal::OneTimeGone)) => Ok(None),
        other => Ok(Some(other?)),
    }
}

fn truncated(text: &str) -> Result<TokenText, AppError> {
    let (kept, _) = text.split_at(text.floor_char_boundary(TOKEN_TEXT_BYTES_MAX));
    TokenText::parse(kept).map_err(AppError::internal)
}

/// Parses a code, ignoring whitespace from pasting.
///
/// # Errors
/// [`AppError::Invalid`] if the code is malformed.
pub fn parse_code(text: &str) -> Result<OneTimeCode, AppError> {
    let mut digits = Zeroizing::new(Vec::with_capacity(text.len()));
    digits.extend(text.bytes().filter(|byte| !byte.is_ascii_whitespace()));
    let mut bytes = Zeroizing::new([0; KEY_BYTES]);
    let decoded = hex::decode_to_slice(&*digits, bytes.as_mut_slice());
    decoded.map_err(|_| AppError::Invalid(format!("code must be {} hexadecimal digits", 2 * KEY_BYTES)))?;
    Ok(OneTimeCode::init_with(|code| code.copy_from_slice(bytes.as_slice())))
}

/// Uses hex, so that a double click selects the whole code and chat apps do not treat any of it as markup.
fn format_code(code: &OneTimeCode) -> Zeroizing<String> {
    let mut text = Zeroizing::new(String::with_capacity(2 * KEY_BYTES));
    for byte in code.expose() {
        let digits = [byte >> 4, byte & 0xf].map(|digit| char::from_digit(digit.into(), 16));
        text.extend(digits.into_iter().flatten());
    }
    text
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn parses_pasted_code() {
        let bytes: Vec<u8> = (0..=248).step_by(8).collect();
        let code = OneTimeCode::init_with(|code| code.copy_from_slice(&bytes));
        let text = format_code(&code);
        assert_eq!(text.as_str(), "0008101820283038404850586068707880889098a0a8b0b8c0c8d0d8e0e8f0f8");
        let (first, second) = text.split_at(31);
        for pasted in [text.to_string(), format!(" {first}\r\n{second}\n"), text.to_uppercase()] {
            assert_eq!(parse_code(&pasted).unwrap().expose(), code.expose(), "{pasted}");
        }
        for other in ["", &text[1..], "hvt_0123", &"g".repeat(64), &format!("{}00", text.as_str())] {
            assert!(matches!(parse_code(other), Err(AppError::Invalid(_))), "{other}");
        }
    }
}
