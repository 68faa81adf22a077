//! Authorizes a request to an engine, runs its handler and confirms the lease that it began.

use std::net::IpAddr;
use std::time::Duration;

use hyperion_vault_audit::{Action, AuditContext};
use hyperion_vault_core::mount::FixedMount;
use hyperion_vault_core::policy::call::CallEngine;
use hyperion_vault_core::policy::{Denied, Permit, Principal};
use hyperion_vault_core::state::{Bearer, find_bearer};
use hyperion_vault_engine::fields::ignored_warning;
use hyperion_vault_engine::{Access, Effect, EngineError, Request, Response, Route, Table, Verb, resolve};

use super::host::MountHost;
use super::published::{Answer, is_kept};
use super::{EngineMount, Engines, LeaseGrant, NO_SUCH_MOUNT};
use crate::access::authentication::check_reader;
use crate::error::AppError;
use crate::limits::rate_limits::meter;
use crate::state::replica::request;

/// Maximum runs of a handler whose transaction conflicts with others.
const ATTEMPTS_MAX: u32 = 10;

pub struct EngineCall<'a> {
    /// Required unless the route is public.
    pub caller: Option<&'a Principal>,
    pub client: IpAddr,
    pub mount: &'a EngineMount,
    pub verb: Verb,
    /// The decoded path below the mount.
    pub path: &'a str,
    /// A JSON object with the fields of the request, a raw body if the route takes one, or empty.
    pub body: &'a [u8],
}

pub struct EngineReply {
    pub response: Response,
    pub lease: Option<LeaseGrant>,
}

/// A request whose caller has the capability that its route needs.
pub(super) struct Authorized<'a> {
    /// `None` for a public route.
    pub permit: Option<Permit<CallEngine>>,
    pub route: &'static Route,
    parameters: Vec<&'a str>,
}

impl Authorized<'_> {
    /// Whether the request can store something in an empty mount.
    fn may_add(&self) -> bool {
        self.permit.is_some() && self.route.effect == Effect::Change && !self.route.only_removes
    }

    /// Returns the row whose existence decides between `create` and `update`, and the permit that checks this.
    pub(super) fn upserted_row(&self) -> Option<(&'static Table, &str, &Permit<CallEngine>)> {
        let Access::Upsert(table) = self.route.access else { return None };
        Some((table, self.parameters.first()?, self.permit.as_ref()?))
    }
}

impl Engines {
    /// Returns whether `caller` has a capability with which the request could succeed.
    #[must_use]
    pub fn allows(&self, caller: &Principal, mount: &EngineMount, verb: Verb, path: &str) -> bool {
        let found = self.resolve(mount, verb, path);
        found.is_ok_and(|(route, _)| permit(Some(caller), mount, route, path).is_ok())
    }

    /// Handles a request to a mount. This sets the action, mount and name of the audit record.
    pub async fn call(
        &self,
        call: EngineCall<'_>,
        audit: &mut AuditContext,
    ) -> Result<EngineReply, AppError> {
        let authorized = self.authorize(&call, audit)?;
        meter::charge_path(|| [&call.mount.path, "/", call.path].concat())?;
        let route = authorized.route;
        // In a request, the pipeline has waited before it authenticated the caller and looked up the mount.
        let needs_fresh_state = request::basis().is_none() && route.effect != Effect::Compute;
        match route.effect {
            Effect::Change if needs_fresh_state => self.replica.barrier().await?,
            Effect::Inspect if needs_fresh_state => drop(self.replica.catch_up().await?),
            _ => {}
        }
        let stored = match self.stored_form(call.mount)? {
            None if call.mount.id == FixedMount::NO_ID && authorized.may_add() => {
                Some(Box::pin(self.create_fixed(call.mount, audit)).await?)
            }
            stored => stored,
        };
        let call = EngineCall { mount: stored.as_ref().unwrap_or(call.mount), ..call };
        if !is_kept(route, call.body) {
            return self.run(&call, &authorized, audit).await;
        }
        // Boxed, to keep the future of other requests small.
        let fresh = Box::pin(self.run(&call, &authorized, audit));
        match Box::pin(self.or_kept(call.mount, call.path.trim_end_matches('/'), fresh)).await? {
            Answer::Fresh(reply) => Ok(reply),
            Answer::Kept(response) => {
                audit.detail("kept copy");
                Ok(EngineReply { response, lease: None })
            }
        }
    }

    async fn run(
        &self,
        call: &EngineCall<'_>,
        authorized: &Authorized<'_>,
        audit: &mut AuditContext,
    ) -> Result<EngineReply, AppError> {
        let route = authorized.route;
        let (fields, raw_body) =
            route.parse_body(call.body).map_err(|error| AppError::Invalid(error.to_string()))?;
        self.replica.require_field_levels(route.fields, &fields).await?;
        let host = MountHost::open(self, call.mount, Some(authorized), audit).await?;
        if request::basis().is_none() && route.effect != Effect::Compute {
            host.check_mount()?;
        }
        let display_name = match &authorized.permit {
            Some(permit) if route.effect != Effect::Compute && host.engine.uses_display_name() => {
                self.display_name(permit.caller())?
            }
            _ => String::new(),
        };
        let request = Request {
            route,
            parameters: &authorized.parameters,
            fields: &fields,
            raw_body,
            display_name: &display_name,
            client: Some(call.client),
        };
        let handled = match is_kept(route, call.body) {
            true => Box::pin(self.handle_and_keep(&host, &request, call.path.trim_end_matches('/'))).await.0,
            false if route.effect == Effect::Change && fields.has_nulls() => {
                let can_read = authorized.permit.as_ref().is_some_and(Permit::can_read);
                Box::pin(self.handle_with_nulls(&host, &request, can_read)).await
            }
            false => self.handle(&host, &request).await,
        };
        let (mut response, lease) = match host.take_begun_lease() {
            // Boxed, to keep the future of other requests small.
            Some(begun) => Box::pin(host.settle_lease(begun, handled)).await?,
            None => (handled?, None),
        };
        response.warnings.extend(ignored_warning(&fields.unknown()));
        Ok(EngineReply { response, lease })
    }

