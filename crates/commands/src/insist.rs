//! The option with which a command makes a change although an environment then cannot start.

use clap::Args;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::error::ErrorCode;
use hyperion_vault_api::variable_changes::ChangeRequest;

use crate::failure::with_hint;
use crate::http_status::{CONFLICT, DENIED, INVALID, NOT_FOUND};

#[derive(Args, Clone, Copy)]
pub(crate) struct Insist {
    /// Make the change even if an environment then cannot start
    #[arg(long)]
    allow_broken: bool,
}

impl Insist {
    pub(crate) fn apply(self, client: &Client) -> Client {
        client.clone().allowing_broken(self.allow_broken)
    }

    /// Asks whether the server would refuse a change, for a dry run or before several writes. It spends no use of the token.
    pub(crate) async fn check(self, client: &Client, request: &ChangeRequest) -> anyhow::Result<()> {
        if self.allow_broken || (request.edits.is_empty() && request.removals.is_empty()) {
            return Ok(());
        }
        match client.check_change(request).await {
            Err(error) if error.has_code(ErrorCode::ForceRequired) => Err(with_hint(error)),
            // The write creates the map, or gives its own reason for a refusal.
            Err(error) if matches!(error.status(), Some(INVALID | DENIED | NOT_FOUND | CONFLICT)) => Ok(()),
            result => result.map(drop).map_err(with_hint),
        }
    }

    /// Like [`Insist::check`], for the deletion or move of `names`, which are in the secret or folder `tree`.
    /// `to_mount` is the destination of a move.
    pub(crate) async fn check_removal(
        self,
        client: &Client,
        tree: &str,
        names: impl Iterator<Item = &str>,
        to_mount: Option<&str>,
    ) -> anyhow::Result<()> {
        let at = client.locate(tree).await.map_err(with_hint)?;
        let removals = names.map(|name| name.strip_prefix(at.root()).unwrap_or(name).to_owned()).collect();
        let leaves_mount = to_mount != Some(at.client().mount());
        self.check(at.client(), &ChangeRequest { removals, leaves_mount, ..ChangeRequest::default() }).await
    }
}
