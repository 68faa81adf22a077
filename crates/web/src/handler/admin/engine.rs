//! `/ui/engines` lists the mounts of secrets engines, and `/ui/engines/{mount}` is the screen of one.
//!
//! Every page is derived from the engine's routes. `?show=` selects a kind of item, `?name=` an item, and `?do=` the form of
//! a route. A request has one audit record, so it calls at most one route, and only inspects what it shows beside that.

mod form;
mod item;
pub(crate) mod leases;
mod listing;
mod output;
mod setup;

use axum::http::StatusCode;
use hyperion_vault_app::engines::{EngineCall, EngineMount, EngineReply};
use hyperion_vault_app::error::AppError;
use hyperion_vault_engine::{Engine, Field, Placement, Resource, Route, Verb};
use hyperion_vault_pipeline::Call;

use self::output::Data;
use super::links::{self, Area, ENGINES};
use crate::failure::{HandlerError, HandlerResult, Problem};
use crate::frontend::WebUi;
use crate::response::{render_mode, render_view};
use crate::session::User;
use crate::view::{EnginePage, Grid, Link, Pane, Row, query_string};

/// The route by which an authority revokes a certificate.
const REVOKE: &str = "revoke";
const NO_SUCH_PAGE: AppError = AppError::NotFound("no such page");
/// The value of `?do=` that creates an item.
const NEW: &str = "new";

pub(crate) async fn list(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let [from] = call.query(["from"])?;
    let mut rows = Vec::new();
    for mount in ui.engines.mounts(&user.principal)? {
        let (name, purpose) = ui.engines.of_kind(mount.kind).ok_or(NO_SUCH_PAGE)?.description();
        let own = ui.secret_mounts.record(&mount.id)?.and_then(|record| record.settings.description);
        let own = own.map(|text| text.to_string()).filter(|text| !text.is_empty());
        let link = Link::new(format!("{}/", mount.path), links::engine(&mount.path));
        rows.push(Row::new(link, [name.to_owned(), own.unwrap_or_else(|| purpose.to_owned())]));
    }
    let mut page = EnginePage::new(&user, call, "Engines", ENGINES.to_owned());
    page.primary = user.manages(Area::Mounts).then(|| Link::new("New mount", "/ui/kv-mount"));
    for mount in ui.engines.unused_mounts(&user.principal)? {
        let (name, _) = ui.engines.of_kind(mount.kind).ok_or(NO_SUCH_PAGE)?.description();
        page.buttons.push(Link::new(name, links::engine(&mount.path)));
    }
    let grid = Grid::new("Mounts", &["Path", "Type", "Description"], rows).paged(from.as_deref(), ENGINES);
    let empty = match page.primary {
        Some(_) => "Add a mount to issue database accounts or certificates, or to encrypt data.",
        None => "You have no access to any secrets engine.",
    };
    page.panes.push(Pane::List(Grid { empty: empty.to_owned(), ..grid }));
    page.respond(call)
}

pub(crate) async fn show(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let screen = Screen::requested(ui, &user, call)?;
    if screen.name.is_empty() && screen.action.is_empty() {
        return listing::show(&screen, call).await;
    }
    item::show(&screen, call).await
}

pub(crate) async fn submit(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let form = user.form(call).await?;
    let screen = Screen::requested(ui, &user, call)?;
    item::submit(&screen, &form, call).await
}

impl EnginePage {
    fn new(user: &User, call: &Call, title: impl Into<String>, address: String) -> EnginePage {
        EnginePage {
            frame: user.frame(call),
            crumbs: Vec::new(),
            title: title.into(),
            is_name: false,
            subtitle: String::new(),
            address,
            primary: None,
            buttons: Vec::new(),
            menu: Vec::new(),
            problem: None,
            panes: Vec::new(),
            settings: Vec::new(),
            reveals: false,
        }
    }

    fn respond(&self, call: &Call) -> HandlerResult {
        render_view(StatusCode::OK, self, render_mode(&call.headers))
    }

    fn reject(mut self, error: AppError, call: &Call) -> HandlerResult {
        let Problem { status, message } = HandlerError::from(error).into_problem()?;
        self.problem = Some(message);
        render_view(status, &self, render_mode(&call.headers))
    }
}

