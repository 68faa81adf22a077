//! Lists and looks up named and service tokens alike. The list is paginated, because there may be a million.

use std::fmt;

use hyperion_vault_core::name::TokenName;
use hyperion_vault_core::policy::AdminPermit;
use hyperion_vault_core::service_token::{Accessor, ServiceToken};
use hyperion_vault_core::state::sealed::AsStored;
use hyperion_vault_core::state::table::{service_tokens, tokens};
use hyperion_vault_core::state::token_index::{TokenGroup, TokenGroups};
use hyperion_vault_core::state::{Bearer, LoginSources, Refusal, ancestors};
use hyperion_vault_core::time::Timestamp;

use super::Tokens;
use crate::access::service_tokens::TokenRef;
use crate::error::AppError;
use crate::state::scan::Scan;

/// Begins the cursor of a named token, whose name could look like an accessor.
const NAMED_CURSOR: &str = "named:";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TokenKinds {
    All,
    Named,
    Service,
}

/// The last token that a page examined.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TokenCursor {
    Named(TokenName),
    Service(Accessor),
}

impl TokenCursor {
    #[must_use]
    pub fn parse(text: &str) -> Option<TokenCursor> {
        match text.strip_prefix(NAMED_CURSOR) {
            Some(name) => TokenName::parse(name).ok().map(TokenCursor::Named),
            None => Accessor::parse(text).map(TokenCursor::Service),
        }
    }
}

impl fmt::Display for TokenCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TokenCursor::Named(name) => write!(f, "{NAMED_CURSOR}{name}"),
            TokenCursor::Service(accessor) => write!(f, "{accessor}"),
        }
    }
}

#[derive(Default)]
pub struct TokenPage {
    /// Named tokens by name, including revoked and expired ones, and then valid service tokens by accessor.
    pub tokens: Vec<Bearer>,
    /// `None` on the last page.
    pub after: Option<TokenCursor>,
}

impl Tokens {
    /// Examines up to `limit` tokens after the cursor. A short or empty page is not necessarily the last.
    pub fn page(
        &self,
        _: AdminPermit,
        kinds: TokenKinds,
        after: Option<&TokenCursor>,
        mut limit: usize,
    ) -> Result<TokenPage, AppError> {
        let view = self.replica.view();
        let mut page = TokenPage::default();
        let (last_name, last_accessor) = match after {
            Some(TokenCursor::Named(name)) => (Some(name), None),
            Some(TokenCursor::Service(accessor)) => (None, Some(accessor)),
            None => (None, None),
        };
        if kinds != TokenKinds::Service && last_accessor.is_none() {
            for token in tokens::page(&*view, last_name, limit)? {
                (page.after, limit) = (Some(TokenCursor::Named(token.name.clone())), limit - 1);
                page.tokens.extend(self.grants.authentic(token)?.map(Box::new).map(Bearer::Named));
            }
        }
        if kinds != TokenKinds::Named && limit > 0 {
            let now = self.replica.now(&view)?;
            let stored = AsStored(&*view);
            let mut sources = LoginSources::new(&stored);
            let scan = Scan::new(|last: Option<&ServiceToken>, count| {
                service_tokens::page(&*view, last.map(|last| &last.grant.accessor).or(last_accessor), count)
            });
            // Small pages stay in the processor's cache until they are verified.
            for token in scan.small_pages().take(limit) {
                let token = token?;
                (page.after, limit) = (Some(TokenCursor::Service(token.grant.accessor)), limit - 1);
                page.tokens.extend(self.if_valid(&stored, &mut sources, token, now)?);
            }
        }
        page.after.take_if(|_| limit > 0);
        Ok(page)
    }

    /// Like [`Tokens::page`], for the service tokens whose identity contains `text` in any case.
    pub fn page_by_identity(
        &self,
        _: AdminPermit,
        text: &str,
        after: Option<&TokenCursor>,
        limit: usize,
    ) -> Result<TokenPage, AppError> {
        let view = self.replica.view();
        let groups = TokenGroups::read(&*view)?;
        let now = self.replica.now(&view)?;
        let text = text.to_lowercase();
        let matching = groups.iter().filter(|it| it.profile.identity.as_str().to_lowercase().contains(&text));
        let mut accessors = Vec::from_iter(matching.flat_map(TokenGroup::accessors));
        if let Some(TokenCursor::Service(last)) = after {
            accessors.retain(|accessor| accessor > last);
        }
        let has_more = accessors.len() > limit;
        if has_more {
            accessors.select_nth_unstable(limit);
            accessors.truncate(limit);
        }
        accessors.sort_unstable();
        let stored = AsStored(&*view);
        let mut sources = LoginSources::new(&stored);
        let mut tokens = Vec::new();
        for accessor in &accessors {
            let Some(token) = service_tokens::get(&*view, accessor)? else { continue };
            tokens.extend(self.if_valid(&stored, &mut sources, token, now)?);
        }
        Ok(TokenPage { tokens, after: accessors.pop().filter(|_| has_more).map(TokenCursor::Service) })
    }

    /// Decides like [`TokenRef::find_valid`], for a row that was just read. Neither ancestors nor login sources are
    /// judged by a sealed field.
    fn if_valid(
        &self,
        stored: &AsStored<'_>,
        sources: &mut LoginSources<'_>,
        token: ServiceToken,
        now: Timestamp,
    ) -> Result<Option<Bearer>, AppError> {
        let Some(ancestors) = ancestors(stored, token.grant.parent)? else { return Ok(None) };
        let bearer = Bearer::Service(Box::new(token));
        let chain = || [&bearer].into_iter().chain(&ancestors);
        let is_valid = chain().all(|each| each.is_live(now))
            && self.grants.is_authentic_bearer(&bearer)?
            && sources.are_valid(chain(), now)?;
        Ok(is_valid.then_some(bearer))
    }

    /// Returns the listed token with this name or accessor.
    ///
    /// # Errors
    /// [`AppError::NotFound`] if there is none, or [`AppError::Internal`] if a named token's row was altered.
    pub fn look_up(&self, _: AdminPermit, name: &TokenName) -> Result<Bearer, AppError> {
        if let Some(token) = self.grants.verified(tokens::get(&*self.replica.view(), name)?)? {
            return Ok(Bearer::Named(Box::new(token)));
        }
        let found = TokenRef::by_accessor(name.as_str())?.find_valid(&self.replica, &self.grants)?;
        Ok(found.ok_or(Refusal::TokenNotFound)?)
    }
}
