//! Issues a service token, either for a login or at the request of another token.

use minicbor::{Decode, Encode};

use super::bootstrap::is_known;
use super::service_token_end::end;
use super::{ChangeIdentities, Command};
use crate::grant::GrantMac;
use crate::identity::{IdentityConflict, IdentityKind};
use crate::limits::{ADMIN_EXTRA_TOKENS, ADMIN_RESERVE_TOKENS, SERVICE_TOKENS_MAX};
use crate::service_token::{ServiceToken, TokenGrant};
use crate::state::table::identities::{self, UniqueKey};
use crate::state::table::{access_counts, holdings, service_tokens};
use crate::state::{Effect, Outcome, Refusal, Rows, RowsMut, StateFault, bearer};
use crate::time::Timestamp;
use crate::usage::{Ownership, Resource};

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct IssueServiceToken {
    #[n(0)]
    pub grant: TokenGrant,
    /// MAC over [`TokenGrant::mac_input`].
    #[n(1)]
    pub mac: GrantMac,
    /// Creates or updates the entity of a login.
    #[n(2)]
    pub entity_change: Option<ChangeIdentities>,
    /// Has no effect on the state below feature level `OWNERS_SINCE`.
    #[n(3)]
    pub charge: Option<TokenCharge>,
}

/// The quota and the reserves that a new token may use.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TokenCharge {
    #[n(0)]
    pub ownership: Ownership,
    #[n(1)]
    pub purpose: TokenPurpose,
}

/// The proposer decides this, because applying a command never evaluates policies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum TokenPurpose {
    /// Another token requested it.
    #[n(0)]
    Delegation,
    /// A login or a web UI session.
    #[n(1)]
    Login,
    /// A login of an admin, or of an operator who may revoke the tokens or leases of others.
    #[n(2)]
    AdminLogin,
}

impl Command {
    /// The token that the command issues, if any.
    #[must_use]
    pub fn token_issue(&self) -> Option<&IssueServiceToken> {
        match self.inner() {
            Command::IssueServiceToken(issue) => Some(issue),
            Command::LoginWithSecretId(login) => Some(&login.issue),
            _ => None,
        }
    }
}

impl IssueServiceToken {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let keeps_owners = holdings::are_kept(rows)?;
        if let Some(refusal) = self.refusal(now, keeps_owners, rows)? {
            return Ok(refusal.outcome());
        }
        if let Some(change) = &self.entity_change
            && let refused @ Outcome::Refused(_) = change.apply(rows)?
        {
            return Ok(refused);
        }
        if let Some(hash) = &self.grant.chosen_id
            && let Some(ended) = service_tokens::by_chosen_id(rows, hash)?
        {
            end(&ended, now, rows)?;
        }
        let token = ServiceToken {
            grant: self.grant.clone(),
            mac: self.mac,
            uses: 0,
            renewed_at: None,
            latest_previous_expiry: None,
            ownership: self.charge.as_ref().map(|charge| charge.ownership.clone()),
        };
        if keeps_owners {
            service_tokens::insert(rows, &token)?;
        } else {
            service_tokens::insert(rows, &ServiceToken { ownership: None, ..token.clone() })?;
        }
        Ok(Effect::ServiceToken(Box::new(token)).outcome())
    }

    /// Whether the login may change the permissions of the entity's other tokens.
    pub(super) fn changes_existing_entity(&self) -> bool {
        self.entity_change.as_ref().is_some_and(|change| !change.old.is_empty())
    }

    /// The entity may have expired or been deleted since the proposer read it.
    fn is_entity_gone(&self, rows: &dyn Rows) -> Result<bool, StateFault> {
        let Some(id) = self.grant.entity.filter(|_| self.grant.is_login && self.entity_change.is_none())
        else {
            return Ok(false);
        };
        // Only the lookup of a merged entity needs to decode a record.
        Ok(!identities::contains(rows, IdentityKind::Entity, id)?
            && identities::find(rows, IdentityKind::Entity, UniqueKey::Id(id))?.is_none())
    }

    fn limit_refusal(&self, keeps_owners: bool, rows: &dyn Rows) -> Result<Option<Refusal>, StateFault> {
        let mut tokens_max = SERVICE_TOKENS_MAX;
        if let Some(TokenCharge { ownership, purpose }) = &self.charge
            && keeps_owners
        {
            let (extra, withheld) = match purpose {
                TokenPurpose::AdminLogin => (ADMIN_EXTRA_TOKENS, 0),
                TokenPurpose::Login | TokenPurpose::Delegation => (0, ADMIN_RESERVE_TOKENS),
            };
            if let Some(refusal) = holdings::refusal(rows, Resource::Tokens, &ownership.owner, 1, extra)? {
                return Ok(Some(refusal));
            }
            tokens_max -= withheld;
        }
        Ok((access_counts::get(rows)?.service_tokens >= tokens_max).then_some(Refusal::TooManyServiceTokens))
    }

    /// A chosen ID is free again once its token has ended, even if the row has not been removed yet.
    fn is_id_taken(&self, now: Timestamp, rows: &dyn Rows) -> Result<bool, StateFault> {
        let Some(hash) = &self.grant.chosen_id else { return Ok(false) };
        match service_tokens::by_chosen_id(rows, hash)? {
            Some(holder) => Ok(holder.is_live(now) && bearer::is_live(rows, holder.grant.parent, now)?),
            None => is_known(rows, hash),
        }
    }

    fn refusal(
        &self,
        now: Timestamp,
        keeps_owners: bool,
        rows: &dyn Rows,
    ) -> Result<Option<Refusal>, StateFault> {
        let is_taken = service_tokens::get(rows, &self.grant.accessor)?.is_some()
            || bearer::find(rows, &self.grant.fingerprint)?.is_some()
            || self.is_id_taken(now, rows)?;
        Ok(if is_taken {
            Some(Refusal::TokenKnown)
        } else if self.grant.sealed.is_none() && self.grant.is_too_large() {
            Some(Refusal::TokenTooLarge)
        } else if let Some(refusal) = self.limit_refusal(keeps_owners, rows)? {
            Some(refusal)
        } else if !bearer::is_live(rows, self.grant.parent, now)? {
            Some(Refusal::TokenParentGone)
        } else if self.is_entity_gone(rows)? {
            Some(Refusal::Identity(IdentityConflict::Changed))
        } else {
            None
        })
    }
}
