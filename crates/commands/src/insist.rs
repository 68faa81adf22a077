//! The options with which a command makes a change although an environment then cannot start, or a value stops needing a
//! token.

use clap::Args;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::error::ErrorCode;
use hyperion_vault_api::variable_changes::ChangeRequest;

use crate::failure::with_hint;
use crate::http_status::{CONFLICT, DENIED, INVALID, NOT_FOUND};

/// The most copies or moves in one check, which keeps its request small.
const CHECKED_TRANSFERS_MAX: usize = 500;

#[derive(Args, Clone, Copy)]
pub(crate) struct AllowTokenlessReads {
    /// Make the change even if a value that needed a token can then be read without one
    #[arg(long)]
    allow_tokenless_reads: bool,
}

impl AllowTokenlessReads {
    pub(crate) fn apply(self, client: &Client) -> Client {
        client.clone().allowing_tokenless_reads(self.allow_tokenless_reads)
    }

    /// Asks whether the server would refuse to copy or move one of the sources in `pairs` to its destination. It spends no
    /// use of the token.
    pub(crate) async fn check(self, client: &Client, pairs: &[(String, String)]) -> anyhow::Result<()> {
        if self.allow_tokenless_reads {
            return Ok(());
        }
        for chunk in pairs.chunks(CHECKED_TRANSFERS_MAX) {
            let transfers = chunk.iter().cloned().collect();
            check(client, &ChangeRequest { transfers, ..ChangeRequest::default() }).await?;
        }
        Ok(())
    }
}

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
        check(client, request).await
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

async fn check(client: &Client, request: &ChangeRequest) -> anyhow::Result<()> {
    match client.check_change(request).await {
        Err(error)
            if error.has_code(ErrorCode::ForceRequired) || error.has_code(ErrorCode::ProtectionLost) =>
        {
            Err(with_hint(error))
        }
        // The write creates the map, or gives its own reason for a refusal.
        Err(error) if matches!(error.status(), Some(INVALID | DENIED | NOT_FOUND | CONFLICT)) => Ok(()),
        result => result.map(drop).map_err(with_hint),
    }
}
