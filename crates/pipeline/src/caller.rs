//! Authenticates the caller. This happens before the body is read, so that unauthenticated clients cannot upload one,
//! and again afterwards, because the token may have been revoked during a slow upload.

use std::sync::Arc;

use axum::http::Method;
use axum::http::header::HOST;
use axum::http::uri::Authority;
use hyperion_vault_api::layers::{ALLOW_BROKEN_HEADER, LAYERS_HEADER, STORED_FORM};
use hyperion_vault_api::protection::ALLOW_TOKENLESS_READS_HEADER;
use hyperion_vault_app::access::authentication::{Authenticator, LockoutGuard, ReadAuth, Reader};
use hyperion_vault_app::access::logins::Logins;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::state::replica::request;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Acl, Action, AdminPermit, Denied, Principal, ReviewPermit, SecretPermit};
use hyperion_vault_core::state::Bearer;
use serde::de::DeserializeOwned;

use crate::call::Call;
use crate::error::RequestError;
use crate::host::HostNames;
use crate::query::single;
use crate::token::PresentedToken;

/// The access checks shared by all requests.
pub struct Guard {
    pub access: Authenticator,
    pub hosts: HostNames,
    pub lockouts: Arc<LockoutGuard>,
}

impl Call {
    #[must_use]
    pub fn has_token(&self) -> bool {
        self.token.is_some()
    }

    /// Authenticates the request's token for the request's mount, and checks any parameters that the frontend supplied.
    pub fn principal(&mut self) -> Result<Principal, RequestError> {
        // The lockout may have begun while the request was waiting for its body.
        self.hide_locked_chosen_token()?;
        let principal = match &self.used_token {
            Some(used) => {
                self.audit.caller(&used.principal);
                used.principal.clone()
            }
            None => self.guard.access.authenticate(self.token.as_ref(), self.client, &mut self.audit)?,
        };
        let principal = self.check_parameters(self.in_mount(principal))?;
        if self.method != Method::GET {
            self.describe_writer(&principal);
        }
        Ok(principal)
    }

    /// Tells the use cases how to check this request's writes.
    fn describe_writer(&self, principal: &Principal) {
        let has = |header, value: &str| self.headers.get(header).is_some_and(|sent| sent == value);
        if has(ALLOW_BROKEN_HEADER, "true") {
            request::insist();
        }
        if has(ALLOW_TOKENLESS_READS_HEADER, "true") {
            request::allow_tokenless_reads();
        }
        if has(LAYERS_HEADER, STORED_FORM) {
            request::use_stored_form();
        }
        if self.is_read_address_allowed() {
            request::set_reader(principal);
        }
    }

    /// Whether `error` denies the caller something that a new login would allow.
    #[must_use]
    pub fn would_new_login_help(&self, logins: &Logins, error: &RequestError) -> bool {
        self.denial(error).is_some_and(|(caller, denied)| logins.would_new_login_help(&caller, denied))
    }

