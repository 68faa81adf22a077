//! The caller of a request. It is made out before a body is read, so that strangers can't send one, and again after it: a body
//! takes as long as its sender likes, and a token may have been revoked meanwhile.

use std::sync::Arc;

use axum::http::header::HOST;
use axum::http::uri::Authority;
use hyperion_vault_app::authentication::{Authenticator, LockoutGuard, Reader};
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::policy::{Acl, AdminPermit, Principal};
use hyperion_vault_core::state::Bearer;
use serde::de::DeserializeOwned;

use crate::call::Call;
use crate::error::RequestError;
use crate::host::HostNames;
use crate::query::single;
use crate::token::ShownToken;

/// Decides which callers are let in.
pub struct Guard {
    pub access: Authenticator,
    pub hosts: HostNames,
    pub lockouts: Arc<LockoutGuard>,
}

/// Each of these fails with a [`RequestError`] that says why the caller isn't let in.
impl Call {
    #[must_use]
    pub fn has_token(&self) -> bool {
        self.token.is_some()
    }

    /// The holder of the request's token.
    pub fn principal(&mut self) -> Result<Principal, RequestError> {
        if let Some(used) = &self.used_token {
            self.audit.actor(used.principal.token.as_str());
            return Ok(used.principal.clone());
        }
        Ok(self.guard.access.authenticate(self.token.as_deref(), self.client, &mut self.audit)?)
    }

    /// The holder of the request's token, where none is asked for and one lets see more. A token that doesn't count is as good
    /// as none. It is judged as a guess wherever it may be one: the request itself was served from a locked address too.
    pub fn principal_if_any(&mut self) -> Result<Option<Principal>, RequestError> {
        let guard = Arc::clone(&self.guard);
        let token = self.token.as_deref();
        match guard.access.authenticate(token, self.client, &mut self.audit) {
            Ok(principal) => {
                if !guard.access.is_beyond_guessing(token, self.client)? {
                    self.judge_guess(true)?;
                }
                Ok(Some(principal))
            }
            Err(error) if error.may_be_guess() => self.judge_guess(false).map(|()| None),
            Err(AppError::Unauthenticated { .. }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// The holder of the request's token, and its body.
    pub async fn principal_with<T: DeserializeOwned>(&mut self) -> Result<(Principal, T), RequestError> {
        self.principal()?;
        self.no_query()?;
        let body = self.json().await?;
        Ok((self.principal()?, body))
    }

    /// A caller that may read.
    pub fn reader(&mut self) -> Result<Reader, RequestError> {
        if self.used_token.is_some() {
            self.check_reader_address()?;
            return Ok(Reader::Token(Box::new(self.principal()?)));
        }
        let reader = self.guard.access.admit_reader(self.token.as_deref(), self.client, &mut self.audit)?;
        if matches!(reader, Reader::Address) {
            self.check_host()?;
        }
        Ok(reader)
    }

    /// A caller that may read, and the request's body.
    pub async fn reader_with<T: DeserializeOwned>(&mut self) -> Result<(Reader, T), RequestError> {
        self.reader()?;
        self.no_query()?;
        let body = self.json().await?;
        Ok((self.reader()?, body))
    }

    /// The permit of an admin's token, for a path without query parameters.
    pub fn admin(&mut self) -> Result<AdminPermit, RequestError> {
        let permit = self.admin_with_query()?;
        self.no_query()?;
        Ok(permit)
    }

    /// The permit of an admin's token.
    pub fn admin_with_query(&mut self) -> Result<AdminPermit, RequestError> {
        Ok(self.principal()?.authorize_admin()?)
    }

    /// The permit of an admin's token, and the request's body.
    pub async fn admin_with<T: DeserializeOwned>(&mut self) -> Result<(AdminPermit, T), RequestError> {
        self.admin()?;
        let body = self.json().await?;
        Ok((self.admin()?, body))
    }

    /// What another token may do. The caller has leave to ask.
    pub fn acl_of(&self, bearer: &Bearer) -> Result<Arc<Acl>, RequestError> {
        Ok(self.guard.access.acl_of(bearer)?)
    }

    /// That the client's address is one that secrets are read from, where a token alone doesn't do.
    pub fn check_reader_address(&mut self) -> Result<(), RequestError> {
        Ok(self.guard.access.check_reader_address(self.client, &mut self.audit)?)
    }

    /// That the client's address is one that metrics are for.
    pub fn check_scraper(&mut self) -> Result<(), RequestError> {
        self.guard.access.check_scraper(self.client, &mut self.audit)?;
        self.check_host()
    }

    /// Counts a wrong guess before its answer leaves. Many may have been judged at once: a client that is locked out by now
    /// learns nothing.
    pub fn judge_guess(&self, is_right: bool) -> Result<(), RequestError> {
        Ok(self.guard.lockouts.judge(self.client, !is_right)?)
    }

    /// That the request is meant for this vault, where the client's address alone lets it in. What has a token is no page in
    /// somebody's browser.
    fn check_host(&mut self) -> Result<(), RequestError> {
        if self.names_own_host() {
            return Ok(());
        }
        if self.has_token() {
            return self.principal().map(drop);
        }
        self.audit.detail("foreign host name");
        let message = "without a token only the vault's own host names are answered: list this one in VAULT_ALLOWED_HOSTS";
        Err(AppError::Denied { message }.into())
    }

    /// Whether the request is meant for this vault, by the host that it names.
    #[must_use]
    pub fn names_own_host(&self) -> bool {
        self.guard.hosts.are_named_by(self.authority.as_ref(), &self.headers)
    }

    /// The host that the request names, with its port; empty where it names none.
    #[must_use]
    pub fn host(&self) -> &str {
        let of_headers = || single(&self.headers, &HOST).and_then(|host| std::str::from_utf8(host).ok());
        self.authority.as_ref().map(Authority::as_str).or_else(of_headers).unwrap_or_default()
    }

    /// Whether secrets are read from the client's address at all.
    #[must_use]
    pub fn reads_from_here(&self) -> bool {
        self.guard.access.reads_from(self.client)
    }

    /// Whether anybody at an allowed address reads the current value of every secret, without a token.
    #[must_use]
    pub fn reads_without_token(&self) -> bool {
        self.guard.access.reads_without_token()
    }

    /// Takes a token that stands in the body, as where somebody signs in, for that of the request.
    pub fn shows(&mut self, token: ShownToken) {
        self.token = Some(token);
        // It belongs to the replaced token.
        self.used_token = None;
    }
}
