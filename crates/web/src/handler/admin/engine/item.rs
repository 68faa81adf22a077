//! The page of an item, and the form of a route with its result.

use hyperion_vault_app::engines::EngineReply;
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::policy::Denied;
use hyperion_vault_engine::{Effect, Placement, Route, Verb};
use hyperion_vault_pipeline::Call;
use serde_json::Value;

use super::form::{Entered, RouteInputs};
use super::output::{self, Data};
use super::{NEW, NO_SUCH_PAGE, REVOKE, Screen, code, leases, listing, setup};
use crate::failure::{HandlerResult, sentence};
use crate::form::Form;
use crate::notice::{Notice, NoticeKind};
use crate::view::{EnginePage, Link, Pane, RouteForm};

const OK: u16 = 200;
const SEE_OTHER: u16 = 303;

impl Screen<'_> {
    fn is_creating(&self) -> bool {
        self.action == NEW && self.name.is_empty()
    }

    fn requested_route(&self) -> Result<&'static Route, AppError> {
        let found = match self.is_creating() {
            true => self.item_route(Verb::Write),
            false => self.actions().into_iter().find(|route| code(route) == self.action),
        };
        found.ok_or(NO_SUCH_PAGE)
    }

    /// Returns the route that reads the item, or else the settings of the mount that `route` edits.
    fn settings_route(&self, route: Option<&Route>) -> Option<&'static Route> {
        if !self.name.is_empty() {
            return self.item_route(Verb::Read);
        }
        let edited = route.filter(|route| route.edits && route.path_fields().is_empty())?;
        self.engine.routes().iter().find(|other| other.verb == Verb::Read && other.pattern == edited.pattern)
    }

    /// If the item's settings are unknown, only the policies limit what is offered.
    fn offered(&self, placement: Placement, settings: Option<&Data>) -> Vec<&'static Route> {
        let applies = |route: &Route| {
            route.offered_if.and_then(|flag| settings?.get(flag)) != Some(&Value::Bool(false))
        };
        let mut routes = self.actions();
        routes
            .retain(|route| route.placement == placement && applies(route) && self.allows(route, &self.name));
        routes
    }

    fn inputs<'r>(&'r self, route: &'static Route, settings: Option<&'r Data>) -> RouteInputs<'r> {
        let name_field = route.fields.first().filter(|_| self.revokes_item(route));
        RouteInputs {
            route,
            name: &self.name,
            name_field,
            is_edit: route.edits && !self.is_creating(),
            settings,
        }
    }
}

pub(super) async fn show(screen: &Screen<'_>, call: &mut Call) -> HandlerResult {
    let route = if screen.action.is_empty() { None } else { Some(screen.requested_route()?) };
    let is_allowed = match route {
        Some(_) if screen.is_creating() => listing::may_create(screen),
        Some(route) => screen.allows(route, &screen.name),
        None => true,
    };
    if !is_allowed {
        return Err(Denied::OTHER.into());
    }
    let mut settings = None;
    let mut panes = Vec::new();
    let is_readable = |read: &&Route| {
        read.effect == Effect::Inspect && !read.discloses() && screen.allows(read, &screen.name)
    };
    if let Some(read) = screen.settings_route(route).filter(is_readable) {
        match screen.send(Verb::Read, &read.path(|_| screen.name.clone()), &[], call).await {
            Ok(reply) => (settings, panes) = (Some(Data::parse(&reply.response)?), warnings(&reply)),
            // The form creates these settings of the mount.
            Err(AppError::NotFound(_)) if screen.name.is_empty() => {}
            Err(error) => return Err(error.into()),
        }
    }
    let settings = settings.as_ref();
    let route = route.or_else(|| screen.offered(Placement::Tab, settings).first().copied());
    panes.extend(
        route.map(|route| Pane::Form(form(screen, &screen.inputs(route, settings), Entered::Nothing))),
    );
    let mut page = page(screen, route, settings, panes, call)?;
    if screen.action.is_empty()
        && let Some(steps) = setup::pane(screen, call).await
    {
        page.panes.insert(0, steps);
    }
    page.respond(call)
}

pub(super) async fn submit(screen: &Screen<'_>, posted: &Form, call: &mut Call) -> HandlerResult {
    let route = screen.requested_route()?;
    // Read first, so that a failure cannot lose a result that is shown only once. A damaged item can still be removed.
    let settings = match screen.settings_route(Some(route)).filter(|_| route.verb != Verb::Delete) {
        Some(read) => screen.inspect(read, &screen.name, call).await?,
        None => None,
    };
    let inputs = screen.inputs(route, settings.as_ref());
    let reply = match run(screen, &inputs, posted, call).await {
        Ok(reply) => reply,
        Err(error) => {
            let panes = vec![Pane::Form(form(screen, &inputs, Entered::Rejected(posted)))];
            return page(screen, Some(route), inputs.settings, panes, call)?.reject(error, call);
        }
    };
    let name = if screen.is_creating() { posted.text("name").trim() } else { &screen.name };
    let next = screen.address(&[("name", if route.verb == Verb::Delete { "" } else { name })]);
    let mut panes = warnings(&reply);
    if reply.response.data.is_some() && has_result(route) {
        panes.extend(output::result(route, &reply, screen.user.frame(call).now)?);
    } else if panes.is_empty() {
        let subject = match name {
            _ if route.pattern == REVOKE => "Certificate",
            "" => &screen.mount.path,
            name => name,
        };
        return screen.ui.redirect_with_notice(call, &Notice::new(notice(screen, route), subject), &next);
    } else {
        panes.insert(0, Pane::Verdict(true, "The change was made.".to_owned()));
    }
    let is_repeatable =
        route.effect != Effect::Change || (route.placement == Placement::Tab && !route.discloses());
    let again = form(screen, &inputs, Entered::Accepted(posted));
    panes.extend((is_repeatable && !again.is_sealed).then_some(Pane::Form(again)));
    let mut page = page(screen, Some(route), inputs.settings, panes, call)?;
    page.reveals = route.discloses() && is_repeatable;
    if !is_repeatable {
        // The settings may be out of date now.
        (page.buttons, page.menu, page.settings) = (vec![Link::new("Done", next)], Vec::new(), Vec::new());
    }
    page.respond(call)
}

