//! Shows the server's notices about a change. The flash cookie cannot carry them, because it is untrusted.

use axum::http::header::{LOCATION, SET_COOKIE};
use axum::response::Response;
use hyperion_vault_app::state::replica::request;
use hyperion_vault_pipeline::Call;

use super::links;
use crate::failure::{HandlerResult, sentence};
use crate::frontend::WebUi;
use crate::handler::start::{PROJECTS, SECRETS};
use crate::notice::{self, Notice};
use crate::view::{AdminPage, Block, Link};

pub(super) const TITLE: &str = "Done";

pub(super) fn take() -> Vec<Block> {
    request::take_notices().iter().map(|notice| Block::Warning(sentence(notice))).collect()
}

/// If there are notices, replaces a redirect with a page that shows them and links to its target.
pub(crate) fn before_redirect(ui: &WebUi, call: &mut Call, response: Response) -> HandlerResult {
    let next = response.headers().get(LOCATION).and_then(|next| next.to_str().ok()).map(str::to_owned);
    let Some(next) = next else { return Ok(response) };
    let blocks = take();
    if blocks.is_empty() {
        return Ok(response);
    }
    let Ok(user) = ui.authenticate(call) else { return Ok(response) };
    let parent = match next.split('?').next() {
        Some("/ui/project" | PROJECTS) => Link::new("Projects", PROJECTS),
        _ if user.is_admin() => Link::new("Access", links::address("access", &[])),
        _ => Link::new("Secrets", SECRETS),
    };
    let page = AdminPage::new(&user, call, parent, title(&response), next.clone());
    AdminPage { blocks, links: vec![Link::new("Continue", next)], ..page }.respond(call)
}

/// Says what was done, in the words of the flash message that the redirect would have shown.
fn title(redirect: &Response) -> String {
    let toast = redirect.headers().get_all(SET_COOKIE).iter().find_map(|cookie| {
        let value = cookie.to_str().ok()?.strip_prefix(notice::COOKIE)?.strip_prefix('=')?;
        Notice::parse_toast(value.split(';').next()?.as_bytes())
    });
    toast.map_or_else(|| TITLE.to_owned(), |toast| toast.text)
}