    /// Returns who was denied what, if `error` is the denial of a valid token.
    #[must_use]
    pub fn denial<'e>(&self, error: &'e RequestError) -> Option<(Principal, &'e Denied)> {
        let RequestError::App(AppError::Denied(denied)) = error else { return None };
        Some((self.holder_of(self.token.as_ref()?)?, denied))
    }

    /// Identifies the holder of a token that this request has verified or issued. It is not for other tokens, because it
    /// audits nothing, consumes no use and ignores lockouts.
    #[must_use]
    pub fn holder_of(&self, token: &PresentedToken) -> Option<Principal> {
        self.guard.access.reauthenticate(token, self.client).ok()
    }

    fn in_mount(&self, principal: Principal) -> Principal {
        Principal { mount: self.mount.clone(), ..principal }
    }

    /// Authenticates an optional token, and returns `None` if it is missing or invalid. The lockout is enforced here,
    /// because such routes are also served to locked-out addresses.
    pub fn optional_principal(&mut self) -> Result<Option<Principal>, RequestError> {
        let guard = Arc::clone(&self.guard);
        let token = self.token.as_ref();
        match guard.access.authenticate(token, self.client, &mut self.audit) {
            Ok(principal) => {
                if !guard.access.is_valid_generated_token(token, self.client)? {
                    self.record_guess(true)?;
                }
                Ok(Some(self.in_mount(principal)))
            }
            Err(error) if error.may_be_guess() => self.record_unknown_token().map(|()| None),
            Err(AppError::Unauthenticated { .. }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Names the holder of a valid token in the audit record of a request that needs none.
    pub fn identify(&mut self) {
        if self.has_token() {
            // The response is the same for every token, so it cannot confirm a guess.
            let _ = self.principal();
        }
    }

    /// Authenticates the token and parses the JSON body.
    pub async fn principal_with<T: DeserializeOwned>(&mut self) -> Result<(Principal, T), RequestError> {
        self.principal()?;
        self.no_query()?;
        let body = self.json().await?;
        Ok((self.principal()?, body))
    }

    /// Authenticates a reader by address and, if required, by token.
    pub fn reader(&mut self) -> Result<Reader, RequestError> {
        if self.used_token.is_some() || !self.mount.is_built_in() {
            self.check_reader_address()?;
            return Ok(Reader::Token(Box::new(self.principal()?)));
        }
        let reader = self.guard.access.admit_reader(self.token.as_ref(), self.client, &mut self.audit)?;
        if matches!(reader, Reader::Address(_)) {
            self.check_host()?;
        }
        Ok(reader)
    }

    /// Authorizes `reader` to read one secret.
    pub fn permit_read(&mut self, reader: &Reader, name: &SecretName) -> Result<SecretPermit, RequestError> {
        match self.guard.access.permit_read(reader, name)? {
            Some(permit) => Ok(permit),
            // This tells the client what is wrong with its token, and counts a guess towards a lockout.
            None => Ok(self.principal()?.authorize(Action::Read, name)?),
        }
    }

    /// Call this after reading. The read may have seen a later state than its permits did, in which the secrets need a
    /// token: for example, when the node has caught up with the creation of a project.
    pub fn confirm_reads(&mut self, reader: &Reader, names: &[SecretName]) -> Result<(), RequestError> {
        if matches!(reader, Reader::Token(_)) {
            return Ok(());
        }
        names.iter().try_for_each(|name| self.permit_read(reader, name).map(drop))
    }

    /// Whether a read by `principal` from this address would get the secret's value.
    #[must_use]
    pub fn could_read(&self, principal: &Principal, name: &SecretName) -> bool {
        self.guard.access.could_read(principal, name, self.client)
    }

    /// Authenticates a reader and parses the JSON body.
    pub async fn reader_with<T: DeserializeOwned>(&mut self) -> Result<(Reader, T), RequestError> {
        self.reader()?;
        self.no_query()?;
        let body = self.json().await?;
        Ok((self.reader()?, body))
    }

    /// Requires an admin token and rejects query parameters.
    pub fn admin(&mut self) -> Result<AdminPermit, RequestError> {
        let permit = self.admin_with_query()?;
        self.no_query()?;
        Ok(permit)
    }

    /// Requires an admin token.
    pub fn admin_with_query(&mut self) -> Result<AdminPermit, RequestError> {
        Ok(self.principal()?.authorize_admin()?)
    }

    /// Requires an admin token and parses the JSON body.
    pub async fn admin_with<T: DeserializeOwned>(&mut self) -> Result<(AdminPermit, T), RequestError> {
        self.admin()?;
        let body = self.json().await?;
        Ok((self.admin()?, body))
    }

    /// Requires the review permission and rejects query parameters.
    pub fn reviewer(&mut self) -> Result<ReviewPermit, RequestError> {
        let permit = self.reviewer_with_query()?;
        self.no_query()?;
        Ok(permit)
    }

    /// Requires the review permission.
    pub fn reviewer_with_query(&mut self) -> Result<ReviewPermit, RequestError> {
        Ok(self.principal()?.authorize_review()?)
    }

    /// Returns the ACL of another token. The handler must authorize this lookup first.
    pub fn acl_for(&self, bearer: &Bearer) -> Result<Arc<Acl>, RequestError> {
        Ok(self.guard.access.acl_for(bearer)?)
    }

    /// Checks the client's address against the read allowlist.
    pub fn check_reader_address(&mut self) -> Result<(), RequestError> {
        Ok(self.guard.access.check_reader_address(self.client, &mut self.audit)?)
    }

    /// Checks that the client may scrape metrics without a token.
    pub fn check_scraper(&mut self) -> Result<(), RequestError> {
        self.guard.access.check_scraper(self.client, &mut self.audit)?;
        self.check_host()
    }

    /// Protects address-based access from DNS rebinding. A valid token is exempt, because a malicious page has none.
    fn check_host(&mut self) -> Result<(), RequestError> {
        if self.allows_access_by_address() {
            return Ok(());
        }
        if self.has_token() {
            return self.principal().map(drop);
        }
        self.audit.detail("host name not allowed");
        let message = "this host name is not allowed without a token; add it to VAULT_ALLOWED_HOSTS";
        Err(AppError::denied(message).into())
    }

    /// Whether the request's host name is allowed.
    #[must_use]
    pub fn has_allowed_host(&self) -> bool {
        self.guard.hosts.allows_request(self.authority.as_ref(), &self.headers)
    }

    /// Returns the request's host and port, or an empty string if there is none.
    #[must_use]
    pub fn host(&self) -> &str {
        let from_headers = || single(&self.headers, &HOST).and_then(|host| std::str::from_utf8(host).ok());
        self.authority.as_ref().map(Authority::as_str).or_else(from_headers).unwrap_or_default()
    }

    /// Whether a proxy says that the client uses HTTPS. Anyone can send the header, so it may affect only the response.
    #[must_use]
    pub fn is_forwarded_https(&self) -> bool {
        self.headers.get("x-forwarded-proto").is_some_and(|proto| proto == "https")
    }

    /// Whether the client's address is allowed to read secrets.
    #[must_use]
    pub fn is_read_address_allowed(&self) -> bool {
        self.guard.access.reads_from(self.client)
    }

    /// Whether allowed addresses read without a token even in projects and under `deny` rules.
    #[must_use]
    pub fn reads_without_token(&self) -> bool {
        self.read_auth() == ReadAuth::None
    }

    /// Which reads need a token on this node.
    #[must_use]
    pub fn read_auth(&self) -> ReadAuth {
        self.guard.access.read_auth()
    }

    /// Replaces the request's token, for example with one from a sign-in form.
    pub fn set_token(&mut self, token: PresentedToken) -> Result<(), RequestError> {
        self.token = Some(token);
        // It belongs to the replaced token.
        self.used_token = None;
        self.hide_locked_chosen_token()?;
        Ok(())
    }
}
