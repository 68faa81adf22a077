//! The role ID and the secret IDs on the page of an `AppRole`.

use hyperion_vault_app::error::AppError;
use hyperion_vault_audit::Action;
use hyperion_vault_auth::SecretIdInput;
use hyperion_vault_core::policy::call::{self, NewSecretId, SecretIdPath, SecretIdSelector};
use hyperion_vault_pipeline::Call;
use zeroize::Zeroizing;

use super::Target;
use crate::failure::HandlerResult;
use crate::form::Form;
use crate::frontend::WebUi;
use crate::notice::{Notice, NoticeKind};
use crate::session::User;
use crate::view::{AdminPage, Block, Confirmed, Link, Plaintext, Row, Table};

impl Target {
    fn secret_id<'a>(&self, accessor: &'a str) -> Result<SecretIdPath<'a>, AppError> {
        Ok(SecretIdPath { role: self.setting(&self.name)?, selector: SecretIdSelector::Accessor(accessor) })
    }

    fn role_id(&self, ui: &WebUi, user: &User) -> Result<Block, AppError> {
        let role_id =
            ui.logins.role_id(&user.principal.permit(call::ReadRoleId(self.setting(&self.name)?))?)?;
        Ok(Block::Facts(vec![("Role ID", Vec::from_iter(role_id.map(|id| Link::plain(id.as_str()))))]))
    }
}

pub(super) fn add_blocks(
    ui: &WebUi,
    user: &User,
    target: &Target,
    page: &mut AdminPage,
) -> Result<(), AppError> {
    let permit = user.principal.permit(call::ListSecretIds(target.setting(&target.name)?))?;
    let accessors = ui.logins.secret_ids(&permit)?.unwrap_or_default();
    let table = Table {
        title: "Secret IDs",
        columns: &["Accessor", "Created", "Expiry", "Revoke"],
        rows: accessors.iter().map(|accessor| Row::new(Link::plain(accessor.to_string()), [])).collect(),
        empty: "This role has no valid secret ID.",
        links: Vec::new(),
    };
    let mut table = table.paged(target.from.as_deref(), &page.address);
    for row in &mut table.rows {
        let accessor: String = row.cells.iter().flatten().map(|link| link.text.as_str()).collect();
        let permit = user.principal.permit(call::LookUpSecretId(target.secret_id(&accessor)?))?;
        let Some(found) = ui.logins.find_secret_id(&permit)? else { continue };
        let expiry = found
            .grant
            .expires_at
            .map_or("never expires".to_owned(), |at| format!("expires {}", page.frame.until(&at)));
        row.cells
            .extend([page.frame.at(&found.grant.created_at), expiry].map(|text| vec![Link::plain(text)]));
        row.action = Some(Confirmed {
            label: "Revoke",
            name: "revoke",
            value: accessor.clone(),
            question: format!("Revoke the secret ID {accessor}?"),
            consequence: "It can no longer be used to log in. Tokens from earlier logins stay valid."
                .to_owned(),
        });
    }
    page.blocks.splice(0..0, [target.role_id(ui, user)?]);
    page.blocks.push(Block::Table(table));
    page.add_form("", Vec::new(), ("issue", "Issue a secret ID"));
    Ok(())
}

pub(super) fn handles(form: &Form) -> bool {
    form.button("issue").or(form.button("revoke")).is_some()
}

pub(super) async fn submit(
    ui: &WebUi,
    user: &User,
    target: &Target,
    (mut page, form): (AdminPage, &Form),
    call: &mut Call,
) -> HandlerResult {
    if let Some(accessor) = form.button("revoke") {
        call.audit.set_action(Action::SecretIdWrite, 303);
        let permit = user.principal.permit(call::DestroySecretId(target.secret_id(accessor)?))?;
        ui.logins.revoke_secret_id(&permit, &mut call.audit).await?;
        return ui.redirect_with_notice(
            call,
            &Notice::new(NoticeKind::Revoked, "the secret ID"),
            &page.address,
        );
    }
    call.audit.set_action(Action::SecretIdWrite, 200);
    let permit = user
        .principal
        .permit(call::CreateSecretId(NewSecretId { role: target.setting(&target.name)?, custom: None }))?;
    let issued = ui.logins.issue_secret_id(&permit, SecretIdInput::default(), &mut call.audit).await?;
    let secret_id = issued.ok_or(AppError::NotFound("no such role"))?.secret_id;
    page.blocks = vec![
        target.role_id(ui, user)?,
        Block::Text("Copy the secret ID now. It cannot be shown again.".to_owned()),
        Block::Value(Plaintext::new(Zeroizing::new(secret_id.as_bytes().to_vec()))),
    ];
    (page.links, page.actions) = (vec![Link::new("Done", &page.address)], Vec::new());
    page.respond(call)
}
