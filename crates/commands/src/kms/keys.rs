//! `kms keys` and `kms replace-key`.

use std::time::Duration;

use anyhow::bail;
use clap::{ArgGroup, Args};
use hyperion_vault_api::row_keys::{ReplaceKeyRequest, RowKeys};

use crate::failure::with_hint;
use crate::output::{self, Format, printable};
use crate::remote::{Remote, block_on};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Ten minutes.
const POLLS_MAX: usize = 1_200;

/// Show the state of the integrity key, the mount keys and the branch key.
#[derive(Args)]
#[command(after_help = "Example: hyperion-vault kms keys")]
pub struct KeysArgs {
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    remote: Remote,
}

/// Replace the integrity key, the branch key or the key of a secrets engine's mount.
///
/// Waits until the old key protects no stored row. The vault stays in use, and tokens, secret IDs and older backups keep
/// working. The replacement continues if this command is interrupted.
#[derive(Args)]
#[command(after_help = "Example: hyperion-vault kms replace-key transit", group = ArgGroup::new("key").required(true))]
pub struct ReplaceKeyArgs {
    /// The path of the secrets engine
    #[arg(group = "key")]
    path: Option<String>,
    /// Replace the integrity key
    #[arg(long, group = "key")]
    integrity: bool,
    /// Replace the branch key, and encrypt every version under it again
    #[arg(long, group = "key")]
    branch: bool,
    /// Return once the replacement has started
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    remote: Remote,
}

pub fn show(KeysArgs { format, remote }: &KeysArgs) -> anyhow::Result<()> {
    let client = remote.client()?;
    output::print(format, &block_on(async { client.row_keys().await.map_err(with_hint) })?, describe)
}

pub fn replace(args: &ReplaceKeyArgs) -> anyhow::Result<()> {
    let client = args.remote.client()?;
    let path = args.path.as_deref().map(|path| path.trim_matches('/'));
    crate::token_renewer::renew_until_exit(&args.remote)?;
    let keys = block_on(async {
        let request = ReplaceKeyRequest {
            integrity_key: path.is_none() && !args.branch,
            mount: path.map(str::to_owned),
            branch_key: path.is_none() && args.branch,
        };
        let started = client.replace_key(&request).await.map_err(with_hint)?;
        if args.no_wait {
            return Ok(started);
        }
        for _ in 0..POLLS_MAX {
            tokio::time::sleep(POLL_INTERVAL).await;
            let keys = client.row_keys().await.map_err(with_hint)?;
            let is_done = if args.branch {
                is_branch_key_replaced(&started, &keys)
            } else {
                is_replaced(path, &started, &keys)
            };
            if is_done {
                return Ok(keys);
            }
        }
        bail!(
            "the replacement has not ended, so the old key is still valid; see `kms keys` and the leader's log"
        )
    })?;
    output::print(&args.format, &keys, describe)
}

/// A lagging node reports no replacement either, but still has the old key.
fn is_replaced(path: Option<&str>, started: &RowKeys, now: &RowKeys) -> bool {
    match path {
        Some(path) => now
            .mounts
            .get(path)
            .zip(started.mounts.get(path))
            .is_some_and(|(now, started)| !now.replacing && now.changed_at >= started.changed_at),
        None => {
            !now.integrity_key.replacing && now.integrity_key.generation > started.integrity_key.generation
        }
    }
}

fn is_branch_key_replaced(started: &RowKeys, now: &RowKeys) -> bool {
    let keys = now.branch_key.as_ref().zip(started.branch_key.as_ref());
    keys.is_some_and(|(now, started)| now.id == started.id && !now.replacing)
}

fn describe(keys: &RowKeys) -> String {
    let note = |replacing| if replacing { ", being replaced" } else { "" };
    let rows = match (keys.converted, keys.compacting) {
        (false, _) => "not all encrypted yet; this needs every node to run this version",
        (true, true) => "encrypted; this node is erasing old copies",
        (true, false) => "encrypted",
    };
    let mut lines = vec![
        format!("stored rows    {rows}"),
        format!(
            "integrity key  generation {}{}",
            keys.integrity_key.generation,
            note(keys.integrity_key.replacing)
        ),
    ];
    if let Some(key) = &keys.branch_key {
        let note = if key.replacing { ", replacing an earlier key" } else { "" };
        lines.push(format!("branch key     {}{note}", printable(&key.id)));
    }
    for (path, key) in &keys.mounts {
        lines.push(format!(
            "mount key      {} (since {}){}",
            printable(path),
            printable(&key.changed_at),
            note(key.replacing)
        ));
    }
    lines.join("\n")
}
