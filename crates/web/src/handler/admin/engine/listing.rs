//! The page of a mount: a tab for each kind of item, and the routes that concern no item.

use hyperion_vault_app::error::AppError;
use hyperion_vault_core::policy::Capability;
use hyperion_vault_engine::{Access, Field, Verb, heading};
use hyperion_vault_pipeline::Call;
use serde_json::{Value, json};

use super::output::{Data, is_short};
use super::{Collection, NEW, Screen, leases};
use crate::failure::HandlerResult;
use crate::handler::admin::PAGE_ROWS;
use crate::view::{EnginePage, Grid, Link, LinkStyle, Pane, Row};

const SETTING_COLUMNS_MAX: usize = 3;

pub(super) async fn show(screen: &Screen<'_>, call: &mut Call) -> HandlerResult {
    let mut page = screen.page(call);
    let actions = screen.actions().into_iter().filter(|route| screen.allows(route, ""));
    page.menu = actions.map(|route| screen.link_to(route)).collect();
    let Some(collection) = screen.collection else { return page.respond(call) };
    let (singular, plural) = (collection.resource.singular, collection.resource.plural);
    page.primary =
        may_create(screen).then(|| Link::new(format!("New {singular}"), screen.address(&[("do", NEW)])));
    page.panes.push(tabs(screen, &heading(plural)));
    let is_complete = if screen.allows(collection.listing, "") {
        let grid = grid(screen, collection, &page, call).await?;
        let is_complete = grid.links.is_empty() && screen.after.is_empty();
        page.panes.push(Pane::List(grid));
        is_complete
    } else {
        page.panes.push(Pane::Text(format!("You are not allowed to list the {plural}. Enter a name.")));
        false
    };
    if !is_complete {
        let label = format!("{} name", heading(singular));
        page.panes.push(Pane::Lookup { label, target: screen.address_in("", &[]), show: collection.code() });
    }
    page.respond(call)
}

pub(super) fn may_create(screen: &Screen<'_>) -> bool {
    screen.item_route(Verb::Write).is_some_and(|route| {
        let needed =
            if matches!(route.access, Access::Upsert(_)) { Capability::Create } else { Capability::Update };
        screen.user.principal.acl.grants_under(&screen.folder(route), needed)
    })
}

/// `current` is the title of a tab.
pub(super) fn tabs(screen: &Screen<'_>, current: &str) -> Pane {
    let useful = screen.collections().into_iter().filter(|each| screen.is_useful(*each));
    let links =
        useful.map(|each| Link::new(heading(each.resource.plural), screen.address_in(&each.code(), &[])));
    Pane::Tabs(links.chain(leases::link(screen)).map(|link| (link.text == current, link)).collect())
}

async fn grid(
    screen: &Screen<'_>,
    collection: Collection,
    page: &EnginePage,
    call: &mut Call,
) -> Result<Grid, AppError> {
    let mut names = names(screen, collection, call).await?;
    let has_more = names.len() > PAGE_ROWS;
    names.truncate(PAGE_ROWS);
    let read = screen.item_route(Verb::Read);
    let outputs = read.map(|route| route.outputs).unwrap_or_default();
    let columns: Vec<&Field> =
        outputs.iter().filter(|field| is_short(field)).take(SETTING_COLUMNS_MAX).collect();
    let mut rows = Vec::new();
    for name in &names {
        let settings = match read {
            Some(route) => screen.inspect(route, name, call).await,
            None => Ok(None),
        };
        let mut row = Row::new(Link::new(name, screen.address(&[("name", name)])), []);
        for field in &columns {
            // The item's own page reports the error.
            let text = match &settings {
                Ok(settings) => settings.as_ref().and_then(|data| data.text(field, page.frame.now)),
                Err(_) => Some("unreadable".to_owned()),
            };
            row.cells.push(vec![Link::plain(text.unwrap_or_default())]);
        }
        rows.push(row);
    }
    let next = names.last().filter(|_| has_more);
    Ok(Grid {
        title: heading(collection.resource.plural),
        columns: [&Field::NAME].into_iter().chain(columns).map(Field::label).collect(),
        rows,
        empty: format!("There are no {}.", collection.resource.plural),
        links: Vec::from_iter(next.map(|last| {
            Link::new("Next page", screen.address(&[("after", last)])).styled(LinkStyle::MoreRows)
        })),
    })
}

/// Returns one name more than fits on a page, if there is one.
async fn names(
    screen: &Screen<'_>,
    collection: Collection,
    call: &mut Call,
) -> Result<Vec<String>, AppError> {
    let after = Some(&screen.after).filter(|after| !after.is_empty());
    let body = json!({"after": after, "limit": PAGE_ROWS + 1}).to_string();
    let data = match screen.send(Verb::List, collection.listing.pattern, body.as_bytes(), call).await {
        Ok(reply) => Data::parse(&reply.response)?,
        Err(AppError::NotFound(_)) => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    let keys = data.get("keys").and_then(Value::as_array).into_iter().flatten();
    Ok(keys.filter_map(Value::as_str).map(str::to_owned).collect())
}
