//! `hyperion-vault token revoke`: revokes a token by its name or by its value.

use anyhow::Context;
use hyperion_vault_api::client::Client;

use super::token_argument::TokenArgument;
use super::{ADMIN_RECOVERY_HINT, RevokeToken, is_last_admin};
use crate::confirm::confirm;
use crate::failure::{with_hint, with_upgrade_hint};
use crate::output::{line, report_error};

const NOT_REVOKED: &str = "nothing was revoked";

pub(super) async fn token(client: &Client, args: &RevokeToken) -> anyhow::Result<()> {
    let name = match TokenArgument::resolve(args.name.as_deref(), client).await? {
        TokenArgument::Name(name) => {
            confirm_revocation(client, &name, args.yes).await?;
            client.revoke_token(&name).await.map_err(with_hint)?;
            name
        }
        TokenArgument::Value(value) => {
            let found = client.read_token_by_value(&value).await.map_err(with_upgrade_hint);
            confirm_revocation(client, &found.context(NOT_REVOKED)?.name, args.yes).await?;
            client.revoke_token_by_value(&value).await.map_err(with_upgrade_hint)?.name
        }
    };
    line(&format!("revoked token {name}"))
}

async fn confirm_revocation(client: &Client, name: &str, assume_yes: bool) -> anyhow::Result<()> {
    if is_last_admin(&client.linearizable(), name).await {
        report_error(&format!("warning: {name} is the last admin token; {ADMIN_RECOVERY_HINT}"));
    }
    confirm(assume_yes, &format!("Token {name} will be revoked."), name)
}

/// The route takes a name or a value, in the request's body.
pub(super) async fn in_project(client: &Client, project: &str, args: &RevokeToken) -> anyhow::Result<()> {
    match TokenArgument::read(args.name.as_deref())? {
        TokenArgument::Name(name) => {
            confirm(args.yes, &format!("The token or CI login {name} of {project} will be revoked."), &name)?;
            client.revoke_project_credential(project, &name).await.map_err(with_upgrade_hint)?;
            line(&format!("revoked {name} in {project}"))
        }
        TokenArgument::Value(value) => {
            confirm(args.yes, &format!("This token of {project} will be revoked."), project)?;
            let revoked = client.revoke_project_credential(project, value.expose()).await;
            let is_refused = revoked.as_ref().is_err_and(|error| matches!(error.status(), Some(400..500)));
            let revoked = revoked.map_err(with_upgrade_hint);
            if is_refused {
                revoked.context(NOT_REVOKED)?
            } else {
                revoked?
            }
            line(&format!("revoked the token in {project}"))
        }
    }
}