impl Grid {
    fn new(title: &str, columns: &[&str], rows: Vec<Row>) -> Grid {
        let columns = columns.iter().map(|column| (*column).to_owned()).collect();
        Grid { title: title.to_owned(), columns, rows, ..Grid::default() }
    }

    fn paged(self, from: Option<&str>, address: &str) -> Grid {
        let (rows, next) = super::page_of(self.rows, from, address);
        Grid { rows, links: Vec::from_iter(next), ..self }
    }
}

/// A kind of item, with the route that lists it.
#[derive(Clone, Copy)]
struct Collection {
    resource: &'static Resource,
    listing: &'static Route,
}

impl Collection {
    /// The value of `?show=`.
    fn code(self) -> String {
        self.resource.plural.to_lowercase().replace(' ', "-")
    }
}

/// A request for a page of one mount. Absent query parameters are empty.
struct Screen<'a> {
    ui: &'a WebUi,
    user: &'a User,
    mount: EngineMount,
    engine: &'a dyn Engine,
    /// `None` if the engine lists nothing.
    collection: Option<Collection>,
    name: String,
    action: String,
    /// The last entry of the previous page.
    after: String,
    /// Selects a public key.
    version: String,
    /// The first row of a table that is paged by position.
    from: String,
    /// This and `order` apply if the listing has a field of the same name.
    search: String,
    order: String,
}

