//! Verifies a token against the replicated state.
//!
//! The result is cached for as long as none of the rows behind it changes. Expiry, the client's address and the ends of
//! temporary grants are checked on every use.

use std::net::IpAddr;
use std::sync::Arc;

use hyperion_vault_auth::token_input::allows;
use hyperion_vault_core::identity::TemporaryGrant;
use hyperion_vault_core::lockout::client_network;
use hyperion_vault_core::mount::Mount;
use hyperion_vault_core::name::{RoleName, TokenName};
use hyperion_vault_core::policy::{Acl, Principal};
use hyperion_vault_core::service_token::TokenGrant;
use hyperion_vault_core::state::command::BOOTSTRAP_TOKEN_NAME;
use hyperion_vault_core::state::table::{revocations, roles, service_tokens, token_fingerprints, tokens};
use hyperion_vault_core::state::{
    Authenticated, Bearer, BearerRefusal, StateFault, authenticate, login_sources_valid, owners,
};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_core::token::{TokenFingerprint, TokenRefusal};

use super::{
    Authenticator, BOOTSTRAP_TOKEN_BYTES_MAX, PresentedToken, REVOKED_OR_EXPIRED, TokenError, entities,
};
use crate::access::held_rights::is_login_of_person;
use crate::access::identity::{IdentityReader, Moment};
use crate::access::previews::PreviewRules;
use crate::access::service_tokens::SESSION_PATH;
use crate::access::token_source;
use crate::access::tokens::was_issued;
use crate::error::AppError;
use crate::limits::memory::MemoryOwner;
use crate::ports::View;
use crate::state::derived::Recording;
use crate::state::replica::Replica;

/// Enough for about a thousand login tokens with four short policies.
pub(super) const VERIFIED_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Later than every grace period.
const END_OF_TIME: Timestamp = Timestamp::from_unix_ms(u64::MAX);

/// A token that passed every check.
pub(super) struct Verified {
    principal: Principal,
    found: Authenticated,
    memory_owner: MemoryOwner,
    /// The token's login source or entity is accepted only for now, for example shortly after a restore.
    is_provisional: bool,
    /// The grants that are part of the principal's ACL.
    temporary: Vec<TemporaryGrant>,
    /// See [`HeldRights::allowed_ips`](crate::access::held_rights::HeldRights::allowed_ips).
    allowed_ips: Option<Vec<String>>,
}

/// The circumstances in which a token is presented.
#[derive(Clone, Copy)]
struct Attempt {
    fingerprint: TokenFingerprint,
    client: IpAddr,
    now: Timestamp,
}

impl Verified {
    fn admits(&self, Attempt { client, now, .. }: Attempt, replica: &Replica) -> bool {
        self.found.chain().all(|bearer| bearer.admits(client, now).is_ok())
            && allows(self.allowed_ips.as_deref(), client)
            && self
                .temporary
                .iter()
                .all(|grant| Moment { now, present: replica.present_time() }.is_during(grant))
    }

    /// Returns the login that the token descends from, if it is a web UI session or the child of one.
    fn session_login(&self) -> Option<&TokenGrant> {
        let Bearer::Service(login) = self.found.chain().last()? else { return None };
        let is_session = |bearer: &Bearer| matches!(bearer, Bearer::Service(token) if token.grant.path.as_str() == SESSION_PATH);
        let is_signed_in = !login.grant.is_renewable && !login.grant.is_batch();
        (login.grant.is_login && (is_signed_in || self.found.chain().any(is_session))).then_some(&login.grant)
    }

    fn is_chosen(&self) -> bool {
        match &self.found.bearer {
            Bearer::Named(token) => token.name.as_str() == BOOTSTRAP_TOKEN_NAME,
            Bearer::Service(token) => token.grant.chosen_id.is_some(),
        }
    }

    pub(super) fn acl_address(&self) -> usize {
        Arc::as_ptr(&self.principal.acl).addr()
    }

    pub(super) fn has_use_limit(&self) -> bool {
        matches!(&self.found.bearer, Bearer::Service(token) if token.grant.uses_max.is_some())
    }
}

impl Authenticator {
    pub(super) fn principal(&self, token: &PresentedToken, client: IpAddr) -> Result<Principal, TokenError> {
        let (verified, now) = self.verify_cached(token, client)?;
        if let Bearer::Named(token) = &verified.found.bearer {
            self.uses.note(token, now);
        }
        Ok(verified.principal.clone())
    }

