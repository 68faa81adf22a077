//! Replaces `node.rs` in the client-only build. Its commands are hidden, accept any arguments and explain their absence.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use anyhow::bail;
use clap::Args;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::cluster::MemberAnswer;
pub(crate) use hyperion_vault_commands::output::report_error;

pub(crate) const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (client only)");
const ADVICE: &str = "is not in the client-only build; use the full build of hyperion-vault, as on a node";

/// Not in the client-only build
#[derive(Args)]
#[command(hide = true)]
pub(crate) struct IgnoredArgs {
    #[arg(hide = true, trailing_var_arg = true, allow_hyphen_values = true)]
    ignored: Vec<OsString>,
}

pub(crate) fn refuse<T>(_: &IgnoredArgs) -> anyhow::Result<T> {
    bail!("this command {ADVICE}")
}

pub(crate) fn verify_with_identity(_: &Path, _: &[PathBuf]) -> anyhow::Result<()> {
    bail!("--identity {ADVICE}")
}

pub(crate) fn write_join_file(
    _: &Client,
    _: u64,
    _: &str,
    _: &Path,
    _: Option<&Path>,
) -> anyhow::Result<MemberAnswer> {
    bail!("--join-file {ADVICE}")
}

pub(crate) mod server {
    pub(crate) use super::IgnoredArgs as ServerArgs;

    pub(crate) fn run(args: &ServerArgs, _commit: Option<&str>) -> anyhow::Result<()> {
        super::refuse(args)
    }
}

pub(crate) mod audit_verify {
    use std::process::ExitCode;

    use anyhow::anyhow;
    use hyperion_vault_commands::audit::verify;
    pub(crate) use hyperion_vault_commands::audit::verify::VerifyExportArgs as VerifyArgs;

    pub(crate) fn run(args: &VerifyArgs) -> anyhow::Result<ExitCode> {
        verify::run(args).ok_or_else(|| anyhow!("verifying anything but an export {}", super::ADVICE))
    }
}

macro_rules! absent {
    ($($module:ident::$arguments:ident),*) => {
        $(pub(crate) mod $module {
            pub(crate) use super::{IgnoredArgs as $arguments, refuse as run};
        })*
    };
}

absent!(
    backup_recover::RecoverArgs,
    check::CheckArgs,
    kms_check::CheckArgs,
    recover::RecoverArgs,
    recover_admin::RecoverAdminArgs,
    salvage::SalvageArgs
);
