//! `/ui/shares`: the unopened one-time links of the user, or of everyone for an admin.

use hyperion_vault_pipeline::Call;

use crate::failure::HandlerResult;
use crate::frontend::WebUi;
use crate::notice::{Notice, NoticeKind};
use crate::view::{AdminPage, Block, Confirmed, Link, Row, Table};

const ADDRESS: &str = "/ui/shares";

pub(crate) async fn show(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let [from] = call.query(["from"])?;
    let mut page =
        AdminPage::new(&user, call, Link::new("Share", "/ui/share"), "Unopened links", ADDRESS.to_owned());
    let rows = ui.shares.list(&user.principal).await?.into_iter().map(|share| {
        let created = page.frame.at(&share.created_at);
        let id = share.accessor.to_string();
        let expires = format!("expires {}", page.frame.until(&share.created_at.plus(share.ttl)));
        let question = format!("Revoke the link of {}?", share.created_by);
        let consequence = match &share.secret {
            Some(secret) => format!("It was created {created}, and holds {secret}."),
            None => format!("It was created {created}."),
        };
        let secret = share.secret.unwrap_or_else(|| "–".to_owned());
        let action =
            Some(Confirmed { label: "Revoke", name: "revoke", value: id.clone(), question, consequence });
        Row { action, ..Row::new(Link::plain(share.created_by), [secret, created, expires, id]) }
    });
    let table = Table {
        title: if user.is_admin() { "All links" } else { "Your links" },
        columns: &["Created by", "Secret", "Created", "Expiry", "ID", "Revoke"],
        rows: rows.collect(),
        empty: "No link is waiting to be opened.",
        links: Vec::new(),
    };
    page.blocks.push(Block::Table(table.paged(from.as_deref(), ADDRESS)));
    page.respond(call)
}

pub(crate) async fn revoke(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let form = user.form(call).await?;
    ui.shares.revoke(&user.principal, form.text("revoke"), &mut call.audit).await?;
    ui.redirect_with_notice(call, &Notice::new(NoticeKind::Revoked, "Link"), ADDRESS)
}
