//! The choice between a call to the KMS for each secret and branch keys (ADR 0052).

use std::io::{self, IsTerminal};

use anyhow::ensure;
use clap::ValueEnum;
use hyperion_vault_server::config::settings_table::KMS_BRANCH_KEYS;
use serde::{Deserialize, Serialize};

use super::args::InitArgs;
use super::draft::Draft;
use super::layout::Layout;
use super::questions::repeat;
use super::record::Record;
use super::{master_key, setup_server};

const DIRECT_COST: &str = "every write, and the first read of an unused secret, waits for the KMS or HSM";
const BRANCH_COST: &str = "requests don't wait, but a node's memory holds a key to every secret, and the KMS or HSM sees no \
                           call for each one";
const FEW_CALLS: &str = "Azure allows few calls to a key in an HSM, so branch keys are the default.";

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum KeyMode {
    Direct,
    Branch,
}

impl KeyMode {
    fn name(self) -> &'static str {
        match self {
            KeyMode::Direct => "direct",
            KeyMode::Branch => "branch",
        }
    }

    fn set(self, draft: &mut Draft) {
        draft.set(KMS_BRANCH_KEYS.name, (self == KeyMode::Branch).to_string());
    }
}

pub(super) fn help() -> String {
    format!(
        "Whether to use branch keys. With `direct`, {DIRECT_COST}. With `branch`, {BRANCH_COST} [default: direct, or \
         branch for a key in an HSM at Azure]"
    )
}

/// A key file takes no calls, so branch keys would save none.
fn applies(args: &InitArgs, draft: &Draft) -> bool {
    master_key::mode(args, draft) != Some("local")
}

/// Applies `--key-mode`.
pub(super) fn draft(args: &InitArgs, draft: &mut Draft) -> anyhow::Result<()> {
    let Some(mode) = args.key_mode else { return Ok(()) };
    ensure!(
        mode == KeyMode::Direct || applies(args, draft),
        "--key-mode branch does not apply to a key file, which needs no KMS; omit it"
    );
    mode.set(draft);
    Ok(())
}

/// Decides the mode for a new master key, unless an option or the settings have. It follows the checks, because the
/// default depends on the key.
pub(super) async fn choose(args: &InitArgs, layout: &Layout, record: &mut Record) -> anyhow::Result<()> {
    if !applies(args, &record.draft) || record.draft.get(KMS_BRANCH_KEYS.name).is_some() {
        return Ok(());
    }
    let has_few_calls = master_key::mode(args, &record.draft) == Some("azure")
        && setup_server::has_low_call_limit(layout, record).await?;
    // A run that waits for no confirmation may be a script, even on a terminal. A change is repeated on every node.
    if io::stdin().is_terminal() && !(args.yes || args.dry_run || args.change) {
        let mode = ask(has_few_calls)?;
        mode.set(&mut record.draft);
        record.options.key_mode = Some(mode);
    } else if has_few_calls {
        KeyMode::Branch.set(&mut record.draft);
        record.draft.notes.push(FEW_CALLS.to_owned());
    }
    Ok(())
}

fn ask(has_few_calls: bool) -> anyhow::Result<KeyMode> {
    let default = if has_few_calls { KeyMode::Branch } else { KeyMode::Direct };
    let reason = if has_few_calls { format!("{FEW_CALLS}\n") } else { String::new() };
    let question = format!(
        "{reason}Should the vault call the KMS or HSM for each secret, or use branch keys? [{}]\n  \
         direct      {DIRECT_COST}\n  branch      {BRANCH_COST}",
        default.name()
    );
    repeat("--key-mode", &question, |text| match text {
        "" => Ok(default),
        _ => KeyMode::from_str(text, true).map_err(|_| "must be one of the words on the left".to_owned()),
    })
}

/// Tells the plan's reader which mode the settings have, and what each one costs.
pub(super) fn note(draft: &Draft) -> Option<String> {
    let direct = (KeyMode::Direct.name(), DIRECT_COST);
    let branch = (KeyMode::Branch.name(), BRANCH_COST);
    let is_branch = draft.flag(KMS_BRANCH_KEYS.name) == Some(true);
    let [(mode, cost), (other, other_cost)] = if is_branch { [branch, direct] } else { [direct, branch] };
    applies(&InitArgs::default(), draft)
        .then(|| format!("The key mode is {mode}: {cost}.\nWith --key-mode {other}, {other_cost}."))
}