impl<'a> Screen<'a> {
    fn requested(ui: &'a WebUi, user: &'a User, call: &mut Call) -> Result<Screen<'a>, HandlerError> {
        let mount = ui.engines.select(&user.principal, &call.parameter)?;
        call.audit.set_mount(Some(&mount.path));
        let engine = ui.engines.of_kind(mount.kind).ok_or(NO_SUCH_PAGE)?;
        let [show, name, action, after, version, from, search, order] = call
            .query(["show", "name", "do", "after", "version", "from", "search", "order"])?
            .map(Option::unwrap_or_default);
        let name = parse_name(&name)?.to_owned();
        let mut screen = Screen {
            ui,
            user,
            mount,
            engine,
            collection: None,
            name,
            action,
            after,
            version,
            from,
            search,
            order,
        };
        let all = screen.collections();
        screen.collection = match show.as_str() {
            "" => all.iter().find(|each| screen.is_useful(**each)).or(all.first()).copied(),
            _ => Some(all.into_iter().find(|each| each.code() == show).ok_or(NO_SUCH_PAGE)?),
        };
        Ok(screen)
    }

    fn collections(&self) -> Vec<Collection> {
        let listings = self.engine.routes().iter().filter(|route| route.verb == Verb::List);
        listings.filter_map(|listing| Some(Collection { resource: listing.resource?, listing })).collect()
    }

    /// Whether the user may do anything with items of this kind.
    fn is_useful(&self, collection: Collection) -> bool {
        let mut routes = self.engine.routes().iter().filter(|route| is_about(route, collection));
        self.allows(collection.listing, "")
            || routes.any(|route| self.user.principal.acl.has_access_under(&self.folder(route)))
    }

    /// Returns the path of a route as policies name it, up to its first placeholder.
    fn folder(&self, route: &Route) -> String {
        format!("{}/{}", self.mount.path, route.pattern.split('{').next().unwrap_or_default())
    }

    /// Returns the route that describes or creates an item: the one directly below the listing. A description may also
    /// be below the singular, as `issuer/{}` is for `issuers`.
    fn item_route(&self, verb: Verb) -> Option<&'static Route> {
        let listing = self.collection?.listing.pattern;
        let singular = listing.split('/').next()?.strip_suffix('s').filter(|_| verb == Verb::Read);
        let mut routes =
            self.engine.routes().iter().filter(|route| route.verb == verb && !route.only_removes);
        routes.find(|route| {
            route
                .pattern
                .strip_suffix("/{}")
                .is_some_and(|folder| folder == listing || Some(folder) == singular)
        })
    }

    /// Whether the page is that of a certificate, and `route` revokes it by the serial number in its first field.
    fn revokes_item(&self, route: &Route) -> bool {
        let shown = self.collection.filter(|_| !self.name.is_empty()).zip(self.engine.authority());
        route.pattern == REVOKE
            && shown.is_some_and(|(shown, authority)| shown.resource == authority.certificates())
    }

    /// Returns the routes that have a form on the page of the item, or of the mount if no item is named.
    fn actions(&self) -> Vec<&'static Route> {
        let mut found: Vec<&'static Route> = Vec::new();
        for route in self.engine.routes() {
            let belongs = match self.collection.filter(|_| !self.name.is_empty()) {
                Some(_) if self.revokes_item(route) => true,
                Some(collection) => is_about(route, collection) && Some(route) != self.item_route(Verb::Read),
                None => {
                    route.verb != Verb::List
                        && (route.resource.is_none() || !route.path_fields().contains(&Field::NAME))
                }
            };
            let is_first =
                self.engine.routes().iter().find(|other| other.action == route.action) == Some(route);
            if belongs && is_first && route.placement != Placement::Hidden && !route.takes_raw_body {
                found.push(route);
            }
        }
        found.sort_by_key(|route| (route.only_removes, route.verb == Verb::Delete));
        found
    }

    fn address(&self, query: &[(&str, &str)]) -> String {
        let show = self.collection.map(Collection::code).unwrap_or_default();
        self.address_in(&show, query)
    }

    fn address_in(&self, show: &str, query: &[(&str, &str)]) -> String {
        let query = query_string(&[[("show", show)].as_slice(), query].concat());
        format!("{}{}", links::engine(&self.mount.path), query.trim_end_matches('?'))
    }

    fn link_to(&self, route: &Route) -> Link {
        let label = if route.edits && !self.name.is_empty() { "Edit" } else { route.title };
        Link::new(label, self.address(&[("name", &self.name), ("do", code(route))]))
    }

    /// Returns an empty page about the item, or about the mount if no item is named.
    fn page(&self, call: &Call) -> EnginePage {
        let address = self.address(&[("name", &self.name)]);
        let mut page = EnginePage::new(self.user, call, format!("{}/", self.mount.path), address);
        page.is_name = true;
        page.crumbs.push(Link::new("Engines", ENGINES));
        match self.collection.filter(|_| !self.name.is_empty()) {
            Some(collection) => {
                page.title.clone_from(&self.name);
                page.crumbs.push(Link::new(&self.mount.path, self.address_in("", &[])));
                page.crumbs.push(Link::new(collection.resource.plural, self.address(&[])));
            }
            None => self.engine.description().1.clone_into(&mut page.subtitle),
        }
        page
    }

    /// Whether the user may call a route for the item `name`, with some value of its other path parameters.
    fn allows(&self, route: &Route, name: &str) -> bool {
        let choices = route.path_fields().iter().flat_map(form::choices).copied();
        choices.chain(["-"]).any(|other| {
            let path = route.path(|field| {
                if *field == Field::NAME && !name.is_empty() { name } else { other }.to_owned()
            });
            self.ui.engines.allows(&self.user.principal, &self.mount, route.verb, &path)
        })
    }

    async fn send(
        &self,
        verb: Verb,
        path: &str,
        body: &[u8],
        call: &mut Call,
    ) -> Result<EngineReply, AppError> {
        let caller = Some(&self.user.principal);
        let client = call.client;
        let mount = &self.mount;
        self.ui.engines.call(EngineCall { caller, client, mount, verb, path, body }, &mut call.audit).await
    }

    /// Returns `None` if the settings don't exist, or the user may not read them.
    async fn inspect(&self, route: &Route, name: &str, call: &mut Call) -> Result<Option<Data>, AppError> {
        let path = route.path(|_| name.to_owned());
        match self.ui.engines.inspect(&self.user.principal, &self.mount, &path, &mut call.audit).await {
            Ok(response) => Data::parse(&response).map(Some),
            Err(AppError::Denied { .. } | AppError::NotFound(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

fn is_about(route: &Route, collection: Collection) -> bool {
    route.resource == Some(collection.resource) && route.path_fields().contains(&Field::NAME)
}

/// Returns the value of `?do=` for a route, which is also the name of its button.
fn code(route: &Route) -> &'static str {
    route.action.rsplit('.').next().unwrap_or(route.action)
}

/// A name with a slash would select another route of the engine.
fn parse_name(name: &str) -> Result<&str, AppError> {
    if name.contains('/') {
        return Err(AppError::Invalid("a name must not contain a slash".to_owned()));
    }
    Ok(name.trim())
}