    /// Reads settings that a screen shows beside the subject of its request, whose audit record stays as it is.
    ///
    /// # Errors
    /// [`AppError::Denied`] if `caller` may not read the path, or if its route discloses or changes anything.
    pub async fn inspect(
        &self,
        caller: &Principal,
        mount: &EngineMount,
        path: &str,
        audit: &mut AuditContext,
    ) -> Result<Response, AppError> {
        let (route, parameters) = self.resolve(mount, Verb::Read, path)?;
        if route.effect != Effect::Inspect || route.disclosure.is_some() {
            return Err(Denied::OTHER.into());
        }
        let authorized = Authorized { permit: permit(Some(caller), mount, route, path)?, route, parameters };
        let host = MountHost::open(self, mount, Some(&authorized), audit).await?;
        let (fields, raw_body) = route.parse_body(&[]).map_err(AppError::internal)?;
        let parameters = &authorized.parameters;
        self.handle(
            &host,
            &Request { route, parameters, fields: &fields, raw_body, display_name: "", client: None },
        )
        .await
    }

    /// Returns whether a write to `path` would find an existing item. It is false unless `caller` may send that write.
    pub async fn would_replace(
        &self,
        caller: &Principal,
        mount: &EngineMount,
        path: &str,
    ) -> Result<bool, AppError> {
        let (route, parameters) = self.resolve(mount, Verb::Write, path)?;
        let item = route.resource.zip(route.name_in(&parameters));
        let Some((resource, name)) = item.filter(|_| self.allows(caller, mount, Verb::Write, path)) else {
            return Ok(false);
        };
        let rows = self.store.open(&mount.id).await?;
        Ok(rows.get(&self.replica.view(), resource.table, name)?.is_some())
    }

    pub(super) fn resolve<'a>(
        &self,
        mount: &EngineMount,
        verb: Verb,
        path: &'a str,
    ) -> Result<(&'static Route, Vec<&'a str>), AppError> {
        let routes = self.of_kind(mount.kind).ok_or(NO_SUCH_MOUNT)?.routes();
        resolve(routes, verb, path.trim_end_matches('/')).ok_or(AppError::NotFound("no such path"))
    }

    fn authorize<'a>(
        &self,
        call: &EngineCall<'a>,
        audit: &mut AuditContext,
    ) -> Result<Authorized<'a>, AppError> {
        audit.set_mount(Some(&call.mount.path));
        let (route, parameters) = self.resolve(call.mount, call.verb, call.path)?;
        audit.refine_action(Action::engine(route.action));
        // An anonymous caller may add only printable ASCII to the log.
        let is_recorded =
            |name: &str| call.caller.is_some() || name.bytes().all(|byte| byte.is_ascii_graphic());
        if let Some(name) = route.name_in(&parameters).filter(|name| is_recorded(name)) {
            audit.set_name(name);
        }
        let only_reads = matches!(route.verb, Verb::Read | Verb::List);
        let is_fetch = route.is_published() || (route.access == Access::Public && only_reads);
        if is_fetch && call.caller.is_none() {
            audit.set_public_fetch();
        }
        let permit = permit(call.caller, call.mount, route, call.path)?;
        if route.discloses() {
            check_reader(&self.readers, call.client, audit)?;
        }
        Ok(Authorized { permit, route, parameters })
    }

    /// Runs the handler, again after a conflict unless it has already committed something.
    pub(super) async fn handle(
        &self,
        host: &MountHost<'_>,
        request: &Request<'_>,
    ) -> Result<Response, AppError> {
        let mut attempts = 1;
        loop {
            host.check_upsert()?;
            match host.engine.handle(host, request).await {
                Err(EngineError::Conflict) if !host.has_committed() && attempts < ATTEMPTS_MAX => {}
                result => return result.map_err(|error| host.app_error(error)),
            }
            // Competing requests wait for different times, so that each of them eventually succeeds.
            let mut random = [0; 2];
            self.entropy.fill(&mut random);
            tokio::time::sleep(Duration::from_millis(
                u64::from(u16::from_be_bytes(random)) % (1 << attempts),
            ))
            .await;
            host.advance();
            attempts += 1;
        }
    }

    fn display_name(&self, caller: &Principal) -> Result<String, AppError> {
        Ok(match find_bearer(&*self.replica.view(), &caller.fingerprint)? {
            Some(Bearer::Service(token)) => token.grant.display_name.to_string(),
            _ => caller.token.as_str().to_owned(),
        })
    }
}

fn permit(
    caller: Option<&Principal>,
    mount: &EngineMount,
    route: &Route,
    path: &str,
) -> Result<Option<Permit<CallEngine>>, AppError> {
    let Some(requirement) = route.requirement() else {
        let misdeclared = || AppError::internal(format!("the public route {} is disclosing", route.action));
        return if route.discloses() { Err(misdeclared()) } else { Ok(None) };
    };
    let path = [&mount.path, "/", path.trim_end_matches('/')].concat();
    Ok(Some(caller.ok_or(Denied::OTHER)?.permit(CallEngine((path, requirement)))?))
}