    /// Returns whose share of the memory budget a request uses, and whether its token may belong to a web UI session. That
    /// includes a token which this node does not know yet.
    ///
    /// A chosen token has no share of its own, which would reveal a correct guess during a lockout.
    #[must_use]
    pub fn classify(&self, token: Option<&PresentedToken>, client: IpAddr) -> (MemoryOwner, bool) {
        let verified =
            token.and_then(|token| self.verify_cached(token, client).ok()).map(|(verified, _)| verified);
        let may_be_session = verified.as_ref().is_none_or(|verified| verified.session_login().is_some());
        match verified {
            Some(verified) if !verified.is_chosen() => (verified.memory_owner, may_be_session),
            _ => (MemoryOwner::Network(client_network(client).addr()), may_be_session),
        }
    }

    /// Returns whether the token is valid and its rule for `path` has parameter constraints.
    #[must_use]
    pub fn has_constraints_on(&self, token: Option<&PresentedToken>, client: IpAddr, path: &str) -> bool {
        let verified = token.and_then(|token| self.verify_cached(token, client).ok());
        verified.is_some_and(|(verified, _)| verified.principal.acl.constraints(path).is_some())
    }

    /// Returns the login that a valid token descends from, if it is a web UI session or the child of one.
    #[must_use]
    pub fn session_login(&self, token: Option<&PresentedToken>, client: IpAddr) -> Option<Box<TokenGrant>> {
        let (verified, _) = self.verify_cached(token?, client).ok()?;
        verified.session_login().cloned().map(Box::new)
    }

    fn verify_cached(
        &self,
        token: &PresentedToken,
        client: IpAddr,
    ) -> Result<(Arc<Verified>, Timestamp), TokenError> {
        self.grants.ensure_ready()?;
        let view = self.replica.view();
        let attempt = Attempt { fingerprint: *token.fingerprint(), client, now: self.replica.now(&view)? };
        let cached = self.verified.get(&attempt.fingerprint, &view)?;
        let verified = match cached.filter(|verified| verified.admits(attempt, &self.replica)) {
            Some(verified) => verified,
            None => self.verify(&view, token, attempt)?,
        };
        Ok((verified, attempt.now))
    }

    fn verify(&self, unrecorded: &View, token: &[u8], attempt: Attempt) -> Result<Arc<Verified>, TokenError> {
        let recording = Recording::of(unrecorded);
        let view = recording.view();
        let fingerprint = service_tokens::resolve(&*view, &attempt.fingerprint)?;
        let verified = match token_fingerprints::get(&*view, &fingerprint)? {
            Some(name) => Some(self.verify_named(&view, &name, attempt)?),
            None => self.verify_service(&view, unrecorded, Attempt { fingerprint, ..attempt })?,
        };
        let Some(verified) = verified.map(Arc::new) else {
            return Err(self.unknown(&view, token, &attempt.fingerprint)?);
        };
        if !verified.is_provisional {
            self.verified.insert(attempt.fingerprint, Arc::clone(&verified), recording);
        }
        Ok(verified)
    }

    fn verify_named(&self, view: &View, name: &TokenName, attempt: Attempt) -> Result<Verified, TokenError> {
        let refused = TokenError::Refused;
        let Attempt { fingerprint, client, now } = attempt;
        let token = tokens::get(&**view, name)?.filter(|token| token.fingerprint == fingerprint);
        let token = token.ok_or(refused("unknown token"))?;
        let token = self.grants.authentic(token)?.ok_or(refused("altered token row"))?;
        token.admits(client, now).inspect_err(|_| self.uses.note_refusal(&token, client))?;
        for name in &token.permissions.roles {
            let role = roles::get(&**view, name)?.ok_or(refused("token role no longer exists"))?;
            self.grants.authentic(role)?.ok_or(refused("altered role row"))?;
        }
        let principal = Principal {
            token: token.name.clone(),
            fingerprint,
            acl: self
                .service_acls
                .of_named(&token, view, &self.grants)?
                .ok_or(refused("altered policy or role row"))?,
            is_named: true,
            issued_roles: token.permissions.roles.as_slice().into(),
            entity: None,
            source: None,
            mount: Mount::default(),
        };
        let found = Authenticated { bearer: Bearer::Named(Box::new(token)), ancestors: Vec::new() };
        let memory_owner = MemoryOwner::of(&owners::for_creator(&**view, &found.bearer)?);
        Ok(Verified {
            principal,
            found,
            memory_owner,
            is_provisional: false,
            temporary: Vec::new(),
            allowed_ips: None,
        })
    }