async fn run(
    screen: &Screen<'_>,
    inputs: &RouteInputs<'_>,
    posted: &Form,
    call: &mut Call,
) -> Result<EngineReply, AppError> {
    let route = inputs.route;
    let path = inputs.path(posted)?;
    let body = inputs.body(posted)?;
    if screen.is_creating()
        && screen.ui.engines.would_replace(&screen.user.principal, &screen.mount, &path).await?
    {
        return Err(AppError::Conflict("that name already exists, so nothing was changed".to_owned()));
    }
    if route.warns(&body) {
        call.audit.set_success_status(OK);
    } else if !(has_result(route) && route.has_data(&body)) {
        call.audit.set_success_status(SEE_OTHER);
    }
    screen.send(route.verb, &path, &body, call).await
}

/// A change that declares no outputs returns at most the settings, which the next page shows.
fn has_result(route: &Route) -> bool {
    route.effect != Effect::Change || route.discloses() || !route.outputs.is_empty()
}

fn notice(screen: &Screen<'_>, route: &Route) -> NoticeKind {
    let mut remedies = screen.engine.routes().iter().filter_map(Route::remedy);
    match route.verb {
        _ if screen.is_creating() => NoticeKind::Created,
        Verb::Delete => NoticeKind::Deleted,
        _ if route.pattern == REVOKE => NoticeKind::Revoked,
        _ if route.rotates || remedies.any(|remedy| remedy.rotation == Some(route.pattern)) => {
            NoticeKind::Rotated
        }
        _ => NoticeKind::Saved,
    }
}

fn warnings(reply: &EngineReply) -> Vec<Pane> {
    let of_lease = reply.lease.iter().flat_map(|lease| &lease.warnings);
    reply.response.warnings.iter().chain(of_lease).map(|warning| Pane::Warning(sentence(warning))).collect()
}

fn form(screen: &Screen<'_>, inputs: &RouteInputs<'_>, entered: Entered<'_>) -> RouteForm {
    let route = inputs.route;
    let (controls, advanced) = inputs.controls(entered);
    let is_tab = route.placement == Placement::Tab && !screen.name.is_empty();
    RouteForm {
        heading: if is_tab || screen.name.is_empty() { String::new() } else { screen.link_to(route).text },
        help: route.help,
        button: match inputs.is_edit {
            true => ("save", "Save"),
            false if screen.is_creating() => ("create", "Create"),
            false => (code(route), route.title),
        },
        is_destructive: route.only_removes,
        is_sealed: route.discloses() && controls.is_empty() && advanced.is_empty(),
        cancel: (!is_tab).then(|| screen.address(&[("name", &screen.name)])),
        controls,
        advanced,
    }
}

/// Surrounds the form or result of `route` with the item's other routes and its settings.
fn page(
    screen: &Screen<'_>,
    route: Option<&'static Route>,
    settings: Option<&Data>,
    panes: Vec<Pane>,
    call: &Call,
) -> Result<EnginePage, AppError> {
    let mut page = EnginePage { panes, ..screen.page(call) };
    let action = route.filter(|_| !screen.is_creating()).map_or(screen.action.as_str(), |route| code(route));
    page.address = screen.address(&[("name", &screen.name), ("do", action)]);
    if let Some(route) = route.filter(|_| screen.name.is_empty()) {
        let created = route.resource.filter(|_| screen.is_creating());
        let title =
            created.map_or_else(|| route.title.to_owned(), |resource| format!("New {}", resource.singular));
        page.crumbs.push(Link::new(&screen.mount.path, screen.address(&[])));
        return Ok(EnginePage { title, is_name: false, subtitle: String::new(), ..page });
    }
    let links =
        |placement| screen.offered(placement, settings).into_iter().map(|route| screen.link_to(route));
    page.buttons = leases::link(screen).into_iter().chain(links(Placement::Button)).collect();
    page.menu = links(Placement::Menu).collect();
    let is_overview = route.is_none_or(|route| route.placement == Placement::Tab);
    let tabs: Vec<_> =
        links(Placement::Tab).map(|link| (link.address.as_ref() == Some(&page.address), link)).collect();
    if is_overview && !tabs.is_empty() {
        page.panes.insert(0, Pane::Tabs(tabs));
    }
    match screen.item_route(Verb::Read).zip(settings) {
        Some((read, settings)) => {
            page.settings = settings.facts(read, page.frame.now);
            if is_overview {
                page.panes.extend(output::long_settings(screen, read, settings, page.frame.now)?);
            }
        }
        None if is_overview => {
            page.panes.push(Pane::Text("You are not allowed to read its settings.".to_owned()))
        }
        None => {}
    }
    if route.is_none() && !page.settings.is_empty() {
        page.panes.insert(0, Pane::Facts(std::mem::take(&mut page.settings)));
    }
    Ok(page)
}