    /// Returns `None` if no service token has this fingerprint.
    fn verify_service(
        &self,
        view: &View,
        unrecorded: &View,
        attempt: Attempt,
    ) -> Result<Option<Verified>, TokenError> {
        let Attempt { fingerprint, client, now } = attempt;
        let found = match authenticate(&**view, &fingerprint, client, now)? {
            Ok(found) => found,
            Err(BearerRefusal::Unknown) => return Ok(None),
            Err(BearerRefusal::Refused(refusal)) => return Err(refusal.into()),
            Err(BearerRefusal::Ancestor) => return Err(TokenError::Refused("parent token is invalid")),
        };
        for bearer in found.chain() {
            if !self.grants.is_authentic_bearer(bearer)? {
                return Err(TokenError::Refused("altered token row"));
            }
        }
        let has_lasting_source = login_sources_valid(&**view, found.chain(), END_OF_TIME)?;
        if !has_lasting_source && !login_sources_valid(&**view, found.chain(), now)? {
            return Err(TokenError::Refused("auth method, role or user no longer exists"));
        }
        let Bearer::Service(token) = &found.bearer else { return Ok(None) };
        let grant = &token.grant;
        let resolved = self.entity_of(view, &found, now)?;
        let entity = resolved.as_ref().map(|resolved| entities::caller_entity(&resolved.entity, &found));
        let identity = resolved.as_ref().map(|resolved| &resolved.entity);
        let source = token_source::of_token(&**view, &self.grants, &found, identity)?.map(Arc::new);
        let name = TokenName::parse(&grant.accessor.to_string()).map_err(AppError::internal)?;
        let issued_roles = self.issued_roles(view, &found, grant)?.into();
        let principal = |acl| Principal {
            token: name,
            fingerprint,
            is_named: false,
            issued_roles,
            source,
            acl,
            entity,
            mount: Mount::default(),
        };
        if resolved.as_ref().is_some_and(|resolved| resolved.entity.is_disabled) {
            return Err(TokenError::Disabled(Box::new(principal(Arc::new(Acl::compile(&[], &[]))))));
        }
        let temporary = self.temporary_grants(view, resolved.as_ref(), now)?;
        let previews = PreviewRules::for_cache(unrecorded, view, &self.grants, grant)?;
        let lacks_project = previews.is_none();
        let held = self.service_acls.held_by(token, now, IdentityReader::new(view, &self.grants))?;
        let held = held.ok_or(TokenError::Refused("rights of the login cannot be determined"))?;
        if !allows(held.allowed_ips.as_deref(), client) {
            return Err(TokenRefusal::Address.into());
        }
        let (previews, preview_role) = previews.unwrap_or_default();
        let acl =
            self.service_acls.of_held(&held, &previews, &temporary, resolved.as_ref(), view, &self.grants)?;
        let mut principal = principal(acl.ok_or(TokenError::Refused("altered policy or role row"))?);
        if let Some(role) = preview_role {
            principal.issued_roles = grant.roles.iter().cloned().chain([role]).collect();
        }
        let is_provisional = !has_lasting_source
            || lacks_project
            || held.is_provisional
            || (grant.entity.is_some() && resolved.is_none());
        let memory_owner = MemoryOwner::of(&owners::for_creator(&**view, &found.bearer)?);
        Ok(Some(Verified {
            principal,
            found,
            memory_owner,
            is_provisional,
            temporary,
            allowed_ips: held.allowed_ips,
        }))
    }

    /// Returns the roles that say what a token is for. Those of a person's login only say what the person may do, and so do
    /// those of a child that has taken them all over, such as Terraform's.
    fn issued_roles<'a>(
        &self,
        view: &View,
        found: &Authenticated,
        grant: &'a TokenGrant,
    ) -> Result<&'a [RoleName], AppError> {
        if let Some(Bearer::Service(oldest)) = found.chain().last()
            && !grant.roles.is_empty()
            && oldest.grant.roles == grant.roles
            && is_login_of_person(&oldest.grant, IdentityReader::new(view, &self.grants))?
        {
            return Ok(&[]);
        }
        Ok(&grant.roles)
    }

    /// Classifies a token that has no row.
    fn unknown(
        &self,
        view: &View,
        token: &[u8],
        fingerprint: &TokenFingerprint,
    ) -> Result<TokenError, StateFault> {
        // The row of an expired or revoked token may have been removed, and its name reused.
        if was_issued(view, &self.grants, token)? || revocations::get(&**view, fingerprint)?.is_some() {
            return Ok(TokenError::Refused(REVOKED_OR_EXPIRED));
        }
        // Malformed input, such as a placeholder pasted from an example, does not count as a guess.
        let is_well_formed =
            token.len() <= BOOTSTRAP_TOKEN_BYTES_MAX && token.iter().all(u8::is_ascii_graphic);
        Ok(if is_well_formed { TokenError::Unknown } else { TokenError::Refused("malformed token") })
    }
}
